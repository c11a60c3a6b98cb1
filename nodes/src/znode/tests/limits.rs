//! Large states on slow links.

use std::time::Duration;

use super::{create, set};
use crate::replica::NodeId;
use crate::sim::{Crash, SimOptions, Violation, World};
use crate::zab::ZabConfig;
use crate::znode::{Connect, CreateMode, ZkConfig, ZkReplica, ZkRequest};

const SECOND: Duration = Duration::from_secs(1);

/// A follower misses 14 MB, which take longer on a link of 100 Mbit/s than a link may be silent.
fn assert_laggard_returns(retain: usize) -> Result<(), Violation> {
    let configure =
        move |id, _| ZkConfig::new(ZabConfig { retain, ..ZabConfig::new(id, (1..=3).map(NodeId).collect()) }, 0, id.0);
    let options = SimOptions { bandwidth: 12.5e6, trace_lines: 0, ..SimOptions::calm(3) };
    let mut world = World::<ZkReplica>::new(1, configure, options);
    world.run_for(2 * SECOND)?;
    let leader = world.leader().expect("one was elected");
    let laggard = NodeId(leader.0 % 3 + 1);
    world.crash(laggard, Crash::Kill);
    world.take_notices();
    let client =
        world.request(leader, ZkRequest::Connect(Connect { last_zxid_seen: 0, timeout_ms: 10_000, resume: None }));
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
