//! The simulated world: its nodes, its queue of events, and the results of the run.

mod audits;
mod clients;
mod failpoints;
mod faults;
mod random_faults;
mod run;
mod step;

use std::collections::VecDeque;

use rand_chacha::ChaCha8Rng;

use super::activity::{Activity, ActivityLog};
use super::chaos::{Chaos, Crash, Undo};
use super::client::{Arrival, ConnectionTable, LocalReply};
use super::clock::{BEGINNING, Clock};
use super::disk::SimDisk;
use super::event_queue::EventQueue;
use super::network::{MessageFilter, SimNetwork};
use super::options::SimOptions;
use super::processor::{ProcessInput, Processor};
use super::rng_streams::RngStream;
use super::trace::Trace;
use super::violation::Violation;
use crate::replica::agreement::ReplicaInvariants;
use crate::replica::{ClientId, NodeId, Output, PersistentState, Replica, ReplicaEvent, Time};
use crate::runtime::outbox::Outbox;

use audits::Audits;
pub use audits::Scrutiny;
use failpoints::ArmedFailpoint;

/// Maximum number of violations that are kept; later ones are mostly consequences.
const MAX_VIOLATIONS: usize = 32;

type Configure<R> = Box<dyn Fn(NodeId, u64, Time) -> <R as Replica>::Config + Send>;
type Invariant<R> = Box<dyn Fn(&[(NodeId, &R)]) -> Result<(), String> + Send>;

/// A simulated cluster.
pub struct World<R: Replica> {
    seed: u64,
    options: SimOptions,
    now: Time,
    events: EventQueue<SimEvent<R>>,
    nodes: Vec<SimNode<R>>,
    configure: Configure<R>,
    network: SimNetwork,
    message_filter: Option<MessageFilter>,
    /// The random number stream of the schedule of faults.
    faults: ChaCha8Rng,
    /// The current schedule.
    chaos: Option<Chaos>,
    /// The number of heals so far, by which the end of a random partition tells whether it is still in force.
    partition: u64,
    leader: Option<NodeId>,
    agreement: ReplicaInvariants,
    invariants: Vec<(String, Invariant<R>)>,
    audits: Audits,
    tolerates_forgetting: bool,
    clients: ConnectionTable<R>,
    replies: Vec<LocalReply<R>>,
    arrivals: Vec<Arrival<R>>,
    notices: Vec<(Time, NodeId, ReplicaEvent)>,
    armed: Vec<ArmedFailpoint>,
    trace: Trace<R>,
    activity: ActivityLog,
    violations: Vec<Violation>,
    /// Reused buffer, empty between steps.
    outputs: Vec<Output<R>>,
}

struct SimNode<R: Replica> {
    id: NodeId,
    incarnation: u64,
    disk: SimDisk<R::Record>,
    wall: Clock,
    monotonic: Clock,
    fsyncs: ChaCha8Rng,
    /// The time at which the running fsync returns.
    sync_ends: Option<Time>,
    timing: ChaCha8Rng,
    resumes: ChaCha8Rng,
    crashes: ChaCha8Rng,
    process: Option<Process<R>>,
    /// The reason for which the node is down.
    death: Option<Death>,
    /// What its next incarnation must recover. That is unknown if the last one has died during a write.
    to_recover: Option<PersistentState>,
}

/// A running replica.
struct Process<R: Replica> {
    replica: R,
    outbox: Outbox<R>,
    processor: Processor<R>,
    /// The virtual time of the scheduled tick.
    tick: Option<Time>,
    /// The inputs that wait while the process is stopped.
    stopped: Option<VecDeque<ProcessInput<R>>>,
    /// The armed failpoint that is queued in its outbox.
    pending_failpoint: Option<ArmedFailpoint>,
}

/// The reason for which a node is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// An injected crash.
    Crash(Crash),
    /// An fsync failed.
    FsyncFailed,
    /// The log could not be read at a restart.
    DiskUnreadable,
    /// The replica panicked, broke an invariant of its own, or found its log damaged. It never restarts.
    Broken,
}

/// A scheduled event. Its payload is boxed, since it is moved from queue to queue.
enum SimEvent<R: Replica> {
    Tick { node: NodeId, incarnation: u64, at: Time },
    Deliver { from: NodeId, to: NodeId, message: Box<R::Message>, bytes: usize },
    NextTurn(NodeId),
    Synced { node: NodeId, incarnation: u64 },
    Connect(ClientId),
    Request { client: ClientId, request: Box<R::Request> },
    HangUp(ClientId),
    Arrive(Box<Arrival<R>>),
    Fault,
    Undo(Undo),
    Calm,
}

impl<R: Replica> World<R> {
    /// Starts all nodes at virtual time 0. `configure` returns the configuration for each incarnation of a node, from
    /// 1.
    pub fn new(seed: u64, configure: impl Fn(NodeId, u64) -> R::Config + Send + 'static, options: SimOptions) -> Self {
        World::with_wall_clocks(seed, move |node, incarnation, _| configure(node, incarnation), options)
    }

    /// Starts all nodes as [`new`](World::new) does, for replicas that read the wall clock at the start. `configure`
    /// also receives the reading of the node's wall clock, as time since 1970.
    pub fn with_wall_clocks(
        seed: u64,
        configure: impl Fn(NodeId, u64, Time) -> R::Config + Send + 'static,
        options: SimOptions,
    ) -> Self {
        let ids: Vec<NodeId> = (1..=options.nodes).map(NodeId).collect();
        let node = |&id: &NodeId| SimNode {
            id,
            incarnation: 0,
            disk: SimDisk::new(),
            wall: Clock::new(Time::ZERO, BEGINNING),
            monotonic: Clock::new(Time::ZERO, Time::ZERO),
            fsyncs: RngStream::Fsync(id).stream(seed),
            sync_ends: None,
            timing: RngStream::Clock(id).stream(seed),
            resumes: RngStream::Resume(id).stream(seed),
            crashes: RngStream::Crash(id).stream(seed),
            process: None,
            death: None,
            to_recover: None,
        };

        let mut world = World {
            seed,
            now: Time::ZERO,
            events: EventQueue::new(),
            nodes: ids.iter().map(node).collect(),
            configure: Box::new(configure),
            network: SimNetwork::new(seed, &ids, options.packets),
            message_filter: None,
            faults: RngStream::Chaos.stream(seed),
            chaos: None,
            partition: 0,
            leader: None,
            agreement: ReplicaInvariants::default(),
            invariants: Vec::new(),
            audits: Audits::default(),
            tolerates_forgetting: false,
            clients: ConnectionTable::new(),
            replies: Vec::new(),
            arrivals: Vec::new(),
            notices: Vec::new(),
            armed: Vec::new(),
            trace: Trace::new(options.trace_lines),
            activity: ActivityLog::default(),
            violations: Vec::new(),
            outputs: Vec::new(),
            options,
        };

        for id in ids {
            world.restart(id);
        }
        world
    }

    /// Adds an invariant over all running replicas, which is asserted after each step.
    pub fn invariant(
        &mut self,
        name: impl Into<String>,
        holds: impl Fn(&[(NodeId, &R)]) -> Result<(), String> + Send + 'static,
    ) {
        self.invariants.push((name.into(), Box::new(holds)));
    }

    /// Lets restarts change the persistent state, for a test of what such a loss leads to.
    pub fn tolerate_forgetting(&mut self) {
        self.tolerates_forgetting = true;
    }

    /// Returns the seed of all random choices.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the virtual time.
    #[must_use]
    pub fn now(&self) -> Time {
        self.now
    }

    /// Returns the numbers of all nodes, running or not, in order.
    #[must_use]
    pub fn ids(&self) -> Vec<NodeId> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// Returns a node's replica, if it is running.
    #[must_use]
    pub fn replica(&self, node: NodeId) -> Option<&R> {
        self.node(node).process.as_ref().map(|process| &process.replica)
    }

    /// Returns all running replicas.
    #[must_use]
    pub fn live(&self) -> Vec<(NodeId, &R)> {
        live(&self.nodes)
    }

    /// Returns the reason for which a node is down; `None` if it is running.
    #[must_use]
    pub fn death(&self, node: NodeId) -> Option<Death> {
        self.node(node).death
    }

    /// Returns true if a node's process is stopped, by a pause or at a failpoint.
    #[must_use]
    pub fn is_paused(&self, node: NodeId) -> bool {
        self.node(node).process.as_ref().is_some_and(|process| process.stopped.is_some())
    }

    /// Returns the records from which a node would restart, without those that wait for an fsync.
    #[cfg(test)]
    pub(super) fn durable(&self, node: NodeId) -> Vec<R::Record> {
        self.node(node).disk.records()
    }

    /// Returns the node that last reported to lead, unless it has reported otherwise or crashed since.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the state of the invariants over all replicas, which includes the applied positions.
    #[must_use]
    pub fn agreement(&self) -> &ReplicaInvariants {
        &self.agreement
    }

    /// Returns the violations so far, oldest first; at most the first 32.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Takes the changes of role and the halts at armed failpoints since the last call.
    pub fn take_notices(&mut self) -> Vec<(Time, NodeId, ReplicaEvent)> {
        std::mem::take(&mut self.notices)
    }

    /// Records from now on what the nodes do.
    pub fn record_activity(&mut self) {
        self.activity.is_on = true;
    }

    /// Makes [`run_until_news`](World::run_until_news) return after each step that sends or receives a message with one
    /// of these names. Activity must be recorded.
    pub fn await_messages(&mut self, names: Vec<String>) {
        self.activity.awaited = names;
    }

    /// Takes the activities since the last call.
    pub fn take_activity(&mut self) -> impl Iterator<Item = Activity> {
        self.activity.has_news = false;
        self.activity.activities.drain(..)
    }

    /// Draws all later delays, losses and effects of crashes from another seed. Events that are scheduled keep their
    /// times, and replicas keep their own random timeouts.
    pub fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        self.network.reseed(seed);
        self.clients.reseed(seed);

        for node in &mut self.nodes {
            node.fsyncs = RngStream::Fsync(node.id).stream(seed);
            node.timing = RngStream::Clock(node.id).stream(seed);
            node.resumes = RngStream::Resume(node.id).stream(seed);
            node.crashes = RngStream::Crash(node.id).stream(seed);
        }
    }

    /// Returns the last trace lines, as text.
    #[must_use]
    pub fn trace(&self) -> String {
        self.trace.text()
    }

    fn index(&self, node: NodeId) -> usize {
        let at = usize::try_from(node.0).unwrap_or(0).wrapping_sub(1);
        assert!(at < self.nodes.len(), "this world has no {node}");
        at
    }

    fn node(&self, node: NodeId) -> &SimNode<R> {
        &self.nodes[self.index(node)]
    }

    fn schedule(&mut self, at: Time, what: SimEvent<R>) {
        self.events.push(at, what);
    }
}

fn live<R: Replica>(nodes: &[SimNode<R>]) -> Vec<(NodeId, &R)> {
    nodes.iter().filter_map(|node| node.process.as_ref().map(|process| (node.id, &process.replica))).collect()
}

/// Encodes and decodes a value, as a real network does.
fn encode_and_decode<T: serde::Serialize + serde::de::DeserializeOwned>(value: &T) -> T {
    let bytes = postcard::to_vec(value).expect("messages have a form in bytes");
    postcard::from_bytes(&bytes).expect("messages are read back from their own bytes")
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> &str {
    panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("without a message")
}
