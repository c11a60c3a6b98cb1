//! A simulated cluster of replicas with clients.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::{ClientId, NodeId, Time};
use grudge_nodes_core::runtime::sim::{SimOptions, Violation, World};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::history::{History, Key};
use crate::kv::api::{
    Error, KeySpan, KvPutRequest, KvRangeRequest, KvReply, KvRequest, KvResponse, ResponseWithHeader,
};
use crate::kv::{Compaction, KvConfig, KvReplica};
use crate::raft::RaftInvariants;

/// The settings of a cluster that differ from the default.
#[derive(Clone, Debug, Default)]
pub(super) struct Setup {
    pub(super) bugs: Vec<Bug>,
    pub(super) compaction: Option<Compaction>,
}

pub(super) fn world(seed: u64, options: SimOptions, setup: Setup) -> World<KvReplica> {
    let peers: Vec<NodeId> = (1..=options.nodes).map(NodeId).collect();
    let has_bugs = !setup.bugs.is_empty();
    let configure = move |id, _incarnation| {
        let mut config = KvConfig::new(id, peers.clone(), seed);
        config.bugs.clone_from(&setup.bugs);
        config.compaction = setup.compaction.unwrap_or(config.compaction);

        // With small pieces, every third seed transfers its snapshots in several.
        config.piece_bytes = if seed.is_multiple_of(3) { 300 } else { config.piece_bytes };
        config.timeouts.request = CLIENT_TIMEOUT / 2;
        config
    };

    let mut world = World::new(seed, configure, options);

    // The tests of planted bugs show that Raft's own properties can fail.
    if has_bugs {
        world.tolerate_forgetting();
    }

    let invariants = RefCell::new(RaftInvariants::default());
    world.invariant("raft", move |live: &[(NodeId, &KvReplica)]| {
        invariants.borrow_mut().observe(live.iter().map(|(_, replica)| replica.log()))
    });
    world
}

/// Runs until a majority follows a leader, and returns it.
pub(super) fn elect(world: &mut World<KvReplica>) -> Result<NodeId, Violation> {
    world.run_until(Duration::from_secs(5), "a leader", |world| {
        let live = world.live();
        let followed = |leader: Option<NodeId>| {
            leader.is_some() && live.iter().filter(|(_, r)| r.log().leader() == leader).count() * 2 > world.ids().len()
        };
        live.iter().any(|(id, replica)| replica.log().leader() == Some(*id) && followed(Some(*id)))
    })?;

    let leader = world.live().iter().find(|(id, replica)| replica.log().leader() == Some(*id)).map(|(id, _)| *id);
    Ok(leader.expect("it was just seen"))
}

/// Sends a request and waits for the reply.
pub(super) fn ask<L: ReplicatedLog>(
    world: &mut World<KvReplica<L>>,
    node: NodeId,
    request: KvRequest,
) -> Result<KvReply, Violation> {
    let what = format!("an answer of {node} to {request:?}");
    let client = world.request(node, request);
    world.run_until(Duration::from_secs(8), &what, |world| world.replies().iter().any(|r| r.client == client))?;
    let reply = world.take_replies().into_iter().find(|replied| replied.client == client);
    Ok(reply.expect("it was just seen").reply)
}

/// Repeats a request until it succeeds, since a calm network loses messages, too, and clients do not retry. Returns the
/// start of the successful attempt with the response.
pub(super) fn retry(
    world: &mut World<KvReplica>,
    node: NodeId,
    request: &KvRequest,
) -> Result<(Time, ResponseWithHeader), Violation> {
    for _ in 0..5 {
        elect(world)?;
        let began = world.now();
        let reply = ask(world, node, request.clone())?;
        if let Ok(answer) = reply {
            return Ok((began, answer));
        }

        world.run_for(Duration::from_millis(100))?;
    }

    let what = format!("liveness: {node} never carried out {request:?}");
    Err(world.violation(what))
}

pub(super) fn put(key: &str, value: &str) -> KvRequest {
    KvRequest::Put(KvPutRequest::new(key.to_owned(), value.to_owned()))
}

pub(super) fn get(key: &str) -> KvRequest {
    KvRequest::Range(KvRangeRequest::new(KeySpan::Key(key.to_owned().into())))
}

/// Returns the value in an answer to [`get`]; none if there is no key.
pub(super) fn value(answer: &ResponseWithHeader) -> Option<Bytes> {
    match &answer.response {
        KvResponse::Range(range) => range.kvs.first().map(|kv| kv.value.clone()),
        other => panic!("a read was answered by {other:?}"),
    }
}

/// Clients that send requests and check the replies.
pub(super) trait Workload {
    /// Runs the clients until a time.
    fn run_until(&mut self, world: &mut World<KvReplica>, end: Time) -> Result<(), Violation>;

    /// Checks the replies.
    fn check(&self) -> Result<(), String>;

    /// Counts the successful calls.
    fn done(&self) -> usize;
}

/// Clients that write and read registers, and record a history.
#[derive(Debug)]
pub(super) struct Clients {
    rng: ChaCha8Rng,
    nodes: u64,
    processes: Vec<Process>,
    next_key: Key,
    calls: BTreeMap<ClientId, Call>,
    pub(super) history: History,
}

/// A client that writes a register of its own, and reads all.
#[derive(Debug)]
struct Process {
    key: Key,
    value: u64,
    busy: Option<ClientId>,
}

#[derive(Debug)]
struct Call {
    process: usize,
    key: Key,
    began: Time,
    /// The value written; none for a read.
    writes: Option<u64>,
}

/// The time limit of a client for a reply.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);

impl Clients {
    pub(super) fn new(seed: u64, nodes: u64, processes: u64) -> Self {
        let process = |key| Process { key, value: 0, busy: None };
        Clients {
            rng: ChaCha8Rng::seed_from_u64(seed ^ 0x00c1_1e47),
            nodes,
            processes: (1..=processes).map(process).collect(),
            next_key: processes + 1,
            calls: BTreeMap::new(),
            history: History::default(),
        }
    }

    fn call(&mut self, world: &mut World<KvReplica>, process: usize) {
        let node = NodeId(self.rng.random_range(1..=self.nodes));
        let began = world.now();
        let writes = self.rng.random_bool(0.6);
        let writer = &mut self.processes[process];
        let (key, request, writes) = if writes {
            writer.value += 1;
            self.history.write_begins(writer.key, writer.value, began);
            (writer.key, put(&name(writer.key), &writer.value.to_string()), Some(writer.value))
        } else {
            let other = self.rng.random_range(0..self.processes.len());
            let key = self.processes[other].key;
            (key, get(&name(key)), None)
        };

        let client = world.request(node, request);
        self.processes[process].busy = Some(client);
        self.calls.insert(client, Call { process, key, began, writes });
    }

    fn take_replies(&mut self, world: &mut World<KvReplica>) {
        for replied in world.take_replies() {
            let Some(call) = self.calls.remove(&replied.client) else { continue };
            match (call.writes, &replied.reply) {
                (Some(value), Ok(_)) => self.history.write_ends(call.key, value, replied.at),
                (Some(_), Err(Error::Timeout)) => self.retire(&call),
                (Some(value), Err(_)) => self.history.write_fails(call.key, value),
                (None, Ok(answer)) => {
                    let seen = value(answer).map_or(0, |value| number(&value));
                    self.history.read(call.key, seen, call.began, replied.at);
                }
                (None, Err(_)) => {}
            }

            let process = &mut self.processes[call.process];
            if process.busy == Some(replied.client) {
                process.busy = None;
            }
        }
    }

    /// Abandons the calls that have timed out.
    fn give_up(&mut self, now: Time) {
        let late: Vec<ClientId> = self
            .calls
            .iter()
            .filter(|(_, call)| now > call.began + CLIENT_TIMEOUT)
            .map(|(client, _)| *client)
            .collect();

        for client in late {
            let call = self.calls.remove(&client).expect("it was just seen");
            if call.writes.is_some() {
                self.retire(&call);
            }
            self.processes[call.process].busy = None;
        }
    }

    /// Moves the process to a new register, after a write with an unknown outcome.
    fn retire(&mut self, call: &Call) {
        let process = &mut self.processes[call.process];
        process.key = self.next_key;
        process.value = 0;
        self.next_key += 1;
    }

    /// Reads every register once, at one node.
    pub(super) fn read_all(&mut self, world: &mut World<KvReplica>, node: NodeId) -> Result<(), Violation> {
        for key in self.history.keys() {
            let (began, answer) = retry(world, node, &get(&name(key)))?;
            let seen = value(&answer).map_or(0, |value| number(&value));
            self.history.read(key, seen, began, world.now());
        }
        Ok(())
    }
}

impl Workload for Clients {
    fn run_until(&mut self, world: &mut World<KvReplica>, end: Time) -> Result<(), Violation> {
        while world.now() < end {
            for process in 0..self.processes.len() {
                if self.processes[process].busy.is_none() && self.rng.random_bool(0.5) {
                    self.call(world, process);
                }
            }

            world.run_for(Duration::from_millis(5))?;
            self.take_replies(world);
            self.give_up(world.now());
        }

        Ok(())
    }

    fn check(&self) -> Result<(), String> {
        self.history.check()
    }

    fn done(&self) -> usize {
        self.history.acknowledged() + self.history.reads()
    }
}

fn name(key: Key) -> String {
    format!("register/{key}")
}

fn number(value: &Bytes) -> u64 {
    std::str::from_utf8(value).ok().and_then(|text| text.parse().ok()).expect("clients write numbers")
}
