//! The failed run that is to be shrunk.

use std::path::Path;
use std::time::Duration;

use crate::console::exit::Failure;
use crate::finding::Findings;
use crate::nemesis::schedule::{ReplayTrigger, TargetMode};
use crate::nemesis::{Schedule, Trigger};
use crate::report::Results;
use crate::spec::{self, TestSpec};
use crate::store::RunFolder;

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
        let folder = RunFolder::open(folder).map_err(|error| Failure::BadArguments(format!("{error:#}")))?;
        let results = Results::read(&folder)?;
        let kind = Findings::of(&results.judgements);
        if kind.is_valid() {
            let path = folder.path().display();
            let sentence = format!("{path}: this run was not invalid, so there is nothing to shrink");
            return Err(Failure::BadArguments(sentence));
        }

        let spec = TestSpec::read(&folder.test())?;
        let schedule = results.faults_to_repeat(&folder)?;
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

/// Returns such tests for a world that does not repeat exactly: first the run's own script, if it has one, and all with round times.
pub(crate) fn scripted_with_round_times(spec: &TestSpec, schedule: &Schedule) -> Vec<TestSpec> {
    let own = (!spec.script.is_empty()).then(|| spec.clone());
    let mut tests = Vec::new();
    for test in own.into_iter().chain(scripted(spec, schedule).into_iter().map(with_round_times)) {
        if !tests.contains(&test) {
            tests.push(test);
        }
    }
    tests
}

/// Rounds all times of a script to 10 ms. Real processes are not timed more exactly.
fn with_round_times(mut spec: TestSpec) -> TestSpec {
    let round = |time: &mut Duration| *time = Duration::from_millis((time.as_secs_f64() * 100.0).round() as u64 * 10);

    for step in &mut spec.script {
        [&mut step.hold, &mut step.gap, &mut step.within].into_iter().flatten().for_each(round);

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
