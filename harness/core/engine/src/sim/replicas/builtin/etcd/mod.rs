//! The key-value store with etcd's API.

mod admin;
mod members;
mod transport;

use grudge_nodes::replica::replicated_log::{ReplicatedLog, mix};
use grudge_nodes::runtime::sim::World;
use grudge_nodes::stores::kv;
use grudge_testbed::console::exit::Failure;
use grudge_workloads::client;
use grudge_workloads::registry::Protocol;
use members::EtcdAdministrator;

use crate::sim::replicas::ReplicaTest;
use crate::sim::replicas::client_io::{ClientIo, Task};
use crate::sim::replicas::clients::{self, TimeLimits};
use crate::sim::replicas::protocol::{Administrator, SUPPORTED, SimReplica, SimWorkload};
use crate::sim::replicas::session::RequestSession;
use crate::sim::run::Setup;

/// Starts the key-value store with the etcd API, on this log.
pub(in crate::sim::replicas) fn start<L: ReplicatedLog>(test: &ReplicaTest<'_>) -> Result<Setup, Failure> {
    let workload = test.spec.workload_to_run(Protocol::Etcd)?;
    Ok(test.setup::<kv::KvReplica<L>>(workload, |node, wall| {
        // Each disk of a node needs a token of its own, and no two starts have the same time.
        let joining = if node.join { Some(wall.as_nanos() as u64) } else { None };

        // Before a restore, the count of a node's starts keeps its ids apart.
        let entropy = if node.kv.restore.is_some() { mix(node.id, wall.as_nanos() as u64) } else { 0 };

        // No simulated client lists the members, and entries for them would change the run of every seed.
        kv::KvConfig { joining, entropy, profile: None, ..node.kv_config() }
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

    fn restore(world: &mut World<Self>) -> Result<(), &'static str> {
        let live = world.live();
        if live.iter().any(|(_, replica)| replica.roster().version > 0) {
            return Err("the members have changed, and a backup has no members");
        }

        let is_foremost = |one: &Self| {
            live.iter()
                .all(|(_, other)| other.log().term() <= one.log().term() && other.log().commit() <= one.applied())
        };
        let backup = live.iter().filter(|(_, replica)| is_foremost(replica)).find_map(|(_, it)| it.restored_log());
        let backup = backup.ok_or("no leader has applied all committed entries")?;

        world.restore(|_| backup.clone());
        Ok(())
    }

    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        Some(Box::<EtcdAdministrator>::default())
    }
}
