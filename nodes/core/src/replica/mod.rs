//! The interface of every replica: a state machine without I/O.
//!
//! A replica receives the time and an [`Input`], and returns [`Output`]s. It has no clock, sockets, threads or source
//! of randomness: its configuration includes a seed. The driver and the simulator run the same code, so an error found
//! by one of them also exists in the other.
//!
//! # The output queue is ordered
//!
//! Outputs take effect in the order in which they were pushed. [`Output::Persist`] and [`Output::Rewrite`] are
//! barriers: later outputs wait until that write is durable. "Durable before acknowledged" is therefore expressed as an
//! order: push the write, then the acknowledgement. Output that need not wait for the disk, such as a leader's
//! proposals to its followers, is pushed before the write.
//!
//! There are two exceptions, without which a disk that stalls would silence its replica: replies for which
//! [`Replica::may_overtake`] holds never wait, and [`Replica::keep_alive`] sends messages during a stall.

pub mod address;
pub mod agreement;
pub mod audit;
pub mod bugs;
mod durable;
pub mod encoding;
pub mod extensible;
pub mod failpoint;
pub mod history_limit;
pub mod info;
mod message_name;
pub mod owner;
mod persistent_state;
pub mod replicated_log;
pub mod request_id;
pub mod roster;

use std::fmt::Debug;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::replica::audit::Audit;
use crate::replica::failpoint::Failpoint;
pub use durable::{Checkpoint, Pieces, Recovered};
pub use message_name::variant_name;
pub use persistent_state::PersistentState;

/// Time since the driver started the replica. Monotonic; in the simulator it may start at any value.
pub type Time = Duration;

/// A replica's number in its cluster, from 1. ZooKeeper calls it `myid`, etcd a member id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u64);

impl std::fmt::Display for NodeId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A client's session with one replica: a connection in the ZooKeeper protocol, a call in the etcd protocol. Numbers
/// are unique during one life of a replica process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClientId(pub u64);

/// An event that a replica handles.
#[derive(Clone, Debug)]
pub enum Input<R: Replica> {
    /// Time has passed. Sent at [`Replica::wake`] at the latest.
    Tick,
    /// A message from a peer. The network may lose, repeat, delay and reorder messages, and the message may be from an
    /// earlier life of the sender.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: R::Message,
    },
    /// A request of a client.
    Request {
        /// The client; the reply carries the same number.
        client: ClientId,
        /// The request.
        request: R::Request,
    },
    /// All writes up to and including the `n`-th of this life (counted from 1 over [`Output::Persist`] and
    /// [`Output::Rewrite`]) are durable.
    Persisted(u64),
}

/// An action that a replica requests. The module's documentation describes the order.
#[derive(Clone, Debug)]
pub enum Output<R: Replica> {
    /// Send a message to a peer. It may be lost.
    Send {
        /// The receiver, never the replica itself.
        to: NodeId,
        /// The message.
        message: R::Message,
    },
    /// Reply to a client. Ignored if the client has disconnected.
    Reply {
        /// The client.
        client: ClientId,
        /// The reply.
        reply: R::Reply,
    },
    /// Append records to the write-ahead log.
    Persist(Vec<R::Record>),
    /// Replace the whole write-ahead log by a checkpoint, atomically.
    Rewrite(Checkpoint<R::Record>),
    /// Report an event, for the node's log and the invariants.
    Event(ReplicaEvent),
}

/// An event that a replica reports, in terms that all protocols share. The invariants over all replicas are checked
/// against these.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaEvent {
    /// The replica is the established leader of this term or epoch. At most one node may report this for an epoch.
    Leading {
        /// Raft's term, ZAB's epoch.
        epoch: u64,
    },
    /// The replica follows this leader.
    Following {
        /// Raft's term, ZAB's epoch.
        epoch: u64,
        /// The leader.
        leader: NodeId,
    },
    /// The replica knows no leader.
    Looking,
    /// The state machine was replaced by a snapshot, its own from an earlier life or another node's, that ends at this
    /// position. The next entry it applies is the one after it. Without this event, a life begins with an empty state
    /// machine.
    Restored {
        /// Raft's log index, ZAB's zxid.
        position: u64,
    },
    /// The replica applied the committed entry at this position. Nodes that apply the same position must report the
    /// same digest, and one life applies increasing positions without skipping any that another node applies.
    Applied {
        /// Raft's log index, ZAB's zxid.
        position: u64,
        /// A digest of the entry (not of the whole state).
        digest: u64,
    },
    /// The replica has this state after the entry at this position. It reports only some positions, and nodes that
    /// report the same one must have the same digest.
    State {
        /// Raft's log index, ZAB's zxid.
        position: u64,
        /// A digest of the whole state.
        digest: u64,
    },
    /// The replica reached this failpoint.
    Reached(Failpoint),
}

/// The fewest entries between two regular reports of a state.
const MIN_STATE_INTERVAL: u64 = 16;

impl ReplicaEvent {
    /// Returns the report of a state of about `size` bytes, if one is due at this position.
    ///
    /// A larger state is reported more seldom, so that the cost for each entry stays the same. The intervals are powers
    /// of two, so replicas that estimate different sizes still have positions in common.
    pub fn state_if_due(position: u64, size: usize, digest: impl FnOnce() -> u64) -> Option<ReplicaEvent> {
        const BYTES_PER_ENTRY: u64 = 256;

        let interval = (size as u64 / BYTES_PER_ENTRY).next_power_of_two().max(MIN_STATE_INTERVAL);
        if position % interval == 2 { ReplicaEvent::state(position, size, digest) } else { None }
    }

    /// Returns the report of a state of about `size` bytes, unless that is too costly.
    pub(crate) fn state(position: u64, size: usize, digest: impl FnOnce() -> u64) -> Option<ReplicaEvent> {
        // Reading more would delay the heartbeats.
        const MAX_SIZE: usize = 4 << 20;

        // Earlier releases report these positions with another kind of digest, and may be in the same cluster.
        let is_reserved = position % MIN_STATE_INTERVAL == 1;
        (size <= MAX_SIZE && !is_reserved).then(|| ReplicaEvent::State { position, digest: digest() })
    }

    /// Does what [`ReplicaEvent::state_if_due`] does for a state that does not know its size.
    ///
    /// `size` holds that of its last encoding.
    pub fn encoded_state_if_due(position: u64, size: &mut usize, state: &impl Serialize) -> Option<ReplicaEvent> {
        ReplicaEvent::state_if_due(position, *size, || {
            let bytes = encoding::encode(state);
            *size = bytes.len();
            encoding::digest(&bytes)
        })
    }
}

/// A value that a replica has discarded, and that may take long to free.
pub type Garbage = Box<dyn std::any::Any + Send>;

/// A protocol's state machine.
pub trait Replica: Sized + Debug + Send + 'static {
    /// The replica's number, peers, timeouts, seed and planted bugs.
    type Config: Clone + Debug + Send;
    /// A record of the write-ahead log.
    type Record: Clone + Debug + Send + Serialize + DeserializeOwned + 'static;
    /// A message between peers.
    type Message: Clone + Debug + Send + Serialize + DeserializeOwned + 'static;
    /// A request of a client.
    type Request: Clone + Debug + Send + 'static;
    /// A reply to a client.
    type Reply: Clone + Debug + Send + 'static;

    /// Set if members change while it runs. The driver then accepts peers that it was not told of, and asks for
    /// [`Replica::take_addresses`].
    const HAS_CHANGING_MEMBERS: bool = false;

    /// Set if a member that has lost its disk can come back by [`Replica::rejoin`], and need not be replaced.
    const CAN_REJOIN: bool = false;

    /// Tells the replica that its member may have had another disk. It must cast no vote until it has the history of a
    /// leader that the others have elected.
    fn rejoin(&mut self) {}

    /// Checks that a log was written for a replica with this configuration.
    ///
    /// # Errors
    /// A sentence with the difference, and how to correct it.
    fn check_identity(_config: &Self::Config, _records: &[Self::Record]) -> Result<(), String> {
        Ok(())
    }

    /// Returns true if the log has a change of members, so that the given ones only tell where to look for them.
    fn has_changed_members(_records: &[Self::Record]) -> bool {
        false
    }

    /// Returns the reason for which the process has to end, once its member has been removed.
    fn retirement(&self) -> Option<String> {
        None
    }

    /// Returns the message that is delivered in the name of a peer, again and again, while the bytes of a large message
    /// from it arrive. The peer's heartbeats wait behind those, so they have to count as a sign of life.
    fn arriving() -> Option<Self::Message> {
        None
    }

    /// Takes the addresses, as `host:port`, of the peers that are new or have moved since the last call. Those of
    /// one peer are tried in turn.
    fn take_addresses(&mut self) -> Vec<(NodeId, Vec<String>)> {
        Vec::new()
    }

    /// Takes what the last step has discarded. The driver frees it on another thread.
    fn take_garbage(&mut self) -> Vec<Garbage> {
        Vec::new()
    }

    /// Returns the message that the driver delivers in the name of a peer that has closed its connection, if any.
    fn hang_up() -> Option<Self::Message> {
        None
    }

    /// Tells the replica that a client no longer waits for the reply to its only request.
    fn abandon(&mut self, _client: ClientId) {}

    /// Tells the replica the reading of the wall clock at `now`, as time since 1970. It is called before each tick.
    fn read_wall_clock(&mut self, _now: Time, _wall: Time) {}

    /// Starts a replica from the durable writes of its earlier lives; there are none on the first start.
    fn recover(config: Self::Config, now: Time, stored: Recovered<Self::Record>) -> Self;

    /// Returns true for a reply that is right whether or not the writes before it become durable. It may also overtake
    /// earlier replies for which this is false.
    fn may_overtake(_reply: &Self::Reply) -> bool {
        false
    }

    /// Returns messages that keep peers from timing out while the disk stalls. They must promise nothing.
    fn keep_alive(&self) -> Vec<(NodeId, Self::Message)> {
        Vec::new()
    }

    /// Returns the name of a message's kind, such as `Vote`.
    fn message_name(&self, message: &Self::Message) -> String {
        variant_name(message)
    }

    /// Handles one input and appends the resulting outputs to `out`.
    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<Output<Self>>);

    /// Returns the latest time for the next [`Input::Tick`].
    fn wake(&self) -> Time;

    /// Returns what a restart must bring back once all writes so far are durable. The simulator checks that.
    fn persistent_state(&self) -> PersistentState {
        PersistentState::default()
    }

    /// Checks the invariants of all running replicas. The simulator does that from time to time.
    ///
    /// # Errors
    /// The first that does not hold.
    fn audit(_cluster: &[&Self]) -> Audit {
        Ok(())
    }

    /// Set if a step that breaks a [rule](Replica::audit_step) is a finding. Otherwise it only explains one.
    const HAS_BINDING_RULES: bool = true;

    /// Checks that the step which has just made these outputs has kept the rules of its protocol. The harm of a
    /// step that has not may come much later, and only after further faults.
    ///
    /// # Errors
    /// The first rule that it has broken, or that its input shows the sender to have broken.
    fn audit_step(&self, _outputs: &[Output<Self>], _cluster: &[&Self]) -> Audit {
        Ok(())
    }

    /// Checks what a cluster must come to when it has neither faults nor requests.
    ///
    /// # Errors
    /// The first rule that does not hold yet.
    fn audit_at_rest(_cluster: &[&Self]) -> Audit {
        Ok(())
    }

    /// Checks the invariants that a single replica can check. Drivers call it after each step.
    ///
    /// # Errors
    /// A sentence that names the broken invariant and its cause.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}
