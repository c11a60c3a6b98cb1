//! The interface between a replicated log and the service above it.
//!
//! A log orders opaque entries. Once an entry is committed, every member delivers it at the same position, and the
//! service applies it. The service never sees how members agree: the key-value store (`kv`) runs on any log
//! that implements [`ReplicatedLog`], as `raft` does.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::replica::address::HostPort;
use crate::replica::audit::{Audit, StepOutputs};
use crate::replica::bugs::Bug;
use crate::replica::request_id::RequestId;
use crate::replica::roster::{ChangeRefusal, MemberChange, MemberId, Roster};
use crate::replica::{NodeId, ReplicaEvent, Time};

/// The number of an election. A term has at most one leader.
pub type Term = u64;
/// A position in the log, from 1.
pub type Index = u64;

/// The most bytes of applied entries that stay in memory although a snapshot contains them.
pub const MAX_KEPT_BYTES: usize = 16 << 20;
/// The size in bytes at which a message takes no further entry.
pub const MAX_BATCH_BYTES: usize = 1 << 20;
/// No further entries are sent to a member to which so many bytes are in flight.
pub const WINDOW_BYTES: usize = 2 << 20;

/// The heartbeats until a leader may offer its snapshot to a member again. The member rejects all of them while it
/// fetches the pieces.
#[derive(Clone, Copy, Debug, Default)]
pub struct OfferPause(u8);

impl OfferPause {
    /// The pause that begins with an offer.
    pub const AFTER_OFFER: OfferPause = OfferPause(4);

    /// Shortens the pause by one heartbeat.
    pub fn count_heartbeat(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    /// Returns true if the snapshot may be offered again.
    pub fn is_over(self) -> bool {
        self.0 == 0
    }
}

/// One member's part of a replicated log.
///
/// Calls only change its state; [`ReplicatedLog::drain`] returns what the caller must do.
pub trait ReplicatedLog: Debug + Send + Sized + 'static {
    /// A record of the write-ahead log.
    type Record: Clone + Debug + Send + Serialize + DeserializeOwned + 'static;
    /// A message between members.
    type Message: Clone + Debug + Send + Serialize + DeserializeOwned + 'static;

    /// True if entries are applied only once they are durable at a majority, and not by counting on a write in flight.
    const APPLIES_DURABLE: bool = false;

    /// Starts a member from the durable records of its earlier lives.
    fn recover(config: LogConfig, now: Time, records: Vec<Self::Record>) -> Self;

    /// Returns the records of a log that consists of this snapshot; none if the log cannot begin so.
    fn beginning_with(_snapshot: Snapshot) -> Option<Vec<Self::Record>> {
        None
    }

    /// See [`Replica::has_changed_members`](crate::replica::Replica::has_changed_members).
    fn has_changed_members(_records: &[Self::Record]) -> bool {
        false
    }

    /// Returns the id of this member; none while it asks to join. Only a log whose members change has to know it.
    fn member(&self) -> Option<MemberId> {
        None
    }

    /// Returns the committed members; none if they are always the founders.
    fn roster(&self) -> Option<&Roster> {
        None
    }

    /// Returns the latest members, committed or not, if they have changed since the last call.
    fn take_new_roster(&mut self) -> Option<&Roster> {
        None
    }

    /// Returns true once the others have removed this member.
    fn is_removed(&self) -> bool {
        false
    }

    /// Asks the leader for a change of the members. [`LogEffect::MembersChanged`] has its answer, unless that is lost.
    ///
    /// # Errors
    /// The members of this log do not change. Without a leader nothing happens.
    fn change_members(&mut self, _id: RequestId, _change: MemberChange) -> Result<(), ChangeRefusal> {
        Err(ChangeRefusal::Unsupported)
    }

    /// Begins to hand the lead to another member, and returns its node. The attempt may fail.
    ///
    /// # Errors
    /// This member does not lead, or the other does not vote.
    fn transfer_lead(&mut self, _now: Time, _to: MemberId) -> Result<NodeId, ChangeRefusal> {
        Err(ChangeRefusal::Unsupported)
    }

    /// Notes that a large message of this member is arriving, behind which its heartbeats wait.
    fn hears(&mut self, _now: Time, _from: NodeId) {}

    /// Returns the name of a message's kind, such as `Vote`.
    fn message_name(message: &Self::Message) -> String {
        super::variant_name(message)
    }

    /// Returns the number of this life, from 1. It is durable before anything is sent or answered.
    fn life(&self) -> u64;

    /// Returns the member's current term.
    fn term(&self) -> Term;

    /// Returns the known leader of the current term.
    fn leader(&self) -> Option<NodeId>;

    /// Returns true if this member leads the current term.
    fn is_leader(&self) -> bool;

    /// Returns the index of the last entry of this member's log.
    fn last_index(&self) -> Index;

    /// Returns the last index known to be committed.
    fn commit(&self) -> Index;

    /// Returns the newest snapshot, from which the service starts after [`ReplicatedLog::recover`].
    fn snapshot(&self) -> Option<&Snapshot>;

    /// Proposes an entry, here or by forwarding it to the leader. It is lost if that leader's term ends before it is
    /// committed. The data must not begin with a zero byte, which marks the log's own entries.
    ///
    /// # Errors
    /// If no leader is known. The entry was certainly not proposed.
    ///
    /// # Returns
    /// The term of the proposal. If an entry of a later term is applied first, this one never will be.
    fn propose(&mut self, data: Bytes) -> Result<Term, NoLeader>;

    /// Requests the index at which a linearizable read may be served. [`LogEffect::ReadReady`] delivers it.
    ///
    /// # Errors
    /// If no leader is known.
    fn read(&mut self) -> Result<ReadId, NoLeader>;

    /// Replaces the log up to an applied index by the service's state. Returns false, without calling `state`, if there
    /// is nothing to replace. The [`LogEffect::Rewrite`] that follows has nothing new, since it may never be written.
    fn compact(&mut self, applied: Index, state: impl FnOnce() -> Bytes) -> bool;

    /// Returns the snapshot in a message, if it has one. The service completes it before the log receives the message.
    fn snapshot_in(message: &Self::Message) -> Option<&Snapshot>;

    /// Handles a message from another member.
    fn receive(&mut self, now: Time, from: NodeId, message: Self::Message);

    /// See [`Replica::keep_alive`](crate::replica::Replica::keep_alive).
    fn keep_alive(&self) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// Handles timeouts.
    fn tick(&mut self, now: Time);

    /// Returns the latest time for the next call of [`ReplicatedLog::tick`].
    fn wake(&self) -> Time;

    /// Records that all writes up to the `n`-th of this life are durable.
    fn persisted(&mut self, n: u64);

    /// Appends the effects of all calls since the last drain to `out`, in order.
    fn drain(&mut self, out: &mut Vec<LogEffect<Self::Message, Self::Record>>);

    /// See [`Replica::persistent_state`](crate::replica::Replica::persistent_state).
    fn persistent_state(&self) -> super::PersistentState {
        super::PersistentState::default()
    }

    /// Checks the invariants of a single member.
    ///
    /// # Errors
    /// A sentence that names the broken invariant and its cause.
    fn check(&self) -> Result<(), String>;

    /// Checks the invariants of all running members, as [`Replica::audit`](super::Replica::audit) does.
    ///
    /// # Errors
    /// The first that does not hold.
    fn audit(_members: &[&Self]) -> Audit {
        Ok(())
    }

    /// Checks a step, as [`Replica::audit_step`](super::Replica::audit_step) does.
    ///
    /// # Errors
    /// The first rule that it has broken.
    fn audit_step(&self, _step: &StepOutputs<'_, Self::Message, Self::Record>) -> Audit {
        Ok(())
    }

    /// Checks that this member has nothing left to do.
    ///
    /// # Errors
    /// The first rule that does not hold yet.
    fn audit_at_rest(&self) -> Audit {
        Ok(())
    }
}

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct LogConfig {
    /// The member's number.
    pub id: NodeId,
    /// The numbers of all members. May include this one.
    pub peers: Vec<NodeId>,
    /// The addresses of the members for their peers, as far as they are known.
    pub addresses: BTreeMap<NodeId, HostPort>,
    /// A random number, if a member with an empty log shall join a cluster that exists.
    pub joining: Option<u64>,
    /// Election timeouts and heartbeat interval.
    pub timeouts: LogTimeouts,
    /// Seed of the election timeouts, together with the member's number and the number of its life.
    pub seed: u64,
    /// The planted bugs that are enabled.
    pub bugs: Vec<Bug>,
    /// Number of entries before a snapshot that stay in memory, for followers that are only slightly behind.
    pub keep_entries: u64,
}

impl LogConfig {
    /// Configures a correct founder with the default timeouts.
    #[must_use]
    pub fn new(id: NodeId, peers: Vec<NodeId>, seed: u64) -> LogConfig {
        LogConfig {
            id,
            peers,
            addresses: BTreeMap::new(),
            joining: None,
            timeouts: LogTimeouts::default(),
            seed,
            bugs: Vec::new(),
            keep_entries: 0,
        }
    }

    /// Returns the members with which the cluster has begun.
    pub fn founders(&self) -> Roster {
        Roster::of_founders(self.peers.iter().copied().chain([self.id]), &self.addresses)
    }
}

/// Timeouts of a member. The heartbeat interval must be much shorter than the minimum election timeout.
#[derive(Clone, Copy, Debug)]
pub struct LogTimeouts {
    /// Minimum time without a leader before a member asks for votes.
    pub election_min: Duration,
    /// Maximum of that time. A leader steps down after this time without a quorum.
    pub election_max: Duration,
    /// Maximum time between two messages of a leader to the same member.
    pub heartbeat: Duration,
}

impl Default for LogTimeouts {
    /// Election timeouts of 150 to 300 ms, as in the paper about Raft (§5.2, §9.3).
    fn default() -> Self {
        LogTimeouts {
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
            heartbeat: Duration::from_millis(40),
        }
    }
}

/// No leader is known, so the request was not forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no leader is known")]
pub struct NoLeader;

/// A position in a log: an index and the term of its entry. Index 0 in term 0 is before the first entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Position {
    /// The index, from 1.
    pub index: Index,
    /// The term of the entry at the index.
    pub term: Term,
}

impl Position {
    /// Returns true if a log that ends here is at least as up to date as one that ends at `other` (Raft, §5.4.1).
    #[must_use]
    pub fn is_as_up_to_date_as(self, other: Position) -> bool {
        (self.term, self.index) >= (other.term, other.index)
    }
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's position.
    pub at: Position,
    /// The proposed data; empty for the entry with which a leader begins its term.
    pub data: Bytes,
}

impl Entry {
    /// The first byte of an entry that the log has made for itself.
    pub const OWN: u8 = 0;

    /// Returns true if the service has proposed it.
    pub fn is_command(&self) -> bool {
        self.data.first().is_some_and(|first| *first != Entry::OWN)
    }

    /// Returns a digest of the term and the data.
    #[must_use]
    pub fn digest(&self) -> u64 {
        mix(mix(0, self.at.term), crate::replica::encoding::digest(&self.data))
    }
}

/// Adds a word to a digest, with SplitMix64's finaliser.
pub fn mix(state: u64, word: u64) -> u64 {
    let mut z = (state ^ word).wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The state of the state machine, which replaces all entries up to a position (§7).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that it includes.
    pub last: Position,
    /// The digest of the log up to that entry, as Raft's `RaftLog` computes it.
    pub chain: u64,
    /// The encoded state or its [head](crate::storage::snapshot), opaque to the log.
    pub data: Bytes,
}

/// The unique number of a read. It stays unique across restarts, because a member's life number is durable before the
/// member sends anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadId {
    /// The member that received the read.
    pub node: NodeId,
    /// The number of that member's life, from 1.
    pub life: u64,
    /// The number of the read in that life, from 1.
    pub seq: u64,
}

/// An action that the caller must carry out, in order; see [`crate::replica`] for the meaning of the order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogEffect<M, R> {
    /// Send a message.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: M,
    },
    /// Append records to the write-ahead log.
    Persist(Vec<R>),
    /// Replace the whole write-ahead log by these records.
    Rewrite(Vec<R>),
    /// Report an event.
    Event(ReplicaEvent),
    /// Apply a committed entry. Entries come in order and without gaps.
    Apply(Entry),
    /// Replace the state by a snapshot, which is newer than the last applied entry.
    Restore(Snapshot),
    /// Serve a read of this member once this index is applied.
    ReadReady {
        /// The read.
        id: ReadId,
        /// The index.
        index: Index,
    },
    /// The leader has answered a request of this member to change the members.
    MembersChanged {
        /// The request.
        id: RequestId,
        /// The committed result.
        result: Result<Roster, ChangeRefusal>,
    },
    /// The term or the known leader changed. Reads that are not ready yet will never be.
    LeaderChanged,
}
