//! Upgrades and downgrades: one node after the other shuts down and starts in another release of the system.
//!
//! A node keeps its new release when the fault ends, since many systems cannot go back.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use grudge_clients::{Connect, Role};
use grudge_system::{NodeCall, System, Version};
use nix::sys::signal::Signal;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::process::NodeProcess;
use crate::cluster::start::ReleaseAge;
use crate::cluster::{Cluster, ClusterState, roles};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::calls::{Called, Job, WhileDown};
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::recovery::{Recovery, accepting_in_time};
use crate::fault::shutdown::DEFAULT_GRACE;
use crate::fault::targets::Resolved;
use crate::fault::{ChangedVersion, Evidence, FaultError, Receipt, Targets};

/// These nodes move to the next newer release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UpgradeFault(pub Targets);

/// These nodes move to the next older release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DowngradeFault(pub Targets);

impl Definition for UpgradeFault {
    const ABOUT: &'static About = &About {
        must_be_named: true,
        ..About::new("upgrade", "Restart nodes one by one in a newer release", (40, 160, 60))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> UpgradeFault {
        UpgradeFault(targets)
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        has_other_release(system)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        change(Direction::Up, hit.nodes(), site)
    }
}

impl Definition for DowngradeFault {
    const ABOUT: &'static About = &About {
        must_be_named: true,
        ..About::new("downgrade", "Restart nodes one by one in an older release", (130, 160, 40))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> DowngradeFault {
        DowngradeFault(targets)
    }

    fn check_system(&self, system: &System) -> Result<(), String> {
        has_other_release(system)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        change(Direction::Down, hit.nodes(), site)
    }
}

/// Checks that a system has a second release. Either of them serves both faults, since one undoes the other.
fn has_other_release(system: &System) -> Result<(), String> {
    match system.upgrade.is_some() || system.downgrade.is_some() {
        true => Ok(()),
        false => Err("its file has neither `[upgrade]` nor `[downgrade]`, which describe other releases".to_owned()),
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Up,
    Down,
}

impl Direction {
    /// Returns the release to which a node would move.
    fn next(self, process: &NodeProcess) -> Option<ReleaseAge> {
        let mut all = process.launcher.start.programs.keys().copied();
        match self {
            Direction::Up => all.find(|release| *release > process.release()),
            Direction::Down => all.rfind(|release| *release < process.release()),
        }
    }
}

/// Begins to move those of these nodes that have a further release.
fn change(direction: Direction, nodes: &[usize], site: &mut Site<'_>) -> Injection {
    // A series that has not reached a node yet would move it a second time.
    if site.state.faults().all::<ChangingNodes>().any(|series| !series.is_over()) {
        return Injection::refused("nodes are still being moved to another release");
    }

    let (fault, last) = match direction {
        Direction::Up => ("upgrade", "newest"),
        Direction::Down => ("downgrade", "oldest"),
    };
    let planned = nodes.iter().filter_map(|node| {
        let process = &site.state.processes[*node];
        let version = process.launcher.start.running_version.clone()?;
        let connect = Arc::clone(&site.cluster.observer.connect);
        let release = direction.next(process)?;
        let wanted = process.launcher.start.programs[&release].version.clone();
        Some(Move { job: site.job(fault, *node), release, wanted, version, connect })
    });

    let moves: Arc<[Move]> = planned.collect();
    if moves.is_empty() {
        return Injection::refused(format!("the {last} release runs on {} already", site.state.joined_names(nodes)));
    }

    let names = site.state.names_of(&moves.iter().map(|planned| planned.job.node).collect::<Vec<_>>());
    let series = ChangingNodes { names: names.clone(), moves: Arc::downgrade(&moves) };
    Injection::deferred(series, async move {
        let mut versions = Vec::new();
        for planned in moves.iter() {
            versions.push(planned.perform().await?);
        }
        Ok(Receipt::new(names, Evidence::Versions(versions)))
    })
}

/// The move of one node to another release.
struct Move {
    job: Job,
    release: ReleaseAge,
    /// The name of that release, if it has one.
    wanted: Option<Version>,
    /// The call by which the node tells its version.
    version: NodeCall,
    connect: Arc<dyn Connect>,
}

impl Move {
    async fn perform(&self) -> Result<ChangedVersion, FaultError> {
        let Job { cluster, node, fault, .. } = &self.job;
        let before = self.ask_version().await?;
        self.job.retry("its shutdown", |_| self.reserve()).await?;
        let exit = self.job.shut_down(Signal::SIGTERM, DEFAULT_GRACE).await;

        let mut state = cluster.lock().await?;
        state.faults_mut().reserved.remove(node);
        let name = exit?.node;
        state.processes[*node].set_release(self.release);
        // A fault that has killed it during its shutdown starts it when that ends.
        let idle = state.to_be_started(&[*node]).await;
        let started = state.restart(&idle).await?;
        drop(state);

        // The next node goes down only when this one serves again.
        for started in &started {
            accepting_in_time(started, cluster).await?;
        }
        self.job.retry("the request for its role", |_| self.serves()).await?;

        match self.ask_version().await? {
            after if after == before => Err(FaultError::no_receipt(fault, format!("it still reports `{after}`"))),
            after if self.wanted.as_ref().is_some_and(|wanted| wanted.is_denied_by(&after)) => {
                Err(FaultError::no_receipt(
                    fault,
                    format!("it reports `{after}`, which is not the release that was asked for"),
                ))
            }
            after => Ok(ChangedVersion { node: name, before, after }),
        }
    }

    async fn ask_version(&self) -> Result<String, FaultError> {
        match self.job.call("running-version", &self.version, WhileDown::Wait).await? {
            Called::Answered(version) => Ok(version),
            Called::Exited => unreachable!("the call waits for a node that is down"),
        }
    }

    /// Keeps other faults from the node, unless one has paused or ended it.
    async fn reserve(&self) -> Result<(), String> {
        let mut state = self.job.cluster.lock().await?;
        if !state.processes[self.job.node].is_running() {
            return Err("it is not running".to_owned());
        }

        state.reserve(self.job.node);
        Ok(())
    }

    async fn serves(&self) -> Result<(), String> {
        let state = self.job.cluster.lock().await?;
        let node = state.processes[self.job.node].node.clone();
        drop(state);

        match roles::roles(&[&node], self.connect.as_ref()).await.remove(0)? {
            Role::Looking => Err("it has no leader".to_owned()),
            Role::Leader | Role::Follower | Role::Equal => Ok(()),
        }
    }
}

/// A series of moves. Its end waits until all are made, and leaves nothing to undo.
struct ChangingNodes {
    names: Vec<String>,
    /// The moves, for as long as they are being made.
    moves: Weak<[Move]>,
}

impl ChangingNodes {
    fn is_over(&self) -> bool {
        self.moves.strong_count() == 0
    }
}

#[async_trait]
impl ActiveFault for ChangingNodes {
    async fn recover(self: Box<Self>, _: &Cluster, _: &mut ClusterState) -> Result<Recovery, FaultError> {
        Ok(Receipt::new(self.names, Evidence::Versions(Vec::new())).into())
    }

    fn delays_restarts(&self) -> bool {
        false
    }
}
