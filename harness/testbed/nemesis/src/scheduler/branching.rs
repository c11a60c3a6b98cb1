//! Lets a run change to another script, just before the fault of a step. That is how a branch goes on from a snapshot.

use std::time::Duration;

use super::{FaultScheduler, ScheduledStep};
use crate::repeat::unrolled;
use crate::{Departure, Step, Trigger};

/// Is told the index of each step whose wait has ended. It may return the script with which the run goes
/// on, whose [`Prefix`] at that step must be the same.
pub type OnStep = Box<dyn FnMut(usize) -> Option<Vec<Step>> + Send>;

/// All that a scheduler has used of its script when it is about to inject the fault of a step.
#[derive(Clone, Debug, PartialEq)]
pub struct Prefix {
    earlier: Vec<Step>,
    wait: StepWait,
    /// Set if the nodes are asked for their roles more often, since the next step will need that.
    next_counts_leaders: bool,
}

/// The part of a step that decides when its fault begins.
#[derive(Clone, Debug, PartialEq)]
struct StepWait {
    when: Trigger,
    gap: Option<Duration>,
    within: Option<Duration>,
    anyway: bool,
}

impl Prefix {
    /// Returns none if the script has no such step, or if its later steps may have an effect before that.
    #[must_use]
    pub fn of(script: &[Step], index: usize) -> Option<Prefix> {
        let mut earlier = unrolled(script).ok()?;
        let rest = earlier.split_off(index.min(earlier.len()));
        let (Step { when, gap, within, anyway, fault: _, hold: _, until: _, repeat: _ }, later) = rest.split_first()?;

        let may_come_first = |step: &Step| match (&step.when, when) {
            (Trigger::At(later), Trigger::At(own)) => later < own,
            (trigger, _) => matches!(trigger, Trigger::At(_)),
        };
        if later.iter().any(may_come_first) {
            return None;
        }

        Some(Prefix {
            earlier,
            wait: StepWait { when: when.clone(), gap: *gap, within: *within, anyway: *anyway },
            next_counts_leaders: later.first().is_some_and(|next| matches!(next.when, Trigger::Leader { .. })),
        })
    }
}

impl FaultScheduler {
    /// Lets a scheduler with a script ask before each fault whether another script takes over.
    #[must_use]
    pub fn with_branching(self, on_step: OnStep) -> FaultScheduler {
        FaultScheduler { on_step: self.is_scripted().then_some(on_step), ..self }
    }

    /// Lets the nemesis that follows this scheduler leave it at some moment.
    #[must_use]
    pub fn with_departure(self, departure: Option<Departure>) -> FaultScheduler {
        FaultScheduler { departure, ..self }
    }

    pub(crate) fn take_departure(&mut self) -> Option<Departure> {
        self.departure.take()
    }

    /// Replaces an entry that is about to begin or to be given up, and all later ones, if another script takes over there.
    pub(super) fn offer_branch(&mut self, entry: usize) {
        let index = self.entries[..entry].iter().filter(|entry| !entry.is_end).count();
        let Some(script) = self.on_step.as_mut().and_then(|on_step| on_step(index)) else { return };

        let ScheduledStep { state, .. } = self.entries.drain(entry..).next().expect("the entry exists");
        self.open.retain(|open| *open < entry);

        for step in unrolled(&script).unwrap_or(script).into_iter().skip(index) {
            self.push(step);
        }
        self.entries[entry].state = state;
    }
}
