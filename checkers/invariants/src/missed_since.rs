//! The read since which a write is missing. It dates a loss more closely than the last read, which proves it.

use grudge_checkers_history::{Event, Operation, Process};

/// Returns the earliest of `reads` from which on all lack a write that was known at the position `known`. The reads are
/// in the order of their invocations, and end with one that lacks it.
///
/// A node may lag behind before it loses the write. So if the nemesis has acted in between, only reads after that count.
pub(crate) fn missed_since<'h>(
    events: &[Event],
    reads: &[Operation<'h>],
    known: usize,
    lacks: impl Fn(&Operation<'h>) -> bool,
) -> Option<Operation<'h>> {
    let last = reads.last()?;
    let fault = events.get(known..last.call)?.iter().position(|event| event.process == Process::Nemesis);
    let since = known + fault.unwrap_or(0);

    reads.iter().rev().take_while(|read| read.call > since && lacks(read)).last().copied()
}
