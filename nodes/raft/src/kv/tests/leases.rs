//! Leases in a cluster: they expire without keep-alives, but never early, even if the leader changes.

use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::{NodeId, Time};
use grudge_nodes_core::runtime::sim::{Crash, SimOptions, Violation, World, for_each_seed};

use super::cluster::{Setup, ask, elect, get, retry, value, world};
use crate::kv::KvReplica;
use crate::kv::api::*;

const KEY: &str = "leased";

/// A cluster with a key on a lease.
struct Leased {
    world: World<KvReplica>,
    leader: NodeId,
    /// The number of the lease.
    id: i64,
    /// The time of the grant.
    granted: Time,
}

/// Starts a cluster, and puts [`KEY`] on a lease of `ttl` seconds.
fn leased(seed: u64, ttl: i64) -> Result<Leased, Violation> {
    let mut world = world(seed, SimOptions::calm(3), Setup::default());
    elect(&mut world)?;
    world.run_for(Duration::from_millis(200))?;

    let leader = elect(&mut world)?;
    let (_, answer) = retry(&mut world, leader, &KvRequest::LeaseGrant { id: 0, ttl })?;
    let KvResponse::LeaseGrant { id, .. } = answer.response else { panic!("not the answer to a grant") };
    let granted = world.now();

    let put = KvPutRequest { lease: id, ..KvPutRequest::new(KEY, "here") };
    let (_began, _answer) = retry(&mut world, leader, &KvRequest::Put(put))?;
    Ok(Leased { world, leader, id, granted })
}

fn key_exists(world: &mut World<KvReplica>) -> Result<bool, Violation> {
    let leader = elect(world)?;
    let (_, answer) = retry(world, leader, &get(KEY))?;
    Ok(value(&answer) == Some(Bytes::from_static(b"here")))
}

fn run_until(world: &mut World<KvReplica>, at: Time) -> Result<(), Violation> {
    let left = at.saturating_sub(world.now());
    world.run_for(left)
}

#[test]
fn a_lease_ends_after_its_time_and_takes_its_key_with_it() {
    for_each_seed(0..10, |seed| {
        let Leased { mut world, granted, .. } = leased(seed, 3)?;
        run_until(&mut world, granted + Duration::from_millis(2_900))?;
        assert!(key_exists(&mut world)?, "it ended early");
        run_until(&mut world, granted + Duration::from_millis(3_200))?;
        assert!(!key_exists(&mut world)?, "it did not end");
        Ok(())
    });
}

#[test]
fn short_leases_are_lengthened_and_chosen_numbers_differ() {
    let Leased { mut world, leader, id, .. } = leased(3, 1).expect("calm");
    let follower = NodeId(leader.0 % 3 + 1);
    let mut ids = vec![id];
    for node in [leader, follower] {
        let (_, answer) = retry(&mut world, node, &KvRequest::LeaseGrant { id: 0, ttl: 1 }).expect("calm");
        let KvResponse::LeaseGrant { id, ttl } = answer.response else { panic!("not the answer to a grant") };
        assert_eq!(ttl, 2);
        ids.push(id);
    }

    let (_, answer) = retry(&mut world, follower, &KvRequest::Leases).expect("calm");
    ids.sort_unstable();
    assert_eq!(answer.response, KvResponse::Leases(ids.clone()));

    ids.dedup();
    assert!(ids.len() == 3 && ids[0] > 0, "{ids:?}");
}

#[test]
fn keep_alives_at_any_replica_renew_a_lease() {
    let Leased { mut world, leader, id, granted } = leased(4, 2).expect("calm");
    for (at, node) in [(1, 1), (2, 2), (3, 3), (4, leader.0)] {
        run_until(&mut world, granted + Duration::from_millis(at * 1_500)).expect("calm");
        let reply = ask(&mut world, NodeId(node), KvRequest::LeaseKeepAlive { id }).expect("calm");
        let expected = KvResponse::LeaseKeepAlive { id, ttl: 2 };
        assert_eq!(reply.map(|answer| answer.response), Ok(expected), "at n{node}");
    }

    assert!(key_exists(&mut world).expect("calm"));
    world.run_for(Duration::from_millis(2_200)).expect("calm");
    assert!(!key_exists(&mut world).expect("calm"));

    for node in world.ids() {
        let reply = ask(&mut world, node, KvRequest::LeaseKeepAlive { id }).expect("calm");
        let expected = KvResponse::LeaseKeepAlive { id, ttl: 0 };
        assert_eq!(reply.map(|answer| answer.response), Ok(expected), "a lease that is gone, at {node}");
    }
}

#[test]
fn every_replica_reports_the_time_to_live_at_the_leader() {
    let Leased { mut world, id, granted, .. } = leased(5, 10).expect("calm");
    run_until(&mut world, granted + Duration::from_millis(3_500)).expect("calm");

    for node in world.ids() {
        let reply = ask(&mut world, node, KvRequest::LeaseTimeToLive { id, keys: true }).expect("calm");
        let keys = vec![Bytes::from_static(KEY.as_bytes())];
        let expected = KvResponse::LeaseTimeToLive { id, ttl: 6, granted_ttl: 10, keys };
        assert_eq!(reply.map(|answer| answer.response), Ok(expected), "at {node}");

        let reply = ask(&mut world, node, KvRequest::LeaseTimeToLive { id: 99, keys: false }).expect("calm");
        let expected = KvResponse::LeaseTimeToLive { id: 99, ttl: -1, granted_ttl: 0, keys: Vec::new() };
        assert_eq!(reply.map(|answer| answer.response), Ok(expected), "of no lease, at {node}");
    }
}

#[test]
fn a_new_leader_gives_every_lease_its_full_time() {
    for_each_seed(20..40, |seed| {
        let Leased { mut world, leader, granted, .. } = leased(seed, 3)?;
        run_until(&mut world, granted + Duration::from_millis(2_500))?;
        world.crash(leader, Crash::Kill);
        elect(&mut world)?;

        let elected = world.now();
        run_until(&mut world, elected + Duration::from_millis(2_700))?;
        assert!(key_exists(&mut world)?, "seed {seed}: it ended before a full time under the new leader");

        run_until(&mut world, elected + Duration::from_millis(3_500))?;
        assert!(!key_exists(&mut world)?, "seed {seed}: it did not end");
        Ok(())
    });
}

#[test]
fn a_leader_that_was_paused_and_deposed_ends_no_lease() {
    for_each_seed(40..60, |seed| {
        let Leased { mut world, leader: old, id, .. } = leased(seed, 3)?;
        world.pause(old);
        let new = elect_other(&mut world, old)?;
        for _ in 0..5 {
            world.run_for(Duration::from_secs(1))?;
            let (_, answer) = retry_at(&mut world, new, &KvRequest::LeaseKeepAlive { id })?;
            assert_eq!(answer.response, KvResponse::LeaseKeepAlive { id, ttl: 3 });
        }

        // By the clock of the old leader the lease has expired, and it does not know of the election.
        world.resume(old);
        world.run_for(Duration::from_millis(500))?;
        assert!(key_exists(&mut world)?, "seed {seed}: the old leader ended the lease");
        Ok(())
    });
}

/// Runs until another node leads.
fn elect_other(world: &mut World<KvReplica>, old: NodeId) -> Result<NodeId, Violation> {
    let other = |world: &World<KvReplica>| {
        world.live().iter().find(|(id, r)| *id != old && r.log().leader() == Some(*id)).map(|(id, _)| *id)
    };
    world.run_until(Duration::from_secs(3), "another leader", |world| other(world).is_some())?;
    Ok(other(world).expect("it was just seen"))
}

/// Repeats a request at a node until it succeeds, without waiting for a leader that all agree on.
fn retry_at(
    world: &mut World<KvReplica>,
    node: NodeId,
    request: &KvRequest,
) -> Result<(Time, ResponseWithHeader), Violation> {
    loop {
        let began = world.now();
        if let Ok(answer) = ask(world, node, request.clone())? {
            return Ok((began, answer));
        }
    }
}
