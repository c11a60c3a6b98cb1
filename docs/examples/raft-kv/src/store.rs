//! Registers that are replicated by the crate `raft`. Reads go through the log, too.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use grudge::serde_json::{self, Value};
use grudge::{Node, NodeId, Replica, Request, RequestId};
use protobuf::Message as _;
use raft::eraftpb::{Entry, HardState, Message};
use raft::storage::MemStorage;
use raft::{Config, INVALID_ID, RawNode};
use serde::{Deserialize, Serialize};

/// The number of ticks without a leader after which a node campaigns.
const ELECTION_TICKS: usize = 10;

pub struct Store {
    raft: RawNode<MemStorage>,
    registers: BTreeMap<String, Value>,
    /// The requests that have happened. The network may repeat a proposal on its way to the leader.
    applied: BTreeSet<RequestId>,
    /// The term and the leader that were reported last.
    reported: (u64, u64),
}

/// A message of the library.
#[derive(Serialize, Deserialize)]
pub struct Packet {
    kind: String,
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
}

/// Scripts and reports know a message by the first word of this.
impl fmt::Debug for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind)
    }
}

#[derive(Serialize, Deserialize)]
pub enum Record {
    HardState(#[serde(with = "serde_bytes")] Vec<u8>),
    /// It replaces the entries from its index on.
    Entry(#[serde(with = "serde_bytes")] Vec<u8>),
}

#[derive(Debug)]
pub struct Tick;

impl Replica for Store {
    const NAME: &str = "raft-kv";
    const HAS_LEADER: bool = true;
    const BUGS: &[(&str, &str)] = &[("send-before-persist", "Messages are sent before the library's state is durable")];
    const FAILPOINTS: &[(&str, &str)] = &[("before-persist", "The node is about to write entries or a vote")];

    type Message = Packet;
    type Record = Record;
    type Timer = Tick;

    fn recover(node: &mut Node<'_, Store>, records: Vec<Record>) -> Result<Store, String> {
        let voters: Vec<u64> = node.nodes().iter().map(|id| id.0).collect();
        let storage = MemStorage::new_with_conf_state((voters, Vec::new()));
        records.iter().try_for_each(|record| replay(record, &storage)).map_err(|error| error.to_string())?;

        // The library would draw its timeouts from the machine's randomness, and no seed would repeat a run. So it gets
        // one timeout, and the ticks are random instead.
        let config = Config {
            id: node.id().0,
            election_tick: ELECTION_TICKS,
            max_election_tick: ELECTION_TICKS + 1,
            check_quorum: true,
            pre_vote: true,
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let raft = RawNode::new(&config, storage, &logger).map_err(|error| error.to_string())?;

        node.after(Duration::ZERO, Tick);
        Ok(Store { raft, registers: BTreeMap::new(), applied: BTreeSet::new(), reported: (0, INVALID_ID) })
    }

    fn request(&mut self, node: &mut Node<'_, Store>, request: Request) {
        let command = serde_json::to_vec(&request).expect("a request is JSON");
        if self.raft.propose(Vec::new(), command).is_err() {
            node.fail(request.id, "no-leader");
        }
        self.handle_ready(node);
    }

    fn receive(&mut self, node: &mut Node<'_, Store>, _: NodeId, packet: Packet) {
        // A message that the library refuses is as good as lost.
        if let Ok(message) = Message::parse_from_bytes(&packet.bytes) {
            drop(self.raft.step(message));
        }
        self.handle_ready(node);
    }

    fn timer(&mut self, node: &mut Node<'_, Store>, _: Tick) {
        let milliseconds = 10 + node.random_below(60);
        node.after(Duration::from_millis(milliseconds), Tick);

        self.raft.tick();
        self.handle_ready(node);
    }
}

impl Store {
    /// Does what the library asks for, in the order of its documentation.
    fn handle_ready(&mut self, node: &mut Node<'_, Store>) {
        while self.raft.has_ready() {
            let mut ready = self.raft.ready();
            let mut messages = ready.take_messages();
            messages.extend(ready.take_persisted_messages());
            if node.has_bug("send-before-persist") {
                send(node, std::mem::take(&mut messages));
            }

            let entries = ready.entries().iter().map(|entry| Record::Entry(encode(entry)));
            let records: Vec<Record> =
                entries.chain(ready.hs().map(|state| Record::HardState(encode(state)))).collect();
            for record in &records {
                replay(record, self.raft.store()).expect("the record was just made");
            }

            if ready.must_sync() {
                node.failpoint("before-persist");
            }

            // All that follows waits for the disk.
            node.persist(records);
            send(node, messages);
            self.apply(node, ready.take_committed_entries());

            let mut rest = self.raft.advance(ready);
            send(node, rest.take_messages());
            self.apply(node, rest.take_committed_entries());
            self.raft.advance_apply();
        }
        self.report_role(node);
    }

    fn apply(&mut self, node: &mut Node<'_, Store>, entries: Vec<Entry>) {
        for entry in entries {
            node.applied(entry.index, &(entry.term, &entry.data[..]));

            // A new leader begins with an empty entry.
            let Ok(request) = serde_json::from_slice::<Request>(&entry.data) else { continue };
            if !self.applied.insert(request.id) {
                continue;
            }

            let result = perform(self.registers.entry(request.key.clone()).or_default(), &request);
            match result {
                _ if request.id.node != node.id() => {}
                Ok(result) => node.succeed(request.id, result),
                Err(reason) => node.fail(request.id, reason),
            }
        }
    }

    fn report_role(&mut self, node: &mut Node<'_, Store>) {
        let present = (self.raft.raft.term, self.raft.raft.leader_id);
        match present {
            _ if present == self.reported => {}
            (_, INVALID_ID) => node.looking(),
            (term, leader) if leader == node.id().0 => node.leading(term),
            (term, leader) => node.following(term, NodeId(leader)),
        }
        self.reported = present;
    }
}

/// Performs an operation of the workload `register`.
fn perform(register: &mut Value, request: &Request) -> Result<Value, &'static str> {
    match request.f.as_str() {
        "read" => return Ok(register.clone()),
        "write" => *register = request.value.clone(),
        "cas" if *register == request.value[0] => *register = request.value[1].clone(),
        "cas" => return Err("mismatch"),
        _ => return Err("unsupported"),
    }
    Ok(Value::Null)
}

fn replay(record: &Record, storage: &MemStorage) -> raft::Result<()> {
    match record {
        Record::HardState(bytes) => storage.wl().set_hardstate(HardState::parse_from_bytes(bytes)?),
        Record::Entry(bytes) => storage.wl().append(&[Entry::parse_from_bytes(bytes)?])?,
    }
    Ok(())
}

fn send(node: &mut Node<'_, Store>, messages: Vec<Message>) {
    for message in messages {
        node.send(NodeId(message.to), &Packet { kind: format!("{:?}", message.msg_type), bytes: encode(&message) });
    }
}

fn encode(value: &impl protobuf::Message) -> Vec<u8> {
    value.write_to_bytes().expect("the library's values can be encoded")
}
