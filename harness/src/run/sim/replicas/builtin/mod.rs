//! The built-in replicas with the APIs of etcd and ZooKeeper, and their simulated clients.

mod etcd;
mod etcd_members;
mod roaming;
#[cfg(test)]
mod tests;
mod zookeeper;
mod zookeeper_members;

use grudge_nodes::replica::replicated_log::ReplicatedLog;
use grudge_nodes::stores::{kv, znode};
use grudge_workloads::client;
use grudge_workloads::registry::Protocol;

use super::ReplicaTest;
use super::client_io::{ClientIo, Task};
use super::clients::{self, TimeLimits};
use super::protocol::{Administrator, SUPPORTED, SimReplica, SimWorkload};
use super::session::RequestSession;
use crate::console::exit::Failure;
use crate::run::sim::run::Setup;
use etcd_members::EtcdAdministrator;
use roaming::RoamingSession;
use zookeeper::ZooKeeperSession;
use zookeeper_members::ZooKeeperAdministrator;

/// Starts the key-value store with the etcd API, on this log.
pub(super) fn start_etcd<L: ReplicatedLog>(test: &ReplicaTest<'_>) -> Result<Setup, Failure> {
    let workload = test.spec.workload_to_run(Protocol::Etcd)?;
    Ok(test.setup::<kv::KvReplica<L>>(workload, |node, wall| {
        // Each disk of a node needs a token of its own, and no two starts have the same time.
        let joining = if node.join { Some(wall.as_nanos() as u64) } else { None };

        // No simulated client lists the members, and entries for them would change the run of every seed.
        kv::KvConfig { joining, profile: None, ..node.kv_config() }
    }))
}

/// Starts the tree of znodes.
pub(super) fn start_zookeeper(test: &ReplicaTest<'_>) -> Result<Setup, Failure> {
    let workload = test.spec.workload_to_run(Protocol::ZooKeeper)?;

    // A simulated process has its own time, up to an hour, already when it starts. The replica adds that, so that no
    // two processes start in the same millisecond: real ones do not either, because their start takes longer.
    Ok(test.setup::<znode::ZkReplica>(workload, |node, wall| {
        node.znode_config(i64::try_from(wall.as_millis()).expect("a clock can be wrong by a day, not by ages"))
    }))
}

impl<L: ReplicatedLog> SimReplica for kv::KvReplica<L> {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        clients::run::<_, RequestSession<Self>>(
            io,
            limits,
            workload.options,
            client::etcd::operations(workload.name, workload.program).expect(SUPPORTED),
        )
    }

    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        Some(Box::<EtcdAdministrator>::default())
    }
}

impl SimReplica for znode::ZkReplica {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        match client::zookeeper::operations(workload.name, workload.program) {
            Some(operations) => clients::run::<_, ZooKeeperSession>(io, limits, workload.options, operations),
            None => {
                let operations = client::zookeeper::roaming_operations(workload.name).expect(SUPPORTED);
                clients::run::<_, RoamingSession>(io, limits, workload.options, operations)
            }
        }
    }

    fn goodbye() -> Option<Self::Request> {
        Some(znode::ZkRequest::Disconnected)
    }

    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        Some(Box::<ZooKeeperAdministrator>::default())
    }
}
