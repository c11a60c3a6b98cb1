//! The cost of a request, and the size of messages.

use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::runtime::sim::{Crash, SimOptions, Violation, World};
use grudge_nodes_core::storage::snapshot::{encode_head, written_and_read};
use grudge_nodes_protocols::MultiPaxos;

use super::cluster::{ask, put};
use crate::kv::api::*;
use crate::kv::command::Operation;
use crate::kv::state::Audience;
use crate::kv::{Compaction, KvConfig, KvReplica, KvState, txn};
use crate::raft::Raft;

const SECOND: Duration = Duration::from_secs(1);

fn everything() -> KeySpan {
    KeySpan::From("k".into())
}

/// Returns a state with so many keys of one lease, whose values of a megabyte share their memory.
fn filled(keys: usize) -> KvState {
    let value = Bytes::from(vec![0; 1 << 20]);
    let put = |key| Operation::Put(KvPutRequest { lease: 7, ..KvPutRequest::new(format!("k{key}"), value.clone()) });

    let mut state = KvState::default();
    for operation in [Operation::LeaseGrant { id: 7, ttl: 5 }].into_iter().chain((0..keys).map(put)) {
        state.execute(&operation, Audience::Nobody).expect("it is valid");
    }
    state
}

fn reading(spans: impl IntoIterator<Item = KeySpan>) -> KvTxnRequest {
    let reads = spans.into_iter().map(|span| TxnOp::Range(KvRangeRequest::new(span)));
    KvTxnRequest { success: reads.chain([TxnOp::Put(KvPutRequest::new("a", "v"))]).collect(), ..Default::default() }
}

#[test]
fn nested_transactions_share_the_limit_of_operations() {
    let nested = |inner: usize| KvTxnRequest {
        success: vec![TxnOp::Txn(reading(vec![everything(); inner - 1]))],
        failure: vec![TxnOp::Range(KvRangeRequest::new(everything())); 100],
        ..Default::default()
    };
    assert_eq!([28, 29].map(|inner| txn::validate(&nested(inner))), [Ok(()), Err(Error::TooManyOps)]);
}

#[test]
fn a_transaction_may_look_at_a_large_store_only_twice() {
    let state = filled(100);
    let run = |times| {
        let mut state = state.clone();
        let result = state.execute(&Operation::Txn(reading(vec![everything(); times])), Audience::Nobody);
        (result.err(), state.revision())
    };
    assert_eq!([2, 3].map(run), [(None, 102), (Some(Error::TxnTooCostly), 101)]);
}

#[test]
fn conditions_have_the_same_limit() {
    let condition = TxnCondition { span: everything(), relation: Relation::Greater, operand: Operand::Version(0) };
    let request = KvTxnRequest { compare: vec![condition; 3], ..Default::default() };
    assert_eq!(filled(100).execute(&Operation::Txn(request), Audience::Client), Err(Error::TxnTooCostly));
}

#[test]
fn a_small_transaction_cannot_put_many_large_values_again() {
    let keep = |key| TxnOp::Put(KvPutRequest { ignore_value: true, ..KvPutRequest::new(format!("k{key}"), "") });
    let run = |keys| {
        let request = KvTxnRequest { success: (0..keys).map(keep).collect(), ..Default::default() };
        filled(3).execute(&Operation::Txn(request), Audience::Nobody).err()
    };
    assert_eq!([1, 3].map(run), [None, Some(Error::RequestTooLarge)]);
}

#[test]
fn spans_that_do_not_overlap_cost_nothing() {
    let spans = (0..10).map(|digit| KeySpan::Range(format!("k{digit}").into(), format!("k{digit}~").into()));
    assert!(filled(100).execute(&Operation::Txn(reading(spans)), Audience::Client).is_ok());
}

#[test]
fn a_transaction_of_an_earlier_release_is_replayed_without_its_reads() {
    let operation = Operation::UnboundedTxn(reading(vec![everything(); 100]));
    let replayed = filled(100).execute(&operation, Audience::Nobody);

    let only_put = vec![OpResponse::Put(KvPutResponse::default())];
    assert_eq!(replayed, Ok(KvResponse::Txn(KvTxnResponse { succeeded: true, responses: only_put })));
}

#[test]
fn the_head_of_a_snapshot_does_not_grow_with_the_leases() {
    let mut state = filled(3);
    let small = encode_head(&state, 1).0.len();

    let alarm =
        Operation::Raise(Alarm { kind: AlarmKind::NoSpace, member: grudge_nodes_core::replica::roster::MemberId(2) });
    for operation in (-50..0).map(|id| Operation::LeaseGrant { id, ttl: 9 }).chain([alarm]) {
        state.execute(&operation, Audience::Nobody).expect("it is valid");
    }

    assert_eq!(encode_head(&state, 1).0.len(), small);
    assert!(written_and_read(&state) == state);
}

/// Starts three nodes that take no snapshots, and returns them with their leader.
fn cluster<L: ReplicatedLog>(bandwidth: f64) -> Result<(World<KvReplica<L>>, NodeId), Violation> {
    let compaction = Compaction::every(1_000_000);
    let configure = move |id, _| KvConfig { compaction, ..KvConfig::new(id, (1..=3).map(NodeId).collect(), id.0) };

    let mut world = World::new(1, configure, SimOptions { bandwidth, trace_lines: 0, ..SimOptions::calm(3) });
    world.run_for(2 * SECOND)?;
    world.take_notices();

    let leader = world.leader().expect("one was elected");
    Ok((world, leader))
}

fn assert_slow_link_deposes_nobody<L: ReplicatedLog>() -> Result<(), Violation> {
    // Each write takes 0.8 s on a link, more than twice the longest election timeout.
    let (mut world, leader) = cluster::<L>(1.25e6)?;
    for node in [leader, NodeId(leader.0 % 3 + 1)] {
        ask(&mut world, node, put("key", &"v".repeat(1_000_000)))?.expect("it is acknowledged");
        world.run_for(SECOND)?;
    }

    assert_eq!(world.take_notices(), []);
    Ok(())
}

#[test]
fn a_large_write_on_a_slow_link_deposes_no_leader_of_raft() -> Result<(), Violation> {
    assert_slow_link_deposes_nobody::<Raft>()
}

#[test]
fn a_large_write_on_a_slow_link_deposes_no_leader_of_multi_paxos() -> Result<(), Violation> {
    assert_slow_link_deposes_nobody::<MultiPaxos>()
}

#[test]
fn multi_paxos_restarts_with_more_votes_than_a_link_takes_at_once() -> Result<(), Violation> {
    // The votes take 1.6 s on a link, which drops what would wait for more than 1 s.
    let (mut world, leader) = cluster::<MultiPaxos>(12.5e6)?;
    for _ in 0..20 {
        ask(&mut world, leader, put("key", &"v".repeat(1_000_000)))?.expect("it is acknowledged");
    }

    world.ids().into_iter().for_each(|node| world.crash(node, Crash::Kill));
    world.ids().into_iter().for_each(|node| world.restart(node));

    let all_applied = |world: &World<KvReplica<_>>| world.live().iter().all(|(_, it)| it.state().revision() == 21);
    world.run_until(10 * SECOND, "the writes at all nodes", all_applied)
}
