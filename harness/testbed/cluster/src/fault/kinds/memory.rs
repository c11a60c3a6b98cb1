//! Memory limits: processes can take only a little more memory than they have.
//!
//! The limit is set from outside (`prlimit`, `RLIMIT_DATA`: heap, thread stacks and all other private writable memory).
//! Only the soft limit is changed, so the old one can be restored without privileges. The limit ends with its
//! process, so a restarted node gets it anew.
//!
//! A process that dies meanwhile has not crashed: dying is a legitimate reaction to a failed allocation. It is started
//! again at the end of the fault, as after a kill.

use std::fmt;

use async_trait::async_trait;
use grudge_linux::container::limits::{data_limit, data_size, set_data_limit};
use grudge_system::System;
use nix::unistd::Pid;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Harm, Injection, Site};
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, MemoryUsage, Receipt, Targets};

const KIB: u64 = 1024;
const MIB: u64 = 1024 * KIB;
/// Random headroom in MiB.
const DRAWN_HEADROOM: std::ops::Range<u32> = 1..16;

/// The processes of these nodes get little more memory than they have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MemoryFault {
    /// The nodes.
    pub targets: Targets,
    /// Memory that each process can still take, in MiB.
    pub headroom: u32,
}

impl Definition for MemoryFault {
    const ABOUT: &'static About = &About {
        on_simulated_programs: false,
        on_hosts: true,
        missing: || doctor::missing(doctor::memory),
        ..About::new("memory", "Limit the memory of processes, which may crash them", (60, 150, 90))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> MemoryFault {
        MemoryFault { targets, headroom: rng.random_range(DRAWN_HEADROOM) }
    }

    fn harm(&self, _: &System) -> Harm {
        Harm::WhileActive
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " limited to {} MiB more", self.headroom)
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        // From now on a process may die of its limit, which is no crash.
        site.state.excuse_exits(hit.nodes());

        let mut limited = LimitedNodes { nodes: hit.nodes().to_vec(), limits: Vec::new() };
        let receipt = limited.begin(site.state, self.headroom);
        Injection::partial(limited, receipt)
    }
}

/// The memory limits of an active fault.
struct LimitedNodes {
    nodes: Vec<usize>,
    limits: Vec<MemoryLimit>,
}

/// The memory limit of one process.
#[derive(Clone, Debug)]
struct MemoryLimit {
    node: usize,
    /// The main process of the node at that time.
    main_pid: Pid,
    pid: i32,
    /// The limit in bytes.
    limit: u64,
    /// The limit that it had before any fault.
    before: Option<u64>,
}

impl LimitedNodes {
    /// Limits all processes of a node. `limit_for` turns the present size of a process into its limit.
    fn limit_node(
        &mut self,
        state: &ClusterState,
        node: usize,
        limit_for: &dyn Fn(u64) -> u64,
    ) -> Result<Vec<MemoryUsage>, FaultError> {
        let fault = format!("memory {}", state.joined_names(&self.nodes));
        let mut seen = Vec::new();

        for pid in state.processes[node].pids().map_err(|cause| FaultError::failed(&fault, cause))? {
            match self.limit_process(state, node, pid, limit_for, &fault) {
                Ok(usage) => seen.push(usage),
                // It ran for a moment only, like a health check, or has died of its limit at once.
                Err(_) if is_exiting(pid) => {}
                Err(error) => return Err(error),
            }
        }

        Ok(seen)
    }

    fn limit_process(
        &mut self,
        state: &ClusterState,
        node: usize,
        pid: i32,
        limit_for: &dyn Fn(u64) -> u64,
        fault: &str,
    ) -> Result<MemoryUsage, FaultError> {
        let failed = |cause: String| FaultError::failed(fault, cause);
        let limit = limit_for(data_size(pid).map_err(failed)?);

        // A present limit may be another fault's, or inherited from a process that was limited a moment ago. So the
        // original one is taken from the records, where there are any.
        let records = state.faults().all::<LimitedNodes>().chain([&*self]).flat_map(|fault| &fault.limits);
        let present = data_limit(pid).map_err(failed)?;
        let origin = records.filter(|other| other.node == node).find(|other| present == Some(other.limit));
        let before = origin.map_or(present, |other| other.before);

        // The limit is recorded before it is set, so that it is undone even if setting or reading it fails.
        let limit = MemoryLimit { node, main_pid: state.processes[node].pid(), pid, limit, before };
        let tightest = limit.with_others(state);
        self.limits.push(limit.clone());

        set_data_limit(pid, tightest).map_err(failed)?;
        read_back(state, &limit, tightest).map_err(|seen| FaultError::no_receipt(fault, seen))
    }

    /// Gives each process of the nodes so many MiB more than it has.
    fn begin(&mut self, state: &ClusterState, headroom: u32) -> Result<Receipt, FaultError> {
        let mut seen = Vec::new();
        for node in self.nodes.clone() {
            seen.extend(self.limit_node(state, node, &|used| used + u64::from(headroom) * MIB)?);
        }

        if seen.is_empty() {
            let fault = format!("memory {}", state.joined_names(&self.nodes));
            return Err(FaultError::no_receipt(&fault, "no process is running"));
        }
        Ok(Receipt::new(state.names_of(&self.nodes), Evidence::Memory(seen)))
    }
}

#[async_trait]
impl ActiveFault for LimitedNodes {
    /// Checks that the limits lasted to the end, restores the old ones, and starts nodes again that died of them.
    async fn recover(self: Box<Self>, cluster: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let LimitedNodes { nodes, limits } = *self;
        let fault = format!("memory {}", state.joined_names(&nodes));

        let alive = limits.into_iter().filter(|limit| {
            let process = &state.processes[limit.node];
            process.pid() == limit.main_pid && process.ended().is_none()
        });
        let alive: Vec<MemoryLimit> = alive.collect();
        let lasted = alive.iter().try_for_each(|limit| match read_back(state, limit, limit.with_others(state)) {
            Err(seen) if !is_exiting(limit.pid) => Err(seen),
            _ => Ok(()),
        });

        let mut seen = Vec::new();
        let mut unhealed = None;
        for limit in &alive {
            let left = limit.without(state);
            match set_data_limit(limit.pid, left).and_then(|()| read_back(state, limit, left)) {
                Ok(healed) => seen.push(healed),
                // It may have died of its limit just now, or of another fault.
                Err(_) if is_exiting(limit.pid) => {}
                Err(why) => unhealed = unhealed.or(Some(why)),
            }
        }

        unlimit_children(state, &alive);

        let dead = state.to_be_started(&nodes).await;
        state.end_excuses_after_shutdowns(&cluster.shared(), &nodes);

        let starting = state.restart(&dead).await?;
        for node in dead {
            let process = &state.processes[node];
            let node = process.node.name.clone();
            let pid = process.pid().as_raw();

            // If it has exited again, the wait for its start says so.
            let Ok(limit) = data_limit(pid) else { continue };
            let Ok(used) = data_size(pid) else { continue };
            seen.push(MemoryUsage { node, pid, limit_kib: limit.map(kib), used_kib: kib(used), restarted: true });
        }

        // Errors are reported only now, when every limit is lifted and every node runs again.
        if let Some(why) = unhealed {
            return Err(FaultError::no_receipt(&fault, format!("it could not be healed: {why}")));
        }

        lasted.map_err(|seen| FaultError::not_lasted(&fault, seen))?;
        Ok(Recovery::with_restarts(Receipt::new(state.names_of(&nodes), Evidence::Memory(seen)), starting))
    }

    /// Gives the new processes the largest limit that the node had. Their own size says nothing yet.
    async fn reapply(&mut self, state: &ClusterState, nodes: &[usize]) -> Result<(), FaultError> {
        for node in nodes {
            let earlier = self.limits.iter().filter(|limit| limit.node == *node);
            if let Some(largest) = earlier.map(|limit| limit.limit).max() {
                self.limit_node(state, *node, &|_| largest)?;
            }
        }
        Ok(())
    }
}

/// Removes these limits from processes that have inherited them. Repeats that until it finds none: a process may start
/// another one at any time.
fn unlimit_children(state: &ClusterState, limits: &[MemoryLimit]) {
    loop {
        let mut relieved = false;
        for limit in limits {
            let limited = limit.with_others(state);
            let left = limit.without(state);
            let pids = state.processes[limit.node].pids().unwrap_or_default();
            let new = pids.into_iter().filter(|pid| limits.iter().all(|limit| limit.pid != *pid));

            for pid in new.filter(|pid| limited != left && data_limit(*pid) == Ok(limited)) {
                relieved |= set_data_limit(pid, left).is_ok();
            }
        }

        if !relieved {
            return;
        }
    }
}

/// Returns true if a process is gone, or has given its memory back on the way there.
fn is_exiting(pid: i32) -> bool {
    data_size(pid).is_err()
}

impl MemoryLimit {
    /// Returns the tightest limit of its process, this one included, in bytes.
    fn with_others(&self, state: &ClusterState) -> Option<u64> {
        other_limits(state, self.pid).chain([self]).map(|limit| limit.limit).min()
    }

    /// Returns the limit of its process without this one.
    fn without(&self, state: &ClusterState) -> Option<u64> {
        other_limits(state, self.pid).map(|limit| limit.limit).min().or(self.before)
    }
}

/// Returns the limits that active faults give to a process.
fn other_limits(state: &ClusterState, pid: i32) -> impl Iterator<Item = &MemoryLimit> {
    state.faults().all::<LimitedNodes>().flat_map(|nodes| &nodes.limits).filter(move |limit| limit.pid == pid)
}

/// Reads the limit of a process back; the error says what it is instead of the wanted one.
fn read_back(state: &ClusterState, limit: &MemoryLimit, wanted: Option<u64>) -> Result<MemoryUsage, String> {
    let node = state.processes[limit.node].node.name.clone();
    let seen = data_limit(limit.pid)?;
    let used = data_size(limit.pid)?;
    let words = |limit: Option<u64>| limit.map_or_else(|| "none".to_owned(), |limit| format!("{} KiB", kib(limit)));
    if seen != wanted {
        return Err(format!("the memory limit of {node} is {} instead of {}", words(seen), words(wanted)));
    }

    Ok(MemoryUsage { node, pid: limit.pid, limit_kib: seen.map(kib), used_kib: kib(used), restarted: false })
}

fn kib(bytes: u64) -> u64 {
    bytes / KIB
}
