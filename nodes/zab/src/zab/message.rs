//! Messages between peers.

use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::{NodeId, variant_name};
use serde::{Deserialize, Serialize};

use super::Zxid;
use super::configuration::Configuration;
use super::identity::Origin;
use super::member::HostPort;

/// A number that is unique over all incarnations of a peer: the number of the incarnation, then a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Nonce {
    /// The number of the incarnation.
    pub life: u64,
    /// The counter in that incarnation.
    pub count: u64,
}

/// A message between peers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ZabMessage {
    /// Leader election.
    Notification(Notification),
    /// A frame on the link between a follower and its leader.
    Frame(Frame),
    /// The sender has closed its connection, as a process does when it ends. This spares the receiver its timeout.
    HungUp,
}

impl ZabMessage {
    /// Returns the name of its kind. A frame has that of its content.
    pub(crate) fn name(&self) -> String {
        match self {
            ZabMessage::Notification(_) | ZabMessage::HungUp => variant_name(self),
            ZabMessage::Frame(Frame { body: FrameBody::Packet { packet, .. }, .. }) => variant_name(packet),
            ZabMessage::Frame(frame) => variant_name(&frame.body),
        }
    }
}

/// A vote for a leader. Votes are ordered by their fields: epoch, then zxid, and at last the node id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Vote {
    /// The candidate's current epoch.
    pub epoch: u32,
    /// The candidate's last logged transaction.
    pub zxid: Zxid,
    /// True if the candidate votes in its latest configuration. One that is leaving wins only by a later history.
    pub is_voter: bool,
    /// The candidate.
    pub leader: NodeId,
}

/// The state of the sender of a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerState {
    /// Looking for a leader.
    Looking,
    /// Following the leader it names.
    Following,
    /// Leading.
    Leading,
}

/// A message of the leader election.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The number of the notification, which orders those of one sender.
    pub nonce: Nonce,
    /// The sender's election round.
    pub round: u64,
    /// The sender's state.
    pub standing: PeerState,
    /// The sender's vote, or the vote that it elected.
    pub vote: Vote,
    /// The configuration by which that vote is counted. The receiver's own may be out of date.
    pub configuration: Arc<Configuration>,
    /// The sender's address, for a receiver that does not know it as a member.
    pub address: HostPort,
}

/// A datagram on a link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Frame {
    /// The follower's number for the link.
    pub follower: Nonce,
    /// The leader's number for the link. The follower learns it from the leader's first reply.
    pub leader: Option<Nonce>,
    /// The direction of the frame. Two peers may have a link to each other in both directions while they disagree on
    /// who leads.
    pub direction: Direction,
    /// All packets below this number have arrived at the sender of this frame (cumulative acknowledgement).
    pub received: u64,
    /// The contents.
    pub body: FrameBody,
}

impl Frame {
    /// Returns true if it has a fragment, which its receiver acknowledges at once.
    pub(super) fn is_fragment(&self) -> bool {
        matches!(self.body, FrameBody::Packet { packet: Packet::Fragment { .. }, .. })
    }
}

/// The direction of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// From the follower.
    ToLeader,
    /// From the leader.
    ToFollower,
}

/// The contents of a frame.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum FrameBody {
    /// The `number`-th packet from this end, counted from 0. It is repeated until it is acknowledged.
    Packet {
        /// The packet's number.
        number: u64,
        /// The packet.
        packet: Packet,
    },
    /// A heartbeat, outside the order of the packets. The follower returns the leader's last `beat`.
    Ping {
        /// The number of the leader's heartbeat.
        beat: u64,
    },
    /// The sender does not know this link, or has closed it.
    Close,
}

/// A packet, which is delivered once and in order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Packet {
    /// From the follower: a request to join (FOLLOWERINFO).
    FollowerInfo {
        /// The highest epoch that the follower has accepted.
        accepted_epoch: u32,
    },
    /// From the leader: the new epoch (LEADERINFO).
    LeaderInfo {
        /// The epoch.
        epoch: u32,
    },
    /// From the follower: a promise to accept no older epoch (ACKEPOCH).
    AckEpoch {
        /// False if the follower had accepted this epoch before: a promise counts once.
        counts: bool,
        /// The follower's current epoch.
        current_epoch: u32,
        /// A summary of the follower's log.
        summary: Summary,
    },
    /// From the leader: discard all transactions after this one (TRUNC).
    Trunc {
        /// The last transaction that remains.
        zxid: Zxid,
    },
    /// From the leader: replace the state and the log by a snapshot (SNAP).
    Snap {
        /// The last transaction that it includes.
        zxid: Zxid,
        /// The encoded state.
        state: Bytes,
        /// The leader's committed configuration, since the snapshot may replace changes of members.
        settled: Arc<Configuration>,
    },
    /// From the leader: transactions that the follower lacks, in order (DIFF).
    Diff {
        /// The transactions.
        txns: Vec<Txn>,
    },
    /// From the leader: the end of its history (NEWLEADER).
    NewLeader {
        /// The epoch.
        epoch: u32,
    },
    /// From the follower: the leader's history is durable here (the ACK of NEWLEADER).
    AckNewLeader,
    /// From the leader: a quorum has its history, so all transactions up to this one are committed and clients can be
    /// served (UPTODATE).
    UpToDate {
        /// The last committed transaction.
        committed: Zxid,
    },
    /// From the leader: the next transactions (PROPOSAL).
    Proposal(Vec<Txn>),
    /// From the follower: this transaction and all before it are durable here (ACK).
    Ack {
        /// The transaction.
        zxid: Zxid,
    },
    /// From the leader: a quorum has acknowledged this transaction and all before it (COMMIT).
    Commit {
        /// The transaction.
        zxid: Zxid,
    },
    /// From either: a message of the state machine above (REQUEST, REVALIDATE, SYNC and the like).
    App(Bytes),
    /// From the leader: its committed configuration, for a follower that has another.
    Settled(Arc<Configuration>),
    /// From the leader to a peer that does not vote: the next transactions, which are committed (INFORM).
    Inform(Vec<Txn>),
    /// From either: a part of the encoding of a large packet.
    Fragment {
        /// The part.
        bytes: Bytes,
        /// True if it completes the packet.
        is_last: bool,
    },
    /// From the leader: the origin of its history, for a follower that has none or another. `None` if it is empty.
    Origin(Option<Origin>),
}

impl Packet {
    /// Returns the approximate number of bytes that it takes in a queue.
    pub(super) fn size(&self) -> usize {
        let payload = match self {
            Packet::Snap { state: bytes, .. } | Packet::App(bytes) | Packet::Fragment { bytes, .. } => bytes.len(),
            Packet::Diff { txns } | Packet::Proposal(txns) | Packet::Inform(txns) => txns.iter().map(Txn::size).sum(),
            _ => 0,
        };
        size_of::<Frame>() + payload
    }
}

/// A transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// The transaction's position.
    pub zxid: Zxid,
    /// The payload.
    pub payload: Bytes,
    /// The configuration from here on, if the transaction changes it.
    pub configuration: Option<Arc<Configuration>>,
}

impl Txn {
    /// Returns the approximate number of bytes that it takes in a packet.
    pub(super) fn size(&self) -> usize {
        size_of::<Zxid>() + self.payload.len()
    }
}

/// The transactions in a log. Those of an epoch are numbered without gaps, so the last one of each epoch is enough.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The transaction directly before the first one of the log.
    pub base: Zxid,
    /// The last transaction of each epoch in the log, in order, including `base`.
    pub ends: Vec<Zxid>,
    /// The latest configuration that is known to be committed.
    pub settled: Arc<Configuration>,
    /// The origin of the committed history.
    pub origin: Option<Origin>,
}
