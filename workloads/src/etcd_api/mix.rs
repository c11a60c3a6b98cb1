//! The shares that the kinds of requests have. They change during a run, since some states need a flood of one kind, or
//! a long time without another: Groce et al., "Swarm Testing", 2012.

use super::dice::Dice;

#[derive(Clone, Copy)]
pub(super) enum Action {
    Range,
    LocalRange,
    Put,
    DeleteRange,
    Txn,
    Bulk,
    Mistake,
    Compact,
    Lease,
    Queue,
    Admin,
    Stream,
    CloseGap,
}

/// What most workers do at first, with its weights.
const USUAL: [(Action, u32); 13] = [
    (Action::Range, 45),
    (Action::LocalRange, 3),
    (Action::Put, 55),
    (Action::DeleteRange, 12),
    (Action::Txn, 65),
    (Action::Bulk, 1),
    (Action::Mistake, 10),
    (Action::Compact, 8),
    (Action::Lease, 45),
    (Action::Queue, 20),
    (Action::Admin, 12),
    (Action::Stream, 15),
    (Action::CloseGap, 8),
];

/// What the watchers do.
pub(super) const OF_WATCHERS: &[(Action, u32)] = &[(Action::LocalRange, 3), (Action::Stream, 6), (Action::CloseGap, 1)];

/// The requests after which the weights are drawn anew.
const REQUESTS_PER_MIX: u32 = 200;
/// Each weight is then left out in one of so many cases, and another gets so much in addition.
const ABSENT_ONE_IN: u32 = 3;
const FLOOD: u32 = 40;

pub(super) struct Mix {
    weights: [(Action, u32); USUAL.len()],
    drawn: u32,
}

impl Mix {
    pub(super) fn new() -> Mix {
        Mix { weights: USUAL, drawn: 0 }
    }

    pub(super) fn draw(&mut self, dice: &mut Dice) -> Action {
        self.drawn += 1;
        if self.drawn.is_multiple_of(REQUESTS_PER_MIX) {
            self.weights = USUAL.map(|(action, weight)| (action, if dice.one_in(ABSENT_ONE_IN) { 0 } else { weight }));

            let (_, flooding) = &mut self.weights[dice.position(USUAL.len()).expect("there are actions")];
            *flooding += FLOOD;
        }
        dice.weighted(&self.weights)
    }
}
