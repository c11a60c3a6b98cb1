//! Preemption: the threads of a simulated program run by random priorities, and now and then one falls behind the others.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use grudge_console::names::counted;
use grudge_linux::simulation::{self, Request};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::cluster::{Cluster, ClusterState};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, OtherFaults, Site};
use crate::fault::mechanisms::world::receipt;
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{FaultError, Receipt, Targets};

const FAULT: &str = "preempt";

/// The interval between two looks for the first preemption.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The threads of these nodes are scheduled against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PreemptFault(pub Targets);

impl Definition for PreemptFault {
    const ABOUT: &'static About = &About {
        on_processes: false,
        may_wait_in_vain: true,
        must_be_named: true,
        ..About::new(FAULT, "Let threads overtake each other", (90, 190, 205))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> PreemptFault {
        PreemptFault(targets)
    }

    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        let node = active.hit_already(PreemptFault::ABOUT, hit)?;
        Some(format!("the threads of {node} are already preempted"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes().to_vec();
        let preempted = PreemptedNodes { names: site.state.names_of(&nodes), nodes, total: Arc::default() };

        let begin = |node: &usize| simulation::tell(&Request::Preempt(*node, Some(site.rng.random())));
        match preempted.nodes.iter().try_for_each(begin) {
            Ok(()) => Injection::pending(preempted.clone(), preempted.first_preemption()),
            Err(error) => Injection::partial(preempted, Err(failed(error))),
        }
    }
}

#[derive(Clone)]
struct PreemptedNodes {
    nodes: Vec<usize>,
    names: Vec<String>,
    /// The number of all preemptions, once the fault has ended.
    total: Arc<OnceLock<u64>>,
}

impl PreemptedNodes {
    fn preemptions(&self) -> Result<u64, FaultError> {
        match self.total.get() {
            Some(total) => Ok(*total),
            None => {
                self.nodes.iter().map(|node| simulation::ask::<u64>(&Request::Preemptions(*node)).map_err(failed)).sum()
            }
        }
    }

    async fn first_preemption(self) -> Result<Receipt, FaultError> {
        while self.preemptions()? == 0 {
            if self.total.get().is_some() {
                let names = self.names.join("+");
                return Err(FaultError::Inapplicable(format!("{names} has made too few calls to be preempted")));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(receipt("preempted a thread on", self.names))
    }
}

#[async_trait]
impl ActiveFault for PreemptedNodes {
    fn may_end_unmeasured(&self) -> bool {
        true
    }

    async fn recover(self: Box<Self>, _: &Cluster, _: &mut ClusterState) -> Result<Recovery, FaultError> {
        let preemptions = self.preemptions()?;
        self.total.get_or_init(|| preemptions);

        self.nodes.iter().try_for_each(|node| simulation::tell(&Request::Preempt(*node, None))).map_err(failed)?;
        Ok(receipt(&format!("ended after {} on", counted(preemptions, "preemption")), self.names).into())
    }
}

fn failed(error: io::Error) -> FaultError {
    FaultError::failed(FAULT, error)
}
