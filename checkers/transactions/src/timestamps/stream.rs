//! Checks events as they arrive: matches completions with invocations, and reads timestamps.

use grudge_checkers_history::{Event, HistoryError, Kind as Ending, Process, rules};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::explain;
use super::parse::TxnResult;
use super::store::{TxnEnd, VersionStore};
use super::value::CompactValue;
use super::versions::{Key, Time, Txn, VersionRead};
use super::violation::{TimestampViolation, TxnRef};
use crate::Promise;
use crate::anomaly::Scope;
use crate::isolation::DataModel;
use crate::txn_store::number;

/// Column with the timestamp of a transaction's snapshot.
const SNAPSHOT: &str = "snapshot";

/// Number of versions from which older ones are discarded.
const MIN_VERSIONS: usize = 1 << 12;

/// Maximum number of reads checked again with each event, because later events may explain them.
const MAX_WAITING: usize = 200;

/// Data to keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retention {
    /// All versions.
    All,
    /// Versions that may still be read.
    Recent,
    /// The same, and the events for counterexamples.
    RecentWithEvents,
}

/// Incremental check of transactions with timestamps.
#[derive(Debug)]
pub(crate) struct TimestampStream {
    pub(super) promise: Promise,
    retention: Retention,
    pub(super) store: VersionStore,
    pub(super) keys: FxHashMap<CompactValue, Key>,
    open: FxHashMap<Process, OpenTxn>,
    pub(super) transactions: usize,
    has_succeeded: bool,
    /// Latest end of all transactions, and of each session if process order is required.
    latest: Option<TxnEnd>,
    sessions: FxHashMap<Process, TxnEnd>,
    /// Reads that only later events can explain.
    waiting: Vec<(Key, Vec<Value>, VersionRead)>,
    /// Number of versions at which old ones are discarded next.
    discard_at: usize,
    /// True if real-time order is required but unknown.
    lacks_times: bool,
    /// Error in an event, after which all further events are ignored.
    error: Option<String>,
}

/// An invoked transaction without a completion so far.
#[derive(Debug)]
struct OpenTxn {
    txn: Txn,
    by: TxnRef,
    after: Option<TxnEnd>,
    /// Latest timestamp known at its invocation: it reads no older state.
    since: Time,
    /// True if its invocation has no micro-operations.
    lacks_writes: bool,
}

impl TimestampStream {
    pub(super) fn new(promise: Promise, retention: Retention) -> TimestampStream {
        TimestampStream {
            promise,
            retention,
            store: VersionStore::new(promise.kind, promise.level.order() == Scope::RealTime),
            keys: FxHashMap::default(),
            open: FxHashMap::default(),
            transactions: 0,
            has_succeeded: false,
            latest: None,
            sessions: FxHashMap::default(),
            waiting: Vec::new(),
            discard_at: MIN_VERSIONS,
            lacks_times: false,
            error: None,
        }
    }

    /// Takes the next event.
    pub(super) fn push(&mut self, event: &Event, position: usize) -> Result<(), TimestampViolation> {
        // A history without real time can be checked for process order at most.
        if position == 0 && rules::are_declared(rules::SESSIONS, event) {
            let checkable = self.promise.without_times();
            self.lacks_times = checkable != self.promise;
            self.promise = checkable;
            self.store.is_strict = false;
        }

        if event.process == Process::Nemesis || self.error.is_some() {
            return Ok(());
        }

        if event.kind == Ending::Invoke {
            self.error = self.begin(event, position).err();
            return Ok(());
        }

        let Some(open) = self.open.remove(&event.process) else {
            let Event { index, process, f, kind, .. } = event.clone();
            self.error = Some(HistoryError::NoCall { index, process, f, kind }.to_string());
            return Ok(());
        };

        let by = open.by.clone().completed(event, position);
        match event.kind {
            Ending::Ok => match self.parse_completion(event, &by) {
                Ok(result) => self.commit(event, open, &by, result?)?,
                Err(problem) => {
                    self.error = Some(problem);
                    self.mark_lost(&open);
                }
            },

            Ending::Fail => {
                self.store.abort(open.txn, &by)?;
                self.store.unknown_writes -= usize::from(open.lacks_writes);
            }

            Ending::Info | Ending::Invoke => {
                // Some clients record the micro-operations only in the completion. Others put something else there.
                if open.lacks_writes
                    && let Ok(writes) = self.writes(event)
                    && !writes.is_empty()
                {
                    self.store.unknown_writes -= 1;
                    self.store.add_pending(open.txn, open.by.clone(), writes, open.after.clone());
                }

                self.mark_lost(&open);
            }
        }

        // This completion may have revealed the writer that an undecided read was waiting for.
        self.retry(false)?;

        // Pending and future transactions are expected to read no state older than the latest one at their invocation.
        // Doubling the threshold keeps the cost of discarding constant per version.
        if self.retention != Retention::All && self.store.versions >= self.discard_at {
            let open = self.open.values().map(|open| open.since);
            let oldest = open.chain(self.latest.as_ref().map(|end| end.at)).min();
            let left = self.store.discard_before(oldest.unwrap_or(Time::MIN));
            self.discard_at = MIN_VERSIONS.max(2 * left);
        }

        Ok(())
    }

    /// Counts transactions after a violation.
    pub(super) fn count(&mut self, event: &Event) {
        self.transactions += usize::from(event.kind == Ending::Invoke && event.process != Process::Nemesis);
    }

    fn begin(&mut self, event: &Event, position: usize) -> Result<(), String> {
        if let Some(open) = self.open.get(&event.process) {
            let f = event.f.clone();
            let open = open.by.index();
            return Err(HistoryError::Overlap { index: event.index, process: event.process, f, open }.to_string());
        }

        let writes = self.writes(event)?;
        let txn = number(self.transactions);
        self.transactions += 1;

        let by = TxnRef::invoked(event, position, self.retention == Retention::RecentWithEvents);

        // The order of clients determines which transaction this one has to follow.
        let after = match self.promise.level.order() {
            Scope::Data => None,
            Scope::Process => self.sessions.get(&event.session()).cloned(),
            Scope::RealTime => self.latest.clone(),
        };

        let lacks_writes = event.value.as_array().is_none_or(Vec::is_empty);
        self.store.unknown_writes += usize::from(lacks_writes);

        // Others may read these writes before the completion arrives.
        if !writes.is_empty() {
            self.store.add_pending(txn, by.clone(), writes, after.clone());
        }

        let since = self.latest.as_ref().map_or(Time::MIN, |end| end.at);
        self.open.insert(event.process, OpenTxn { txn, by, after, since, lacks_writes });
        Ok(())
    }

    /// Marks a transaction as one that will never get a timestamp.
    fn mark_lost(&mut self, open: &OpenTxn) {
        if let Some(known) = self.store.unanswered.get_mut(&open.txn) {
            known.is_lost = true;
        }
    }

    /// Checks a committed transaction.
    fn commit(
        &mut self,
        event: &Event,
        open: OpenTxn,
        by: &TxnRef,
        result: TxnResult<'_>,
    ) -> Result<(), TimestampViolation> {
        let TxnResult { reads, writes } = result;
        self.has_succeeded = true;
        self.store.unknown_writes -= usize::from(open.lacks_writes);

        if reads.is_empty() && writes.is_empty() {
            return Ok(());
        }

        let has_snapshots = self.promise.level.model() == DataModel::Snapshot;
        let commit = event.version;
        let snapshot = self.snapshot(event);
        let reading = |at, commit| Some(VersionRead { at, commit, is_rough: false, by: by.clone() });
        let (at, reading) = if writes.is_empty() {
            // A read-only transaction takes effect at the time of its reads.
            let Some(at) = snapshot.or(commit) else {
                self.missing(event, "neither `snapshot` nor `version`, the timestamp at which it read");
                return Ok(());
            };
            (at, reading(at, None))
        } else {
            let Some(commit) = commit else {
                self.missing(event, "no `version`, the timestamp of its commit");
                if open.lacks_writes {
                    self.store.add_pending(open.txn, open.by.clone(), writes, open.after.clone());
                }
                self.mark_lost(&open);
                return Ok(());
            };

            // Under serializability a writer reads the state just before its commit, under snapshot isolation that of
            // its snapshot. Neither includes its own commit.
            let before = commit.saturating_sub(1);
            let reading = match snapshot {
                _ if !has_snapshots => reading(before, Some(commit)),
                None => {
                    self.missing(event, "no `snapshot`, the timestamp at which it began");
                    None
                }
                Some(snapshot) if snapshot > commit => {
                    return Err(explain::snapshot_after_commit(by, snapshot, commit));
                }
                Some(snapshot) => {
                    let own = (snapshot == commit).then_some(commit);
                    reading(snapshot.min(before), own)
                }
            };
            (commit, reading)
        };

        // No transaction may read a state older than the end of one that it follows.
        if let (Some(after), Some(reading)) = (open.after.as_ref(), &reading)
            && after.at > reading.at
        {
            return Err(explain::stale_state(reading, after));
        }

        if !writes.is_empty() {
            self.store.commit(open.txn, by, at, snapshot.filter(|_| has_snapshots), writes)?;
        }

        self.end(at, by, event.session());
        let Some(reading) = reading else { return Ok(()) };

        for (key, found) in reads {
            match self.store.read(key, found, &reading)? {
                Some(reason) if self.waiting.len() >= MAX_WAITING => self.store.unchecked.add(reason),
                Some(_) => self.waiting.push((key, found.to_vec(), reading.clone())),
                None => {}
            }
        }

        Ok(())
    }

    /// Parses the snapshot timestamp of a completion, if it has one.
    fn snapshot(&mut self, event: &Event) -> Option<Time> {
        let (_, text) = event.extra.iter().find(|(name, _)| name.eq_ignore_ascii_case(SNAPSHOT))?;
        let text = text.trim();
        let number = text.parse().ok();
        if number.is_none() && !text.is_empty() && text != "null" {
            let reason = format!("event {}: expected an integer as `{SNAPSHOT}`, found `{text}`", event.index);
            self.store.unchecked.add(reason);
        }

        number
    }

    /// Records the first transaction that lacks a timestamp.
    fn missing(&mut self, event: &Event, what: &str) {
        let index = event.index;
        self.store.unchecked.missing.get_or_insert_with(|| {
            format!(
                "the transaction that ended with event {index} has {what}; record it, or check without `+timestamps`"
            )
        });
    }

    /// Records the end of a transaction: later invocations follow it.
    fn end(&mut self, at: Time, by: &TxnRef, session: Process) {
        let is_later = |known: Option<&TxnEnd>| known.is_none_or(|known| known.at < at);
        if is_later(self.latest.as_ref()) {
            self.latest = Some(TxnEnd { at, by: by.clone() });
        }

        if self.promise.level.order() == Scope::Process && is_later(self.sessions.get(&session)) {
            self.sessions.insert(session, TxnEnd { at, by: by.clone() });
        }
    }

    /// Checks undecided reads again.
    fn retry(&mut self, is_over: bool) -> Result<(), TimestampViolation> {
        if self.waiting.is_empty() {
            return Ok(());
        }

        for (key, found, reading) in std::mem::take(&mut self.waiting) {
            match self.store.read(key, &found, &reading)? {
                None => {}
                Some(reason) if is_over => self.store.unchecked.add(reason),
                Some(_) => self.waiting.push((key, found, reading)),
            }
        }

        Ok(())
    }

    /// Ends the history: pending transactions remain indeterminate.
    pub(crate) fn finish(&mut self) -> Result<(), TimestampViolation> {
        self.store.is_over = true;
        self.retry(true)
    }

    /// Returns the reasons why parts of the history could not be checked, the most important first.
    pub(super) fn unchecked(&self) -> Vec<String> {
        let nothing =
            (!self.has_succeeded).then(|| "no transaction succeeded, so there was nothing to check".to_owned());
        let unchecked = &self.store.unchecked;
        let part = self
            .lacks_times
            .then(|| format!("the history has no times, so no more than `{}` was checked", self.promise));
        let more = (unchecked.more > 0).then(|| format!("{} more reasons like these", unchecked.more));
        let forgotten = self.store.needs_discarded.then(|| {
            "a timestamp is older than those that are remembered while a system runs; check the whole history"
                .to_owned()
        });

        let all = self.error.iter().chain(&unchecked.missing).chain(&unchecked.reasons).cloned();
        all.chain(forgotten).chain(more).chain(nothing).chain(part).collect()
    }

    pub(super) fn needs_discarded(&self) -> bool {
        self.store.needs_discarded
    }

    /// Returns the number of keys.
    pub(super) fn keys(&self) -> usize {
        self.keys.len()
    }

    /// Returns the number of versions and of pending or indeterminate transactions in memory.
    pub(crate) fn remembers(&self) -> usize {
        self.store.versions + self.store.unanswered.len() + self.open.len()
    }
}
