//! Draws the requests of the services Lock and Election. Both use one queue, in which they wait for each other.

use grudge_checkers::etcd::{Candidacy, LeaseId, Proclamation, QueueRequest, Reply, Turn};

use super::dice::Dice;

const NAME: &str = "~q";

#[derive(Default)]
pub(super) struct Queues {
    /// Set once the clients have said that they lack these services, as those of a simulation do.
    pub are_unsupported: bool,
    /// The last turn that an answer has shown. It may be over.
    turn: Option<Turn>,
}

impl Queues {
    pub(super) fn note(&mut self, reply: &Reply) {
        match reply {
            Reply::Turn(turn) => self.turn = Some(turn.clone()),
            Reply::Leader(pair) => {
                let name = NAME.to_owned();
                self.turn = Some(Turn { name, key: pair.key.clone(), created: pair.created, lease: pair.lease });
            }
            _ => {}
        }
    }

    /// Draws a request. A candidate gets this lease, and a leader this value.
    pub(super) fn draw(&self, lease: LeaseId, value: String, dice: &mut Dice) -> QueueRequest {
        let name = NAME.to_owned();
        let leader = self.leader().map(|turn| Turn { created: dice.near(turn.created).max(1), ..turn.clone() });

        match (dice.within(1..=10), leader) {
            (1 | 2, _) if lease != 0 => QueueRequest::Lock(Candidacy { name, lease, value: String::new() }),
            (3 | 4, _) if lease != 0 => QueueRequest::Campaign(Candidacy { name, lease, value }),
            (5..=7, Some(leader)) => QueueRequest::Proclaim(Proclamation { leader, value }),
            (8, Some(leader)) => QueueRequest::Resign(leader),
            _ => QueueRequest::Leader(name),
        }
    }

    /// Returns the request that ends the last turn, so that a waiter gets the next.
    pub(super) fn release(&self, dice: &mut Dice) -> Option<QueueRequest> {
        match self.leader().filter(|_| dice.one_in(2)) {
            Some(leader) => Some(QueueRequest::Resign(leader.clone())),
            None => self.turn.as_ref().map(|turn| QueueRequest::Unlock(turn.key.clone())),
        }
    }

    /// The answer to a lock lacks the revision that the requests of a leader need.
    fn leader(&self) -> Option<&Turn> {
        self.turn.as_ref().filter(|turn| turn.created != 0)
    }
}
