//! Operations in a few dozen bytes each.

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::details::{self, Detail};
use super::resolution::Timing;
use super::widening::{WideningId, Widenings};
use crate::order::OpId;
use crate::{Event, Kind, text};

/// Stands for no key, client or clock.
pub(crate) const NONE: u32 = u32::MAX;

/// Texts that are numbered in the order in which they come.
#[derive(Clone, Debug, Default)]
pub(super) struct Names(IndexSet<Box<str>, FxBuildHasher>);

impl Names {
    /// Returns the number of a text; [`NONE`] if it is empty.
    pub(super) fn number(&mut self, name: &str) -> u32 {
        if name.is_empty() {
            return NONE;
        }

        match self.0.get_index_of(name) {
            Some(known) => known as u32,
            None => self.0.insert_full(name.into()).0 as u32,
        }
    }

    pub(super) fn find(&self, name: &str) -> Option<u32> {
        self.0.get_index_of(name).map(|number| number as u32)
    }

    pub(super) fn name(&self, number: u32) -> &str {
        self.0.get_index(number as usize).map_or("", |name| name)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|name| &**name)
    }

    /// Adds other names, and returns the new number of each.
    pub(super) fn absorb(&mut self, other: &Names) -> Vec<u32> {
        other.iter().map(|name| self.number(name)).collect()
    }
}

/// Returns the new number of a name, of those that [`Names::absorb`] has returned.
pub(super) fn renumbered(number: u32, new: &[u32]) -> u32 {
    new.get(number as usize).copied().unwrap_or(NONE)
}

/// One operation.
#[derive(Clone, Copy, Debug)]
pub struct LoggedOp {
    pub start: i64,
    /// The same as the start if the log has no end.
    pub end: i64,
    /// The end of its details among the packed bytes. They begin at the end of those of the previous operation.
    pub(super) details_end: usize,
    pub client: u32,
    pub(super) clock: u32,
    pub(super) f: u32,
    pub key: u32,
    pub(super) line: u32,
    pub outcome: Kind,
    pub(super) part: Part,
    pub(super) timing: Timing,
    pub(super) widening: WideningId,
}

impl LoggedOp {
    /// Returns a successful operation that no row has, without a name, key, client or clock.
    pub(super) fn between(start: i64, end: i64) -> LoggedOp {
        LoggedOp {
            start,
            end,
            details_end: 0,
            client: NONE,
            clock: NONE,
            f: NONE,
            key: NONE,
            line: 0,
            outcome: Kind::Ok,
            part: Part::Whole,
            timing: Timing::Unmeasured,
            widening: WideningId::default(),
        }
    }
}

/// The part of an operation that a row has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Whole,
    Call,
    Completion,
    /// A completion that has found nothing under its key.
    Absence,
}

/// The operations of a log.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) ops: Vec<LoggedOp>,
    details: Vec<u8>,
    pub(super) names: Names,
    pub(super) keys: Names,
    pub(super) clocks: Names,
    pub(super) widenings: Widenings,
}

impl Store {
    pub(super) fn push(&mut self, op: LoggedOp, details: &[u8]) -> OpId {
        self.details.extend(details);
        self.ops.push(LoggedOp { details_end: self.details.len(), ..op });
        self.ops.len() as OpId - 1
    }

    /// Appends the operations of another file, given the new numbers of its clients.
    pub(super) fn append(&mut self, other: Store, clients: &[u32]) {
        // A single file is not copied.
        if self.ops.capacity() == 0 && (0..).zip(clients).all(|(old, new)| old == *new) {
            *self = other;
            return;
        }

        let names = self.names.absorb(&other.names);
        let keys = self.keys.absorb(&other.keys);
        let clocks = self.clocks.absorb(&other.clocks);

        let before = self.details.len();
        self.details.extend(other.details);
        self.ops.extend(other.ops.into_iter().map(|op| LoggedOp {
            details_end: before + op.details_end,
            client: renumbered(op.client, clients),
            clock: renumbered(op.clock, &clocks),
            f: renumbered(op.f, &names),
            key: renumbered(op.key, &keys),
            widening: self.widenings.id(other.widenings.get(op.widening)),
            ..op
        }));
    }

    /// Removes the operations from this one on.
    pub(super) fn truncate(&mut self, count: usize) {
        self.ops.truncate(count);
        self.details.truncate(self.ops.last().map_or(0, |last| last.details_end));
    }

    /// Removes all operations, and returns them without their names.
    pub(super) fn take_ops(&mut self) -> Store {
        Store { ops: std::mem::take(&mut self.ops), details: std::mem::take(&mut self.details), ..Store::default() }
    }

    pub(super) fn details(&self, op: OpId) -> &[u8] {
        let begin = op.checked_sub(1).map_or(0, |previous| self.ops[previous as usize].details_end);
        &self.details[begin..self.ops[op as usize].details_end]
    }

    pub(super) fn detail(&self, op: OpId, wanted: Detail) -> Option<&str> {
        details::unpack(self.details(op)).find(|(detail, _)| *detail == wanted).map(|(_, text)| text)
    }

    /// Gives all details of one kind another kind.
    pub(super) fn relabel(&mut self, old: Detail, new: Detail) {
        details::relabel(&mut self.details, old, new);
    }

    /// Makes an event the call or the completion of an operation, apart from its index and process.
    pub(super) fn fill(&self, op: OpId, is_completion: bool, event: &mut Event) {
        let LoggedOp { start, end, f, key, outcome, .. } = self.ops[op as usize];
        event.time = if is_completion { end } else { start }.max(0) as u64;
        event.kind = if is_completion { outcome } else { Kind::Invoke };
        text::refill(&mut event.f, self.names.name(f));
        text::refill_optional(&mut event.key, self.keys.name(key));
        details::fill(self.details(op), event);
    }
}
