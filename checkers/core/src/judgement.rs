//! Results of checks: the verdict, its evidence and statistics.

use std::collections::BTreeMap;
use std::fmt;

use grudge_checkers_history::{Event, ReadError, Tape, rules};
use serde::Serialize;

use crate::diagnosis::AnomalyName;
use crate::verdict::{Verdict, Witness};

/// A verdict with its evidence and statistics.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// The answer.
    pub verdict: Verdict,
    /// The algorithms that decided, each with its number of objects (keys).
    pub deciders: BTreeMap<Decider, usize>,
    /// Number of client operations that were checked.
    pub operations: usize,
    /// A legal order of each object that has one: the proof that it is valid.
    pub orders: Vec<Linearization>,
    /// If the verdict is unknown because a search was given up: the legal order as far as it came, of the first such object.
    pub prefix: Option<Linearization>,
    /// Other results, one line each: consistency levels, anomalies by name, counts.
    pub notes: Vec<String>,
}

impl Judgement {
    /// Wraps a verdict without evidence.
    #[must_use]
    pub fn bare(verdict: Verdict, operations: usize) -> Judgement {
        let deciders = BTreeMap::new();
        let orders = Vec::new();
        let notes = Vec::new();
        Judgement { verdict, deciders, operations, orders, prefix: None, notes }
    }

    /// Takes into account that the history was damaged, or that some of it could not be checked. A valid part makes the
    /// verdict `unknown`; beside any other verdict the damage is a note.
    #[doc(hidden)]
    pub fn with_reservations(mut self, played: Result<(), ReadError>, header: HistoryHeader) -> Judgement {
        if let Err(damage) = played {
            let reason = format!("the history is malformed ({damage}); only the events before that were checked");
            match self.verdict {
                Verdict::Valid => self.verdict = Verdict::Unknown { reason },
                Verdict::Unknown { .. } | Verdict::Invalid { .. } => self.notes.push(reason),
            }
        }

        if let (Verdict::Valid, Some(reason)) = (&self.verdict, header.unchecked) {
            self.verdict = Verdict::Unknown { reason };
        }
        self
    }
}

/// The properties of a whole history that its first event carries.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct HistoryHeader {
    was_seen: bool,
    /// The parts of the original history that the events do not contain, as a sentence.
    unchecked: Option<String>,
}

impl HistoryHeader {
    /// Reads the header from the first event, and ignores all others.
    pub fn read(&mut self, event: &Event) {
        if !std::mem::replace(&mut self.was_seen, true) {
            self.unchecked = rules::unchecked(event).map(str::to_owned);
        }
    }
}

/// A legal order of one key's operations: the proof that they are linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Linearization {
    /// The key, if the operations have one.
    pub key: Option<String>,
    /// The positions of the operations' calls among the history's events. Operations that did not happen or make no difference
    /// are left out.
    pub order: Vec<usize>,
}

/// The algorithm that decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Decider {
    /// The search for a legal order.
    Search,
    /// The zones of a register in which each value was written once.
    UniqueValues,
    /// Cycles in the dependencies of transactions.
    Dependencies,
    /// The order of the versions that the system gave: of a register, or of the commits of transactions.
    Versions,
    /// The order of a queue in which each value was enqueued once.
    Queue,
    /// The nesting of a stack in which each value was pushed once.
    Stack,
    /// The priorities of a priority queue in which each value was inserted once.
    PriorityQueue,
    /// The elements of a set, each by itself.
    Set,
    /// The intervals in which a lock was certainly held.
    Holders,
    /// The search for a legal order on the graph of a partial order.
    Graph,
}

impl Decider {
    /// Returns its name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Decider::Search => "search",
            Decider::UniqueValues => "unique values",
            Decider::Dependencies => "dependencies",
            Decider::Versions => "versions",
            Decider::Queue => "queue of unique values",
            Decider::Stack => "stack of unique values",
            Decider::PriorityQueue => "priority queue of unique values",
            Decider::Set => "set, element by element",
            Decider::Holders => "times of holding",
            Decider::Graph => "history graph",
        }
    }
}

impl fmt::Display for Decider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A check in progress. It is fed a history event by event.
pub trait Checking: Send {
    /// Takes the next event. A check that runs beside the system returns the violation as soon as an event completes it;
    /// other checks report at the end.
    fn push(&mut self, event: &Event) -> Option<Witness>;

    /// Returns the judgement of all events that were pushed. The tape contains the same events; those of the
    /// counterexample are read from it.
    fn finish(self: Box<Self>, tape: &dyn Tape) -> Judgement;

    /// Does the same, and also returns the name of the anomaly if the check has names for them.
    fn finish_with_name(self: Box<Self>, tape: &dyn Tape) -> (Judgement, Option<AnomalyName>) {
        (self.finish(tape), None)
    }
}

/// Feeds a whole history to a checker.
#[doc(hidden)]
pub fn judge_all(mut checking: Box<dyn Checking>, tape: &dyn Tape) -> Judgement {
    let mut header = HistoryHeader::default();
    let played = tape.play(&mut |event| {
        header.read(event);
        checking.push(event);
    });

    checking.finish(tape).with_reservations(played, header)
}
