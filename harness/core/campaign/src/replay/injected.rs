//! The faults that a run has injected, and the order of their beginnings and ends.

use std::time::Duration;

use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::nemesis::{Schedule, Trigger};

/// A fault that was injected.
#[derive(Clone, Copy)]
pub(super) struct Injected<'a> {
    pub(super) fault: &'a RecordedFault,
    /// Its place among all faults of its schedule, which is what `until = { next = … }` counts.
    place: u64,
}

impl<'a> Injected<'a> {
    pub(super) fn all(schedule: &'a Schedule) -> Vec<Injected<'a>> {
        let all = schedule.faults.iter().zip(0..).map(|(fault, place)| Injected { fault, place });
        all.filter(|one| one.fault.error.is_none()).collect()
    }

    /// Returns true if its script has kept it in force until a later fault had begun.
    ///
    /// Their times do not show that: in simulation, it ends at the very instant at which the other begins, just as a
    /// fault does that is over first.
    pub(super) fn is_kept_until(self, later: Injected<'_>) -> bool {
        let Some(Trigger::Next { nth, .. }) = self.fault.until else { return false };

        let began = later.fault.start_time();
        let has_timed_out = self.fault.hold.is_some_and(|hold| self.fault.start_time() + hold <= began);
        later.place - self.place <= nth && !has_timed_out && self.fault.stop_time().is_none_or(|stop| stop >= began)
    }

    /// Returns the time at which it was over, if that was before a later fault began.
    pub(super) fn end_before(self, later: Injected<'_>) -> Option<Duration> {
        self.fault.stop_time().filter(|stop| *stop <= later.fault.start_time() && !self.is_kept_until(later))
    }
}
