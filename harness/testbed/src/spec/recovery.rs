//! The time that a system gets to recover after its faults.

use std::time::Duration;

use grudge_cluster::fault::{Fault, FaultKind};
use grudge_nemesis::{TimeRange, unrolled};
use jiff::SignedDuration;

use super::options::defaults;
use super::{TestSpec, to_std};

/// The longest pause between two retransmissions of Linux, its `TCP_RTO_MAX`.
const LONGEST_RETRANSMISSION_PAUSE: Duration = Duration::from_secs(120);

impl TestSpec {
    /// Returns the time without progress after which the system has not recovered.
    ///
    /// Workers may have to wait for the lease of a dead client, which a new leader has just renewed. So a longer `ttl`
    /// than usual stretches it.
    ///
    /// Lost packets stretch it, too. TCP doubles the pause between its retransmissions (RFC 6298, 5.5), so a connection
    /// may stay silent after the heal for as long as they have been lost.
    #[must_use]
    pub fn time_to_recover(&self) -> Duration {
        let for_leases = if self.ttl > defaults::ttl() { self.ttl * 2 } else { SignedDuration::ZERO };
        let time = to_std(self.recovery.max(for_leases));

        // A user who lowers it demands a quick recovery, whatever TCP does.
        if self.recovery < defaults::recovery() {
            return time;
        }

        let losses = self.scripted_losses().max(self.random_losses());
        time.max(losses.min(LONGEST_RETRANSMISSION_PAUSE) * 2)
    }

    /// Returns the time for which its script loses packets. The steps add up, since no retransmission has to fall into a
    /// gap between two of them.
    fn scripted_losses(&self) -> Duration {
        let steps = unrolled(&self.script).unwrap_or_default();
        let lossy = steps.iter().filter(|step| loses_packets(&step.fault));
        let sum =
            lossy.map(|step| step.hold.unwrap_or(to_std(self.time))).fold(Duration::ZERO, Duration::saturating_add);

        sum.min(to_std(self.time.saturating_add(self.max_overtime())))
    }

    /// Returns the time for which its random faults may lose packets in a row, if the user has chosen their times.
    fn random_losses(&self) -> Duration {
        let has_given_times = self.fault_hold.is_some() || self.fault_gap.is_some();
        let may_lose = self.faults.iter().any(|it| matches!(it.kind(), FaultKind::Partition | FaultKind::Packets));
        if !has_given_times || !may_lose {
            return Duration::ZERO;
        }

        let hold = self.fault_hold.unwrap_or(TimeRange::USUAL_HOLD).longest();
        let gap = self.fault_gap.unwrap_or(TimeRange::USUAL_GAP).shortest();

        // The next retransmission is sure to come within a gap only if that outlasts the fault.
        let time = to_std(self.time);
        if gap < hold { time } else { hold.min(time) }
    }
}

fn loses_packets(fault: &Fault) -> bool {
    match fault {
        Fault::Partition(_) => true,
        Fault::Packets(packets) => packets.loss > 0 || packets.corrupt > 0,
        _ => false,
    }
}
