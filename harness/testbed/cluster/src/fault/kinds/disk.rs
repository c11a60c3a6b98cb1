//! Disk faults, made by the file system that lies below each node's files ([`grudge_linux::disk`]).

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use grudge_linux::disk::{DATA, DefectEnd, Disk, DiskDefect, DiskDefects, DiskProbe, Flip};
use grudge_linux::tasks::{join_all, try_join_all};
#[cfg(feature = "schema")]
use grudge_store::schema;
use grudge_system::System;
use rand::{Rng, RngExt};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::process::NodeProcess;
use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::{About, BackendKind};
use crate::fault::active::{ActiveFault, Check};
use crate::fault::definition::{Definition, Harm, Injection, MAX_DELAY, Site, weighted};
use crate::fault::recovery::Recovery;
use crate::fault::simulation::NodeFaults;
use crate::fault::targets::Resolved;
use crate::fault::{DiskCheck, Evidence, FaultError, FlippedBit, Preparation, Receipt, Targets};

/// Random delay of an fsync, in milliseconds.
const DRAWN_DELAY: std::ops::Range<u64> = 10..500;

/// The disks of these nodes are slow, full or broken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DiskFault {
    /// The nodes.
    pub targets: Targets,
    /// The defect.
    #[cfg_attr(feature = "schema", schemars(with = "schema::DiskTrouble"))]
    pub trouble: DiskDefect,
}

impl Definition for DiskFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        simulated: Some("disk fault on"),
        preparation: Some(Preparation::DiskLayer),
        missing: || doctor::missing(doctor::fuse),
        ..About::new(
            "disk",
            "Make disks slow or full, fail reads, fsyncs or writes, or flip bits (the last two not for state machines)",
            (205, 133, 63),
        )
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> DiskFault {
        let slow = DiskDefect::Slow(Duration::from_millis(rng.random_range(DRAWN_DELAY)));
        let trouble = weighted(&[(3, slow), (1, DiskDefect::Full), (1, DiskDefect::ReadError)], rng);
        DiskFault { targets, trouble }
    }

    fn check(&self) -> Result<(), &'static str> {
        match self.trouble {
            DiskDefect::Slow(by) if by.is_zero() || by > MAX_DELAY => Err("`slow` must be more than 0 and at most 1m"),
            _ => Ok(()),
        }
    }

    fn check_backend(&self, backend: BackendKind) -> Result<(), String> {
        let real_only = match self.trouble {
            DiskDefect::WriteError => "a write error",
            DiskDefect::Flip => "a flipped bit",
            DiskDefect::Slow(_) | DiskDefect::Full | DiskDefect::ReadError | DiskDefect::FsyncError => return Ok(()),
        };

        match backend {
            BackendKind::Simulation => Err(format!("{real_only} {}", backend.lacks_it())),
            BackendKind::Processes | BackendKind::Hosts | BackendKind::Programs => Ok(()),
        }
    }

    fn harm(&self, _: &System) -> Harm {
        match self.trouble {
            DiskDefect::Slow(_) => Harm::None,
            DiskDefect::Flip => Harm::Lasting,
            _ => Harm::WhileActive,
        }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " {}", self.trouble)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes().to_vec();
        if self.trouble == DiskDefect::Flip {
            let flipped = flip(site.state, &nodes, site.rng).await;
            return Injection::whole(flipped.map(|receipt| (FlippedBits(nodes), receipt)));
        }

        let broken = BrokenDisks { nodes, trouble: self.trouble, end: DefectEnd::default() };

        if let Err(error) = broken.begin(site.state).await {
            return Injection::partial(broken, Err(error));
        }

        let measurement = broken.measure(site.state);
        Injection::pending(broken, measurement)
    }

    fn affect_node(&self, node: &mut NodeFaults) {
        node.disk = node.disk.and(self.trouble);
    }
}

/// The disks that an active fault breaks.
struct BrokenDisks {
    nodes: Vec<usize>,
    trouble: DiskDefect,
    end: DefectEnd,
}

impl BrokenDisks {
    /// Returns a probe for each of its disks, with the name of the node.
    fn probes(&self, state: &ClusterState) -> Vec<(String, DiskProbe)> {
        let probe = |node: &usize| {
            let process = &state.processes[*node];
            Some((process.node.name.clone(), process.disk.as_ref()?.probe()))
        };
        self.nodes.iter().filter_map(probe).collect()
    }

    /// Checks that each disk shows the defect. That takes one slow fsync, or until the fault ends.
    fn measure(&self, state: &ClusterState) -> impl Future<Output = Result<Receipt, FaultError>> + use<> {
        let names = state.names_of(&self.nodes);
        let checks = self.probes(state).into_iter().map(|(node, disk)| {
            let fault = self.describe(state);
            let seen = disk.check_defect(self.trouble, self.end.clone());
            async move {
                let seen = seen.await.map_err(|seen| FaultError::no_receipt(&fault, format!("{node}: {seen}")))?;
                Ok::<_, FaultError>(DiskCheck { node, seen, restarted: false })
            }
        });

        let checks: Vec<_> = checks.collect();
        async move { Ok(Receipt::new(names, Evidence::Disks(try_join_all(checks).await?))) }
    }

    fn describe(&self, state: &ClusterState) -> String {
        format!("disk {} {}", state.joined_names(&self.nodes), self.trouble)
    }

    /// Breaks the disks of these nodes, beside the defects that they have already.
    async fn begin(&self, state: &ClusterState) -> Result<(), FaultError> {
        let fault = self.describe(state);

        // From now on a process may die of it.
        if self.trouble.can_kill() {
            state.excuse_exits(&self.nodes);
        }

        let broken = self.nodes.iter().map(|node| {
            let fault = &fault;
            async move {
                let disk = disk_of(&state.processes[*node], fault)?;
                let all = other_troubles(state, *node).and(self.trouble);
                disk.trouble(all).await.map_err(|error| FaultError::failed(fault, error))
            }
        });
        try_join_all(broken).await.map(drop)
    }
}

#[async_trait]
impl ActiveFault for BrokenDisks {
    /// Repairs the disks, and starts nodes again that died of them.
    async fn recover(self: Box<Self>, cluster: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let fault = self.describe(state);
        let nodes = &self.nodes;
        self.end.announce();
        let ended = join_all(nodes.iter().map(|node| repair(state, *node, &fault))).await;

        // Exits are tolerated until the dead nodes are known. They are started again even if a repair was not proven.
        let dead = state.to_be_started(nodes).await;
        if self.trouble.can_kill() {
            state.end_excuses_after_shutdowns(&cluster.shared(), nodes);
        }

        let starting = state.restart(&dead).await?;

        let mut seen = ended.into_iter().collect::<Result<Vec<DiskCheck>, FaultError>>()?;
        for seen in &mut seen {
            seen.restarted = dead.iter().any(|node| state.processes[*node].node.name == seen.node);
        }

        Ok(Recovery::with_restarts(Receipt::new(state.names_of(nodes), Evidence::Disks(seen)), starting))
    }

    fn may_end_unmeasured(&self) -> bool {
        matches!(self.trouble, DiskDefect::Slow(_))
    }

    fn check_lasted(&self, _: &Cluster, state: &ClusterState) -> Option<Check> {
        let checks = self.probes(state).into_iter().map(|(node, disk)| {
            let fault = self.describe(state);
            let glimpse = disk.glimpse_defect(self.trouble, self.end.clone());
            async move { glimpse.await.map_err(|seen| FaultError::not_lasted(&fault, format!("on {node} {seen}"))) }
        });

        let checks: Vec<_> = checks.collect();
        Some(async move { try_join_all(checks).await.map(drop) }.boxed())
    }
}

/// Leaves a node's disk with the defects of the remaining faults only, and checks it if there are none.
async fn repair(state: &ClusterState, node: usize, fault: &str) -> Result<DiskCheck, FaultError> {
    let healing = format!("end of {fault}");
    let process = &state.processes[node];
    let disk = disk_of(process, fault)?;

    // This fault is no longer listed as active, so its own defect is not among these.
    let remaining = other_troubles(state, node);
    disk.trouble(remaining).await.map_err(|error| FaultError::failed(&healing, error))?;

    let seen = match remaining == DiskDefects::default() {
        true => disk.probe().is_well().await.map_err(|seen| unproven(&healing, process, &seen))?,
        false => "another disk fault remains".to_owned(),
    };
    Ok(DiskCheck { node: process.node.name.clone(), seen, restarted: false })
}

/// Nodes with a flipped bit, which stays flipped.
struct FlippedBits(Vec<usize>);

#[async_trait]
impl ActiveFault for FlippedBits {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        Ok(Receipt::new(state.names_of(&self.0), Evidence::Flipped(Vec::new())).into())
    }
}

/// Flips a bit on each of these disks.
async fn flip(state: &ClusterState, nodes: &[usize], rng: &mut ChaCha8Rng) -> Result<Receipt, FaultError> {
    let fault = format!("disk {} flip", state.joined_names(nodes));
    let mut flipped = Vec::new();
    for node in nodes {
        let process = &state.processes[*node];
        let disk = disk_of(process, &fault)?;
        let name = &process.node.name;
        let Some(flip) = disk.flip(rng.next_u64()).await.map_err(|error| FaultError::failed(&fault, error))? else {
            // Once a bit was flipped on another node, the fault has had an effect and cannot be refused any more.
            if flipped.is_empty() {
                return Err(FaultError::Inapplicable(format!("{name} has no closed file whose bit could be flipped")));
            }
            continue;
        };

        let on_disk = flip.file.clone();
        let flip = Flip { file: on_disk.strip_prefix(DATA).unwrap_or(&on_disk).to_owned(), ..flip };
        process.excuses().add_damage(format!("a bit of its file {} was flipped", flip.file.display()));

        // The byte is read back through the file system, as the node would see it.
        let wanted = flip.before ^ (1 << flip.bit);
        let no_receipt = |seen: String| unproven(&fault, process, &seen);
        let now = disk.probe().byte(&on_disk, flip.offset).await.map_err(no_receipt)?;
        if now != wanted {
            let file = flip.file.display();
            return Err(no_receipt(format!("byte {} of {file} is {now:#04x} instead of {wanted:#04x}", flip.offset)));
        }

        flipped.push(FlippedBit { node: name.clone(), flip, now });
    }

    Ok(Receipt::new(state.names_of(nodes), Evidence::Flipped(flipped)))
}

pub(crate) fn unproven(fault: &str, process: &NodeProcess, seen: &str) -> FaultError {
    FaultError::no_receipt(fault, format!("{}: {seen}", process.node.name))
}

pub(crate) fn disk_of<'a>(process: &'a NodeProcess, fault: &str) -> Result<&'a Disk, FaultError> {
    let without = || format!("{} was started without the filesystem for disk faults", process.node.name);
    process.disk.as_ref().ok_or_else(|| FaultError::failed(fault, without()))
}

/// Returns the defects that active faults give to a node's disk.
fn other_troubles(state: &ClusterState, node: usize) -> DiskDefects {
    let broken = state.faults().all::<BrokenDisks>().filter(|broken| broken.nodes.contains(&node));
    broken.fold(DiskDefects::default(), |troubles, broken| troubles.and(broken.trouble))
}
