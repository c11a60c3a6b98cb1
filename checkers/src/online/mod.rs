//! Checks that monitor a running system: they report a violation as soon as no later event can undo it, and their
//! memory is bounded by the *window*, which is the operations that are pending at a time and those called meanwhile.
//!
//! | monitor | checks | and stores besides the window |
//! |---|---|---|
//! | [`registers`](Watch::registers) | linearizability of registers with unique values | current values, unobserved updates of unknown outcome |
//! | [`fenced_mutexes`](Watch::fenced_mutexes) | linearizability of fenced locks | current tokens |
//! | [`transactions`](Watch::transactions) | snapshot isolation, serializability, by timestamps | current versions, unobserved uncertain writes |
//! | [`sessions`](Watch::sessions) | the [session guarantees](grudge_checkers_invariants::session), by versions | last versions that live sessions saw |
//!
//! If a history violates the precondition of a monitor, for example by a value that is written twice, the monitor drops
//! that key and reports this at the end: without a violation the verdict is then unknown. Whatever a monitor finds
//! invalid is also invalid for the check of the whole history; the converse holds where the precondition does. Both are
//! fuzzed.

mod fenced;
mod register;
mod session;
mod transactions;
mod zones;

use std::sync::Arc;

use grudge_checkers_core::judgement::{Checking, Judgement};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::{Event, HistoryError, Kind, Operation, Outcome, Pairing, Process, Tape};
use grudge_checkers_transactions::{Promise, TimestampMonitor};
pub use register::Reads;
use rustc_hash::FxHashMap;

/// An incremental monitor of a running system.
pub struct Watch {
    monitor: Box<dyn Monitor>,
    pairing: Pairing,
    operations: usize,
    state: MonitorState,
}

enum MonitorState {
    Running,
    Violated(Witness),
    /// The history cannot be paired any further.
    Unpaired(HistoryError),
}

impl Watch {
    /// Monitors registers.
    #[must_use]
    pub fn registers(reads: Reads) -> Watch {
        Watch::of(register::RegisterMonitors::new(reads))
    }

    /// Monitors fenced locks.
    #[must_use]
    pub fn fenced_mutexes() -> Watch {
        Watch::of(fenced::FencedLockMonitors::default())
    }

    /// Monitors sessions.
    #[must_use]
    pub fn sessions() -> Watch {
        Watch::of(session::SessionMonitors::default())
    }

    /// Monitors transactions that have the timestamps of their database. None if the specification has no rule for
    /// these.
    #[must_use]
    pub fn transactions(promise: Promise) -> Option<Watch> {
        TimestampMonitor::new(promise).map(Watch::of)
    }

    fn of(monitor: impl Monitor + 'static) -> Watch {
        Watch { monitor: Box::new(monitor), pairing: Pairing::default(), operations: 0, state: MonitorState::Running }
    }

    /// Returns the number of stored items: values, tokens, pending calls and the like.
    #[must_use]
    pub fn remembers(&self) -> usize {
        self.monitor.remembers()
    }

    /// Passes an event to the monitor, and returns the violation that it shows.
    fn take(&mut self, event: &Event) -> Option<Witness> {
        let at = self.pairing.position();
        self.monitor.observe(event);

        let monitor = &mut self.monitor;
        let operations = &mut self.operations;
        let mut witness = None;
        let paired = self.pairing.push(event, |operation| {
            *operations += 1;
            witness = monitor.ended(operation);
        });

        if let Err(error) = paired {
            self.state = MonitorState::Unpaired(error);
        } else if event.kind == Kind::Invoke && event.process != Process::Nemesis {
            self.monitor.called(event, at);
        }

        witness
    }
}

impl Checking for Watch {
    fn push(&mut self, event: &Event) -> Option<Witness> {
        // Only the first violation is reported: after it the monitor's state no longer describes a legal history.
        if !matches!(self.state, MonitorState::Running) {
            return None;
        }

        let witness = self.take(event)?;
        self.state = MonitorState::Violated(witness.clone());
        Some(witness)
    }

    fn finish(mut self: Box<Self>, _: &dyn Tape) -> Judgement {
        if let (MonitorState::Running, Some(witness)) = (&self.state, self.monitor.finish()) {
            self.state = MonitorState::Violated(witness);
        }

        let verdict = match (self.state, self.monitor.limitation()) {
            (MonitorState::Violated(witness), _) => Verdict::Invalid { witness },
            (MonitorState::Unpaired(error), _) => Verdict::Unknown { reason: error.to_string() },
            (MonitorState::Running, Some(reason)) => Verdict::Unknown { reason },
            (MonitorState::Running, None) => Verdict::Valid,
        };
        Judgement::bare(verdict, self.operations)
    }
}

/// A monitor of one property.
trait Monitor: Send {
    /// Takes any event, before it is paired.
    fn observe(&mut self, _event: &Event) {}

    /// Takes a call of a client, at this position.
    fn called(&mut self, invoke: &Event, at: usize);

    /// Takes the end of a call. Returns the violation that it shows.
    fn ended(&mut self, operation: &Operation<'_>) -> Option<Witness>;

    /// Ends the history: pending calls never return. Returns the violation that this shows.
    fn finish(&mut self) -> Option<Witness> {
        None
    }

    /// Returns the reason why the monitor is incomplete, if it is.
    fn limitation(&self) -> Option<String>;

    /// Returns the number of stored items.
    fn remembers(&self) -> usize;
}

/// One value for each key.
struct KeyMap<T> {
    named: FxHashMap<Box<str>, T>,
    keyless: Option<T>,
}

impl<T> Default for KeyMap<T> {
    fn default() -> Self {
        KeyMap { named: FxHashMap::default(), keyless: None }
    }
}

impl<T> KeyMap<T> {
    fn get(&mut self, key: Option<&str>) -> Option<&mut T> {
        match key {
            Some(key) => self.named.get_mut(key),
            None => self.keyless.as_mut(),
        }
    }

    fn set(&mut self, key: Option<&str>, value: T) {
        match key {
            Some(key) => {
                self.named.insert(key.into(), value);
            }
            None => self.keyless = Some(value),
        }
    }

    fn values(&self) -> impl Iterator<Item = &T> {
        self.named.values().chain(&self.keyless)
    }
}

/// The monitor of one key.
enum KeyMonitor<T> {
    /// The key is monitored.
    Active(Box<T>),
    /// The key violated the precondition and is no longer monitored.
    Dropped,
}

/// Independent monitors for each key.
struct KeyMonitors<T> {
    keys: KeyMap<KeyMonitor<T>>,
    limitation: Option<String>,
}

impl<T> Default for KeyMonitors<T> {
    fn default() -> Self {
        KeyMonitors { keys: KeyMap::default(), limitation: None }
    }
}

impl<T: Default> KeyMonitors<T> {
    /// Passes a call to the monitor of its key, which begins with the first call.
    fn called(&mut self, invoke: &Event, pass: impl FnOnce(&mut T) -> Result<(), String>) {
        let key = invoke.key.as_deref();
        if self.keys.get(key).is_none() {
            self.keys.set(key, KeyMonitor::Active(Box::default()));
        }

        let Some(KeyMonitor::Active(monitor)) = self.keys.get(key) else { return };
        if let Err(reason) = pass(monitor) {
            self.drop_key(key, &reason);
        }
    }

    /// Passes the end of a call to the monitor of its key.
    fn ended(
        &mut self,
        operation: &Operation<'_>,
        pass: impl FnOnce(&mut T) -> Result<Result<(), Violation>, String>,
    ) -> Option<Witness> {
        let key = operation.invoke.key.as_deref();

        // The key appeared only in the completion, so its monitor has missed the call. Neither key can be trusted any
        // longer.
        if operation.key() != key {
            let reason = format!("{}: the operation has no key", operation.events());
            self.drop_key(key, &reason);
            self.drop_key(operation.key(), &reason);
            return None;
        }

        let Some(KeyMonitor::Active(monitor)) = self.keys.get(key) else { return None };
        match pass(monitor) {
            Ok(Ok(())) => None,
            Ok(Err(Violation { reason, shown })) => Some(witness(key, reason, &shown)),
            Err(reason) => {
                self.drop_key(key, &reason);
                None
            }
        }
    }

    /// Stops monitoring a key.
    fn drop_key(&mut self, key: Option<&str>, reason: &str) {
        let named = key.map_or_else(String::new, |key| format!("key `{key}`: "));
        self.limitation.get_or_insert_with(|| format!("{named}{reason}, so it is no longer monitored"));
        self.keys.set(key, KeyMonitor::Dropped);
    }

    /// Asks the monitors of all keys for a violation at the end of the history.
    fn finish(&self, check: impl Fn(&T) -> Result<(), Violation>) -> Option<Witness> {
        let named = self.keys.named.iter().map(|(key, monitor)| (Some(&**key), monitor));
        let keys = named.chain(self.keys.keyless.iter().map(|monitor| (None, monitor)));
        let witnesses = keys.filter_map(|(key, monitor)| {
            let KeyMonitor::Active(monitor) = monitor else { return None };
            let Violation { reason, shown } = check(monitor).err()?;
            Some(witness(key, reason, &shown))
        });

        // Choosing the earliest makes the result independent of the hash map's order.
        witnesses.min_by_key(|witness| witness.events.last().map(|event| event.index))
    }

    fn active(&self) -> impl Iterator<Item = &T> {
        self.keys.values().filter_map(|monitor| match monitor {
            KeyMonitor::Active(object) => Some(&**object),
            KeyMonitor::Dropped => None,
        })
    }
}

/// A contradiction, and the operations that show it.
struct Violation {
    reason: String,
    shown: Vec<ShownOperation>,
}

fn violation<T>(reason: String, shown: impl IntoIterator<Item = ShownOperation>) -> Result<T, Violation> {
    Err(Violation { reason, shown: shown.into_iter().collect() })
}

/// An operation that is stored to be shown in a counterexample.
#[derive(Clone, Debug)]
struct ShownOperation {
    invoke: Arc<Event>,
    completion: Option<Arc<Event>>,
    call: usize,
    ret: Option<usize>,
}

impl ShownOperation {
    fn of(operation: &Operation<'_>) -> ShownOperation {
        let completion = operation.completion.map(|completion| Arc::new(completion.clone()));
        let invoke = Arc::new(operation.invoke.clone());
        ShownOperation { invoke, completion, call: operation.call, ret: operation.ret }
    }

    fn operation(&self) -> Operation<'_> {
        let invoke = &*self.invoke;
        let completion = self.completion.as_deref();
        Operation { invoke, completion, call: self.call, ret: self.ret }
    }

    /// Describes the operation: `process 1 read 7 at n2 (events 4 and 5)`.
    fn describe(&self) -> String {
        let operation = self.operation();
        let value = match operation.f() {
            "read" | "acquire" => operation.completion.map_or(&operation.invoke.value, |event| &event.value),
            _ => &operation.invoke.value,
        };

        let did = match (operation.f(), value.as_array().map(Vec::as_slice)) {
            ("read", _) => format!("read {value}"),
            ("write", _) => format!("wrote {value}"),
            ("cas", Some([old, new])) => format!("replaced {old} by {new}"),
            ("acquire", _) => format!("acquired with token {value}"),
            ("prove", _) => format!("made a fenced write with token {value}"),
            ("release", _) => format!("released token {value}"),
            (f, _) => format!("did `{f}` of {value}"),
        };

        let unknown = if operation.outcome() == Outcome::Ok { "" } else { ", with unknown outcome," };
        let node = operation.node().map_or_else(String::new, |node| format!(" at {node}"));
        format!("process {} {did}{unknown}{node} ({})", operation.process(), operation.events())
    }
}

/// Makes a counterexample of the operations.
fn witness<'s>(key: Option<&str>, reason: String, shown: impl IntoIterator<Item = &'s ShownOperation>) -> Witness {
    Witness::of(key, reason, shown.into_iter().map(ShownOperation::operation))
}
