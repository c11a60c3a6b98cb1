//! Entry points for fuzzing. Each takes arbitrary bytes and must not panic. Not part of the API.
//!
//! They cover every decoder of requests, peer messages and files, and the replicas behind them. The fuzz targets are in
//! `harness/fuzz/`.

pub mod samples;

use std::collections::VecDeque;
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use futures::FutureExt;
use prost::Message as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::command::MemberAddress;
use crate::frontends::etcd::api::etcdserverpb as wire;
use crate::frontends::etcd::convert;
use crate::frontends::zookeeper::wire::{decode_connect, decode_request, encode_reply};
use crate::protocols::{raft, zab};
use crate::replica::{ClientId, Input, NodeId, Output, Replica, Time};
use crate::runtime::driver::frame::{self, Handshake};
use crate::runtime::driver::halt;
use crate::runtime::events;
use crate::storage::snapshot::{SnapshotState, decode_head, encode_head};
use crate::storage::wal;
use crate::storage::wal::Recovered;
use crate::stores::{kv, znode};

/// The replica under test in a cluster of three.
const VICTIM: NodeId = NodeId(3);
const CLIENT: ClientId = ClientId(1);
/// The time between two ticks.
const TICK: Time = Duration::from_millis(20);
/// The number of ticks after which a cluster has a leader.
const ELECTION_TICKS: usize = 100;

/// A replica with a perfect disk, and what it has written, sent and replied.
struct FuzzedReplica<R: Replica> {
    replica: R,
    now: Time,
    writes: u64,
    records: Vec<R::Record>,
    sent: Vec<(NodeId, R::Message)>,
    replies: Vec<R::Reply>,
}

impl<R: Replica> FuzzedReplica<R> {
    fn new(config: R::Config) -> Self {
        let replica = R::recover(config, Time::ZERO, Recovered::default());
        FuzzedReplica {
            replica,
            now: Time::ZERO,
            writes: 0,
            records: Vec::new(),
            sent: Vec::new(),
            replies: Vec::new(),
        }
    }

    fn step(&mut self, input: Input<R>) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut outputs = Vec::new();
            self.replica.step(self.now, input, &mut outputs);

            for output in outputs {
                match output {
                    Output::Send { to, message } => self.sent.push((to, message)),
                    Output::Reply { reply, .. } => self.replies.push(reply),
                    Output::Persist(records) => {
                        self.records.extend(records);
                        self.writes += 1;
                        inputs.push_back(Input::Persisted(self.writes));
                    }
                    Output::Rewrite(checkpoint) => {
                        self.records = checkpoint.records;
                        self.writes += 1;
                        inputs.push_back(Input::Persisted(self.writes));
                    }
                    Output::Event(_) => {}
                }
            }
        }
    }

    fn tick(&mut self) {
        self.now += TICK;
        self.step(Input::Tick);
    }

    fn ask(&mut self, request: R::Request) {
        self.step(Input::Request { client: CLIENT, request });
    }

    /// Creates a cluster of one replica, after its election.
    fn alone(config: R::Config) -> Self {
        let mut node = FuzzedReplica::new(config);
        (0..ELECTION_TICKS).for_each(|_| node.tick());
        node
    }

    /// Steps through messages from peers. A forged message may break an invariant, but must not cause a panic.
    fn receive(mut self, bytes: &[u8]) {
        for (tag, bytes) in parts(bytes) {
            // The lowest bit of the tag chooses the sender, and the highest three count the ticks after the message.
            if let Ok(message) = postcard::from_bytes::<R::Message>(bytes) {
                self.step(Input::Message { from: NodeId(u64::from(tag % 2) + 1), message });
            }
            (0..tag / 32).for_each(|_| self.tick());
            let _broken = self.replica.check();
        }
    }
}

/// Entries between two snapshots.
const SNAPSHOT_AFTER: u64 = 5;

fn kv_config(id: NodeId, peers: u64) -> kv::KvConfig {
    let compaction = kv::Compaction::every(SNAPSHOT_AFTER);
    kv::KvConfig { compaction, ..kv::KvConfig::new(id, (1..=peers).map(NodeId).collect(), id.0) }
}

fn znode_config(id: NodeId, peers: u64) -> znode::ZkConfig {
    let zab = zab::ZabConfig::new(id, (1..=peers).map(NodeId).collect());
    znode::ZkConfig::new(zab, 1_700_000_000_000, id.0).snapshot_after(SNAPSHOT_AFTER)
}

/// Splits the input into parts. Each begins with a tag of one byte and a length of two.
fn parts(mut rest: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (&[tag, low, high], after) = rest.split_first_chunk()?;
        let length = usize::from(u16::from_le_bytes([low, high]));
        let (part, after) = after.split_at(length.min(after.len()));
        rest = after;
        Some((tag, part))
    })
}

fn add_part(bytes: &mut Vec<u8>, tag: u8, part: &[u8]) {
    // A part that is too long is left out.
    if let Ok(length) = u16::try_from(part.len()) {
        bytes.push(tag);
        bytes.extend(length.to_le_bytes());
        bytes.extend(part);
    }
}

/// Fuzzes a ZooKeeper client's connection to a cluster of one: the connect request, then other requests.
pub fn zookeeper_client(bytes: &[u8]) {
    let mut server: FuzzedReplica<znode::ZkReplica> = FuzzedReplica::alone(znode_config(NodeId(1), 1));
    let mut frames = parts(bytes).map(|(_, frame)| frame);
    let Some(Ok((connect, field))) = frames.next().map(decode_connect) else { return };
    server.ask(znode::ZkRequest::Connect(connect));

    for frame in frames {
        let Ok((xid, op)) = decode_request(frame) else { break };
        server.ask(znode::ZkRequest::Op { xid, op });
        server.tick();
    }

    server.replica.check().expect("no client breaks an invariant");
    for reply in &server.replies {
        let _frame = encode_reply(reply, field);
    }
}

/// Fuzzes requests of the etcd protocol, in protobuf, to a cluster of one.
pub fn etcd_client(bytes: &[u8]) {
    let mut server: FuzzedReplica<kv::KvReplica> = FuzzedReplica::alone(kv_config(NodeId(1), 1));
    for (tag, call) in parts(bytes) {
        if let Some(request) = etcd_request(tag, call) {
            server.ask(request);
            server.tick();
        }
    }

    server.replica.check().expect("no client breaks an invariant");
}

/// Decodes a request, whose kind depends on the tag.
fn etcd_request(tag: u8, call: &[u8]) -> Option<kv::api::KvRequest> {
    use crate::stores::kv::api::KvRequest;
    Some(match tag % 10 {
        0 => KvRequest::Range(convert::range(wire::RangeRequest::decode(call).ok()?)),
        1 => KvRequest::Put(convert::put(wire::PutRequest::decode(call).ok()?)),
        2 => KvRequest::DeleteRange(convert::delete_range(wire::DeleteRangeRequest::decode(call).ok()?)),
        3 => KvRequest::Txn(convert::txn(wire::TxnRequest::decode(call).ok()?).ok()?),
        4 => KvRequest::Compact { revision: wire::CompactionRequest::decode(call).ok()?.revision },
        5 => {
            let wire::LeaseGrantRequest { ttl, id } = wire::LeaseGrantRequest::decode(call).ok()?;
            KvRequest::LeaseGrant { id, ttl }
        }
        6 => KvRequest::LeaseRevoke { id: wire::LeaseRevokeRequest::decode(call).ok()?.id },
        7 => KvRequest::LeaseKeepAlive { id: wire::LeaseKeepAliveRequest::decode(call).ok()?.id },
        8 => {
            let wire::LeaseTimeToLiveRequest { id, keys } = wire::LeaseTimeToLiveRequest::decode(call).ok()?;
            KvRequest::LeaseTimeToLive { id, keys }
        }
        _ => KvRequest::Leases,
    })
}

/// Fuzzes messages from peers to a replica of the key-value store.
pub fn raft_peer(bytes: &[u8]) {
    FuzzedReplica::<kv::KvReplica>::new(kv_config(VICTIM, 3)).receive(bytes);
}

/// Fuzzes messages from peers to a ZooKeeper server.
pub fn zab_peer(bytes: &[u8]) {
    FuzzedReplica::<znode::ZkReplica>::new(znode_config(VICTIM, 3)).receive(bytes);
}

/// Fuzzes a connection from a peer: a handshake, then messages.
pub fn peer_frames(bytes: &[u8]) {
    fn read<M: DeserializeOwned>(mut bytes: &[u8]) {
        let stream = &mut bytes;
        if let Some(Ok(Some(hello))) = Handshake::read(stream).now_or_never() {
            let _refused = hello.check("grudge", VICTIM);
        }
        while let Some(Ok(Some(_))) = frame::get::<M>(stream, || {}).now_or_never() {}
    }

    read::<kv::KvMessage>(bytes);
    read::<znode::ZkMessage>(bytes);
}

/// Fuzzes the file of a write-ahead log. Its records survive a round trip.
pub fn log_file(bytes: &[u8]) {
    fn read<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) {
        let path = Path::new("wal");
        if let Ok(wal::LogFile { records, end, .. }) = wal::parse::<T>(path, bytes) {
            assert!(end <= bytes.len() as u64, "the log ends within the file");
            let again = wal::encode_file(&records).expect("they were short enough");
            let parsed = wal::parse::<T>(path, &again).expect("it was just written");
            assert_eq!((parsed.records, parsed.end), (records, again.len() as u64));
        }
    }

    read::<raft::RaftRecord>(bytes);
    read::<zab::ZabRecord>(bytes);
}

/// Fuzzes the contents of log entries and snapshots, which peers send, too. They survive a round trip.
pub fn replicated(bytes: &[u8]) {
    if let Some(command) = kv::Command::decode(&bytes.to_vec().into()) {
        assert_eq!(kv::Command::decode(&command.encode()), Some(command));
    }

    if let Ok(txn) = znode::SessionTxn::decode(bytes) {
        assert_eq!(znode::SessionTxn::decode(&txn.encode()), Ok(txn));
    }

    for again in [encoded_again::<kv::KvState>, encoded_again::<znode::ZkState>] {
        if let Some(head) = again(bytes) {
            assert_eq!(again(&head), Some(head));
        }
    }
}

fn encoded_again<S: SnapshotState>(head: &[u8]) -> Option<bytes::Bytes> {
    decode_head::<S>(head).map(|(state, _)| encode_head(&state, usize::MAX).0)
}

/// Fuzzes lines of an event file, of a halt file, and members as the command line writes them.
pub fn text(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    for line in text.lines() {
        let _event = events::parse(line);
        let _order = halt::parse(line);
        let _member = line.parse::<MemberAddress>();
    }
}
