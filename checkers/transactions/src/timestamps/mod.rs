//! Checks transactions by the timestamps of their database, which decide snapshot isolation and serializability without
//! a search and while the system runs.
//!
//! The `version` of a completion is the timestamp of the commit, and its column `snapshot` that of the state that the
//! transaction read. A read-only transaction needs only one of the two. Then
//!
//! - *snapshot isolation* means that each transaction reads, of a key that it has not written itself, the last version
//!   committed at or before its snapshot, and that of two writers of a key one committed before the other's snapshot;
//! - *serializability* means that it reads the last version committed before its own commit or, if it is read-only, at
//!   or before its snapshot;
//! - *process order* and *real-time order* mean that no transaction reads a state older than the end of an earlier one.
//!
//! Li et al. showed that timestamps make the search for an order needless, and that versions can be checked as they
//! arrive ("Online timestamp-based transactional isolation checking of database systems", ICDE 2025, arXiv 2504.01477).
//! Their checkers wait for late transactions and check again; here each version stores the time of its latest read, so
//! a late transaction is compared with its neighbours only. Indeterminate transactions have no timestamps there;
//! `store` describes how they are checked here.

mod explain;
mod neighbours;
mod parse;
mod reads;
mod store;
mod stream;
mod value;
mod versions;
mod violation;

use grudge_checkers_core::judgement::{Checking, Decider, Judgement};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::{Event, Tape};
use stream::{Retention, TimestampStream};
use violation::TimestampViolation;

use super::Promise;

/// Checks a whole history.
pub(super) struct TimestampChecker {
    promise: Promise,
    stream: TimestampStream,
    position: usize,
    violation: Option<TimestampViolation>,
}

impl TimestampChecker {
    pub(super) fn new(promise: Promise) -> TimestampChecker {
        TimestampChecker::with(promise, Retention::Recent)
    }

    fn with(promise: Promise, retention: Retention) -> TimestampChecker {
        TimestampChecker { promise, stream: TimestampStream::new(promise, retention), position: 0, violation: None }
    }

    fn take(&mut self, event: &Event) {
        // Transactions after a violation are only counted.
        match self.violation {
            None => self.violation = self.stream.push(event, self.position).err(),
            Some(_) => self.stream.count(event),
        }
        self.position += 1;
    }

    fn judge(mut self, tape: &dyn Tape) -> Judgement {
        let violation = self.violation.or_else(|| self.stream.finish().err());
        let mut unchecked = self.stream.unchecked().into_iter();
        let verdict = match (violation, unchecked.next()) {
            (Some(violation), _) => Verdict::Invalid { witness: violation.witness_from(tape) },
            (None, Some(reason)) => Verdict::Unknown { reason },
            (None, None) => Verdict::Valid,
        };

        let mut judgement = Judgement::bare(verdict, self.stream.transactions);
        judgement.deciders.insert(Decider::Versions, self.stream.keys());
        judgement.notes = unchecked.map(|reason| format!("not checked: {reason}")).collect();
        judgement
    }
}

impl Checking for TimestampChecker {
    fn push(&mut self, event: &Event) -> Option<Witness> {
        self.take(event);
        None
    }

    fn finish(self: Box<Self>, tape: &dyn Tape) -> Judgement {
        if self.violation.is_some() || !self.stream.needs_discarded() {
            return self.judge(tape);
        }

        // Some timestamps are far older than the order of invocations suggests: a second pass keeps all versions.
        let mut whole = TimestampChecker::with(self.promise, Retention::All);

        // The caller already got this read error from the first pass.
        let _ = tape.play(&mut |event| whole.take(event));
        whole.judge(tape)
    }
}

/// Checks a running system.
pub struct TimestampMonitor(TimestampStream);

impl TimestampMonitor {
    /// Returns none if timestamps do not decide the property.
    pub fn new(promise: Promise) -> Option<TimestampMonitor> {
        promise
            .is_decided_by_timestamps()
            .then(|| TimestampMonitor(TimestampStream::new(promise, Retention::RecentWithEvents)))
    }

    /// Takes the event at this position, and returns the violation that it proves.
    pub fn push(&mut self, event: &Event, position: usize) -> Option<Witness> {
        self.0.push(event, position).err().map(TimestampViolation::stored_witness)
    }

    /// Ends the history.
    pub fn end_history(&mut self) -> Option<Witness> {
        self.0.finish().err().map(TimestampViolation::stored_witness)
    }

    /// Returns the first reason why a part of the history could not be checked.
    pub fn limitation(&self) -> Option<String> {
        self.0.unchecked().into_iter().next()
    }

    /// Returns how many entries it keeps in memory.
    pub fn remembers(&self) -> usize {
        self.0.remembers()
    }
}
