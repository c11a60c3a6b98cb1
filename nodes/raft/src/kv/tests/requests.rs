//! Requests to replicas: validation, replies of each replica, and outcomes when the leader is lost.

use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::runtime::sim::{Crash, SimOptions, Violation, World, for_each_seed};

use super::cluster::{Setup, ask, elect, get, put, retry, value, world};
use crate::kv::KvReplica;
use crate::kv::api::*;

fn calm(seed: u64) -> World<KvReplica> {
    world(seed, SimOptions::calm(3), Setup::default())
}

/// Starts a calm cluster with a leader that all nodes follow.
fn elected(seed: u64) -> Result<(World<KvReplica>, NodeId), Violation> {
    let mut world = calm(seed);
    elect(&mut world)?;
    world.run_for(Duration::from_millis(200))?;
    let leader = elect(&mut world)?;
    Ok((world, leader))
}

fn other_than(leader: NodeId) -> NodeId {
    NodeId(leader.0 % 3 + 1)
}

#[test]
fn invalid_requests_are_refused_before_they_are_proposed() {
    let (mut world, leader) = elected(1).expect("calm");
    let range = |key: &'static str| KvRangeRequest::new(KeySpan::Key(Bytes::from_static(key.as_bytes())));
    let put_of = |key: &'static str| KvPutRequest::new(key, "");
    let delete =
        |key: &'static str| KvDeleteRequest { span: KeySpan::Key(Bytes::from_static(key.as_bytes())), prev_kv: false };
    let txn = |success: Vec<TxnOp>| KvRequest::Txn(KvTxnRequest { success, ..KvTxnRequest::default() });
    let inner = |success: Vec<TxnOp>| TxnOp::Txn(KvTxnRequest { success, ..KvTxnRequest::default() });

    let table = [
        (KvRequest::Range(range("")), Error::EmptyKey),
        (KvRequest::Put(put_of("")), Error::EmptyKey),
        (KvRequest::DeleteRange(delete("")), Error::EmptyKey),
        (txn(vec![TxnOp::Range(range(""))]), Error::EmptyKey),
        (KvRequest::Put(KvPutRequest { ignore_value: true, ..KvPutRequest::new("a", "b") }), Error::ValueProvided),
        (KvRequest::Put(KvPutRequest { ignore_lease: true, lease: 1, ..put_of("a") }), Error::LeaseProvided),
        (txn(vec![TxnOp::Put(put_of("a")), TxnOp::Put(put_of("a"))]), Error::DuplicateKey),
        (txn(vec![TxnOp::Put(put_of("a")), TxnOp::DeleteRange(delete("a"))]), Error::DuplicateKey),
        (txn(vec![TxnOp::DeleteRange(delete("a")), TxnOp::Put(put_of("a"))]), Error::DuplicateKey),
        (txn(vec![TxnOp::Put(put_of("a")), inner(vec![TxnOp::Put(put_of("a"))])]), Error::DuplicateKey),
        (txn(vec![TxnOp::Put(put_of("a")), inner(vec![TxnOp::DeleteRange(delete("a"))])]), Error::DuplicateKey),
        (txn(vec![inner(vec![TxnOp::Put(put_of("a"))]), TxnOp::Put(put_of("a"))]), Error::DuplicateKey),
        (txn(vec![TxnOp::Range(range("a")); MAX_TXN_OPS + 1]), Error::TooManyOps),
        (KvRequest::LeaseGrant { id: 1, ttl: MAX_LEASE_TTL + 1 }, Error::LeaseTtlTooLarge),
        (KvRequest::Put(KvPutRequest::new("a", vec![0; MAX_REQUEST_BYTES])), Error::RequestTooLarge),
    ];

    let before = ask(&mut world, leader, KvRequest::Status).expect("calm");
    for (request, error) in table {
        let reply = ask(&mut world, leader, request.clone()).expect("calm");
        assert_eq!(reply, Err(error), "{request:?}");
    }

    let after = ask(&mut world, leader, KvRequest::Status).expect("calm");
    assert_eq!(before, after, "a refused request left something in the log");

    let branches = KvRequest::Txn(KvTxnRequest {
        success: vec![TxnOp::Put(put_of("a"))],
        failure: vec![TxnOp::Put(put_of("a"))],
        ..KvTxnRequest::default()
    });
    assert!(ask(&mut world, leader, branches).expect("calm").is_ok(), "two branches may write the same key");
}

#[test]
fn every_replica_serves_everything() {
    let (mut world, leader) = elected(2).expect("calm");
    for node in world.ids() {
        let text = node.to_string();
        ask(&mut world, node, put("who", &text)).expect("calm").expect("a put works everywhere");

        for reader in world.ids() {
            let answer = ask(&mut world, reader, get("who")).expect("calm").expect("a read works everywhere");
            assert_eq!(value(&answer), Some(text.clone().into()), "{reader} after {node}");
        }

        let status = ask(&mut world, node, KvRequest::Status).expect("calm").expect("status always works");
        let KvResponse::Status(status) = status.response else { panic!("not a status") };
        assert_eq!((status.is_leader, status.leader), (node == leader, Some(leader)));
        assert!(status.applied_index <= status.commit_index && status.commit_index <= status.last_index);
    }
}

#[test]
fn reads_do_not_grow_the_log() {
    let (mut world, leader) = elected(3).expect("calm");
    let last = |world: &World<KvReplica>| world.replica(leader).map(|replica| replica.log().last_index());
    let before = last(&world);
    let read_only = KvRequest::Txn(KvTxnRequest {
        success: vec![TxnOp::Range(KvRangeRequest::new(KeySpan::Key("a".into())))],
        ..KvTxnRequest::default()
    });

    for request in [get("a"), read_only, KvRequest::Leases] {
        for node in world.ids() {
            ask(&mut world, node, request.clone()).expect("calm").expect("a read works");
        }
    }

    assert_eq!(last(&world), before);
}

#[test]
fn without_a_leader_a_request_fails_at_once() {
    let mut world = calm(4);
    for request in [put("a", "1"), get("a"), KvRequest::LeaseKeepAlive { id: 1 }, KvRequest::Leases] {
        let client = world.request(NodeId(1), request.clone());
        world.run_for(Duration::from_millis(10)).expect("calm");
        let replies = world.take_replies();
        assert!(matches!(&replies[..], [r] if r.client == client && r.reply == Err(Error::NoLeader)), "{request:?}");
    }

    let serializable =
        KvRangeRequest { consistency: Consistency::Serializable, ..KvRangeRequest::new(KeySpan::Key("a".into())) };
    world.request(NodeId(1), KvRequest::Range(serializable));
    world.run_for(Duration::from_millis(10)).expect("calm");
    assert!(world.take_replies()[0].reply.is_ok(), "a serializable read needs nobody");
}

#[test]
fn writes_of_an_isolated_leader_have_no_effect() {
    for_each_seed(0..20, |seed| {
        let (mut world, old) = elected(seed)?;
        world.isolate(old);
        let lost = world.request(old, put("a", "lost"));
        let read = world.request(old, get("a"));
        world.run_for(Duration::from_millis(600))?;

        let replies = world.take_replies();
        assert!(replies.iter().all(|r| r.client != lost), "nobody can know yet: {replies:?}");
        let answer = replies.iter().find(|r| r.client == read).map(|r| &r.reply);
        assert_eq!(answer, Some(&Err(Error::LeaderChanged)), "a read ends when leadership does");

        elect(&mut world)?;
        world.heal();
        world.run_until(Duration::from_secs(3), "the put's end", |world| !world.replies().is_empty())?;

        let ends: Vec<_> = world.take_replies().into_iter().map(|r| (r.client, r.reply)).collect();
        assert_eq!(ends, [(lost, Err(Error::LeaderChanged))]);

        for node in world.ids() {
            let (_, answer) = retry(&mut world, node, &get("a"))?;
            assert_eq!(value(&answer), None);
        }
        Ok(())
    });
}

#[test]
fn an_unanswered_request_ends_with_a_timeout() {
    let (mut world, leader) = elected(6).expect("calm");
    let follower = other_than(leader);

    // All other nodes are down, so the outcome stays unknown.
    let client = world.request(follower, put("a", "?"));
    for node in world.ids() {
        if node != follower {
            world.crash(node, Crash::PowerLoss);
        }
    }

    world.run_for(Duration::from_secs(4)).expect("calm");
    let replies = world.take_replies();
    assert!(matches!(&replies[..], [r] if r.client == client && r.reply == Err(Error::Timeout)), "{replies:?}");
}

#[test]
fn a_new_leader_comes_soon_when_the_old_one_dies() {
    for_each_seed(100..140, |seed| {
        let (mut world, old) = elected(seed)?;
        let died = world.now();
        world.crash(old, Crash::Kill);

        let new = elect(&mut world)?;
        assert_ne!(new, old);
        ask(&mut world, new, put("a", "1"))?
            .map_err(|error| world.violation(format!("the new leader does not serve: {error}")))?;

        // One election timeout, and another one after a split vote.
        assert!(world.now() - died < Duration::from_secs(1), "seed {seed}: {:?}", world.now() - died);
        Ok(())
    });
}
