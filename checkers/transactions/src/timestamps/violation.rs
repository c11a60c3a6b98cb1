//! Violations, and references to the transactions that show them.

use std::sync::Arc;

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, History, Process, ReadError, Tape, by_number};

/// Position of an event, and its index in the history.
#[derive(Clone, Copy, Debug)]
pub(super) struct EventRef {
    position: u32,
    index: u64,
}

/// Reference to a transaction for counterexamples.
#[derive(Clone, Debug)]
pub(super) struct TxnRef {
    pub(super) process: Process,
    call: EventRef,
    ret: Option<EventRef>,
    /// Its events as JSON, if the history cannot be read again: a text is one allocation, an event dozens.
    events: [Option<Arc<str>>; 2],
}

impl TxnRef {
    pub(super) fn invoked(event: &Event, position: usize, keeps_events: bool) -> TxnRef {
        let call = place(event, position);
        let events = [if keeps_events { json(event) } else { None }, None];
        TxnRef { process: event.process, call, ret: None, events }
    }

    pub(super) fn completed(mut self, event: &Event, position: usize) -> TxnRef {
        self.ret = Some(place(event, position));
        self.events[1] = if self.events[0].is_some() { json(event) } else { None };
        self
    }

    /// Tells whether both refer to the same transaction.
    pub(super) fn is(&self, other: &TxnRef) -> bool {
        self.call.position == other.call.position
    }

    /// Returns the index of its invocation.
    pub(super) fn index(&self) -> u64 {
        self.call.index
    }

    /// Names its events: `events 2 and 3`.
    pub(super) fn events(&self) -> String {
        match self.ret {
            Some(ret) => format!("events {} and {}", self.call.index, ret.index),
            None => format!("event {}", self.call.index),
        }
    }
}

fn json(event: &Event) -> Option<Arc<str>> {
    serde_json::to_string(event).ok().map(Arc::from)
}

fn place(event: &Event, position: usize) -> EventRef {
    EventRef { position: super::super::txn_store::number(position), index: event.index }
}

/// A contradiction between transactions, or with their timestamps.
#[derive(Clone, Debug)]
pub(super) struct TimestampViolation {
    pub(super) reason: String,
    pub(super) shown: Vec<TxnRef>,
}

impl TimestampViolation {
    pub(super) fn new(reason: String, shown: impl IntoIterator<Item = TxnRef>) -> TimestampViolation {
        TimestampViolation { reason, shown: shown.into_iter().collect() }
    }

    /// Builds the counterexample from the stored events.
    pub(super) fn stored_witness(self) -> Witness {
        let events = self.shown.iter().flat_map(|shown| shown.events.iter().flatten());
        let events = events.filter_map(|event| serde_json::from_str(event).ok()).collect();
        self.witness(events)
    }

    /// Builds the counterexample from the events of the history.
    pub(super) fn witness_from(mut self, tape: &dyn Tape) -> Witness {
        let places = self.shown.iter().flat_map(|shown| [Some(shown.call), shown.ret]).flatten();
        let mut positions: Vec<usize> = places.map(|place| place.position as usize).collect();
        positions.sort_unstable();
        positions.dedup();

        let events = tape.pick(&positions).unwrap_or_else(|error: ReadError| {
            self.reason.push_str(&format!("; their events cannot be shown: {error}"));
            Vec::new()
        });
        self.witness(events)
    }

    fn witness(self, events: Vec<Event>) -> Witness {
        let mut history = History { events };
        by_number::sort(&mut history.events, |event| event.index);
        history.events.dedup_by_key(|event| event.index);
        Witness { key: None, reason: self.reason, events: history.events }
    }
}
