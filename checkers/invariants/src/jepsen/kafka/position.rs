//! Where a consumer goes on in a partition.

use std::ops::Range;

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_history::{Operation, Outcome};
use serde_json::Value;

use super::super::WorkloadViolation;
use super::log::Message;

/// The places in a log at which the next poll of a consumer may begin. A place counts messages, since offsets may have
/// gaps.
#[derive(Clone, Copy)]
pub(super) struct Position<'h> {
    lowest: usize,
    highest: usize,
    /// True if an assignment may have taken the consumer back to the beginning.
    pub(super) may_be_rewound: bool,
    pub(super) origin: Origin<'h>,
}

/// What has taken a consumer to its position.
#[derive(Clone, Copy)]
pub(super) enum Origin<'h> {
    /// It polls from the beginning.
    Beginning,
    /// It has polled this message last.
    After(&'h Value, Operation<'h>),
    /// A transaction that was aborted has polled this message first.
    Aborted(&'h Value, Operation<'h>),
}

/// The first message that an operation has polled of a partition, with the position before it.
pub(super) struct FirstPoll<'h> {
    pub(super) before: Option<Position<'h>>,
    pub(super) place: usize,
    pub(super) value: &'h Value,
}

impl<'h> Position<'h> {
    pub(super) const BEGINNING: Position<'h> =
        Position { lowest: 0, highest: 0, may_be_rewound: false, origin: Origin::Beginning };

    /// Returns the position behind a polled message.
    pub(super) fn after(place: usize, value: &'h Value, poll: Operation<'h>) -> Position<'h> {
        Position { lowest: place + 1, highest: place + 1, may_be_rewound: false, origin: Origin::After(value, poll) }
    }

    /// Returns the position once the operation that has polled up to this one has ended without success. An abort takes
    /// the consumer back, and a transaction of unknown outcome may have been aborted.
    pub(super) fn unless_committed(self, first: &FirstPoll<'h>, operation: Operation<'h>) -> Position<'h> {
        let FirstPoll { before, place, value } = *first;
        let lowest = before.map_or(0, |before| before.lowest.min(place));
        let highest = before.map_or(place, |before| before.highest.max(place));
        let may_be_rewound = before.is_some_and(|before| before.may_be_rewound);

        match operation.outcome() {
            Outcome::Fail => Position { lowest, highest, may_be_rewound, origin: Origin::Aborted(value, operation) },
            _ => Position { lowest, highest: highest.max(self.highest), may_be_rewound, origin: self.origin },
        }
    }

    /// Returns true if the consumer may go on at this place.
    pub(super) fn leads_to(&self, place: usize) -> bool {
        (self.lowest..=self.highest).contains(&place) || (self.may_be_rewound && place == 0)
    }

    /// Returns true if the consumer gets to this place by consuming some messages.
    pub(super) fn lies_before(&self, place: usize) -> bool {
        self.may_be_rewound || self.highest < place
    }

    /// Returns the places that the consumer has certainly not consumed, up to this one.
    pub(super) fn ahead_until(&self, place: usize) -> Range<usize> {
        self.highest..place
    }

    /// Describes a poll that has not gone on at this position.
    pub(super) fn violation(&self, message: &Message<'h>, place: usize, poll: Operation<'h>) -> WorkloadViolation<'h> {
        let Message { key, value, .. } = message;
        let is_skip = place > self.highest;
        let anomaly = if is_skip { "poll-skip" } else { "nonmonotonic-poll" };

        let how = match self.origin {
            _ if !is_skip => "the log was not read forward",
            Origin::Beginning => "other messages lie before it",
            Origin::After(..) => "what lies between them was skipped",
            Origin::Aborted(..) => "the abort did not take the consumer back",
        };
        let (before, earlier) = match self.origin {
            Origin::Beginning => (format!("{key} from its beginning and first got"), None),
            Origin::After(other, by) => (format!("{other} of {key} ({}) and next", by.events()), Some(by)),
            Origin::Aborted(other, by) => {
                (format!("{other} of {key} in a transaction that was aborted ({}) and next", by.events()), Some(by))
            }
        };

        let reason =
            format!("{anomaly}: process {} polled {before} {value} ({}); {how}", poll.process(), poll.events());
        let shown = earlier.into_iter().chain([poll]).collect();
        WorkloadViolation { name: ViolationName::Anomaly(anomaly), reason, shown }
    }
}
