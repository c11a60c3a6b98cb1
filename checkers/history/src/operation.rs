//! Operations: calls paired with their completions.

use rustc_hash::FxHashMap;

use super::{Event, Kind, Process};

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// It happened.
    Ok,
    /// It certainly did not happen.
    Fail,
    /// It may have happened, or may happen yet: `info`, or no completion at all.
    Info,
}

/// A call and its completion.
#[derive(Clone, Copy, Debug)]
pub struct Operation<'h> {
    /// The call.
    pub invoke: &'h Event,
    /// The completion, if the history has one.
    pub completion: Option<&'h Event>,
    /// Position of `invoke` among the history's events.
    pub call: usize,
    /// Position of `completion` among the history's events.
    pub ret: Option<usize>,
}

impl<'h> Operation<'h> {
    /// Returns its outcome.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self.completion.map(|event| event.kind) {
            Some(Kind::Ok) => Outcome::Ok,
            Some(Kind::Fail) => Outcome::Fail,
            Some(Kind::Info | Kind::Invoke) | None => Outcome::Info,
        }
    }

    /// Returns its completion if that is `ok`.
    #[must_use]
    pub fn success(&self) -> Option<&'h Event> {
        self.completion.filter(|event| event.kind == Kind::Ok)
    }

    /// Returns the process that called it.
    #[must_use]
    pub fn process(&self) -> Process {
        self.invoke.process
    }

    /// Returns the [session](Event::session) that called it. Checkers tell clients apart by this, and not by the process.
    #[doc(hidden)]
    pub fn session(&self) -> Process {
        self.invoke.session()
    }

    /// Returns the operation's name.
    #[must_use]
    pub fn f(&self) -> &'h str {
        &self.invoke.f
    }

    /// Returns the object, if the workload has several.
    #[must_use]
    pub fn key(&self) -> Option<&'h str> {
        self.invoke.key.as_deref().or_else(|| self.completion.and_then(|event| event.key.as_deref()))
    }

    /// Returns the node that answered, or else the one that got the request.
    #[must_use]
    pub fn node(&self) -> Option<&'h str> {
        self.completion.and_then(|event| event.node.as_deref()).or(self.invoke.node.as_deref())
    }
}

impl Operation<'_> {
    /// Names its events by their indexes.
    #[must_use]
    pub fn events(&self) -> String {
        match self.completion {
            Some(completion) => format!("events {} and {}", self.invoke.index, completion.index),
            None => format!("event {}", self.invoke.index),
        }
    }
}

/// Returns the items whose operations returned after the last one was called: each of them may have been served last.
pub fn possibly_last<'h, T>(items: &[T], operation: impl Fn(&T) -> Operation<'h>) -> impl Iterator<Item = &T> {
    let last_call = items.iter().map(|item| operation(item).call).max();
    items.iter().filter(move |item| operation(item).ret > last_call)
}

/// An event that breaks a rule of the schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// Indexes are dense from 0.
    #[error("event {expected} has the index {found}: indexes count up from 0 without a gap")]
    Index {
        /// The event's position.
        expected: u64,
        /// The event's index.
        found: u64,
    },
    /// Time never goes back.
    #[error("event {index} is at {found} ns, after an event at {before} ns: time must not go backwards")]
    Time {
        /// The event's index.
        index: u64,
        /// The time of the event before, in nanoseconds.
        before: u64,
        /// Its time, in nanoseconds.
        found: u64,
    },
    /// A process is single-threaded.
    #[error("event {index}: process {process} invokes `{f}` while its operation of event {open} is still pending")]
    Overlap {
        /// The event's index.
        index: u64,
        /// The event's process.
        process: Process,
        /// The operation that it calls.
        f: String,
        /// The index of the pending call.
        open: u64,
    },
    /// A completion needs a call.
    #[error("event {index}: process {process} completes `{f}` ({kind}), but has no pending operation")]
    NoCall {
        /// The event's index.
        index: u64,
        /// The event's process.
        process: Process,
        /// The operation that it completes.
        f: String,
        /// Its type.
        kind: Kind,
    },
    /// A completion has the operation and key of its call.
    #[error(
        "event {index}: process {process} completes {found}, but its pending operation of event {open} is \
             {expected}"
    )]
    Mismatch {
        /// The event's index.
        index: u64,
        /// The event's process.
        process: Process,
        /// The operation that it completes.
        found: String,
        /// The index of the pending call.
        open: u64,
        /// The operation of that call.
        expected: String,
    },
}

/// Pairs calls with completions. After an `info` a process should make no further calls; if it does, as in some
/// histories, its next call is accepted.
pub(super) fn pair(events: &[Event]) -> Result<Vec<Operation<'_>>, HistoryError> {
    let mut operations: Vec<Operation<'_>> = Vec::with_capacity(events.len() / 2);
    let mut open: FxHashMap<Process, usize> = FxHashMap::default();
    for (position, event) in events.iter().enumerate() {
        if event.process == Process::Nemesis {
            continue;
        }

        if event.kind == Kind::Invoke {
            if let Some(earlier) = open.insert(event.process, operations.len()) {
                return Err(overlap(event, operations[earlier].invoke));
            }
            operations.push(Operation { invoke: event, completion: None, call: position, ret: None });
            continue;
        }

        let Some(number) = open.remove(&event.process) else { return Err(no_call(event)) };
        let operation = &mut operations[number];
        if !completes(operation.invoke, event) {
            return Err(mismatch(event, operation.invoke));
        }

        operation.completion = Some(event);
        operation.ret = Some(position);
    }

    Ok(operations)
}

/// Tells whether a completion matches a call. Either of them may leave out the key.
pub(super) fn completes(invoke: &Event, completion: &Event) -> bool {
    let same_key = invoke.key.is_none() || completion.key.is_none() || invoke.key == completion.key;
    invoke.f == completion.f && same_key
}

pub(super) fn overlap(event: &Event, open: &Event) -> HistoryError {
    HistoryError::Overlap { index: event.index, process: event.process, f: event.f.clone(), open: open.index }
}

pub(super) fn no_call(event: &Event) -> HistoryError {
    HistoryError::NoCall { index: event.index, process: event.process, f: event.f.clone(), kind: event.kind }
}

pub(super) fn mismatch(event: &Event, open: &Event) -> HistoryError {
    let found = title(event);
    let expected = title(open);
    HistoryError::Mismatch { index: event.index, process: event.process, found, open: open.index, expected }
}

fn title(event: &Event) -> String {
    match &event.key {
        Some(key) => format!("`{}` of `{key}`", event.f),
        None => format!("`{}`", event.f),
    }
}
