//! The messages and records of multi-Paxos. Its ballots are the terms of the log.

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::{Index, ReadId, Snapshot, Term};
use serde::{Deserialize, Serialize};

/// The content of a slot. The default is the no-op that fills a hole.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SlotValue {
    /// The ballot in which it was first proposed.
    pub origin: Term,
    pub data: Bytes,
}

impl SlotValue {
    /// Estimates its size in a message.
    pub(super) fn size(&self) -> usize {
        self.data.len() + size_of::<SlotValue>()
    }
}

/// An acceptor's last vote in a slot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SlotVote {
    pub ballot: Term,
    pub value: SlotValue,
}

/// A message without its ballot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MultiStep {
    /// Phase 1a, for all slots after this one.
    Prepare { after: Index },
    /// Phase 1b, with the first votes after that slot. If there are `more`, the candidate asks again after the last.
    Promise { after: Index, votes: Vec<(Index, SlotVote)>, more: bool },
    /// Phase 2a for the slots after this one, and a heartbeat. Slots up to `commit` are chosen.
    Accept { after: Index, values: Vec<SlotValue>, commit: Index, round: u64 },
    /// Phase 2b: each slot up to `through` has a vote of this ballot, or is known to be chosen. If the sender `lacks`
    /// slots before those that it was sent, a message was lost.
    Accepted { through: Index, round: u64, lacks: bool },
    /// The sender has promised the higher ballot of this message.
    Refused,
    /// The leader's snapshot, for an acceptor whose next slot the leader no longer has.
    Install(Snapshot),
    /// A proposal that a follower forwards to the leader.
    Propose(Bytes),
    /// A read that a follower asks the leader to confirm.
    Read(ReadId),
    /// The read may be served once this slot is applied.
    ReadReady(ReadId, Index),
    /// Between a leader and a follower: the sender lives, but its other messages wait for its disk or the network.
    KeepAlive,
}

/// A step in a ballot.
pub(crate) type MultiMessage = (Term, MultiStep);

/// A record of the write-ahead log. Promises and votes must survive a crash (§2.5).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum MultiRecord {
    /// The number of a new incarnation, written at each start.
    Life(u64),
    Promised(Term),
    Voted(Index, SlotVote),
    Snapshot(Snapshot),
}
