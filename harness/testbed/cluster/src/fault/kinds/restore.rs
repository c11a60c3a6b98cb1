//! Restores: the whole cluster is replaced by a new one that begins with a backup, while the clients live on.
//!
//! An old backup loses acknowledged writes by design, and no workload could be judged. So this one is taken when nothing
//! can be committed any more: at the last leader, once it has noticed that all others are down.

use std::sync::Arc;

use grudge_clients::{Connect, Role};
use grudge_linux::tasks::try_join_all;
use grudge_system::{BackupProcedure, System};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::launch::Launcher;
use crate::cluster::{doctor, roles};
use crate::fault::about::About;
use crate::fault::calls::{Job, WhileDown};
use crate::fault::definition::{Definition, Injection, OtherFaults, Site};
use crate::fault::kinds::kill::{DeadNodes, kill};
use crate::fault::simulation::{NodeFaults, Outage};
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, Receipt, Targets};

/// All nodes lose their disks, and start from a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RestoreFault(pub Targets);

impl Definition for RestoreFault {
    const ABOUT: &'static About = &About {
        must_be_named: true,
        keeps_down: true,
        is_exclusive: true,
        on_simulated_programs: false,
        simulated: Some("restored"),
        missing: || doctor::missing(doctor::stops),
        ..About::new(
            "restore",
            "Take a backup, and start all nodes from it on empty disks, if the system has backups",
            (90, 60, 130),
        )
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    /// Hits all nodes, whichever a plan has aimed at.
    fn draw(_: Targets, _: &mut ChaCha8Rng) -> RestoreFault {
        RestoreFault(Targets::All)
    }

    fn likely_targets() -> Vec<(u32, Targets)> {
        vec![(1, Targets::All)]
    }

    fn simpler(&self) -> Vec<RestoreFault> {
        Vec::from_iter((self.0 != Targets::All).then_some(RestoreFault(Targets::All)))
    }

    fn needs_two_nodes(&self) -> bool {
        true
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        system
            .backup
            .as_ref()
            .map(drop)
            .ok_or_else(|| "its file has no `[backup]`, which says how it is restored".to_owned())
    }

    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        (hit.nodes().len() < active.names.len()).then(|| "a restore needs all nodes, and all must run".to_owned())
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        if !site.state.faults().reserved.is_empty() {
            return Injection::refused("a node is still coming back from another fault");
        }

        let part = |node: &usize| {
            let procedure = site.state.processes[*node].launcher.start.backup.clone()?;
            Some(Part { job: site.job("restore", *node), procedure })
        };
        let Some(parts) = hit.nodes().iter().map(part).collect() else {
            return Injection::refused("the system has no `[backup]`");
        };

        let restore = Restore { parts, connect: Arc::clone(&site.cluster.observer.connect) };
        Injection::deferred(DeadNodes(hit.nodes().to_vec()), restore.perform(site.state.names_of(hit.nodes())))
    }

    fn affect_node(&self, node: &mut NodeFaults) {
        node.down = Some(Outage::Kill);
    }
}

/// The restore of one node.
struct Part {
    job: Job,
    procedure: BackupProcedure,
}

struct Restore {
    parts: Vec<Part>,
    connect: Arc<dyn Connect>,
}

impl Restore {
    async fn perform(self, names: Vec<String>) -> Result<Receipt, FaultError> {
        let Part { job, procedure } = self.leave_only_leader().await?;
        job.on_disk(Launcher::remove_backup).await?;
        job.call("save", &procedure.save, WhileDown::Wait).await?;
        let backup = Arc::new(job.on_disk(Launcher::fetch_backup).await?);

        // Nodes that are not restored to the end would seem to have lost data, so they stay down after a failure.
        job.cluster.lock().await?.faults_mut().reserved.extend(self.parts.iter().map(|part| part.job.node));
        let wiped = try_join_all(self.parts.iter().map(|part| part.job.wipe())).await?;

        for Part { job, procedure } in &self.parts {
            let backup = Arc::clone(&backup);
            job.install().await?;
            job.on_disk(move |launcher| launcher.place_backup(&backup)).await?;

            if let Some(call) = &procedure.restore {
                job.call("restore", call, WhileDown::Call).await?;
            }
            job.on_disk(Launcher::sync_data).await?;
            job.cluster.lock().await?.processes[job.node].set_arguments(procedure.arguments.clone());
        }

        job.cluster.lock().await?.faults_mut().reserved.clear();
        Ok(Receipt::new(names, Evidence::Wiped(wiped)))
    }

    /// Kills all nodes but one that has all acknowledged writes, and waits until it acknowledges no more.
    async fn leave_only_leader(&self) -> Result<&Part, FaultError> {
        let first = &self.parts[0].job;
        let leader = first.retry("the wait for one leader", |_| self.ready_leader()).await?;

        let others = Vec::from_iter(self.parts.iter().map(|part| part.job.node).filter(|it| *it != leader.job.node));
        kill(&*first.cluster.lock().await?, &others).await?;

        let has_stepped_down = |_| async {
            if self.role(leader).await? == Role::Leader { Err("it still leads".to_owned()) } else { Ok(()) }
        };
        leader.job.retry("the wait for the leader to miss its majority", has_stepped_down).await?;
        Ok(leader)
    }

    async fn ready_leader(&self) -> Result<&Part, String> {
        let leader = self.sole_leader().await?;
        if let Some(call) = &leader.procedure.ready {
            leader.job.call("ready", call, WhileDown::Wait).await.map_err(|error| error.to_string())?;
        }

        let still_leads = self.sole_leader().await?.job.node == leader.job.node;
        if still_leads { Ok(leader) } else { Err("the leader has changed".to_owned()) }
    }

    async fn sole_leader(&self) -> Result<&Part, String> {
        let roles = try_join_all(self.parts.iter().map(|part| self.role(part))).await?;
        match Vec::from_iter(self.parts.iter().zip(roles).filter(|(_, role)| *role != Role::Follower))[..] {
            [(leader, Role::Leader)] => Ok(leader),
            _ => Err("not all nodes follow one leader".to_owned()),
        }
    }

    async fn role(&self, part: &Part) -> Result<Role, String> {
        let node = part.job.cluster.lock().await?.processes[part.job.node].node.clone();
        roles::roles(&[&node], self.connect.as_ref()).await.remove(0)
    }
}
