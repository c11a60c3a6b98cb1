//! The tree of znodes with ZooKeeper's API.

mod attended;
mod convert;
mod frames;
mod members;
mod transport;

use attended::AttendedConnection;
use frames::FrameSession;
use grudge_nodes::protocols::zab::backup;
use grudge_nodes::runtime::sim::World;
use grudge_nodes::stores::znode;
use grudge_testbed::console::exit::Failure;
use grudge_workloads::client;
use grudge_workloads::client::zookeeper::transport::Session;
use grudge_workloads::registry::Protocol;
use members::ZooKeeperAdministrator;
use transport::PlainConnection;

use crate::sim::replicas::ReplicaTest;
use crate::sim::replicas::client_io::{ClientIo, Task};
use crate::sim::replicas::clients::{self, TimeLimits};
use crate::sim::replicas::protocol::{Administrator, SUPPORTED, SimReplica, SimWorkload};
use crate::sim::run::Setup;

/// Starts the tree of znodes.
pub(in crate::sim::replicas) fn start(test: &ReplicaTest<'_>) -> Result<Setup, Failure> {
    let workload = test.spec.workload_to_run(Protocol::ZooKeeper)?;

    // A simulated process has its own time, up to an hour, already when it starts. The replica adds that, so that no
    // two processes start in the same millisecond: real ones do not either, because their start takes longer.
    Ok(test.setup::<znode::ZkReplica>(workload, |node, wall| {
        node.znode_config(i64::try_from(wall.as_millis()).expect("a clock can be wrong by a day, not by ages"))
    }))
}

impl SimReplica for znode::ZkReplica {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        if let Some(operations) = client::zookeeper::frame_operations(workload.name) {
            return clients::run::<_, FrameSession>(io, limits, workload.options, operations);
        }

        match client::zookeeper::operations(workload.name, workload.program) {
            Some(operations) => {
                clients::run::<_, Session<AttendedConnection>>(io, limits, workload.options, operations)
            }
            None => {
                let operations = client::zookeeper::roaming_operations(workload.name).expect(SUPPORTED);
                clients::run::<_, Session<PlainConnection>>(io, limits, workload.options, operations)
            }
        }
    }

    fn goodbye() -> Option<Self::Request> {
        Some(znode::ZkRequest::Disconnected)
    }

    fn restore(world: &mut World<Self>) -> Result<(), &'static str> {
        let logs: Option<Vec<_>> = world.ids().into_iter().map(|node| world.back_up(node)).collect();

        // A log that cannot be read may be the latest. Its node reports the damage when it starts again.
        let Some(latest) = logs.into_iter().flatten().max_by_key(|log| backup::recency(&log.records)) else {
            world.ids().into_iter().for_each(|node| world.restart(node));
            return Err("a log cannot be read, so the nodes were only restarted");
        };

        world.restore(|node| backup::restored_log(&latest, node));
        Ok(())
    }

    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        Some(Box::<ZooKeeperAdministrator>::default())
    }
}
