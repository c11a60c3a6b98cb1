//! Large states on slow links, overload, and clients that do not read.

use std::time::Duration;

use grudge_nodes_core::replica::{ClientId, NodeId};
use grudge_nodes_core::runtime::limits::WAITING_REPLIES;
use grudge_nodes_core::runtime::sim::{
    ConnectionEvent, Crash, DiskFaults, ProcessorCost, SimOptions, Violation, World,
};

use super::{create, ping, set};
use crate::zab::ZabConfig;
use crate::znode::{ClientOp, Connect, CreateMode, LocalOp, SetWatches, ZkConfig, ZkReplica, ZkReply, ZkRequest};

const SECOND: Duration = Duration::from_secs(1);

const CONNECT: ZkRequest = ZkRequest::Connect(Connect { last_zxid_seen: 0, timeout_ms: 10_000, resume: None });

/// Starts three nodes on links of 100 Mbit/s, and returns them with their leader.
fn cluster(retain: usize, processor: ProcessorCost) -> Result<(World<ZkReplica>, NodeId), Violation> {
    cluster_with(retain, SimOptions { bandwidth: 12.5e6, processor, trace_lines: 0, ..SimOptions::calm(3) })
}

fn cluster_with(retain: usize, options: SimOptions) -> Result<(World<ZkReplica>, NodeId), Violation> {
    let configure =
        move |id, _| ZkConfig::new(ZabConfig { retain, ..ZabConfig::new(id, (1..=3).map(NodeId).collect()) }, 0, id.0);
    let mut world = World::new(1, configure, options);
    world.run_for(2 * SECOND)?;

    let leader = world.leader().expect("one was elected");
    world.take_notices();
    Ok((world, leader))
}

/// Checks that a follower catches up on 14 MB, which take longer on its link than a link may be silent.
fn assert_laggard_returns(retain: usize) -> Result<(), Violation> {
    let (mut world, leader) = cluster(retain, SimOptions::default().processor)?;
    let laggard = NodeId(leader.0 % 3 + 1);
    world.crash(laggard, Crash::Kill);

    let client = world.request(leader, CONNECT);
    for xid in 0..140 {
        for op in [create(&format!("/{xid}"), CreateMode::Persistent), set(&format!("/{xid}"), &"v".repeat(100_000))] {
            world.request_as(client, ZkRequest::Op { xid, op });
        }
        world.run_for(SECOND / 20)?;
    }

    world.restart(laggard);
    world.run_for(4 * SECOND)?;
    let [theirs, ours] = [leader, laggard].map(|node| world.replica(node).expect("it runs").service().state());
    assert!(ours.tree.len() > 140 && ours == theirs, "it has {} nodes", ours.tree.len());
    assert!(world.take_notices().iter().all(|(_, node, _)| *node == laggard), "there was an election");
    Ok(())
}

#[test]
fn a_laggard_returns_by_a_large_snap() -> Result<(), Violation> {
    assert_laggard_returns(0)
}

#[test]
fn a_laggard_returns_by_a_large_diff() -> Result<(), Violation> {
    assert_laggard_returns(500)
}

#[test]
fn seconds_of_waiting_requests_cause_no_election_and_end_no_session() -> Result<(), Violation> {
    let (mut world, _) = cluster(500, ProcessorCost { step: SECOND / 1_000, kilobyte: Duration::ZERO })?;
    let clients = [1, 2, 3].map(|node| world.request(NodeId(node), CONNECT));
    world.run_for(SECOND)?;
    world.take_replies();

    for (xid, client) in (0..2_000).flat_map(|xid| clients.map(|client| (xid, client))) {
        world.request_as(client, ZkRequest::Op { xid, op: set("/", "v") });
    }

    world.run_until(60 * SECOND, "all writes are answered", |world| world.replies().len() >= 6_000)?;
    assert!(world.replies().iter().all(|it| matches!(it.reply, ZkReply::Answer { result: Ok(_), .. })));
    assert_eq!(world.take_notices(), []);
    Ok(())
}

/// Connects a client that does not read, and has missed the deletion of `count` nodes.
fn with_missed_events(count: usize) -> Result<(World<ZkReplica>, ClientId), Violation> {
    let (mut world, leader) = cluster(500, SimOptions::default().processor)?;
    let client = world.connect(leader);
    world.request_as(client, CONNECT);
    world.run_for(SECOND)?;
    world.take_arrivals();
    world.stop_reading(client);

    let data = (0..count).map(|nth| format!("/{nth}")).collect();
    let watches = SetWatches { data, ..SetWatches::default() };
    world.request_as(client, ZkRequest::Op { xid: 1, op: ClientOp::Local(LocalOp::SetWatches(watches)) });
    world.run_for(SECOND)?;
    Ok((world, client))
}

#[test]
fn a_slow_reader_gets_all_events_that_it_has_missed() -> Result<(), Violation> {
    let (mut world, client) = with_missed_events(20_000)?;
    world.resume_reading(client);
    world.run_for(SECOND)?;

    let arrivals = world.take_arrivals();
    let events = arrivals.iter().filter(|it| matches!(it.what, ConnectionEvent::Reply(ZkReply::Event { .. })));
    assert_eq!(events.count(), 20_000);
    Ok(())
}

#[test]
fn a_client_with_too_many_unread_replies_is_disconnected() -> Result<(), Violation> {
    // With the answer, the events fill its queue.
    let (mut world, client) = with_missed_events(WAITING_REPLIES - 1)?;
    assert!(world.take_arrivals().is_empty());

    world.request_as(client, ZkRequest::Op { xid: 2, op: ping() });
    world.run_for(SECOND)?;
    assert!(matches!(&world.take_arrivals()[..], [last] if matches!(last.what, ConnectionEvent::Closed)));
    Ok(())
}

/// Opens a session at a node.
fn session(world: &mut World<ZkReplica>, node: NodeId) -> Result<ClientId, Violation> {
    let client = world.request(node, CONNECT);
    world.run_for(SECOND)?;
    world.take_replies();
    Ok(client)
}

fn assert_written_without_election(world: &mut World<ZkReplica>) -> Result<(), Violation> {
    world.run_until(8 * SECOND, "the write is answered", |world| !world.replies().is_empty())?;
    assert_eq!(world.take_notices(), []);

    let reply = &world.replies()[0].reply;
    assert!(matches!(reply, ZkReply::Answer { result: Ok(_), .. }), "{reply:?}");
    Ok(())
}

#[test]
fn a_megabyte_on_a_slow_link_causes_no_election() -> Result<(), Violation> {
    let (mut world, leader) = cluster_with(500, SimOptions { bandwidth: 1.25e6, ..SimOptions::calm(3) })?;
    let client = session(&mut world, NodeId(leader.0 % 3 + 1))?;

    world.request_as(client, ZkRequest::Op { xid: 1, op: set("/", &"v".repeat(1_000_000)) });
    assert_written_without_election(&mut world)
}

#[test]
fn disks_that_stall_briefly_delay_a_write_and_cause_no_election() -> Result<(), Violation> {
    let (mut world, leader) = cluster(500, SimOptions::default().processor)?;
    let client = session(&mut world, leader)?;

    (1..=3).for_each(|node| world.disk(NodeId(node), DiskFaults { full: true, ..DiskFaults::default() }));
    world.request_as(client, ZkRequest::Op { xid: 1, op: set("/", "v") });
    world.run_for(SECOND * 9 / 10)?;
    assert!(world.replies().is_empty(), "it was acknowledged without being durable");

    world.calm();
    assert_written_without_election(&mut world)
}

#[test]
fn writes_at_all_nodes_that_fill_slow_links_cause_no_election() -> Result<(), Violation> {
    for (size, count) in [(1_000_000, 2), (30_000, 50), (2_000, 800)] {
        // A full window takes longer than a link may be silent, and still fits into the queue of the simulated network.
        let (mut world, _) = cluster_with(500, SimOptions { bandwidth: 2.5e6, ..SimOptions::calm(3) })?;
        let clients = [1, 2, 3].map(|node| world.request(NodeId(node), CONNECT));
        world.run_for(SECOND)?;
        world.take_replies();

        for (xid, client) in (0..count).flat_map(|xid| clients.map(|client| (xid, client))) {
            world.request_as(client, ZkRequest::Op { xid, op: set("/", &"v".repeat(size)) });
        }
        world.run_for(9 * SECOND)?;

        let answers = world.replies().iter().filter(|it| matches!(it.reply, ZkReply::Answer { result: Ok(_), .. }));
        assert_eq!(answers.count(), 3 * count as usize, "writes of {size} bytes");
        assert_eq!(world.take_notices(), [], "writes of {size} bytes");
    }
    Ok(())
}
