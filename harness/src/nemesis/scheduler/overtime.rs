//! Lets a script finish on a busy machine, where triggers fire late and faults take long to begin and to end.

use std::time::Duration;

use super::{FaultScheduler, StepState};

impl FaultScheduler {
    /// Lets its script go on for so long after the planned end of the run. Random faults never do.
    #[must_use]
    pub(crate) fn with_overtime(self, overtime: Duration) -> FaultScheduler {
        let overtime = if self.is_scripted() && !self.is_empty() { overtime } else { Duration::ZERO };

        // The steps after a trigger that never fires need some of the time, too.
        FaultScheduler { overtime, spare_patience: overtime / 2, ..self }
    }

    /// Returns the longest time for which its script may go on after the planned end of the run.
    pub(crate) fn overtime(&self) -> Duration {
        self.overtime
    }

    /// Returns true if a step has still to begin, or a fault has an end of its own that can come by `limit`.
    pub(crate) fn has_steps_until(&self, limit: Duration) -> bool {
        self.open.iter().map(|step| &self.entries[*step]).any(|entry| match entry.state {
            StepState::InForce { until } => until.is_some_and(|until| until <= limit),
            _ => !(entry.is_end && entry.step.anyway),
        })
    }

    /// Returns the time limit of the trigger of a step. One that the script has set itself is kept to.
    pub(super) fn patience(&self, step: usize) -> Duration {
        let step = &self.entries[step].step;
        let is_elastic = step.within.is_none() && !step.anyway;
        step.patience() + if is_elastic { self.spare_patience } else { Duration::ZERO }
    }
}
