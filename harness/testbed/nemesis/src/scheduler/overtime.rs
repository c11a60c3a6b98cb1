//! Lets a script finish on a busy machine, where triggers fire late and faults take long to begin and to end.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{FaultScheduler, StepState};
use crate::Trigger;

impl FaultScheduler {
    /// Lets its script go on for so long after the planned end of the run. Random faults never do.
    #[must_use]
    pub fn with_overtime(self, overtime: Duration) -> FaultScheduler {
        let overtime = if self.is_scripted() && !self.is_empty() { overtime } else { Duration::ZERO };

        // The steps after a trigger that never fires need some of the time, too.
        FaultScheduler { overtime, spare_patience: overtime / 2, ..self }
    }

    /// Returns the longest time for which its script may go on after the planned end of the run.
    pub fn overtime(&self) -> Duration {
        self.overtime
    }

    /// Returns true if a run of this planned length has to wait for its script: for a step that has still to begin, or
    /// for the end of a hold.
    pub(crate) fn has_steps_to_finish(&self, planned: Duration) -> bool {
        // The steps that cannot be over before the run is.
        let mut endless = BTreeSet::new();

        for &step in self.open.iter().filter(|step| !self.entries[**step].is_end) {
            let entry = &self.entries[step];
            let is_endless = match entry.state {
                StepState::InForce { .. } if entry.step.ends_with_later_step() => false,
                // A hold that is as long as the run means "until the end".
                StepState::InForce { .. } => entry.step.hold.is_none_or(|hold| hold >= planned),
                StepState::Waiting { .. } if entry.step.calm().is_some() && !endless.is_empty() => true,
                StepState::Waiting { .. } if !matches!(entry.step.when, Trigger::At(_)) => entry
                    .previous
                    .is_some_and(|previous| endless.contains(&previous) && self.entries[previous].begun.is_none()),
                _ => false,
            };

            if !is_endless {
                return true;
            }
            endless.insert(step);
        }
        false
    }

    /// Returns the time limit of the trigger of a step. One that the script has set itself is kept to.
    pub(super) fn patience(&self, step: usize) -> Duration {
        let step = &self.entries[step].step;
        let is_elastic = step.within.is_none() && !step.anyway;
        step.patience() + if is_elastic { self.spare_patience } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, Decision, RunProgress, Step};

    /// Returns true if a run of one second waits for a script whose first fault is in force, and may be so for a minute.
    fn waits_behind(until: &str) -> bool {
        let first = format!("when.at = '0s'\nfault = 'kill:one'\nhold = '1m'\n{until}");
        let steps = [first.as_str(), "when.previous = '0s'\nfault = 'pause:one'"];
        let script = steps.map(|step| toml::from_str::<Step>(step).expect(step));

        let mut scheduler = FaultScheduler::scripted(&script);
        while let Decision::Act(action) = scheduler.next(Duration::ZERO, &RunProgress::default()) {
            if let Action::Start { step, fault, .. } = action {
                scheduler.started(step, Duration::ZERO, Ok(&fault));
            }
        }
        scheduler.has_steps_to_finish(Duration::from_secs(1))
    }

    #[test]
    fn a_long_hold_prolongs_a_run_only_if_a_later_step_ends_it() {
        assert!(waits_behind("until = { next = 1, then = '5s' }"));
        assert!(!waits_behind(""));
    }
}
