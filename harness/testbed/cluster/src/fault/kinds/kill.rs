//! Kills: processes die by SIGKILL, and are later started again on the data that their disks hold.

use async_trait::async_trait;
use grudge_linux::tasks::try_join_all;
use nix::sys::signal::Signal;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::processes::{await_death, release, send};
use crate::fault::recovery::Recovery;
use crate::fault::simulation::{NodeFaults, Outage};
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, ProcessState, Receipt, Targets};

/// All processes of these nodes get SIGKILL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KillFault(pub Targets);

impl Definition for KillFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        simulated: Some("killed"),
        by_default: true,
        at_failpoints: true,
        keeps_down: true,
        missing: || doctor::missing(doctor::stops),
        ..About::new("kill", "Kill processes (SIGKILL), and restart them later", (214, 72, 92))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> KillFault {
        KillFault(targets)
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        Targets::weighted(2, 2, 2)
    }

    fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
        Some((self.0.exact()?, "was down"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes();
        let killed = kill(site.state, nodes).await;
        let receipt = killed.map(|killed| Receipt::new(site.state.names_of(nodes), Evidence::Killed(killed)));
        Injection::partial(DeadNodes(nodes.to_vec()), receipt)
    }

    fn affect_node(&self, node: &mut NodeFaults) {
        node.down = Some(Outage::Kill);
    }
}

/// Nodes that a fault has killed and that start again at its end.
pub(crate) struct DeadNodes(pub(crate) Vec<usize>);

#[async_trait]
impl ActiveFault for DeadNodes {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let down = state.to_be_started(&self.0).await;
        start_again(state, &down).await
    }
}

/// Kills the processes of these nodes.
pub(crate) async fn kill(state: &ClusterState, nodes: &[usize]) -> Result<Vec<ProcessState>, FaultError> {
    let fault = format!("kill {}", state.joined_names(nodes));

    // All nodes are signalled first, so that they die at nearly the same moment.
    for node in nodes {
        send(&state.processes[*node], Signal::SIGKILL, &fault)?;
    }

    for node in nodes {
        release(&state.processes[*node], &fault).await?;
    }

    try_join_all(nodes.iter().map(|node| await_death(&state.processes[*node], &fault))).await
}

/// Starts nodes again on the data that their disks hold.
pub(crate) async fn start_again(state: &mut ClusterState, nodes: &[usize]) -> Result<Recovery, FaultError> {
    let starting = state.restart(nodes).await?;
    let receipt = Receipt::new(state.names_of(nodes), Evidence::Restarted(Vec::new()));
    Ok(Recovery::with_restarts(receipt, starting))
}
