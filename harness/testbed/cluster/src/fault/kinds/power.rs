//! Power failures: processes die, and their disks lose all writes that were not fsynced.

use grudge_linux::tasks::try_join_all;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::process::NodeProcess;
use crate::cluster::{ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::kinds::disk::{disk_of, unproven};
use crate::fault::kinds::kill::{DeadNodes, kill};
use crate::fault::simulation::{NodeFaults, Outage};
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, PowerLoss, Preparation, ProcessState, Receipt, Targets, mechanisms};

/// The machines of these nodes lose their power, and start again at the end. The last record of a log may be torn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PowerFault(pub Targets);

impl Definition for PowerFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        simulated: Some("power lost on"),
        at_failpoints: true,
        keeps_down: true,
        preparation: Some(Preparation::DiskLayer),
        missing: || doctor::missing(doctor::fuse),
        ..About::new(
            "power",
            "Kill processes and lose all writes that were not fsynced, as in a power failure",
            (150, 60, 40),
        )
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> PowerFault {
        PowerFault(targets)
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        Targets::weighted(2, 2, 2)
    }

    fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
        Some((self.0.exact()?, "was down"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes().to_vec();
        let receipt = cut_power(site.state, &nodes, site.rng).await;
        Injection::partial(DeadNodes(nodes), receipt)
    }

    fn affect_node(&self, node: &mut NodeFaults) {
        node.down = Some(Outage::PowerLoss);
    }
}

/// Kills the processes of these nodes and removes from their disks all data that is not durable.
async fn cut_power(state: &ClusterState, nodes: &[usize], rng: &mut ChaCha8Rng) -> Result<Receipt, FaultError> {
    let fault = format!("power {}", state.joined_names(nodes));
    let seeds: Vec<u64> = nodes.iter().map(|_| rng.next_u64()).collect();

    for node in nodes {
        mechanisms::current().unplug(*node).map_err(|error| FaultError::failed(&fault, error))?;
    }

    let killed = kill(state, nodes).await?;
    let losing = nodes
        .iter()
        .zip(seeds)
        .zip(killed)
        .map(|((node, seed), killed)| lose_unsynced(&state.processes[*node], killed, seed, &fault));

    let lost = try_join_all(losing).await?;
    Ok(Receipt::new(state.names_of(nodes), Evidence::PowerLost(lost)))
}

/// Takes from a dead node the files in its memory, and the changes on its disk that are not durable.
async fn lose_unsynced(
    process: &NodeProcess,
    killed: ProcessState,
    seed: u64,
    fault: &str,
) -> Result<PowerLoss, FaultError> {
    let disk = disk_of(process, fault)?;
    process.launcher.machine.forget().map_err(|error| FaultError::failed(fault, error))?;

    // The disk gets a write that is never synced. Its absence afterwards proves the loss.
    disk.probe().write_unsynced().await.map_err(|seen| unproven(fault, process, &seen))?;
    let loss = disk.lose(seed).await.map_err(|error| FaultError::failed(fault, error))?;
    let seen = disk.probe().check_unsynced_lost().await.map_err(|seen| unproven(fault, process, &seen))?;
    Ok(PowerLoss { process: killed, loss, seen })
}
