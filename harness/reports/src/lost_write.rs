//! The time in which a lost write was lost. That may be long before any read shows it.

use std::ops::Range;
use std::time::Duration;

use grudge_checkers::diagnosis::ReadAnomaly;
use grudge_checkers::history::{Effect, Event, Kind};
use grudge_testbed::finding::Finding;
use grudge_workloads::registry;

use crate::headline::effect_of;
use crate::plot::seconds;
use crate::{FaultSpan, Results, calls};

/// The longest time before and after an acknowledgement for which system calls are listed.
const TRACED_TIME: Duration = Duration::from_secs(1);

/// An acknowledged write that a later read lacks for good.
pub struct LostWrite<'r> {
    pub call: &'r Event,
    pub acknowledgement: &'r Event,
    /// The faults from its call until that read, of which any may have taken it.
    pub faults: Vec<&'r FaultSpan>,
    /// The answer that lacks it.
    pub read: &'r Event,
}

impl Results {
    /// Returns the lost write of the counterexample that reports lead with, if it has one.
    #[must_use]
    pub fn lost_write(&self) -> Option<LostWrite<'_>> {
        if Finding::of(self.leading_check()?).read_anomaly() != Some(ReadAnomaly::Lost) {
            return None;
        }

        let read = self.last_event()?;
        let mut earlier = calls::paired(&self.witness()?.events);
        earlier.retain(|call| call.completion.is_some_and(|end| end.kind == Kind::Ok && end.index < read.index));

        // A counterexample may begin with the write whose value the read has found instead.
        let declarations = registry::declarations(&self.spec.workload);
        let write = earlier.iter().rfind(|call| effect_of(&call.first.f, &declarations).is_some_and(Effect::writes))?;
        let acknowledgement = write.completion?;

        let faults = self.faults.iter().filter(|span| span.overlaps(seconds(write.first.time), seconds(read.time)));
        Some(LostWrite { call: write.first, acknowledgement, faults: faults.collect(), read })
    }

    /// Returns the times of the history whose system calls say most about the violation.
    #[must_use]
    pub fn telling_times(&self) -> Range<Duration> {
        let Some(lost) = self.lost_write() else {
            let end = Duration::try_from_secs_f64(self.first_moment().unwrap_or(self.seconds)).unwrap_or_default();
            return end.saturating_sub(TRACED_TIME)..end + Duration::from_millis(1);
        };

        let acknowledged = Duration::from_nanos(lost.acknowledgement.time);
        let start = Duration::from_nanos(lost.call.time).max(acknowledged.saturating_sub(TRACED_TIME));
        let end = Duration::try_from_secs_f64(lost.deadline()).unwrap_or_default().min(acknowledged + TRACED_TIME);
        start..end + Duration::from_millis(1)
    }
}

impl LostWrite<'_> {
    /// Returns the second by which the write should have been safe: that of the first crash after its acknowledgement, or
    /// else that of the read.
    pub(crate) fn deadline(&self) -> f64 {
        let is_later_crash =
            |span: &&&FaultSpan| span.ends_with_restart() && span.start >= seconds(self.acknowledgement.time);
        self.faults.iter().find(is_later_crash).map_or(seconds(self.read.time), |crash| crash.start)
    }
}
