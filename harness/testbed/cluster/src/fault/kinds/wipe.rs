//! Wipes: processes are killed, and come back with an empty disk under their old names and addresses.

use async_trait::async_trait;
use grudge_linux::tasks::{join_all, try_join_all};
use grudge_system::System;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::calls::Job;
use crate::fault::definition::{Definition, Harm, Injection, Site};
use crate::fault::kinds::kill::kill;
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, Receipt, Targets};

/// These nodes lose all their files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WipeFault(pub Targets);

impl Definition for WipeFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        must_be_named: true,
        keeps_down: true,
        missing: || doctor::missing(doctor::stops),
        ..About::new("wipe", "Kill processes, and restart them with an empty disk", (110, 70, 70))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> WipeFault {
        WipeFault(targets)
    }

    /// Draws single nodes, since no system keeps data of which all copies are gone.
    fn likely_targets() -> Vec<(u32, Targets)> {
        vec![(1, Targets::Leader), (1, Targets::One)]
    }

    fn harm(&self, _: &System) -> Harm {
        Harm::Lasting
    }

    fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
        Some((self.0.exact()?, "was down"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let jobs: Vec<Job> = hit.nodes().iter().map(|node| site.job("wipe", *node)).collect();
        let wiped = WipedNodes(jobs.clone());
        if let Err(error) = kill(site.state, hit.nodes()).await {
            return Injection::partial(wiped, Err(error));
        }

        // A node may refuse to come back without its data, which is no defect. But if no node remembers it, this is a first
        // start, and it has made all its files itself.
        let can_start_anew = site.cluster.observer.system.as_ref().is_some_and(|system| system.can_start_anew());
        let is_first_start = can_start_anew && hit.nodes().len() == site.state.processes.len();

        for node in hit.nodes().iter().filter(|_| !is_first_start) {
            site.state.processes[*node].excuses().add_damage("its disk was wiped".to_owned());
        }

        let names = site.state.names_of(hit.nodes());
        Injection::pending(wiped, async move {
            Ok(Receipt::new(names, Evidence::Wiped(try_join_all(jobs.iter().map(Job::wipe)).await?)))
        })
    }
}

struct WipedNodes(Vec<Job>);

#[async_trait]
impl ActiveFault for WipedNodes {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let nodes: Vec<usize> = self.0.iter().map(|job| job.node).collect();
        state.faults_mut().reserved.extend(&nodes);

        let names = state.names_of(&nodes);
        Ok(Recovery::pending(async move {
            let started = join_all(self.0.iter().map(|job| job.start_afresh(Vec::new()))).await;
            let started = started.into_iter().collect::<Result<Vec<_>, _>>()?;
            Ok(Receipt::new(names, Evidence::Restarted(started.into_iter().flatten().collect())))
        }))
    }
}
