//! Puts the calls and returns of etcd's clients into the order of their times.

use crate::{Event, Kind};

/// An operation: its completion, and the times of the call and the return in nanoseconds.
#[derive(Debug)]
pub(super) struct Span {
    pub(super) event: Event,
    pub(super) start: u64,
    pub(super) end: Option<u64>,
}

/// The order of the events of one nanosecond. Operations that touch may have overlapped, unless one client made both.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Call,
    /// A return that its client's next call waits for, or that call.
    InTurn,
    Return,
}

pub(super) fn to_events(mut spans: Vec<Span>) -> Vec<Event> {
    spans.sort_by_key(|span| (span.event.process, span.start, span.end.is_none(), span.end));
    let touches =
        |first: &Span, next: &Span| first.event.process == next.event.process && first.end == Some(next.start);

    let mut events = Vec::with_capacity(2 * spans.len());
    for (at, span) in spans.iter().enumerate() {
        let follows = at > 0 && touches(&spans[at - 1], span);
        let call = Event { time: span.start, kind: Kind::Invoke, error: None, version: None, ..span.event.clone() };
        events.push((if follows { Rank::InTurn } else { Rank::Call }, call));

        let rank = if spans.get(at + 1).is_some_and(|next| touches(span, next)) { Rank::InTurn } else { Rank::Return };
        events.extend(span.end.map(|time| (rank, Event { time, ..span.event.clone() })));
    }

    events.sort_by_key(|(rank, event)| (event.time, *rank));
    (0..).zip(events).map(|(index, (_, event))| Event { index, ..event }).collect()
}
