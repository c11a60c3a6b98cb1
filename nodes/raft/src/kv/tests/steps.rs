//! The longest step of each kind of request does not grow with the state. It is measured in entries visited.

use std::collections::VecDeque;

use grudge_nodes_core::replica::{ClientId, Input, NodeId, Output, Recovered, Replica, Time};
use grudge_nodes_core::storage::snapshot::PIECE_BYTES;

use crate::kv::api::*;
use crate::kv::work::VISITED;
use crate::kv::{KvConfig, KvReplica, Revision, StateBuilder, StoredVersion};

/// A store of this size takes several pieces for each large request, and is too large to be hashed for reports.
const USUAL_KEYS: i64 = 5_000;
const VALUE: [u8; 1_000] = [0; 1_000];
const LEASE: i64 = 1;

/// A cluster of one node, whose disk takes no time.
struct Node {
    replica: KvReplica,
    now: Time,
    writes: u64,
    replies: Vec<KvReply>,
    longest_step: usize,
}

impl Node {
    /// Starts it with so many leases, and as many keys of one of them.
    fn with_keys(count: i64) -> Node {
        let mut builder = StateBuilder::new(count + 1, 0, (1..=count).map(|id| (id, 9_000)));
        for main in 2..count + 2 {
            let key = format!("k{main:07}").into();
            let pair = KvPair { key, value: VALUE[..].into(), version: 1, lease: LEASE, ..KvPair::default() };
            builder.add(StoredVersion { at: Revision { main, sub: 0 }, pair }).expect("it is a new key");
        }

        let config = KvConfig { piece_bytes: PIECE_BYTES / 32, ..KvConfig::new(NodeId(1), vec![NodeId(1)], 1) };
        let log = <KvReplica>::first_checkpoint(builder.finish(), PIECE_BYTES).expect("Raft can be restored");
        let pieces = log.encode_pieces().collect();
        let replica = KvReplica::recover(config, Time::ZERO, Recovered { records: log.records, pieces, torn: 0 });
        Node { replica, now: Time::from_secs(1), writes: 0, replies: Vec::new(), longest_step: 0 }
    }

    /// Handles an input and all work that follows from it. Returns the longest step.
    fn run(&mut self, input: Input<KvReplica>) -> usize {
        self.step(input);
        while self.replica.wake() <= self.now {
            self.step(Input::Tick);
        }
        std::mem::take(&mut self.longest_step)
    }

    fn step(&mut self, input: Input<KvReplica>) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut outputs = Vec::new();
            VISITED.set(0);
            self.replica.step(self.now, input, &mut outputs);
            self.longest_step = self.longest_step.max(VISITED.get());

            for output in outputs {
                match output {
                    Output::Persist(_) | Output::Rewrite(_) => {
                        self.writes += 1;
                        inputs.push_back(Input::Persisted(self.writes));
                    }
                    Output::Reply { reply, .. } => self.replies.push(reply),
                    Output::Send { .. } | Output::Event(_) => {}
                }
            }
        }
    }
}

fn everything() -> KeySpan {
    KeySpan::From("k".into())
}

fn watch(start_revision: i64) -> KvRequest {
    let options = WatchOptions::default();
    KvRequest::Watch(StreamRequest::Create(WatchSpec { id: 0, span: everything(), start_revision, options }))
}

fn assert_bounded(requests: impl Fn(i64) -> Vec<KvRequest>) {
    let [usual, tenfold] = [USUAL_KEYS, 10 * USUAL_KEYS].map(|keys| {
        let mut node = Node::with_keys(keys);
        let mut longest = vec![node.run(Input::Tick)];

        for (request, client) in requests(keys).into_iter().zip(1..) {
            longest.push(node.run(Input::Request { client: ClientId(client), request }));
            assert!(!node.replies.is_empty() && node.replies.drain(..).all(|reply| reply.is_ok()), "request {client}");
        }
        longest
    });

    let is_bounded = usual.iter().zip(&tenfold).all(|(usual, tenfold)| *tenfold <= 2 * usual);
    assert!(is_bounded && usual[0] > 0, "the election and the requests take {usual:?}, and then {tenfold:?}");
}

#[test]
fn no_step_of_a_read_grows_with_the_store() {
    let all = || KvRangeRequest::new(everything());
    assert_bounded(|_| {
        vec![
            KvRequest::Range(all()),
            KvRequest::Range(KvRangeRequest { projection: Projection::CountOnly, ..all() }),
            KvRequest::Range(KvRangeRequest { limit: 1, consistency: Consistency::Serializable, ..all() }),
            KvRequest::Range(KvRangeRequest {
                limit: 1,
                order: SortDirection::Descend,
                target: SortField::Mod,
                ..all()
            }),
            KvRequest::Range(KvRangeRequest { target: SortField::Value, ..all() }),
            KvRequest::Txn(KvTxnRequest { success: vec![TxnOp::Range(all()); 3], ..KvTxnRequest::default() }),
            KvRequest::Leases,
            KvRequest::LeaseTimeToLive { id: LEASE, keys: true },
            KvRequest::LeaseKeepAlive { id: LEASE },
            KvRequest::Status,
            KvRequest::Admin(AdminRequest::State),
            watch(1),
        ]
    });
}

#[test]
fn no_step_of_a_write_grows_with_the_store() {
    let put = || KvPutRequest::new("a", "v");
    let delete = || KvRequest::DeleteRange(KvDeleteRequest { span: everything(), prev_kv: true });
    let txn = KvTxnRequest {
        compare: vec![TxnCondition { span: everything(), relation: Relation::Equal, operand: Operand::Version(1) }],
        success: vec![TxnOp::Put(put()), TxnOp::Range(KvRangeRequest::new(everything()))],
        failure: Vec::new(),
    };

    assert_bounded(|keys| {
        vec![
            KvRequest::Txn(txn.clone()),
            KvRequest::Admin(AdminRequest::Defragment),
            watch(0),
            delete(),
            delete(),
            KvRequest::Put(put()),
            KvRequest::Compact { revision: keys + 4 },
        ]
    });
}

#[test]
fn no_step_of_a_revocation_grows_with_the_lease() {
    assert_bounded(|_| vec![watch(0), KvRequest::LeaseRevoke { id: LEASE }, KvRequest::LeaseGrant { id: 0, ttl: 9 }]);
}
