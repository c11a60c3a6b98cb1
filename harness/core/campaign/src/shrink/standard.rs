//! The ways in which the run of a candidate must be no worse than that of the test which it replaces.

use std::time::Duration;

use grudge_lab::Trial;
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::spec;

use super::undecided::UndecidedChecks;

/// A fault may always be so late, since times are cut to whole seconds, and a busy machine delays triggers.
const USUAL_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Standard {
    /// With further ones, the result would not be valid once the defect is fixed.
    undecided: UndecidedChecks,
    /// A lower rate can make a trigger wait far beyond the time of its test. That test only looks smaller.
    overtime: Duration,
}

impl Standard {
    pub(super) fn of(trial: &Trial) -> Standard {
        Standard { undecided: UndecidedChecks::of(trial.judgements()), overtime: overtime(trial).max(USUAL_DELAY) }
    }

    pub(super) fn is_met_by(&self, trial: &Trial) -> bool {
        self.undecided.cover(trial.judgements()) && overtime(trial) <= self.overtime
    }
}

/// Returns the time from the planned end of a run to the beginning of its last fault, if that is later.
fn overtime(trial: &Trial) -> Duration {
    let faults = trial.schedule().map(|schedule| schedule.faults).unwrap_or_default();
    let last = faults.iter().filter(|fault| fault.done.is_some()).map(RecordedFault::start_time).max();
    last.unwrap_or_default().saturating_sub(spec::to_std(trial.spec.time))
}
