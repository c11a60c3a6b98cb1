//! Pauses: processes are stopped, and later resumed.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use grudge_linux::container::threads;
use grudge_linux::kernel::procfs::process::ProcState;
use grudge_linux::tasks::{join_all, try_join_all};
use nix::sys::signal::Signal;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::cluster::process::NodeProcess;
use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::processes::{SIGNAL_TIMEOUT, Wanted, look_at, send, unless_ended, until_all};
use crate::fault::recovery::Recovery;
use crate::fault::simulation::NodeFaults;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, ProcessState, Receipt, Targets};

/// Interval between two looks at threads that should be stopped.
const LOOK_INTERVAL: Duration = Duration::from_millis(1);
/// Number of looks at a sleeping thread that show that it was resumed. One on its way to a stop may seem to sleep for a
/// moment.
const LOOKS_AT_SLEEPER: usize = 50;

/// All processes of these nodes get SIGSTOP, and SIGCONT at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PauseFault(pub Targets);

impl Definition for PauseFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        simulated: Some("stopped"),
        by_default: true,
        at_failpoints: true,
        missing: || doctor::missing(doctor::stops),
        ..About::new("pause", "Stop processes for a while (SIGSTOP, SIGCONT)", (76, 132, 224))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> PauseFault {
        PauseFault(targets)
    }

    fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
        Some((self.0.exact()?, "was paused"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes().to_vec();
        let paused = pause(site.state, &nodes).await;
        Injection::whole(paused.map(|receipt| (PausedNodes(nodes), receipt)))
    }

    fn affect_node(&self, node: &mut NodeFaults) {
        node.paused = true;
    }
}

struct PausedNodes(Vec<usize>);

#[async_trait]
impl ActiveFault for PausedNodes {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        resume(state, &self.0).await.map(Recovery::from)
    }
}

async fn pause(state: &ClusterState, nodes: &[usize]) -> Result<Receipt, FaultError> {
    let fault = format!("pause {}", state.joined_names(nodes));
    match stop_all(state, nodes, &fault).await {
        Ok(processes) => Ok(Receipt::new(state.names_of(nodes), Evidence::Stopped(processes))),
        Err(error) => {
            // The pause is not recorded as active, so nothing else would resume the nodes that were stopped.
            for node in nodes {
                state.processes[*node].set_paused(false);
                if let Err(again) = state.processes[*node].signal(Signal::SIGCONT) {
                    tracing::debug!("{again}");
                }
            }

            Err(error)
        }
    }
}

async fn stop_all(state: &ClusterState, nodes: &[usize], fault: &str) -> Result<Vec<ProcessState>, FaultError> {
    let processes = || nodes.iter().map(|node| &state.processes[*node]);
    for process in processes() {
        process.set_paused(true);
        unless_ended(process, send(process, Signal::SIGSTOP, fault))?;
    }

    let stopped = until_all_nodes(state, nodes, fault, Wanted::AllStopped).await?;
    if stopped.is_empty() {
        return Err(FaultError::Inapplicable(format!("no process of {} is running", state.joined_names(nodes))));
    }
    Ok(stopped)
}

/// Checks that these nodes were stopped to the end, and resumes them.
async fn resume(state: &ClusterState, nodes: &[usize]) -> Result<Receipt, FaultError> {
    let fault = format!("pause {}", state.joined_names(nodes));
    let healing = format!("end of {fault}");
    let processes = || nodes.iter().map(|node| &state.processes[*node]);
    let lasted = join_all(processes().map(check_still_stopped)).await;

    // Every node gets the signal before any error is returned, so that none stays stopped.
    let mut sent = Ok(None);
    for process in processes() {
        process.set_paused(false);
        sent = sent.and(unless_ended(process, send(process, Signal::SIGCONT, &healing)));
    }
    sent?;

    let running = until_all_nodes(state, nodes, &healing, Wanted::NoneStopped).await?;
    for seen in lasted {
        seen.map_err(|seen| FaultError::not_lasted(&fault, seen))?;
    }
    Ok(Receipt::new(state.names_of(nodes), Evidence::Running(running)))
}

/// Waits until all threads of these nodes are in the wanted state. Leaves out the nodes that end.
async fn until_all_nodes(
    state: &ClusterState,
    nodes: &[usize],
    fault: &str,
    wanted: Wanted,
) -> Result<Vec<ProcessState>, FaultError> {
    let processes = nodes.iter().map(|node| &state.processes[*node]);
    let seen = processes.map(|process| async move { unless_ended(process, until_all(process, fault, wanted).await) });
    Ok(try_join_all(seen).await?.into_iter().flatten().collect())
}

/// Checks that nobody has resumed a node. A thread that its tracer has just let go, or that is being killed, is shown
/// as running until it gets a processor, so it is waited for.
async fn check_still_stopped(process: &NodeProcess) -> Result<(), String> {
    let deadline = Instant::now() + SIGNAL_TIMEOUT;
    let mut looks_at_sleeper = 0;

    while process.ended().is_none() && !process.was_killed() {
        let pids = process.pids().map_err(|cause| cause.to_string())?;
        let Err(seen) = look_at(&process.node.name, process.pid(), &pids, Wanted::AllStopped) else { break };

        let states: Vec<ProcState> = threads(&pids).map(|(_, state)| state).collect();
        if states.is_empty() {
            break;
        }

        looks_at_sleeper += usize::from(states.contains(&ProcState::Sleeping));
        if looks_at_sleeper == LOOKS_AT_SLEEPER || Instant::now() >= deadline {
            return Err(seen);
        }
        sleep(LOOK_INTERVAL).await;
    }

    Ok(())
}
