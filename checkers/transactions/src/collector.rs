//! Collects the transactions of a history event by event.
//!
//! For an `ok` transaction the completion counts. For all others only the writes count, taken from the invocation, or
//! from the completion if the invocation has none: their reads are unknown. A read that returns `null` found an empty
//! list or register.

use grudge_checkers_history::{Event, HistoryError, Kind as Ending, Outcome, Process, by_number, rules};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::Kind;
use super::outline::Outline;
use super::txn_store::{Key, Micro, MicroAction, NEVER, Position, Txn, TxnRecord, TxnStore, number};

/// Collects transactions until the history ends or an event cannot be read.
#[derive(Debug)]
pub(super) struct TxnCollector {
    kind: Kind,
    pub(super) store: TxnStore,
    open: FxHashMap<Process, PendingTxn>,
    /// Empty buffers of completed transactions, for reuse.
    spare: Vec<Vec<Micro>>,
    position: Position,
    /// Error in an event, after which all further events are ignored.
    pub(super) error: Option<String>,
    /// The first completion that does not answer its call. Later events still count, since they may show a violation.
    mismatch: Option<String>,
}

/// An invoked transaction without a completion so far.
#[derive(Debug)]
struct PendingTxn {
    txn: Txn,
    index: u64,
    writes: Vec<Micro>,
    outline: Outline,
}

impl TxnCollector {
    pub(super) fn new(kind: Kind) -> Self {
        let store = TxnStore::default();
        let open = FxHashMap::default();
        TxnCollector { kind, store, open, spare: Vec::new(), position: 0, error: None, mismatch: None }
    }

    /// Takes the next event. All events after an unreadable one are ignored, so pending transactions remain
    /// indeterminate.
    pub(super) fn push(&mut self, event: &Event) {
        let position = self.position;
        self.position += 1;

        // The first event may declare that the history shows only the order within each process.
        if position == 0 {
            self.store.lacks_times = rules::are_declared(rules::SESSIONS, event);
        }

        if event.process == Process::Nemesis || self.error.is_some() {
            return;
        }

        let result = match event.kind {
            Ending::Invoke => self.begin(event, position),
            _ => self.end(event, position),
        };

        self.error = result.err();
    }

    fn begin(&mut self, event: &Event, call: Position) -> Result<(), String> {
        if let Some(open) = self.open.get(&event.process) {
            let f = event.f.clone();
            let open = open.index;
            return Err(HistoryError::Overlap { index: event.index, process: event.process, f, open }.to_string());
        }

        // A transaction counts as indeterminate until its completion arrives.
        let txn = number(self.store.txns.len());
        let process = self.store.process(event.session());
        let mut writes = self.spare.pop().unwrap_or_default();
        self.writes(txn, event, &mut writes)?;

        self.store.txns.push(TxnRecord { process, call, ret: NEVER, outcome: Outcome::Info, first: NEVER });
        self.open
            .insert(event.process, PendingTxn { txn, index: event.index, writes, outline: Outline::of(&event.value) });

        Ok(())
    }

    fn end(&mut self, event: &Event, ret: Position) -> Result<(), String> {
        let Some(PendingTxn { txn, index, mut writes, outline }) = self.open.remove(&event.process) else {
            let Event { index, process, f, kind, .. } = event.clone();
            return Err(HistoryError::NoCall { index, process, f, kind }.to_string());
        };

        let result = match event.kind {
            Ending::Ok => self.commit(txn, event),
            _ => {
                // Some clients record the micro-operations only in the completion. Others put something else there.
                if writes.is_empty() && self.writes(txn, event, &mut writes).is_err() {
                    writes.clear();
                }
                self.store_writes(txn, &writes);
                Ok(())
            }
        };

        if result.is_err() {
            // It committed with unknown contents: its requested writes may have been applied.
            self.open.insert(event.process, PendingTxn { txn, index, writes, outline });
            return result;
        }

        if event.kind == Ending::Ok && self.mismatch.is_none() && !outline.is_answered_by(&event.value) {
            let problem = format!("it reads or writes other keys than its call, event {index}");
            self.mismatch = Some(unreadable(event, &problem));
        }

        let transaction = &mut self.store.txns[txn as usize];
        transaction.ret = ret;
        transaction.outcome = match event.kind {
            Ending::Ok => Outcome::Ok,
            Ending::Fail => Outcome::Fail,
            Ending::Info | Ending::Invoke => Outcome::Info,
        };

        writes.clear();
        self.spare.push(writes);
        Ok(())
    }

    /// Reads the writes that a transaction requests.
    fn writes(&mut self, txn: Txn, event: &Event, writes: &mut Vec<Micro>) -> Result<(), String> {
        for micro in event.value.as_array().into_iter().flatten() {
            let micro = read(self.kind, micro, &mut self.store, txn, MicroFilter::Writes)
                .map_err(|problem| unreadable(event, &problem))?;

            writes.extend(micro.map(|(key, act)| Micro { txn, key, act }));
        }
        Ok(())
    }

    /// Stores the reads and writes of a committed transaction.
    fn commit(&mut self, txn: Txn, event: &Event) -> Result<(), String> {
        let first = self.store.micros.len();
        let Some(micros) = event.value.as_array() else {
            return Err(unreadable(event, &format!("expected a list of micro-operations, found {}", event.value)));
        };

        for micro in micros {
            match read(self.kind, micro, &mut self.store, txn, MicroFilter::All) {
                Ok(micro) => self.store.micros.extend(micro.map(|(key, act)| Micro { txn, key, act })),
                Err(problem) => {
                    // A transaction is stored either whole or not at all.
                    self.store.micros.truncate(first);
                    return Err(unreadable(event, &problem));
                }
            }
        }

        self.store.txns[txn as usize].first = number(first);
        Ok(())
    }

    fn store_writes(&mut self, txn: Txn, writes: &[Micro]) {
        self.store.txns[txn as usize].first = number(self.store.micros.len());
        self.store.micros.extend_from_slice(writes);
    }

    /// Returns all transactions, including those without a completion, and the error that ended the collection, if any.
    pub(super) fn finish(mut self) -> (TxnStore, Option<String>) {
        // Sorting makes the result independent of the hash map's order.
        let mut open: Vec<PendingTxn> = self.open.drain().map(|(_, open)| open).collect();
        by_number::sort(&mut open, |open| open.txn);

        for PendingTxn { txn, writes, .. } in open {
            self.store_writes(txn, &writes);
        }

        self.store.micros.shrink_to_fit();
        (self.store, self.error.or(self.mismatch))
    }
}

/// Formats the error for an event that cannot be parsed.
pub(super) fn unreadable(event: &Event, problem: &str) -> String {
    format!("event {}: {problem}", event.index)
}

/// The micro-operations of an event that are collected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MicroFilter {
    /// Writes only, since the outcome is unknown.
    Writes,
    /// Reads and writes of a committed transaction.
    All,
}

/// A micro-operation as it stands in the history.
pub(super) enum MicroOp<'v> {
    Write {
        key: &'v Value,
        value: &'v Value,
    },
    Read {
        key: &'v Value,
        value: &'v Value,
    },
    /// A read whose result was not recorded.
    Unrecorded,
}

impl MicroOp<'_> {
    pub(super) fn of(kind: Kind, micro: &Value) -> Result<MicroOp<'_>, String> {
        let write = match kind {
            Kind::ListAppend => "append",
            Kind::RwRegister => "w",
        };

        let (f, key, value) = match micro.as_array().map(Vec::as_slice) {
            Some([Value::String(f), key, value]) => (f.as_str(), key, value),
            Some([Value::String(f), key]) if f == "r" => (f.as_str(), key, &Value::Null),
            _ => return Err(format!("expected `[\"{write}\", key, value]` or `[\"r\", key, value]`, found `{micro}`")),
        };

        // The long names are those of Knossos' multi-register, which initially holds 0 and has `nil` for no result.
        let (f, value) = match (kind, f) {
            (Kind::RwRegister, "read") if value.is_null() => return Ok(MicroOp::Unrecorded),
            (Kind::RwRegister, "read") => ("r", if *value == 0 { &Value::Null } else { value }),
            (Kind::RwRegister, "write") if *value == 0 => {
                return Err(format!("`{micro}` writes 0, which is the value before the first write"));
            }
            (Kind::RwRegister, "write") => ("w", value),
            (_, f) => (f, value),
        };

        match f {
            "r" => Ok(MicroOp::Read { key, value }),
            f if f != write => Err(format!("expected `{write}` or `r`, found `{f}`")),
            _ if kind == Kind::RwRegister && value.is_null() => {
                Err(format!("`{micro}` writes null, which stands for a register without a value"))
            }
            _ => Ok(MicroOp::Write { key, value }),
        }
    }
}

/// Parses and stores a micro-operation of a transaction. Returns its key and action, or none if the filter excludes it.
fn read(
    kind: Kind,
    micro: &Value,
    store: &mut TxnStore,
    txn: Txn,
    filter: MicroFilter,
) -> Result<Option<(Key, MicroAction)>, String> {
    let (key, act) = match (MicroOp::of(kind, micro)?, kind) {
        (MicroOp::Unrecorded, _) => return Ok(None),
        (MicroOp::Read { .. }, _) if filter == MicroFilter::Writes => return Ok(None),
        (MicroOp::Read { key, value }, Kind::RwRegister) => {
            let key = store.key(key);
            (key, MicroAction::Value((!value.is_null()).then(|| store.codes.code(value))))
        }
        (MicroOp::Read { key, value }, Kind::ListAppend) => {
            let elements = elements(value).ok_or_else(|| format!("expected a read of a list, found `{micro}`"))?;
            let key = store.key(key);
            (key, store.read(txn, key, elements))
        }
        (MicroOp::Write { key, value }, _) => {
            let key = store.key(key);
            let element = store.codes.code(value);

            // Only committed transactions have reads, which must be told apart from their own appends.
            if kind == Kind::ListAppend && filter == MicroFilter::All {
                store.append(txn, key, element);
            }
            (key, MicroAction::Write(element))
        }
    };

    Ok(Some((key, act)))
}

/// Returns the elements of a list that was read; `null` is the empty list.
pub(super) fn elements(value: &Value) -> Option<&[Value]> {
    if value.is_null() { Some(&[]) } else { value.as_array().map(Vec::as_slice) }
}
