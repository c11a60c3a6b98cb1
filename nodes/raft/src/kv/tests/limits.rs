//! Large states, slow links, overload, and disks that stall.

use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::runtime::sim::{Crash, DiskFaults, ProcessorCost, SimOptions, Violation, World};
use grudge_nodes_core::storage::snapshot::{SnapshotState, encode_head};
use grudge_nodes_protocols::MultiPaxos;

use super::cluster::{ask, get, put};
use crate::kv::api::{Error, KvRequest};
use crate::kv::command::Operation;
use crate::kv::state::Audience;
use crate::kv::{HistoryLimit, KvConfig, KvReplica, KvState};
use crate::raft::Raft;

const SECOND: Duration = Duration::from_secs(1);

/// Starts three nodes on links of 100 Mbit/s, and returns them with their leader.
fn cluster<L: ReplicatedLog>(change: fn(&mut KvConfig)) -> Result<(World<KvReplica<L>>, NodeId), Violation> {
    cluster_with(change, SimOptions::default().processor)
}

fn cluster_with<L: ReplicatedLog>(
    change: fn(&mut KvConfig),
    processor: ProcessorCost,
) -> Result<(World<KvReplica<L>>, NodeId), Violation> {
    let configure = move |id, _| {
        let mut config = KvConfig::new(id, (1..=3).map(NodeId).collect(), id.0);
        change(&mut config);
        config
    };

    let mut world =
        World::new(1, configure, SimOptions { bandwidth: 12.5e6, processor, trace_lines: 0, ..SimOptions::calm(3) });
    world.run_for(2 * SECOND)?;

    let leader = world.leader().expect("one was elected");
    world.take_notices();
    Ok((world, leader))
}

fn assert_laggard_returns<L: ReplicatedLog>() -> Result<(), Violation> {
    let (mut world, leader) = cluster::<L>(|config| config.compaction.keep_entries = 0)?;
    let laggard = NodeId(leader.0 % 3 + 1);
    world.crash(laggard, Crash::Kill);

    // The laggard misses 10 MB, more than the log holds before it is compacted.
    for key in 0..100 {
        world.request(leader, put(&key.to_string(), &"v".repeat(100_000)));
        world.run_for(SECOND / 20)?;
    }

    // The second time it has the snapshot on its own disk.
    for _ in 0..2 {
        world.restart(laggard);
        world.run_for(3 * SECOND)?;
        assert!(
            world.live().iter().all(|(_, it)| it.state().revision() == 101 && it.state() == world.live()[0].1.state())
        );
        world.crash(laggard, Crash::PowerLoss);
    }

    assert!(world.take_notices().iter().all(|(_, node, _)| *node == laggard), "there was an election");
    Ok(())
}

#[test]
fn a_laggard_of_raft_gets_a_snapshot_that_takes_longer_than_any_timeout() -> Result<(), Violation> {
    assert_laggard_returns::<Raft>()
}

#[test]
fn a_laggard_of_multi_paxos_gets_a_snapshot_that_takes_longer_than_any_timeout() -> Result<(), Violation> {
    assert_laggard_returns::<MultiPaxos>()
}

#[test]
fn seconds_of_waiting_requests_cause_no_election() -> Result<(), Violation> {
    let (mut world, _) =
        cluster_with::<Raft>(|_| (), ProcessorCost { step: SECOND / 2_000, kilobyte: Duration::ZERO })?;
    for nth in 0..6_000 {
        world.request(NodeId(nth % 3 + 1), put("a", "1"));
    }

    world.run_until(20 * SECOND, "all writes are answered", |world| world.replies().len() == 6_000)?;
    assert!(world.replies().iter().all(|it| it.reply.is_ok()));
    assert_eq!(world.take_notices(), []);
    Ok(())
}

/// Fills the disks of these nodes for a time, during which the leader gets a write.
fn stall(world: &mut World<KvReplica>, nodes: &[NodeId], time: Duration) -> Result<(), Violation> {
    nodes.iter().for_each(|node| world.disk(*node, DiskFaults { full: true, ..DiskFaults::default() }));
    world.request(world.leader().expect("one was elected"), put("a", "1"));
    world.run_for(time)
}

#[test]
fn disks_that_stall_briefly_delay_a_write_and_cause_no_election() -> Result<(), Violation> {
    let (mut world, _) = cluster(|_| ())?;
    stall(&mut world, &[1, 2, 3].map(NodeId), SECOND * 3 / 4)?;
    assert!(world.replies().is_empty(), "it was acknowledged without being durable");

    world.calm();
    world.run_for(SECOND)?;
    assert!(world.replies()[0].reply.is_ok());
    assert_eq!(world.take_notices(), []);
    Ok(())
}

#[test]
fn a_leader_whose_disk_hangs_is_replaced_and_still_answers() -> Result<(), Violation> {
    let (mut world, leader) = cluster(|_| ())?;
    stall(&mut world, &[leader], 3 * SECOND)?;
    assert!(world.leader().is_some_and(|new| new != leader));
    assert!(ask(&mut world, leader, KvRequest::Status)?.is_ok());
    assert_eq!(ask(&mut world, leader, get("a"))?, Err(Error::Timeout));
    Ok(())
}

#[test]
fn with_a_limit_on_history_overwrites_do_not_grow_the_state() -> Result<(), Violation> {
    let (mut world, leader) = cluster::<Raft>(|config| config.history = Some(HistoryLimit::Revisions(10)))?;
    let mut size_after = |writes| {
        for _ in 0..writes {
            world.request(leader, put("a", "1"));
        }
        world.run_for(SECOND).map(|()| world.live().iter().map(|(_, it)| it.state().size()).max())
    };

    assert_eq!(size_after(100)?, size_after(5_000)?);
    Ok(())
}

#[test]
fn a_snapshot_is_the_same_before_and_after_a_purge() {
    let mut state = KvState::default();
    for nth in 0..3_000 {
        let KvRequest::Put(put) = put(&(nth / 2).to_string(), "v") else { unreachable!() };
        state.execute(&Operation::Put(put), Audience::Client).expect("a plain put");
    }

    state.execute(&Operation::Compact { revision: 3_000 }, Audience::Client).expect("it has that revision");
    let begun = state.clone();

    while state.store().is_purging() {
        state.purge();
    }

    assert!(state.size() < begun.size());
    assert_eq!(encode_head(&state, usize::MAX), encode_head(&begun, usize::MAX));
}
