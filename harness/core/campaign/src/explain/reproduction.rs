//! The tests that repeat the faults of a run, each fault by a step that can be left out.

use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::schedule::{RecordedFault, ReplayTrigger, TargetMode};
use grudge_testbed::spec::require::Require;
use grudge_testbed::spec::{self, TestSpec};

use crate::shrink::omissions;

/// A test with one step for each of some recorded faults.
pub(super) struct Reproduction {
    test: TestSpec,
    faults: Vec<RecordedFault>,
}

impl Reproduction {
    /// Lists those of a run. The first ones depend least on the faults that will be left out.
    pub(super) fn all(spec: &TestSpec, schedule: &Schedule) -> Vec<Reproduction> {
        // These requirements could not be met without the faults, and such a run would count as unchecked.
        let require = Require { ok_during_faults: 0, leader_changes: 0, ..spec.require };
        let with_script = |script, schedule: &Schedule| Reproduction {
            test: TestSpec { faults: Vec::new(), script, require, ..spec.clone() },
            faults: schedule.faults.iter().filter(|fault| fault.error.is_none()).cloned().collect(),
        };
        let by_time = |schedule: &Schedule, targets| {
            with_script(schedule.script(ReplayTrigger::Time, targets, spec::to_std(spec.time)), schedule)
        };

        let steps = schedule.faults.iter().map(RecordedFault::as_drawn).collect();
        let injected = omissions::keeping(steps, |index| schedule.faults[index].error.is_none());

        // A refused fault took part in the run, too. With it, a simulation is exactly the same run.
        let mut with_refused = schedule.clone();
        with_refused.faults.iter_mut().for_each(|fault| fault.error = None);

        // The author of a script has chosen triggers that matter. Drawn faults only wait for each other, so one would
        // seem needed merely because it delays the next.
        let mut all = vec![by_time(schedule, TargetMode::Drawn), by_time(&with_refused, TargetMode::Done)];
        all.insert(usize::from(spec.script.is_empty()), with_script(injected, schedule));
        all.dedup_by(|one, other| one.test == other.test);
        all
    }

    /// Returns the indices of all its faults.
    pub(super) fn indices(&self) -> Vec<usize> {
        (0..self.faults.len()).collect()
    }

    /// Returns its test with only these faults.
    pub(super) fn with_only(&self, faults: &[usize]) -> TestSpec {
        let script = omissions::keeping(self.test.script.clone(), |index| faults.contains(&index));
        TestSpec { script, ..self.test.clone() }
    }

    /// Returns the name of a fault's kind.
    pub(super) fn kind(&self, index: usize) -> &'static str {
        self.faults[index].drawn.kind().name()
    }

    /// Names a fault by the time that it has in the report of the run, since several steps may read alike.
    pub(super) fn describe(&self, index: usize) -> String {
        let step = &self.test.script[index];
        let start = self.faults[index].start;

        match step.when.fires_at_node() {
            true => format!("at {start:.3} s, {}: {}", step.when, step.fault),
            false => format!("at {start:.3} s: {}", step.fault),
        }
    }
}
