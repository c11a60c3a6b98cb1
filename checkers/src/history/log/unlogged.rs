//! Single values that a log lacks, as when a body is larger than the buffer of a proxy.
//!
//! Such a read says nothing. Such a write gets a value that no read finds, which is right if the log is then valid. If it
//! is not, the true value may be the explanation.

use super::OperationLog;
use super::details::{Detail, pack};
use super::mapping::{Field, Status};
use super::row::MappedRow;
use crate::graph::OpId;

/// The value of such a write.
const PLACEHOLDER: &str = "(not logged)";

/// The numbers of rows without their values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Unlogged {
    reads: usize,
    pub(super) writes: usize,
}

impl Unlogged {
    /// If an operation lacks its value, counts it, packs what stands for the value, and returns its status.
    pub(super) fn stand_in(
        &mut self,
        mapped: &MappedRow<'_>,
        name: &str,
        status: Status,
        details: &mut Vec<u8>,
    ) -> Option<Status> {
        let lacks = |field| mapped.value_field(field).is_none_or(|field| mapped.text(field).is_empty());
        match (name, status) {
            _ if !mapped.reading.mapping.empty_is_unlogged => None,
            ("read" | "get", Status::Ok) if lacks(Field::Result) => {
                self.reads += 1;
                Some(Status::Info)
            }
            ("write" | "put", Status::Ok | Status::Info) if lacks(Field::Argument) => {
                self.writes += 1;
                pack(details, Detail::PlainText, "");
                pack(details, Detail::Value, PLACEHOLDER);
                Some(status)
            }
            _ => None,
        }
    }

    pub(super) fn note(self, file: &str) -> Option<String> {
        let Unlogged { reads, writes } = self;
        (reads + writes > 0).then(|| {
            format!("warning: {file} lacks the values of {reads} of its reads and {writes} of its writes, so these were not checked")
        })
    }
}

impl OperationLog {
    /// Returns a write without its value that may explain a counterexample: one on its keys that has begun by its end.
    pub(crate) fn unlogged_write(&self, shown: &[OpId], skew: i64) -> Option<OpId> {
        let last_end = shown.iter().map(|op| self.op(*op).end.saturating_add(skew)).max();
        let may_matter = |write: &OpId| {
            let write = self.op(*write);
            last_end.is_none_or(|end| write.start <= end && shown.iter().any(|op| self.op(*op).key == write.key))
        };

        let candidates = self.has_unlogged_writes.then(|| self.ops())?.filter(may_matter);
        candidates.rev().find(|op| self.events_of(*op)[0].value == PLACEHOLDER)
    }
}
