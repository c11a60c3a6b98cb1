//! Valid input for the entry points.

use super::*;
use crate::frontends::zookeeper::jute::JuteWriter;
use crate::runtime::driver::frame;

/// The number of ticks of a sample: an election, requests and heartbeats.
const TICKS: usize = 150;

/// Returns a connection with requests of each kind.
#[must_use]
pub fn zookeeper_client() -> Vec<Vec<u8>> {
    let request = |code: i32, body: &dyn Fn(&mut JuteWriter)| {
        let mut writer = JuteWriter::new();
        writer.int(7).int(code);
        body(&mut writer);
        writer.frame().split_off(4)
    };

    let create = |writer: &mut JuteWriter, path: &str, mode: i32| {
        writer.string(path).buffer(Some(b"data")).vector(&["world"], |writer, scheme| {
            writer.int(31).string(scheme).string("anyone");
        });
        writer.int(mode);
    };

    let path = |writer: &mut JuteWriter| {
        writer.string("/a").bool(true);
    };
    let version = |writer: &mut JuteWriter| {
        writer.string("/a").int(-1);
    };
    let multi = |writer: &mut JuteWriter| {
        writer.int(1).bool(false).int(-1);
        create(writer, "/a/b", 2);
        writer.int(13).bool(false).int(-1);
        version(writer);
        writer.int(-1).bool(true).int(-1);
    };

    let mut connect = JuteWriter::new();
    connect.int(0).long(0).int(4_000).long(0).buffer(Some(&[0; 16])).bool(false);
    let requests = [
        connect.frame().split_off(4),
        request(1, &|writer| create(writer, "/a", 0)),
        request(15, &|writer| create(writer, "/a/s", 3)),
        request(3, &path),
        request(4, &path),
        request(12, &path),
        request(5, &|writer| {
            writer.string("/a").buffer(Some(b"more")).int(0);
        }),
        request(14, &multi),
        request(9, &path),
        request(101, &|writer| {
            writer.long(1).vector(&["/a"], |writer, path| {
                writer.string(path);
            });
            writer.int(0).int(0);
        }),
        request(18, &|writer| {
            writer.string("/a").int(3);
        }),
        request(11, &|_| {}),
        request(2, &version),
        request(-11, &|_| {}),
    ];

    let mut all = Vec::new();
    requests.iter().for_each(|request| add_part(&mut all, 0, request));
    vec![all]
}

/// Returns requests of each kind.
#[must_use]
pub fn etcd_client() -> Vec<Vec<u8>> {
    let key = bytes::Bytes::from_static(b"key");
    let value = bytes::Bytes::from_static(b"value");
    let put = wire::PutRequest { key: key.clone(), value, lease: 7, prev_kv: true, ..wire::PutRequest::default() };
    let range = wire::RangeRequest { key: key.clone(), range_end: vec![0].into(), ..wire::RangeRequest::default() };
    let delete = wire::DeleteRangeRequest { key: key.clone(), ..wire::DeleteRangeRequest::default() };
    let op = |request| wire::RequestOp { request: Some(request) };
    let inner = wire::TxnRequest {
        compare: vec![wire::Compare { key, ..wire::Compare::default() }],
        success: vec![op(wire::request_op::Request::RequestPut(put.clone()))],
        failure: vec![op(wire::request_op::Request::RequestDeleteRange(delete.clone()))],
    };

    let txn = wire::TxnRequest {
        success: vec![
            op(wire::request_op::Request::RequestRange(range.clone())),
            op(wire::request_op::Request::RequestTxn(inner)),
        ],
        ..wire::TxnRequest::default()
    };

    let calls = [
        (5, wire::LeaseGrantRequest { ttl: 5, id: 7 }.encode_to_vec()),
        (1, put.encode_to_vec()),
        (0, range.encode_to_vec()),
        (3, txn.encode_to_vec()),
        (7, wire::LeaseKeepAliveRequest { id: 7 }.encode_to_vec()),
        (8, wire::LeaseTimeToLiveRequest { id: 7, keys: true }.encode_to_vec()),
        (2, delete.encode_to_vec()),
        (4, wire::CompactionRequest { revision: 3, ..wire::CompactionRequest::default() }.encode_to_vec()),
        (6, wire::LeaseRevokeRequest { id: 7 }.encode_to_vec()),
        (9, Vec::new()),
    ];

    let mut all = Vec::new();
    calls.iter().for_each(|(tag, call)| add_part(&mut all, *tag, call));
    vec![all]
}

/// The inputs and the log of the replica under test.
struct Recording<R: Replica> {
    messages: Received<R>,
    records: Vec<R::Record>,
}

/// Messages with their tags.
type Received<R> = Vec<(u8, <R as Replica>::Message)>;

/// Returns the messages that the replica under test receives, and its log, while a cluster serves these requests.
fn run<R: Replica>(config: fn(NodeId, u64) -> R::Config, requests: &[R::Request]) -> Recording<R> {
    let mut all: Vec<FuzzedReplica<R>> = (1..=3).map(|id| FuzzedReplica::new(config(NodeId(id), 3))).collect();
    let mut requests = requests.iter().cloned();
    let mut received: Received<R> = Vec::new();
    for tick in 0..TICKS {
        all.iter_mut().for_each(FuzzedReplica::tick);
        if tick > ELECTION_TICKS
            && let Some(request) = requests.next()
        {
            all[0].ask(request);
        }

        // The tag of a message holds the number of ticks that follow it, up to seven.
        if let Some((tag, _)) = received.last_mut() {
            *tag = tag.saturating_add(32);
        }

        // The network is perfect: every message arrives before the next tick.
        while let Some(from) = all.iter().position(|node| !node.sent.is_empty()) {
            for (to, message) in std::mem::take(&mut all[from].sent) {
                if to == VICTIM {
                    received.push((u8::from(from == 1), message.clone()));
                }
                let receiver = usize::try_from(to.0 - 1).expect("there are three");
                all[receiver].step(Input::Message { from: NodeId(from as u64 + 1), message });
            }
        }
    }

    let victim = all.pop().expect("there are three");
    Recording { messages: received, records: victim.records }
}

fn raft_run() -> Recording<kv::KvReplica> {
    let put = |key: u8| kv::api::KvRequest::Put(kv::api::KvPutRequest::new(vec![key], vec![1, 2, 3]));
    let grant = kv::api::KvRequest::LeaseGrant { id: 7, ttl: 5 };
    run::<kv::KvReplica>(kv_config, &[grant, put(1), put(2), put(3), kv::api::KvRequest::Leases, put(1), put(2)])
}

fn zab_run() -> Recording<znode::ZkReplica> {
    let connection = zookeeper_client().remove(0);
    let mut frames = parts(&connection).map(|(_, frame)| frame);
    let (connect, _) = decode_connect(frames.next().expect("it begins")).expect("it is well-formed");
    let op = |frame| {
        let (xid, op) = decode_request(frame).expect("it is well-formed");
        znode::ZkRequest::Op { xid, op }
    };

    let requests: Vec<_> = [znode::ZkRequest::Connect(connect)].into_iter().chain(frames.map(op)).collect();
    run::<znode::ZkReplica>(znode_config, &requests)
}

fn encoded<M: Serialize>(messages: &[(u8, M)]) -> Vec<u8> {
    let mut all = Vec::new();
    for (tag, message) in messages {
        add_part(&mut all, *tag, &postcard::to_vec(message).expect("it travels so"));
    }
    all
}

/// Returns messages to a replica of the key-value store.
#[must_use]
pub fn raft_peer() -> Vec<Vec<u8>> {
    vec![encoded(&raft_run().messages)]
}

/// Returns messages to a ZooKeeper server.
#[must_use]
pub fn zab_peer() -> Vec<Vec<u8>> {
    vec![encoded(&zab_run().messages)]
}

/// Returns connections between replicas of both kinds.
#[must_use]
pub fn peer_frames() -> Vec<Vec<u8>> {
    fn connection<M: Serialize>(messages: &[(u8, M)]) -> Vec<u8> {
        let mut bytes = Vec::new();
        frame::put(&mut bytes, &Handshake::new("grudge".to_owned(), NodeId(1), VICTIM, 1)).expect("it is short");
        for (_, message) in &messages[messages.len().saturating_sub(20)..] {
            frame::put(&mut bytes, message).expect("it is short");
        }
        bytes
    }

    vec![connection(&raft_run().messages), connection(&zab_run().messages)]
}

/// Returns logs of both kinds.
#[must_use]
pub fn log_file() -> Vec<Vec<u8>> {
    vec![
        wal::encode_file(&raft_run().records).expect("records are short"),
        wal::encode_file(&zab_run().records).expect("records are short"),
    ]
}

/// Returns log entries and snapshots of both kinds.
#[must_use]
pub fn replicated() -> Vec<Vec<u8>> {
    let of_raft = raft_run().records.into_iter().filter_map(|record| match record {
        raft::RaftRecord::Entry(entry) => Some(entry.data),
        raft::RaftRecord::Snapshot(snapshot) => Some(snapshot.data),
        _ => None,
    });

    let of_zab = zab_run().records.into_iter().filter_map(|record| match record {
        zab::ZabRecord::Txn { payload, .. } => Some(payload),
        zab::ZabRecord::Snapshot { state, .. } => Some(state),
        _ => None,
    });
    of_raft.chain(of_zab).map(|bytes| bytes.to_vec()).collect()
}
