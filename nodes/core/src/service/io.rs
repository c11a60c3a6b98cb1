//! The actions of a service: messages, writes, responses and timers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand::{RngExt, SeedableRng};
use rand_chacha::{ChaCha8Rng, ChaCha20Rng};
use serde::{Deserialize, Serialize};

use super::{HttpReplica, HttpRequest, HttpResponse, Service, ServiceConfig};
use crate::replica::bugs::Bug;
use crate::replica::encoding::{encode, size};
use crate::replica::request_id::RequestId;
use crate::replica::{ClientId, Garbage, NodeId, Output, Pieces, ReplicaEvent, Time};
use crate::storage::snapshot::{Checkpoint, PIECE_BYTES};

/// Time after which a request without a response gets 504: its outcome is unknown.
pub const REQUEST_TIMEOUT: Duration = Duration::from_millis(1500);
/// Maximum number of requests without a response at one node; further ones get 503.
const MAX_WAITING: usize = 10_000;
/// Maximum size in bytes of the body of a response that travels between nodes; a larger one becomes 502, since its
/// request may have had an effect.
const MAX_FORWARDED_BYTES: usize = 4 << 20;

/// A message between nodes.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Envelope<M> {
    Service(M),
    Forward(RequestId, HttpRequest),
    Answer(RequestId, HttpResponse),
    /// A large message of the sender is arriving. This one is made by the receiver.
    Arriving,
}

/// A record of the write-ahead log.
#[derive(Serialize, Deserialize)]
pub(super) enum Stored<R> {
    Started { protocol: String, life: u64 },
    Service(R),
}

/// The records that follow the start record of a checkpoint, stored as its pieces.
#[derive(Debug)]
struct LargeRecords<R>(Vec<R>);

impl<R: fmt::Debug + Send + Sync + Serialize> Pieces for LargeRecords<R> {
    fn encode(&self) -> Box<dyn Iterator<Item = Bytes> + '_> {
        Box::new(self.0.iter().map(|record| encode(&Stored::Service(record))))
    }
}

/// Random bytes from the operating system.
#[derive(Clone, Copy)]
pub(super) struct Entropy(pub [u8; 32]);

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// A request of a client that has no response yet.
#[derive(Debug)]
struct WaitingRequest {
    client: ClientId,
    deadline: Time,
}

/// A node's view of the world. Its actions take effect in order: whatever follows [`Io::persist`] waits until that
/// record is durable.
#[derive(Debug)]
pub struct Io<S: Service> {
    /// The configuration with which the node was started.
    pub config: ServiceConfig,
    /// This node.
    pub me: NodeId,
    /// All nodes in ascending order, this one included.
    pub nodes: Vec<NodeId>,
    /// The number of this start of the node, from 1.
    pub life: u64,
    /// The time of the present input, by the node's monotonic clock.
    pub now: Time,
    /// The source of random choices, which follow from the seed.
    pub rng: ChaCha8Rng,
    /// The source of private keys. In a process it does not follow from the seed, which is no secret.
    pub secrets: ChaCha20Rng,
    /// The number of the service's writes in this incarnation that are durable.
    pub durable: u64,
    started: Time,
    has_entropy: bool,
    /// The last number given to a request.
    last_request: u64,
    /// The last number given to a timer. It orders timers that are due at the same time.
    last_timer: u64,
    /// The unanswered requests of this node's clients, by their number.
    waiting: BTreeMap<u64, WaitingRequest>,
    /// The number of each client's request.
    numbers: BTreeMap<ClientId, u64>,
    /// The deadline and the number of each request, the earliest first.
    deadlines: BTreeSet<(Time, u64)>,
    timers: BTreeMap<(Time, u64), S::Timer>,
    /// The role that was reported last.
    pub(super) role: &'static str,
    /// The size of the log in bytes.
    pub(super) log_bytes: usize,
    pub(super) to_self: VecDeque<S::Message>,
    pub(super) garbage: Vec<Garbage>,
    pub(super) outputs: Vec<Output<HttpReplica>>,
}

impl<S: Service> Io<S> {
    pub(super) fn new(config: ServiceConfig, entropy: Option<Entropy>, now: Time, incarnation: u64) -> Io<S> {
        // Each incarnation has a stream of its own, so that a restart does not repeat the same choices.
        let mut rng = ChaCha8Rng::seed_from_u64(config.seed);
        rng.set_stream(incarnation);

        let mut secrets = entropy
            .map_or_else(|| ChaCha20Rng::seed_from_u64(config.seed), |Entropy(bytes)| ChaCha20Rng::from_seed(bytes));
        secrets.set_stream(incarnation);

        let mut io = Io {
            me: config.id,
            nodes: config.members.keys().copied().collect(),
            config,
            life: incarnation,
            now,
            rng,
            secrets,
            durable: 0,
            started: now,
            has_entropy: entropy.is_some(),
            last_request: 0,
            last_timer: 0,
            waiting: BTreeMap::new(),
            numbers: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            timers: BTreeMap::new(),
            role: "peer",
            log_bytes: 0,
            to_self: VecDeque::new(),
            garbage: Vec::new(),
            outputs: Vec::new(),
        };

        // All later outputs wait for this record, so no two incarnations send the same request ids.
        io.outputs.push(Output::Persist(vec![io.start_record()]));
        io
    }

    fn start_record(&self) -> Bytes {
        encode(&Stored::<()>::Started {
            protocol: self.config.qualified(self.config.protocol, S::FIXED_SETTINGS),
            life: self.life,
        })
    }

    /// Draws an id that clients keep. In a process it does not follow from the seed, which a later cluster has, too.
    pub fn random_id(&mut self) -> u128 {
        if self.has_entropy { self.secrets.random() } else { self.rng.random() }
    }

    /// Returns the other nodes.
    pub fn peers(&self) -> Vec<NodeId> {
        self.nodes.iter().copied().filter(|node| *node != self.me).collect()
    }

    /// Returns true if the node was started with this planted bug.
    pub fn has_bug(&self, bug: Bug) -> bool {
        self.config.bugs.contains(&bug)
    }

    /// Returns the wall-clock time in milliseconds since 1970.
    pub fn wall_ms(&self) -> u64 {
        let wall = self.config.wall + (self.now - self.started);
        u64::try_from(wall.as_millis()).unwrap_or(u64::MAX)
    }

    /// Sends a message. One to this node itself is handled right after the present input, and never lost.
    pub fn send(&mut self, to: NodeId, message: impl Into<S::Message>) {
        self.multicast([to], message);
    }

    /// Sends a message to all nodes, this one included.
    pub fn broadcast(&mut self, message: impl Into<S::Message>) {
        self.multicast(self.nodes.clone(), message);
    }

    /// Sends a message to several nodes.
    pub fn multicast(&mut self, nodes: impl IntoIterator<Item = NodeId>, message: impl Into<S::Message>) {
        let message = message.into();
        let mut encoded = None;
        for to in nodes {
            if to == self.me {
                self.to_self.push_back(message.clone());
            } else {
                // The message is encoded once, and all recipients share the bytes.
                let bytes = encoded.get_or_insert_with(|| encode(&Envelope::Service(&message)));
                self.transmit(to, bytes.clone());
            }
        }
    }

    fn transmit(&mut self, to: NodeId, message: Bytes) {
        // The recipient may have been named by a message, so it need not be a member.
        if to != self.me && self.nodes.contains(&to) {
            self.outputs.push(Output::Send { to, message });
        }
    }

    /// Appends records to the log, as one write.
    pub fn persist(&mut self, records: impl IntoIterator<Item = S::Record>) {
        let records = self.encode_records(records);
        self.outputs.push(Output::Persist(records));
    }

    /// Replaces the whole log, atomically.
    pub fn rewrite(&mut self, records: Vec<S::Record>) {
        self.log_bytes = 0;
        let records = [vec![self.start_record()], self.encode_records(records)].concat();
        self.outputs.push(Output::Rewrite(records.into()));
    }

    /// Replaces the log by records that add nothing to it. Large ones are encoded and written in the background, so
    /// that no later action waits for them.
    pub fn compact(&mut self, records: Vec<S::Record>)
    where
        S::Record: fmt::Debug + Send + Sync + 'static,
    {
        self.log_bytes = size(&records);
        if self.log_bytes <= PIECE_BYTES {
            return self.rewrite(records);
        }

        self.outputs.push(Output::Rewrite(Checkpoint {
            records: vec![self.start_record()],
            pieces: Some(Arc::new(LargeRecords(records))),
            redundant: true,
        }));
    }

    fn encode_records(&mut self, records: impl IntoIterator<Item = S::Record>) -> Vec<Bytes> {
        let encoded = records.into_iter().map(|record| encode(&Stored::Service(record)));
        encoded.inspect(|bytes| self.log_bytes += bytes.len()).collect()
    }

    /// Frees a large value. A process does that on another thread.
    pub fn discard(&mut self, garbage: Garbage) {
        self.garbage.push(garbage);
    }

    /// Reports a change of role, an applied entry or a failpoint.
    pub fn report(&mut self, event: ReplicaEvent) {
        match event {
            ReplicaEvent::Leading { .. } => self.role = "leader",
            ReplicaEvent::Following { .. } => self.role = "follower",
            ReplicaEvent::Looking => self.role = "looking",
            ReplicaEvent::Restored { .. }
            | ReplicaEvent::Applied { .. }
            | ReplicaEvent::State { .. }
            | ReplicaEvent::Reached(_) => {}
        }

        self.outputs.push(Output::Event(event));
    }

    /// Sets a timer.
    pub fn after(&mut self, time: Duration, timer: impl Into<S::Timer>) {
        self.last_timer += 1;
        self.timers.insert((self.now.saturating_add(time), self.last_timer), timer.into());
    }

    /// Returns a number that no other request has, at any node and in any incarnation.
    pub fn next_id(&mut self) -> RequestId {
        self.last_request += 1;
        RequestId { node: self.me, life: self.life, seq: self.last_request }
    }

    /// Answers a request, through the node that has received it. Only the first response counts.
    pub fn reply(&mut self, id: RequestId, response: HttpResponse) {
        if id.node != self.me && response.body.len() > MAX_FORWARDED_BYTES {
            let why = format!("a response through another node has at most {MAX_FORWARDED_BYTES} bytes");
            self.reply(id, HttpResponse::text(502, why));
        } else if id.node != self.me {
            self.transmit(id.node, encode(&Envelope::<()>::Answer(id, response)));
        } else if let Some(client) = self.stop_waiting(id) {
            self.outputs.push(Output::Reply { client, reply: response });
        }
    }

    /// Has another node handle a request. It does so at most once in each of its incarnations.
    pub fn forward(&mut self, to: NodeId, id: RequestId, request: &HttpRequest) {
        self.transmit(to, encode(&Envelope::<()>::Forward(id, request.clone())));
    }

    /// Returns true if a client of this node still waits for the response.
    pub fn is_waiting(&self, id: RequestId) -> bool {
        (id.node, id.life) == (self.me, self.life) && self.waiting.contains_key(&id.seq)
    }

    /// Lets a request wait for `time` from now, before its timeout begins.
    pub fn hold(&mut self, id: RequestId, time: Duration) {
        if let Some(client) = self.stop_waiting(id) {
            self.wait(id, client, time);
        }
    }

    fn wait(&mut self, id: RequestId, client: ClientId, extra: Duration) {
        let deadline = self.now + extra + REQUEST_TIMEOUT;
        self.waiting.insert(id.seq, WaitingRequest { client, deadline });
        self.numbers.insert(client, id.seq);
        self.deadlines.insert((deadline, id.seq));
    }

    fn stop_waiting(&mut self, id: RequestId) -> Option<ClientId> {
        if !self.is_waiting(id) {
            return None;
        }

        let WaitingRequest { client, deadline } = self.waiting.remove(&id.seq)?;
        self.numbers.remove(&client);
        self.deadlines.remove(&(deadline, id.seq));
        Some(client)
    }

    /// Numbers a client's request, or refuses it if too many wait.
    pub(super) fn admit(&mut self, client: ClientId) -> Option<RequestId> {
        if self.waiting.len() >= MAX_WAITING {
            self.outputs.push(Output::Reply { client, reply: HttpResponse::unavailable("overloaded") });
            return None;
        }

        let id = self.next_id();
        self.wait(id, client, Duration::ZERO);
        Some(id)
    }

    /// Stops waiting for the response to a client that has left, and returns its request.
    pub(super) fn abandon(&mut self, client: ClientId) -> Option<RequestId> {
        let id = RequestId { node: self.me, life: self.life, seq: *self.numbers.get(&client)? };
        self.stop_waiting(id).map(|_| id)
    }

    pub(super) fn time_out_requests(&mut self) {
        while let Some(&(_, seq)) = self.deadlines.first().filter(|(deadline, _)| *deadline <= self.now) {
            self.reply(RequestId { node: self.me, life: self.life, seq }, HttpResponse::text(504, "timeout"));
        }
    }

    pub(super) fn take_due_timer(&mut self) -> Option<S::Timer> {
        let timer = self.timers.first_entry()?;
        let (due, _) = *timer.key();
        (due <= self.now).then(|| timer.remove())
    }

    /// Returns the time of the next timer or timeout.
    pub(super) fn wake(&self) -> Time {
        let next = [self.deadlines.first(), self.timers.keys().next()];
        next.into_iter().flatten().map(|(time, _)| *time).min().unwrap_or(Time::MAX)
    }
}
