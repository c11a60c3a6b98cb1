//! The failed run that is to be shrunk.

use std::path::Path;
use std::time::Duration;

use grudge_reports::Results;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::schedule::{RecordedFault, ReplayTrigger, TargetMode};
use grudge_testbed::nemesis::{Schedule, Trigger};
use grudge_testbed::spec::require::Require;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::RunFolder;
use jiff::SignedDuration;

use super::distinct;
use crate::replay::open_run;

/// The times of a script are rounded to so many milliseconds where runs are not timed more exactly.
const ROUND_MILLIS: u64 = 10;

/// Another run may take so many times as long to show a violation, and gets at least this time.
const SLOWDOWN: f64 = 2.0;
const MIN_TIME: SignedDuration = SignedDuration::from_secs(5);

/// The run whose test is to be shrunk.
pub struct Original<'a> {
    pub spec: &'a TestSpec,
    pub schedule: &'a Schedule,
    /// The second at which its violation showed, if that is known.
    pub moment: Option<f64>,
}

impl Original<'_> {
    /// Returns its test with requirements that a small test still meets once the defect is fixed.
    pub(super) fn requiring_few_operations(&self) -> TestSpec {
        let mut spec = self.spec.clone();
        if spec.require.ok == Require::default().ok {
            spec.require.ok = 1;
        }

        // The operations that succeed during a fault may be the defect itself, as the reads of a deposed leader are.
        spec.require.ok_during_faults = 0;
        spec
    }

    /// Returns its test with little more time than its run has used, if `fail-fast` has ended that early. The time that
    /// the test names may be far more than a shrinking has.
    pub(super) fn up_to_early_end(&self) -> TestSpec {
        let Some(moment) = self.moment.filter(|_| self.spec.fail_fast) else { return self.spec.clone() };

        let used = self.schedule.faults.iter().map(|fault| fault.start).fold(moment, f64::max);
        let enough = SignedDuration::from_secs((used * SLOWDOWN).ceil() as i64).max(MIN_TIME);
        TestSpec { time: self.spec.time.min(enough), ..self.spec.clone() }
    }

    /// Returns the faults that began before its violation showed.
    pub(super) fn early_faults(&self) -> impl Iterator<Item = &RecordedFault> {
        self.schedule.faults.iter().take_while(|fault| self.moment.is_none_or(|moment| fault.start <= moment))
    }

    /// Returns its test without the steps and the time after its violation, then only without those steps, and then whole.
    pub(super) fn cuts(&self) -> Vec<TestSpec> {
        let early = self.early_faults().count().min(self.spec.script.len());
        let without_steps = TestSpec { script: self.spec.script[..early].to_vec(), ..self.spec.clone() };

        let needed = self.moment.map(|moment| SignedDuration::from_secs(moment.ceil() as i64 + 1));
        let time = needed.map_or(self.spec.time, |needed| needed.min(self.spec.time));
        distinct([TestSpec { time, ..without_steps.clone() }, without_steps, self.spec.clone()])
    }
}

/// A failed run, from its folder.
#[derive(Debug)]
pub struct FailedRun {
    /// Its test.
    pub spec: TestSpec,
    /// Its faults with their times.
    pub schedule: Schedule,
    /// The checks that failed.
    pub kind: Findings,
    /// Set if it was simulated.
    pub simulated: bool,
}

impl FailedRun {
    /// Reads a run folder.
    ///
    /// # Errors
    /// The folder holds no run, the run did not finish, or no check failed.
    pub fn read(folder: &Path) -> Result<FailedRun, Failure> {
        let folder = open_run(folder)?;
        FailedRun::of(&folder, &Results::read(&folder)?)
    }

    /// Reads the rest of a run with these results.
    pub fn of(folder: &RunFolder, results: &Results) -> Result<FailedRun, Failure> {
        let kind = Findings::of(&results.judgements);
        if kind.is_valid() {
            let path = folder.path().display();
            let sentence = format!("{path}: this run was not invalid, so there is nothing to shrink");
            return Err(Failure::BadArguments(sentence));
        }

        let spec = TestSpec::read(&folder.test())?;
        let schedule = results.faults_to_repeat(folder)?;
        Ok(FailedRun { spec, schedule, kind, simulated: results.environment.simulated })
    }
}

/// Returns tests that repeat the faults of a run by a script, the most general first. The last one hits the same nodes
/// at the same times, and repeats even refused faults, since these took part in the run: in simulation it is exactly
/// the same run.
#[must_use]
pub fn scripted(spec: &TestSpec, schedule: &Schedule) -> Vec<TestSpec> {
    // A script leaves out the faults that have an error.
    let mut with_refused = schedule.clone();
    for fault in &mut with_refused.faults {
        fault.error = None;
    }

    let time = spec::to_std(spec.time);
    let scripts = [
        schedule.script(ReplayTrigger::Landmarks, TargetMode::Drawn, time),
        schedule.script(ReplayTrigger::Landmarks, TargetMode::Done, time),
        schedule.script(ReplayTrigger::Time, TargetMode::Drawn, time),
        schedule.script(ReplayTrigger::Time, TargetMode::Done, time),
        with_refused.script(ReplayTrigger::Time, TargetMode::Done, time),
    ];
    scripts.into_iter().map(|script| TestSpec { faults: Vec::new(), script, ..spec.clone() }).collect()
}

/// Returns such tests for a world that does not repeat exactly: first the run's own script, if it has one, and then the
/// others with round times.
pub(super) fn scripted_with_round_times(spec: &TestSpec, schedule: &Schedule) -> Vec<TestSpec> {
    let mut tests = Vec::new();
    if !spec.script.is_empty() {
        tests.push(spec.clone());
    }

    for test in scripted(spec, schedule).into_iter().map(with_round_times) {
        if !tests.contains(&test) {
            tests.push(test);
        }
    }
    tests
}

fn with_round_times(mut spec: TestSpec) -> TestSpec {
    let unit = Duration::from_millis(ROUND_MILLIS);
    let round =
        |time: &mut Duration| *time = Duration::from_millis(time.div_duration_f64(unit).round() as u64 * ROUND_MILLIS);

    for step in &mut spec.script {
        for time in [&mut step.hold, &mut step.gap, &mut step.within].into_iter().flatten() {
            round(time);
        }

        for trigger in [&mut step.when].into_iter().chain(&mut step.until) {
            match trigger {
                Trigger::At(time) | Trigger::Previous(time) | Trigger::Calm(time) => round(time),
                Trigger::Next { then, .. } | Trigger::Leader { then, .. } | Trigger::Acknowledged { then, .. } => {
                    round(then);
                }
                Trigger::Point(_) | Trigger::Observed(_) | Trigger::File(_) => {}
            }
        }
    }
    spec
}
