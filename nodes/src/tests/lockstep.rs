//! A cluster for scripts: each message takes one millisecond, and each write is durable at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::SignedDuration;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::command::NodeArgs;
use crate::replica::encoding::encode;
use crate::replica::{ClientId, Input, NodeId, Output, Replica, ReplicaEvent, Time};
use crate::storage::wal::Recovered;

const STEP: Duration = Duration::from_millis(1);

/// The texts of a replica's requests, replies and messages in a script.
pub(super) trait Scripted: Replica {
    fn request(method: &str, target: &str, body: &str) -> Self::Request;
    fn show_reply(reply: &Self::Reply) -> String;
    fn show_message(&self, message: &Self::Message) -> String;
}

struct RunningNode<R> {
    replica: R,
    /// The number of its writes since it started.
    writes: u64,
}

struct InFlight<M> {
    arrival: Time,
    from: NodeId,
    to: NodeId,
    message: M,
}

struct OpenRequest {
    /// The node and the method, for the transcript.
    label: String,
    sent: Time,
}

pub(super) struct Lockstep<R: Scripted> {
    args: NodeArgs,
    config: Box<dyn Fn(NodeArgs, Time) -> R::Config>,
    now: Time,
    up: BTreeMap<NodeId, RunningNode<R>>,
    paused: BTreeMap<NodeId, RunningNode<R>>,
    disks: BTreeMap<NodeId, Recovered<R::Record>>,
    in_flight: Vec<InFlight<R::Message>>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Messages are shown if they contain one of these words.
    traced: Vec<String>,
    /// Messages with this word take four times as long.
    slow: Option<String>,
    /// The requests by the number of their client; none once they are answered.
    requests: Vec<Option<OpenRequest>>,
    /// If present, damages a byte of some messages.
    pub damage: Option<ChaCha8Rng>,
    pub printed: Vec<String>,
}

fn node(word: &str) -> NodeId {
    NodeId(word.strip_prefix('n').and_then(|id| id.parse().ok()).unwrap_or_else(|| panic!("`{word}` is no node")))
}

impl<R: Scripted> Lockstep<R> {
    pub fn new(args: NodeArgs, config: impl Fn(NodeArgs, Time) -> R::Config + 'static) -> Self {
        let mut cluster = Lockstep {
            args,
            config: Box::new(config),
            now: Time::ZERO,
            up: BTreeMap::new(),
            paused: BTreeMap::new(),
            disks: BTreeMap::new(),
            in_flight: Vec::new(),
            cut: BTreeSet::new(),
            traced: Vec::new(),
            slow: None,
            requests: Vec::new(),
            damage: None,
            printed: Vec::new(),
        };

        cluster.args.peers.clone().iter().for_each(|member| cluster.start(member.id));
        cluster
    }

    fn start(&mut self, id: NodeId) {
        let config = (self.config)(NodeArgs { id: id.0, ..self.args.clone() }, self.now);
        let disk = self.disks.entry(id).or_default();
        let stored = Recovered { records: disk.records.clone(), pieces: disk.pieces.clone(), torn: 0 };
        self.up.insert(id, RunningNode { replica: R::recover(config, self.now, stored), writes: 0 });
    }

    /// Performs a line of a script.
    pub fn command(&mut self, line: &str) {
        match &line.split(' ').collect::<Vec<_>>()[..] {
            ["run", time] => {
                let end = self.now + time.parse::<SignedDuration>().expect("a duration").unsigned_abs();
                while self.now < end {
                    self.advance();
                }
            }
            ["trace", words @ ..] => self.traced = words.iter().map(ToString::to_string).collect(),
            ["kill", nodes @ ..] => nodes.iter().for_each(|word| drop(self.up.remove(&node(word)))),
            ["start", nodes @ ..] => nodes.iter().for_each(|word| self.start(node(word))),
            ["pause", nodes @ ..] => {
                self.paused.extend(nodes.iter().filter_map(|word| self.up.remove_entry(&node(word))))
            }
            ["resume", nodes @ ..] => {
                self.up.extend(nodes.iter().filter_map(|word| self.paused.remove_entry(&node(word))));
                nodes.iter().for_each(|word| self.step(node(word), Input::Tick));
            }
            ["cut", one, others @ ..] => {
                self.cut.extend(others.iter().flat_map(|other| [(node(one), node(other)), (node(other), node(one))]))
            }
            ["slow", word] => self.slow = Some(word.to_string()),
            ["heal"] => self.cut.clear(),
            ["send", request @ ..] => self.request(request),
            request => {
                self.request(request);
                let end = self.now + Duration::from_secs(10);
                while self.requests.last().is_some_and(Option::is_some) && self.now < end {
                    self.advance();
                }
            }
        }
    }

    fn request(&mut self, words: &[&str]) {
        let [at, method, target, body @ ..] = words else { panic!("unknown command {words:?}") };
        let client = ClientId(self.requests.len() as u64);
        self.requests.push(Some(OpenRequest { label: format!("{at} {method}"), sent: self.now }));
        self.step(node(at), Input::Request { client, request: R::request(method, target, &body.join(" ")) });
    }

    /// Lets one millisecond pass: delivers the messages that have arrived, then ticks the nodes that are due.
    fn advance(&mut self) {
        self.now += STEP;

        let is_held =
            |sent: &InFlight<_>| self.paused.contains_key(&sent.to) && !self.cut.contains(&(sent.from, sent.to));
        let arrived = Vec::from_iter(self.in_flight.extract_if(.., |sent| sent.arrival <= self.now && !is_held(sent)));
        for InFlight { from, to, mut message, .. } in arrived {
            if let Some(rng) = self.damage.as_mut()
                && rng.random_ratio(1, 8)
            {
                let mut bytes = encode(&message).to_vec();
                let place = rng.random_range(0..bytes.len());
                bytes[place] = [0, 1, 2, 127, rng.random()][rng.random_range(0..5)];

                // Damage that cannot be decoded would not reach a replica, so then the message stays intact.
                message = postcard::from_bytes(&bytes).unwrap_or(message);
            }

            if !self.cut.contains(&(from, to)) {
                self.step(to, Input::Message { from, message });
            }
        }

        let due = self.up.iter().filter(|(_, node)| node.replica.wake() <= self.now);
        let due: Vec<NodeId> = due.map(|(id, _)| *id).collect();
        for id in due {
            self.step(id, Input::Tick);
        }
    }

    fn step(&mut self, id: NodeId, input: Input<R>) {
        let Some(RunningNode { replica, writes }) = self.up.get_mut(&id) else { return };
        let Some(disk) = self.disks.get_mut(&id) else { return };

        let mut outputs = Vec::new();
        let before = *writes;
        replica.step(self.now, input, &mut outputs);
        assert_eq!(replica.check(), Ok(()));

        for output in outputs {
            match output {
                Output::Send { to, message } => {
                    if self.traced.iter().any(|word| word == "all" || replica.show_message(&message).contains(word)) {
                        self.printed.push(format!("{id} → {to}  {}", replica.show_message(&message)));
                    }

                    let slow = self.slow.as_ref().is_some_and(|word| replica.show_message(&message).contains(word));
                    let delay = if slow { 4 * STEP } else { STEP };
                    self.in_flight.push(InFlight { arrival: self.now + delay, from: id, to, message });
                }
                Output::Reply { client, reply } => {
                    let request = self.requests[client.0 as usize].take().expect("one reply to a request");
                    let millis = (self.now - request.sent).as_millis();
                    self.printed.push(format!("{} after {millis} ms: {}", request.label, R::show_reply(&reply)));
                }
                Output::Persist(records) => {
                    disk.records.extend(records);
                    *writes += 1;
                }
                Output::Rewrite(checkpoint) => {
                    disk.pieces = checkpoint.encode_pieces().collect();
                    disk.records = checkpoint.records;
                    *writes += 1;
                }
                Output::Event(ReplicaEvent::Leading { epoch }) => self.printed.push(format!("{id} leads in {epoch}")),
                Output::Event(_) => {}
            }
        }

        let durable = *writes;
        if durable > before {
            self.step(id, Input::Persisted(durable));
        }
    }
}
