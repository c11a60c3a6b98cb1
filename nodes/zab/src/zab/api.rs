//! The interface of the broadcast core: configuration, records, inputs and effects.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, ReplicaEvent};
use serde::{Deserialize, Serialize};

use super::configuration::{Configuration, Members};
use super::identity::{Identity, Origin};
use super::member::{HostPort, Member};
use super::message::ZabMessage;

/// The position of a transaction in the total order: the epoch of the leader that proposed it, then a counter that
/// starts from 1 in each epoch. Zero is before the first transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Zxid(pub u64);

impl Zxid {
    /// The position before the first transaction.
    pub const ZERO: Zxid = Zxid(0);

    /// Joins an epoch and a counter.
    #[must_use]
    pub fn new(epoch: u32, counter: u32) -> Self {
        Zxid(u64::from(epoch) << 32 | u64::from(counter))
    }

    /// Returns the epoch of the proposal.
    #[must_use]
    pub fn epoch(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// Returns the transaction's number in its epoch.
    #[must_use]
    pub fn counter(self) -> u32 {
        self.0 as u32
    }
}

impl fmt::Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch(), self.counter())
    }
}

/// The configuration of a peer.
#[derive(Clone, Debug)]
pub struct ZabConfig {
    /// The number of this peer.
    pub id: NodeId,
    /// The numbers of all peers at the start, including this one.
    pub peers: Vec<NodeId>,
    /// Their addresses and roles. A peer that is missing here votes, and the caller knows how to reach it.
    pub members: Members,
    /// The name of the cluster, which the log remembers.
    pub cluster: String,
    /// True if this peer joins an ensemble that exists, so that an empty log must not make it one of the founders.
    pub is_joining: bool,
    /// The unit of the limits below. Two pings are sent per tick.
    pub tick: Duration,
    /// Maximum duration of discovery and synchronisation together, in ticks.
    pub init_limit: u32,
    /// Number of ticks without a message after which a link is closed.
    pub sync_limit: u32,
    /// Time that a peer waits for a better vote after a quorum agrees with its own.
    pub finalize_wait: Duration,
    /// Number of transactions before a snapshot that stay in memory, so that a follower that is only slightly behind
    /// gets a DIFF.
    pub retain: usize,
    /// The planted bugs that are enabled.
    pub bugs: Vec<Bug>,
}

impl ZabConfig {
    /// Default timeouts for a local network: an isolated leader is replaced within about a second.
    #[must_use]
    pub fn new(id: NodeId, peers: Vec<NodeId>) -> Self {
        ZabConfig {
            id,
            peers,
            members: Members::default(),
            cluster: String::new(),
            is_joining: false,
            tick: Duration::from_millis(100),
            init_limit: 20,
            sync_limit: 6,
            finalize_wait: Duration::from_millis(200),
            retain: 500,
            bugs: Vec::new(),
        }
    }

    /// Returns the members at the start. They hold until the log or a leader has others.
    #[must_use]
    pub fn founders(&self) -> Members {
        let member = |id| self.members.0.get(id).cloned();
        let unlisted = || Member::at(HostPort { host: String::new(), port: 0 });
        Members(self.peers.iter().map(|id| (*id, member(id).unwrap_or_else(unlisted))).collect())
    }

    pub(super) fn has(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug)
    }
}

/// A record of the write-ahead log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ZabRecord {
    /// The number of an incarnation, written at each start. It is durable before anything is sent, and distinguishes
    /// this incarnation's links from older ones.
    Life(u64),
    /// The highest epoch that this peer has accepted (`f.p` in the ZAB paper).
    AcceptedEpoch(u32),
    /// The last epoch whose leader's history this peer has adopted (`f.a` in the ZAB paper).
    CurrentEpoch(u32),
    /// A proposed transaction.
    Txn {
        /// The transaction's position.
        zxid: Zxid,
        /// The payload, opaque to the core.
        payload: Bytes,
    },
    /// The last transaction that remains; all later ones are discarded.
    Truncate(Zxid),
    /// A snapshot, which replaces all transactions up to its position.
    Snapshot {
        /// The last transaction that it includes.
        zxid: Zxid,
        /// The encoded state.
        state: Bytes,
    },
    /// The member and the ensemble to which the log belongs.
    Identity(Identity),
    /// A proposed transaction that changes the members. Its position is the configuration's version.
    Reconfiguration {
        /// The configuration from here on.
        configuration: Arc<Configuration>,
        /// The payload, opaque to the core.
        payload: Bytes,
    },
    /// The latest configuration that is known to be committed.
    Settled(Arc<Configuration>),
    /// The beginning of the committed history.
    Origin(Origin),
}

/// An event that a peer handles.
#[derive(Clone, Debug)]
pub enum ZabInput {
    /// Time has passed. Sent at [`Zab::wake`](super::Zab::wake) at the latest.
    Tick,
    /// A message from another peer.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: ZabMessage,
    },
    /// The first `n` writes ([`ZabEffect::Persist`] and [`ZabEffect::Rewrite`]) of this incarnation are durable. A
    /// caller that adds writes of its own must translate the number.
    Persisted(u64),
}

/// An action that the caller must carry out, in order. `Persist` and `Rewrite` are barriers as in
/// [`grudge_nodes_core::replica`].
#[derive(Clone, Debug, PartialEq)]
pub enum ZabEffect {
    /// Send a message to a peer. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: ZabMessage,
    },
    /// Append records to the write-ahead log.
    Persist(Vec<ZabRecord>),
    /// Replace the whole write-ahead log, atomically.
    Rewrite(Vec<ZabRecord>),
    /// Apply a committed transaction. Each is delivered once per incarnation, in increasing order.
    Deliver {
        /// The transaction's position.
        zxid: Zxid,
        /// The proposed payload; empty for the first step of a change of members.
        payload: Bytes,
        /// True if it was in this peer's log when this incarnation began, so that an earlier incarnation may have
        /// applied it already.
        replayed: bool,
    },
    /// Replace the whole state by a snapshot.
    Restore {
        /// The last transaction that it includes.
        zxid: Zxid,
        /// The state that was passed to [`Zab::compact`](super::Zab::compact), here or on another peer.
        state: Bytes,
    },
    /// A message that a follower sent with [`Zab::tell_leader`](super::Zab::tell_leader).
    FromFollower {
        /// The link for the reply.
        link: FollowerLink,
        /// The message.
        app: Bytes,
    },
    /// A message that the leader sent with [`Zab::tell_follower`](super::Zab::tell_follower).
    FromLeader {
        /// The message.
        app: Bytes,
    },
    /// A [`Zab::barrier`](super::Zab::barrier) has been confirmed by a quorum. A barrier is never confirmed if its
    /// leader steps down first.
    Confirmed {
        /// The token that was passed to the barrier.
        token: u64,
    },
    /// The peer's status has changed.
    Status(ZabStatus),
    /// The peer has reached this failpoint.
    Reached(Failpoint),
}

/// The status of a peer, as the state machine needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZabStatus {
    /// No established leader is known, so clients must not be served.
    Looking,
    /// In sync with an established leader, as a follower or as an observer.
    Following {
        /// The leader.
        leader: NodeId,
        /// The leader's epoch.
        epoch: u32,
    },
    /// Leader, established by a quorum.
    Leading {
        /// The leader's epoch.
        epoch: u32,
    },
}

impl From<ZabStatus> for ReplicaEvent {
    fn from(status: ZabStatus) -> Self {
        match status {
            ZabStatus::Looking => ReplicaEvent::Looking,
            ZabStatus::Following { leader, epoch } => ReplicaEvent::Following { epoch: epoch.into(), leader },
            ZabStatus::Leading { epoch } => ReplicaEvent::Leading { epoch: epoch.into() },
        }
    }
}

/// A follower's connection to its leader, as the leader sees it. A follower that reconnects gets a new one, so a reply
/// cannot reach a later connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FollowerLink {
    /// The follower.
    pub follower: NodeId,
    pub(super) number: u64,
}

/// A call that had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ZabError {
    /// Only an established leader can do this.
    #[error("this peer is not an established leader")]
    NotLeading,
    /// Only a follower in sync with an established leader can do this.
    #[error("this peer does not follow an established leader")]
    NotFollowing,
    /// The link is closed.
    #[error("the link to that follower is closed")]
    LinkClosed,
    /// The epoch's counter is exhausted; the leader steps down so that an election starts another epoch.
    #[error("the epoch has no zxid left; a new leader is elected")]
    EpochExhausted,
    /// Too many transactions wait for the leader's disk; the leader steps down so that another can serve.
    #[error("too many transactions wait for the disk; a new leader is elected")]
    DiskStalled,
    /// Members change only once at a time.
    #[error("another change of members is in progress")]
    ChangeInProgress,
    /// No majority of the new voters is in sync with the leader.
    #[error("no quorum of the new members is in sync with the leader")]
    NoQuorumInSync,
}
