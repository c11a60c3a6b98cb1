//! Tells the actions that do not work, such as a command that this release of the system lacks.
//!
//! Each is repeated for the whole `patience` of its system, and holds up all later faults of its run.

use std::collections::BTreeSet;

use grudge_testbed::fault::Fault;
use grudge_testbed::nemesis::Schedule;

/// The names of the actions that have succeeded in any run.
#[derive(Default)]
pub(super) struct WorkingActions(BTreeSet<String>);

/// An action that has never succeeded, and has failed without any other fault.
pub(super) struct BrokenAction<'a> {
    pub(super) name: &'a str,
    pub(super) error: &'a str,
}

impl WorkingActions {
    /// Notes the actions of a run, and returns the first that is broken.
    pub(super) fn learn<'a>(&mut self, schedule: &'a Schedule) -> Option<BrokenAction<'a>> {
        for fault in &schedule.faults {
            if let Some(Fault::Action(action)) = &fault.done {
                self.0.insert(action.name.clone());
            }
        }

        schedule.faults.iter().find_map(|fault| {
            let Fault::Action(action) = &fault.drawn else { return None };
            let (error, stop) = fault.error.as_deref().zip(fault.stop)?;

            let mut others = schedule.faults.iter().filter(|other| other.done.is_some());
            let was_disturbed =
                others.any(|other| other.start < stop && other.stop.is_none_or(|end| end > fault.start));
            (!was_disturbed && !self.0.contains(&action.name)).then_some(BrokenAction { name: &action.name, error })
        })
    }
}
