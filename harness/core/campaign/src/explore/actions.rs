//! Tells the actions that do not work, such as a command that this release of the system lacks.
//!
//! Each is repeated for the whole `patience` of its system, and holds up all later faults of its run.

use std::collections::BTreeSet;

use grudge_lab::Trial;
use grudge_testbed::fault::Fault;
use grudge_testbed::nemesis::Schedule;

use crate::symptom::brief;

/// An action that has failed without any other fault.
pub(super) struct FailedAction {
    pub(super) name: String,
    pub(super) error: String,
}

/// The names of the actions that have succeeded in any run, or were found to be broken.
#[derive(Default)]
pub(super) struct KnownActions(BTreeSet<String>);

impl FailedAction {
    /// Returns the first of a run.
    pub(super) fn of(trial: &Trial, schedule: &Schedule) -> Option<FailedAction> {
        schedule.faults.iter().zip(1..).find_map(|(fault, number)| {
            let Fault::Action(action) = &fault.drawn else { return None };
            let stop = fault.stop.filter(|_| fault.done.is_none())?;

            let mut others = schedule.faults.iter().filter(|other| other.done.is_some());
            if others.any(|other| other.start < stop && other.stop.is_none_or(|end| end > fault.start)) {
                return None;
            }

            let error = trial.faults().into_iter().find(|span| span.number == number)?.error?;
            Some(FailedAction { name: action.name.clone(), error: brief(&error) })
        })
    }
}

impl KnownActions {
    pub(super) fn note_successes(&mut self, schedule: &Schedule) {
        for fault in &schedule.faults {
            if let Some(Fault::Action(action)) = &fault.done {
                self.0.insert(action.name.clone());
            }
        }
    }

    /// Returns true if it is the first failure of an action that has never succeeded.
    pub(super) fn note_failure(&mut self, failed: &FailedAction) -> bool {
        self.0.insert(failed.name.clone())
    }
}
