//! Single values that a log lacks, as when a body is larger than the buffer of a proxy.
//!
//! Such a read says nothing. Such a write gets a value that no read finds, which is right if the log is then valid. If it
//! is not, the true value may be the explanation.

use super::OperationLog;
use super::details::{Detail, pack};
use super::mapping::{Field, Status};
use super::row::MappedRow;
use crate::order::OpId;
use crate::{Action, Kind};

/// The value of such a write.
const PLACEHOLDER: &str = "(not logged)";

/// The numbers of rows without their values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Unlogged {
    reads: usize,
    pub(super) writes: usize,
}

impl Unlogged {
    /// If an operation lacks its value, counts it, packs what stands for the value, and returns its name and status.
    pub(super) fn stand_in<'n>(
        &mut self,
        mapped: &MappedRow<'_>,
        name: &'n str,
        status: Status,
        details: &mut Vec<u8>,
    ) -> Option<(&'n str, Status)> {
        let action = mapped.reading.mapping.empty_is_unlogged.then_some(name).and_then(Action::of)?;
        let is_empty = |field| mapped.text(field).is_empty();

        match status {
            Status::Ok if needs_answer(action) && mapped.answer_fields().all(is_empty) => {
                self.reads += 1;
                Some((name, Status::Info))
            }
            Status::Absent | Status::Invoke => None,
            _ if action == Action::Swap && mapped.flag(action) == Some(false) => None,
            _ if action.takes_data() && mapped.value_field(Field::Argument).is_none_or(is_empty) => {
                self.writes += usize::from(status != Status::Fail);
                pack(details, Detail::PlainText, "");
                pack(details, Detail::Value, PLACEHOLDER);

                // A write has the same effect, and needs no expected value.
                Some((if action == Action::Swap { "write" } else { name }, status))
            }
            _ if mapped.needs_expected(name) && mapped.text(Field::Expected).is_empty() => {
                self.writes += usize::from(status != Status::Fail);
                mapped.pack_values(details, "write").ok().map(|()| ("write", status))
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

/// Returns true if an operation that has succeeded tells nothing without its answer.
fn needs_answer(action: Action) -> bool {
    action.finds_data() || matches!(action, Action::Test | Action::Generate)
}

impl OperationLog {
    #[doc(hidden)]
    pub fn unlogged_writes(&self) -> Vec<OpId> {
        let ops = if self.has_unlogged_writes { self.ops() } else { 0..0 };
        ops.filter(|op| self.events_of(*op)[0].value == PLACEHOLDER).collect()
    }

    #[doc(hidden)]
    pub fn set_outcome(&mut self, op: OpId, outcome: Kind) {
        self.store.ops[op as usize].outcome = outcome;
    }
}
