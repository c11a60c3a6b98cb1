//! Carries messages between nodes, clients and services.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};

use grudge_console::names::shortened;
use grudge_linux::net::Links;
use grudge_linux::{mutex, tasks};
use grudge_store::messages::{Fate, Journal, MessageCount, MessageCounts, MessageRecord};
use grudge_system::{Limits, MaelstromOptions, System};
use rand::SeedableRng;
use rand::seq::IteratorRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

use super::message::{self, Message};
use super::rule::{MessageEffect, MessageEvent, Mistreatment, Rule};
use super::services::{self, Services};
use super::traffic::{Passage, Traffic};

/// The most bytes of all messages that wait for their time, or for a node that does not read.
const MAX_WAITING_BYTES: usize = 1 << 30;

/// The memory that a waiting message takes beside its body.
const OVERHEAD_BYTES: usize = 256;

/// The most types of messages among which a fault chooses.
const MAX_TYPES: usize = 100;

/// The number of characters to which types and the names of recipients are shortened in the journal.
const MAX_NAME_CHARS: usize = 60;

/// The origin of a message. Its `src` may name another, as when a node passes the request of a client on.
#[derive(Clone, Copy)]
pub(super) enum Sender {
    Node(usize),
    Client,
    Service,
}

/// A message on its way.
pub(super) struct Parcel {
    pub message: Message,
    pub sender: Sender,
    pub is_reply: bool,
    kind: String,
    sent: Instant,
    /// Its share of the memory for waiting messages.
    _room: OwnedSemaphorePermit,
}

/// An order for the task that holds messages back.
enum LateOrder {
    Hold(HeldParcel),
    EndDelays,
}

/// A message that is still under way.
struct HeldParcel {
    parcel: Parcel,
    latency: Duration,
    /// What a fault has added to its latency.
    delay: Duration,
}

impl HeldParcel {
    /// Returns its time of delivery, and its place among the messages of that time.
    fn turn(&self) -> (Instant, u64) {
        (self.parcel.sent + self.latency + self.delay, self.parcel.message.id)
    }
}

/// Returns true for the event that a trigger waits for, given its node and the type of its message.
type Condition = Box<dyn FnMut(usize, MessageEvent, &str) -> bool + Send>;

/// A trigger that waits for a message.
struct Watcher {
    condition: Condition,
    /// It gets the node at which the condition is met.
    met: oneshot::Sender<usize>,
}

pub(super) type Inbox = mpsc::UnboundedSender<Parcel>;

/// The network of one cluster.
#[derive(Clone)]
pub struct Router(Arc<Mutex<Network>>);

/// What the network has seen in a run.
pub struct NetworkReport {
    pub counts: MessageCounts,
    pub limits: Limits,
    /// The number of messages that partitions have dropped.
    pub partitioned: u64,
    /// The first line of a node that was no message, in a sentence.
    pub violation: Option<String>,
    /// Set if a message was lost because too many were waiting.
    pub has_overflowed: bool,
    pub notes: Vec<String>,
}

struct Network {
    options: MaelstromOptions,
    /// The ids by which the program knows the nodes, by their index.
    ids: Vec<String>,
    workload: String,
    /// The inboxes of nodes and clients by their ids.
    inboxes: HashMap<String, Inbox>,
    /// The other ends of the inboxes of nodes that have not started yet, where messages wait for them.
    unstarted: HashMap<usize, mpsc::UnboundedReceiver<Parcel>>,
    services: Services,
    cut: Links,
    rules: BTreeMap<u64, Box<dyn Rule>>,
    /// The types of the messages of each node, and whether any went to another node and not only to or from services.
    types: Vec<BTreeMap<String, bool>>,
    watchers: Vec<Watcher>,
    traffic: Traffic,
    /// The number of times that the traffic has shown another leader than before.
    leader_changes: watch::Sender<u64>,
    late: mpsc::UnboundedSender<LateOrder>,
    room: Arc<Semaphore>,
    rng: ChaCha8Rng,
    next_client: u64,
    next_message: u64,
    journal: Journal,
    counts: MessageCounts,
    partitioned: u64,
    violation: Option<String>,
    has_overflowed: bool,
    /// The first recipient that does not exist.
    unknown_recipient: Option<String>,
    /// The type of the first message to a client that answers no request.
    stray_reply: Option<String>,
}

impl Router {
    /// Creates the network of a cluster, if its system needs one. Its journal is kept in the folder.
    pub fn of(system: &System, nodes: usize, seed: u64, folder: &Path) -> Option<Router> {
        let options = system.is_maelstrom().then(|| system.maelstrom.clone().unwrap_or_default())?;
        let number = |number: usize| if options.from_zero { number % nodes } else { number };
        let ids: Vec<String> = (1..=nodes).map(|node| format!("n{}", number(node))).collect();

        let mut inboxes = HashMap::new();
        let mut unstarted = HashMap::new();
        for (node, id) in ids.iter().enumerate() {
            let (inbox, waiting) = mpsc::unbounded_channel();
            inboxes.insert(id.clone(), inbox);
            unstarted.insert(node, waiting);
        }

        let (late, orders) = mpsc::unbounded_channel();
        let network = Arc::new(Mutex::new(Network {
            options,
            ids,
            workload: system.workload.clone().unwrap_or_default(),
            inboxes,
            unstarted,
            services: Services::default(),
            cut: Links::new(),
            rules: BTreeMap::new(),
            types: vec![BTreeMap::new(); nodes],
            watchers: Vec::new(),
            traffic: Traffic::new(nodes),
            leader_changes: watch::Sender::new(0),
            late,
            room: Arc::new(Semaphore::new(MAX_WAITING_BYTES)),
            rng: ChaCha8Rng::seed_from_u64(seed),
            next_client: 0,
            next_message: 0,
            journal: Journal::new(folder),
            counts: MessageCounts::default(),
            partitioned: 0,
            violation: None,
            has_overflowed: false,
            unknown_recipient: None,
            stray_reply: None,
        }));

        tasks::spawn(deliver_late(Arc::downgrade(&network), orders));
        Some(Router(network))
    }

    fn lock(&self) -> MutexGuard<'_, Network> {
        mutex::lock(&self.0)
    }

    /// Begins the journal, with the times of a history that begins at this moment.
    pub fn begin(&self, origin: Instant) {
        self.lock().journal.begin(origin);
    }

    /// Cuts exactly these links.
    pub fn set_cut(&self, links: Links) {
        self.lock().cut = links;
    }

    /// Returns the links between nodes on which it drops all messages.
    pub fn silent_links(&self) -> Links {
        let network = self.lock();
        let nodes = 0..network.ids.len();
        let links = nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to)));
        links.filter(|link| network.cut.contains(link)).collect()
    }

    /// Applies a rule until it is removed by its number.
    pub fn add_rule(&self, number: u64, rule: Box<dyn Rule>) {
        self.lock().rules.insert(number, rule);
    }

    pub fn remove_rule(&self, number: u64) {
        self.lock().rules.remove(&number);
    }

    /// Waits from now on for an event that meets a condition, and returns its node.
    pub fn wait_for(&self, condition: Condition) -> oneshot::Receiver<usize> {
        let (met, node) = oneshot::channel();
        self.lock().watchers.push(Watcher { condition, met });
        node
    }

    /// Returns the node that leads, as far as the [traffic](Traffic) shows one.
    pub fn leader(&self) -> Option<usize> {
        self.lock().traffic.leader()
    }

    /// Starts counting how often another node takes the place of that one.
    pub fn leader_changes(&self) -> watch::Receiver<u64> {
        self.lock().leader_changes.subscribe()
    }

    /// Ends the delays of all messages that faults have hit. The last reads of a run would otherwise take them for lost.
    pub fn end_delays(&self) {
        // The task that delivers late messages ends only with the run.
        let _ = self.lock().late.send(LateOrder::EndDelays);
    }

    /// Draws one of the types of the messages of these nodes, or only of those that they have sent to each other.
    pub fn draw_type(&self, nodes: &[usize], spares_services: bool, rng: &mut ChaCha8Rng) -> Option<String> {
        let network = self.lock();
        let types = nodes.iter().flat_map(|node| &network.types[*node]);
        let types = types.filter(|(_, is_between_nodes)| **is_between_nodes || !spares_services);

        let types: BTreeSet<&String> = types.map(|(kind, _)| kind).filter(|kind| !kind.is_empty()).collect();
        types.into_iter().choose(rng).cloned()
    }

    /// Completes the journal, and reports on a run with so many operations.
    pub fn report(&self, operations: usize) -> NetworkReport {
        let mut network = self.lock();
        let mut counts = network.counts;
        for count in [&mut counts.all, &mut counts.clients, &mut counts.servers] {
            count.per_operation = count.sent as f64 / operations.max(1) as f64;
        }

        let notes = [
            network.options.from_zero.then(|| format!("the program knows n{} as n0", network.ids.len())),
            network.unknown_recipient.as_ref().map(|id| format!("a message was sent to `{id}`, which does not exist")),
            network.stray_reply.as_ref().map(|kind| format!("a client has ignored a `{kind}` without `in_reply_to`")),
            network.journal.flush().map(|why| format!("the journal of messages is incomplete: {why}")),
        ];
        NetworkReport {
            counts,
            limits: network.options.limits,
            partitioned: network.partitioned,
            violation: network.violation.clone(),
            has_overflowed: network.has_overflowed,
            notes: notes.into_iter().flatten().collect(),
        }
    }

    /// Returns the id of a node.
    pub(super) fn id(&self, node: usize) -> String {
        self.lock().ids[node].clone()
    }

    /// Returns the requests with which a life of a node begins.
    pub(super) fn greetings(&self, node: usize) -> Vec<Value> {
        let network = self.lock();
        let mut ids = network.ids.clone();
        ids.rotate_right(usize::from(network.options.from_zero));

        let neighbours = |place| network.options.topology.neighbours(place, ids.len()).into_iter().map(|it| &*ids[it]);
        let topology: Value =
            ids.iter().enumerate().map(|(place, id)| (id, Value::from_iter(neighbours(place)))).collect();

        let init = json!({ "type": "init", "msg_id": 1, "node_id": network.ids[node], "node_ids": ids });
        let topology = json!({ "type": "topology", "msg_id": 2, "topology": topology });
        if network.workload == "broadcast" { vec![init, topology] } else { vec![init] }
    }

    pub(super) fn has_started(&self, node: usize) -> bool {
        !self.lock().unstarted.contains_key(&node)
    }

    /// Returns the messages for a new life of a node. The first life also gets those that were sent before its start.
    pub(super) fn open_node(&self, node: usize) -> mpsc::UnboundedReceiver<Parcel> {
        let mut network = self.lock();
        network.unstarted.remove(&node).unwrap_or_else(|| {
            let (inbox, parcels) = mpsc::unbounded_channel();
            let id = network.ids[node].clone();
            network.inboxes.insert(id, inbox);
            parcels
        })
    }

    /// Adds a client, and returns its id and its messages.
    pub(super) fn open_client(&self) -> (String, mpsc::UnboundedReceiver<Parcel>) {
        let mut network = self.lock();
        let id = format!("c{}", network.next_client);
        network.next_client += 1;

        let (inbox, parcels) = mpsc::unbounded_channel();
        network.inboxes.insert(id.clone(), inbox);
        (id, parcels)
    }

    pub(super) fn close_client(&self, id: &str) {
        self.lock().inboxes.remove(id);
    }

    pub(super) fn send(&self, sender: Sender, message: Message) {
        self.lock().send(sender, message);
    }

    /// Notes that a node has broken the protocol. Returns true the first time that any has.
    pub(super) fn note_violation(&self, sentence: String) -> bool {
        let mut network = self.lock();
        let is_first = network.violation.is_none();
        network.violation.get_or_insert(sentence);
        is_first
    }
}

impl Network {
    fn index_of(&self, id: &str) -> Option<usize> {
        self.ids.iter().position(|known| known == id)
    }

    fn counts_of(&mut self, message: &Message) -> [&mut MessageCount; 2] {
        let MessageCounts { all, clients, servers, .. } = &mut self.counts;
        [all, if message.involves_client() { clients } else { servers }]
    }

    fn send(&mut self, sender: Sender, mut message: Message) {
        message.id = self.next_message;
        self.next_message += 1;
        for count in self.counts_of(&message) {
            count.sent += 1;
        }

        let Some(parcel) = self.pack(sender, message) else { return };
        let recipient = self.index_of(&parcel.message.dest);
        let link = if let Sender::Node(from) = sender { recipient.map(|to| (from, to)) } else { None };
        if let Some((from, _)) = link {
            self.tell_watchers(from, MessageEvent::Sent, &parcel.kind);
        }
        if link.is_some_and(|link| self.cut.contains(&link)) {
            self.partitioned += 1;
            return self.record(&parcel, Fate::Partitioned);
        }

        // Clients have a perfect link to their nodes, as in Maelstrom.
        let node = match sender {
            Sender::Node(node) if !parcel.message.dest.starts_with('c') => Some(node),
            Sender::Service => recipient,
            Sender::Node(_) | Sender::Client => None,
        };
        if let Some(types) = node.map(|node| &mut self.types[node]).filter(|types| types.len() < MAX_TYPES) {
            *types.entry(parcel.kind.clone()).or_default() |= link.is_some();
        }

        let Network { rules, rng, .. } = self;
        let mistreatment =
            node.and_then(|node| rules.values().find_map(|rule| rule.apply(node, &parcel.kind, link.is_some(), rng)));

        let latency = if parcel.message.involves_client() { Duration::ZERO } else { self.draw_latency() };
        match mistreatment {
            None => self.deliver_after(latency, Duration::ZERO, parcel),
            Some(Mistreatment { effect: MessageEffect::Drop, .. }) => self.record(&parcel, Fate::Dropped),
            Some(Mistreatment { effect: MessageEffect::Delay, delay }) => self.deliver_after(latency, delay, parcel),
            Some(Mistreatment { effect: MessageEffect::Duplicate, delay }) => {
                let copy = self.pack(sender, parcel.message.clone());
                self.deliver_after(latency, Duration::ZERO, parcel);
                if let Some(copy) = copy {
                    self.deliver_after(latency, delay, copy);
                }
            }
        }
    }

    /// Finds room for a message.
    fn pack(&mut self, sender: Sender, message: Message) -> Option<Parcel> {
        let bytes = u32::try_from(message.body.get().len() + OVERHEAD_BYTES).unwrap_or(u32::MAX);
        let room = Arc::clone(&self.room).try_acquire_many_owned(bytes).ok();
        self.has_overflowed |= room.is_none();

        let head = message.head();
        let kind = shortened(head.kind.as_str().unwrap_or_default(), MAX_NAME_CHARS);
        let is_reply = !head.in_reply_to.is_null();
        if !is_reply && message.dest.starts_with('c') {
            self.stray_reply.get_or_insert_with(|| kind.clone());
        }
        Some(Parcel { message, sender, is_reply, kind, sent: Instant::now(), _room: room? })
    }

    fn draw_latency(&mut self) -> Duration {
        self.options.latency_dist.draw(Duration::from_millis(self.options.latency.into()), &mut self.rng)
    }

    fn tell_watchers(&mut self, node: usize, event: MessageEvent, kind: &str) {
        let is_over = |watcher: &mut Watcher| watcher.met.is_closed() || (watcher.condition)(node, event, kind);
        for watcher in self.watchers.extract_if(.., is_over) {
            // A step that was given up no longer listens.
            let _ = watcher.met.send(node);
        }
    }

    /// Notes the end of a message between two nodes.
    fn note_passage(&mut self, passage: Passage, kind: &str) {
        if passage.was_delivered {
            self.tell_watchers(passage.to, MessageEvent::Received, kind);
        }

        let had_leader = self.traffic.leader().is_some();
        if self.traffic.add(passage).is_some() && had_leader {
            self.leader_changes.send_modify(|count| *count += 1);
        }
    }

    fn deliver_after(&mut self, latency: Duration, delay: Duration, parcel: Parcel) {
        if (latency + delay).is_zero() {
            return self.deliver(parcel);
        }

        // The task that delivers late messages ends only with the run.
        let _ = self.late.send(LateOrder::Hold(HeldParcel { parcel, latency, delay }));
    }

    fn deliver(&mut self, parcel: Parcel) {
        let message = &parcel.message;
        if let Some(inbox) = self.inboxes.get(&message.dest).filter(|inbox| !inbox.is_closed()).cloned() {
            self.record(&parcel, Fate::Delivered);

            // A receiver that has ended just now loses the message, as one that ends a moment later does.
            let _ = inbox.send(parcel);
            return;
        }

        // A reply to a request that claims to be from a service would be a request again.
        let can_reply = matches!(parcel.sender, Sender::Node(_));
        if can_reply && services::NAMES.contains(&message.dest.as_str()) {
            self.record(&parcel, Fate::Delivered);
            let request = serde_json::from_slice(message.body.get().as_bytes()).unwrap_or_default();
            let reply = self.services.handle(&message.dest, &message.src, &request, &mut self.rng);
            return self.send(Sender::Service, message.reply(reply));
        }

        self.record(&parcel, Fate::Undeliverable);
        let client = message.dest.strip_prefix('c').and_then(|number| number.parse::<u64>().ok());
        let has_existed = self.index_of(&message.dest).is_some() || client.is_some_and(|it| it < self.next_client);
        if can_reply && !has_existed {
            self.unknown_recipient.get_or_insert_with(|| shortened(&message.dest, MAX_NAME_CHARS));
            if !message.head().msg_id.is_null() {
                self.send(Sender::Service, message.reply(message::error(1, "no such node")));
            }
        }
    }

    fn record(&mut self, Parcel { message, sender, kind, sent, .. }: &Parcel, fate: Fate) {
        if fate == Fate::Delivered {
            for count in self.counts_of(message) {
                count.received += 1;
            }
        }

        if let Sender::Node(from) = *sender
            && let Some(to) = self.index_of(&message.dest)
        {
            self.note_passage(Passage { from, to, was_delivered: fate == Fate::Delivered }, kind);
        }

        let from = if let Sender::Node(node) = sender { &self.ids[*node] } else { &message.src };
        self.journal.write(MessageRecord {
            id: message.id,
            sent: self.journal.seconds(*sent),
            ended: self.journal.seconds(Instant::now()),
            fate,
            from: shortened(from, MAX_NAME_CHARS),
            to: shortened(&message.dest, MAX_NAME_CHARS),
            kind: kind.clone(),
            body: Journal::shorten(message.body.get()),
            rest: Journal::rest(message.body.get()),
        });
    }
}

/// Delivers messages at their times, and those of the same time in the order in which they were sent.
async fn deliver_late(network: Weak<Mutex<Network>>, mut orders: mpsc::UnboundedReceiver<LateOrder>) {
    let mut waiting: BTreeMap<(Instant, u64), HeldParcel> = BTreeMap::new();
    loop {
        let next = waiting.keys().next().map(|(due, _)| *due);

        tokio::select! {
            order = orders.recv() => match order {
                Some(LateOrder::Hold(held)) => drop(waiting.insert(held.turn(), held)),
                Some(LateOrder::EndDelays) => {
                    let undelayed = waiting.into_values().map(|held| HeldParcel { delay: Duration::ZERO, ..held });
                    waiting = undelayed.map(|held| (held.turn(), held)).collect();
                }
                None => return,
            },
            () = tokio::time::sleep_until(next.unwrap_or_else(Instant::now).into()), if next.is_some() => {}
        }

        let Some(router) = network.upgrade().map(Router) else { return };
        while let Some(entry) = waiting.first_entry().filter(|entry| entry.key().0 <= Instant::now()) {
            router.lock().deliver(entry.remove().parcel);
        }
    }
}
