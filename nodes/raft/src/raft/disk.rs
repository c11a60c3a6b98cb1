//! The output of a step, and the durability of the log.

use std::collections::VecDeque;

use grudge_nodes_core::replica::replicated_log::Index;

use super::message::{RaftEffect, RaftRecord};

/// The output of the current step, divided into effects before and after its write.
#[derive(Debug, Default)]
pub(crate) struct StepOutput {
    pub(crate) before_write: Vec<RaftEffect>,
    pub(crate) records: Vec<RaftRecord>,
    /// Rewrite the whole log after appending the records.
    pub(crate) rewrite: bool,
    pub(crate) after_write: Vec<RaftEffect>,
}

impl StepOutput {
    /// Adds an effect that does not depend on the durability of this step's records.
    pub(crate) fn push_before_write(&mut self, effect: RaftEffect) {
        self.before_write.push(effect);
    }

    /// Adds an effect that must wait until this step's records are durable.
    pub(crate) fn push_after_write(&mut self, effect: RaftEffect) {
        self.after_write.push(effect);
    }

    pub(crate) fn record(&mut self, record: RaftRecord) {
        self.records.push(record);
    }
}

/// Tracks how far the member's own log is durable.
#[derive(Debug, Default)]
pub(crate) struct WriteTracker {
    /// Number of writes issued in this incarnation.
    writes: u64,
    in_flight: VecDeque<PendingWrite>,
    durable: Index,
}

/// A write that is not durable yet.
#[derive(Clone, Copy, Debug)]
struct PendingWrite {
    number: u64,
    /// The last index that it makes durable.
    last: Index,
}

impl WriteTracker {
    pub(crate) fn with_durable(durable: Index) -> Self {
        WriteTracker { durable, ..WriteTracker::default() }
    }

    /// Records a new write, after which the log is durable up to `last`.
    pub(crate) fn issued(&mut self, last: Index) {
        self.writes += 1;
        self.in_flight.push_back(PendingWrite { number: self.writes, last });
    }

    /// Records that the first `n` writes are durable.
    pub(crate) fn persisted(&mut self, n: u64) {
        while let Some(&PendingWrite { number, last }) = self.in_flight.front()
            && number <= n
        {
            self.durable = self.durable.max(last);
            self.in_flight.pop_front();
        }
    }

    /// Records that the log was truncated: durable entries beyond `index` no longer belong to it.
    pub(crate) fn truncated_after(&mut self, index: Index) {
        self.durable = self.durable.min(index);

        // A write in flight may contain removed entries. It must not count for those that take their place.
        for write in &mut self.in_flight {
            write.last = write.last.min(index);
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Returns the last durable index.
    pub(crate) fn durable(&self) -> Index {
        self.durable
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_entries_of_a_pending_write_do_not_count_as_durable() {
        let mut disk = WriteTracker::with_durable(2);
        disk.issued(5);
        disk.truncated_after(3);
        disk.issued(4);
        disk.persisted(1);
        assert_eq!(disk.durable(), 3);

        disk.persisted(2);
        assert_eq!(disk.durable(), 4);
        assert!(disk.is_idle());
    }
}
