//! Resets: the connections between nodes are destroyed at one moment; new ones can be made.

use async_trait::async_trait;
use grudge_system::System;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, Receipt, Targets, mechanisms};

/// The connections of these nodes with other nodes are reset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ResetFault(pub Targets);

impl Definition for ResetFault {
    const ABOUT: &'static About = &About {
        missing: || doctor::missing(doctor::resets),
        ..About::new("reset", "Reset TCP connections between nodes", (0, 160, 160))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> ResetFault {
        ResetFault(targets)
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        system.check_uses_packets()
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes().to_vec();
        let reset = reset(site.state, &nodes).await;
        Injection::whole(reset.map(|receipt| (ResetNodes(nodes), receipt)))
    }
}

async fn reset(state: &ClusterState, nodes: &[usize]) -> Result<Receipt, FaultError> {
    let names = state.joined_names(nodes);
    let fault = format!("reset of {names}");
    let resets = mechanisms::current().reset_nodes(state, nodes, &fault).await?;

    if resets.destroyed.is_empty() {
        return Err(FaultError::Inapplicable(format!("{names} has no connection to another node")));
    }
    if !resets.left.is_empty() {
        return Err(FaultError::no_receipt(&fault, format!("connections still open: {}", resets.left.join(", "))));
    }

    Ok(Receipt::new(state.names_of(nodes), Evidence::Reset(resets.destroyed)))
}

/// Nodes whose connections were reset. Nothing remains to be undone.
struct ResetNodes(Vec<usize>);

#[async_trait]
impl ActiveFault for ResetNodes {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        Ok(Receipt::new(state.names_of(&self.0), Evidence::Reset(Vec::new())).into())
    }
}
