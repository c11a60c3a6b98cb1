//! Messages between members, and records of the write-ahead log.

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::replicated_log::{Entry, Index, LogEffect, Position, ReadId, Snapshot, Term};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::roster::{ChangeRefusal, Holder, MemberChange, MemberId, Roster};
use serde::{Deserialize, Serialize};

/// A message between members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftMessage {
    /// The sender's term. In a [`MessageBody::PreVote`] and in a reply that grants it, the term of the possible
    /// election.
    pub term: Term,
    /// The member that the sender is; none while it asks to join.
    pub member: Option<MemberId>,
    /// The contents.
    pub body: MessageBody,
}

/// The contents of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageBody {
    /// Asks if the receiver would vote for the sender. Changes no state of the receiver (§9.6 of the dissertation).
    PreVote {
        /// The last position in the sender's log.
        last: Position,
    },
    /// The reply to a [`MessageBody::PreVote`].
    PreVoteReply {
        /// True if the sender would vote for the receiver.
        granted: bool,
    },
    /// Requests a vote (RequestVote).
    Vote {
        /// The last position in the sender's log.
        last: Position,
        /// Set if the leader has told the sender to take over.
        is_transfer: bool,
    },
    /// The reply to a [`MessageBody::Vote`].
    VoteReply {
        /// True if the sender votes for the receiver.
        granted: bool,
    },
    /// Entries of the leader's log (AppendEntries); a heartbeat if there are none.
    Append {
        /// The position before the first entry.
        prev: Position,
        /// Consecutive entries after `prev`.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
        /// The leader's newest round of read confirmations.
        round: u64,
    },
    /// The leader's snapshot (InstallSnapshot), for a member whose next entry the leader no longer has.
    Install {
        /// The snapshot.
        snapshot: Snapshot,
        /// The members at its end.
        roster: Roster,
        /// The leader's newest round of read confirmations.
        round: u64,
    },
    /// The reply to [`MessageBody::Append`] and [`MessageBody::Install`]. It also confirms that the sender still
    /// follows.
    AppendReply {
        /// The result.
        outcome: AppendOutcome,
        /// The round of the message that is answered.
        round: u64,
    },
    /// A proposal forwarded by a follower. Accepted only by the leader of the term in the message.
    Propose {
        /// The proposed data.
        data: Bytes,
    },
    /// Requests the index at which a read may be served.
    ReadIndex {
        /// The read.
        id: ReadId,
    },
    /// The leader's reply to a [`MessageBody::ReadIndex`].
    ReadIndexReply {
        /// The read.
        id: ReadId,
        /// The index that must be applied before the read is served.
        index: Index,
    },
    /// Between a leader and a follower: the sender lives, but its other messages wait for its disk or the network.
    KeepAlive,
    /// The leader tells a follower that has its whole log to start an election at once (§3.10 of the dissertation).
    TimeoutNow,
    /// A change of the members, forwarded by a follower. Accepted only by the leader of the term in the message.
    ChangeMembers {
        /// The request.
        id: RequestId,
        /// The change.
        change: MemberChange,
    },
    /// The leader's reply to a [`MessageBody::ChangeMembers`].
    ChangeMembersReply {
        /// The request.
        id: RequestId,
        /// The committed members.
        result: Result<Roster, ChangeRefusal>,
    },
    /// A node asks to be the member that was added for its address. A follower passes it on to the leader.
    Join {
        /// The node.
        holder: Holder,
        /// Its address for peers.
        address: HostPort,
        /// The member that it has been offered, if it answers a [`MessageBody::Vacancy`].
        offered: Option<MemberId>,
    },
    /// Tells a node that has asked to join which member it can be.
    Vacancy {
        /// The token of that node.
        token: u64,
        /// The member that was added for its address.
        member: MemberId,
    },
    /// The reply to a [`MessageBody::Join`].
    JoinReply {
        /// The token of the node that has asked.
        token: u64,
        /// The member that it is, by a committed entry.
        result: Result<MemberId, JoinRefusal>,
    },
    /// A learner without a leader asks whether it is still a member.
    Inquiry,
    /// A committed entry has removed this member.
    Removed(MemberId),
}

/// The reason for which a node cannot join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum JoinRefusal {
    /// No member has its address.
    #[error("no member has its address: add one with `etcdctl member add NAME --peer-urls http://HOST:PORT`")]
    NotAdded,
    /// The member with its address has run with another data directory.
    #[error(
        "member {0} has its address, and has run with another data directory: `etcdctl member remove {0}`, and add it \
         again"
    )]
    AddressTaken(MemberId),
    /// Another member has its number.
    #[error("member {0} has its number: choose another --id, or remove that member")]
    NumberTaken(MemberId),
}

/// The result of adding entries to the receiver's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendOutcome {
    /// The receiver's log is durable and equal to the leader's up to this index.
    Accepted {
        /// The index.
        matched: Index,
    },
    /// The receiver does not have the entry before the first one.
    Rejected {
        /// The index of that entry.
        at: Index,
        /// The receiver's last entry at or before it that can possibly be the leader's (§5.3, fast backtracking).
        hint: Position,
    },
}

/// A record of a member's write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RaftRecord {
    /// The number of a new incarnation, written at each start.
    Life(u64),
    /// The current term and the vote in it.
    HardState {
        /// The current term.
        term: Term,
        /// The candidate that got this member's vote in that term.
        vote: Option<NodeId>,
    },
    /// An entry of the log. It removes all entries recorded earlier at its index or after it.
    Entry(Entry),
    /// The snapshot after which the log begins.
    Snapshot(Snapshot),
    /// The members at the end of the snapshot, or the founders if there is none.
    Roster(Roster),
    /// The node is no founder, and asks to join with this token.
    Joining(u64),
    /// The node has joined as this member.
    Joined(MemberId),
}

/// An effect of Raft.
pub type RaftEffect = LogEffect<RaftMessage, RaftRecord>;
