//! Threads: one thread of each process is stopped while the others run.
//!
//! Each thread is stopped by a process of its own ([`grudge_linux::thread_stopper`]), whose end resumes it. The thread
//! is drawn from those that have used the CPU lately, so that it is missed.
//!
//! In a simulation of programs it is the next thread that reaches a lock, an fsync or a send, as the seed decides, or
//! any call if none does within half a second.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::container::threads;
use grudge_linux::kernel::procfs::process::{ProcState, Process, Status, Task};
use grudge_linux::tasks::{join_all, try_join_all};
use grudge_linux::thread_stopper::ThreadStopper;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::cluster::process::NodeProcess;
use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, OtherFaults, Site};
use crate::fault::processes::until;
use crate::fault::recovery::Recovery;
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, HeldThread, ProcessState, Receipt, Targets};

/// Time during which the threads' use of the CPU is watched. All other faults wait meanwhile.
const ACTIVITY_WINDOW: Duration = Duration::from_millis(25);

/// One thread of each of these nodes is stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ThreadFault(pub Targets);

impl Definition for ThreadFault {
    const ABOUT: &'static About = &About {
        may_wait_in_vain: true,
        on_hosts: true,
        missing: || doctor::missing(doctor::threads),
        ..About::new("thread", "Stop one thread of a process", (110, 160, 235))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.0
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.0
    }

    fn draw(targets: Targets, _: &mut ChaCha8Rng) -> ThreadFault {
        ThreadFault(targets)
    }

    fn conflict(&self, hit: &Resolved, active: &OtherFaults<'_>) -> Option<String> {
        let node = active.hit_already(ThreadFault::ABOUT, hit)?;
        Some(format!("a thread of {node} is already stopped"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        Injection::whole(stop_one_each(site.state, hit.nodes(), site.rng).await)
    }
}

/// The stopped threads of an active fault.
struct StoppedThreads(Vec<StoppedThread>);

/// A thread that is stopped until this is released or dropped.
struct StoppedThread {
    node: usize,
    thread: i32,
    holder: ThreadStopper,
}

/// The CPU time that each thread of a node has used, in nanoseconds.
type CpuTimes = BTreeMap<i32, u64>;

async fn stop_one_each(
    state: &ClusterState,
    nodes: &[usize],
    rng: &mut ChaCha8Rng,
) -> Result<(StoppedThreads, Receipt), FaultError> {
    let fault = format!("thread {}", state.joined_names(nodes));
    let before: Vec<CpuTimes> = nodes.iter().map(|node| cpu_times(&state.processes[*node])).collect();
    sleep(ACTIVITY_WINDOW).await;

    let mut stops = Vec::new();
    for (node, before) in nodes.iter().zip(before) {
        let process = &state.processes[*node];
        stops.push(stop_first(*node, process, draw(&before, &cpu_times(process), rng), &fault));
    }

    let (stopped, seen): (Vec<_>, Vec<_>) = try_join_all(stops).await?.into_iter().flatten().unzip();
    if stopped.is_empty() {
        return Err(FaultError::Inapplicable(format!("no process of {} is running", state.joined_names(nodes))));
    }
    Ok((StoppedThreads(stopped), Receipt::new(state.names_of(nodes), Evidence::Held(seen))))
}

fn cpu_times(process: &NodeProcess) -> CpuTimes {
    let used = |task: &Task| Some((task.tid, task.schedstat().ok()?.sum_exec_runtime));
    tasks(process).iter().filter_map(used).collect()
}

/// Draws an order of the threads. Those that are new or have used the CPU come first.
fn draw(before: &CpuTimes, after: &CpuTimes, rng: &mut ChaCha8Rng) -> Vec<i32> {
    let (active, idle): (Vec<i32>, Vec<i32>) = after.keys().partition(|id| before.get(id) != after.get(id));
    let ticket = usize::from(rng.random::<u16>());

    let rotated = |mut threads: Vec<i32>| {
        let first = ticket.checked_rem(threads.len()).unwrap_or(0);
        threads.rotate_left(first);
        threads
    };
    [active, idle].into_iter().flat_map(rotated).collect()
}

/// Stops the first of these threads that lives long enough; none if the node is exiting.
async fn stop_first(
    node: usize,
    process: &NodeProcess,
    candidates: Vec<i32>,
    fault: &str,
) -> Result<Option<(StoppedThread, HeldThread)>, FaultError> {
    for thread in candidates {
        let holder = match ThreadStopper::of(thread).await.map_err(|cause| FaultError::failed(fault, cause))? {
            Ok(holder) => holder,
            Err(_) if status(thread).is_none() => continue,
            Err(seen) => return Err(FaultError::no_receipt(fault, seen)),
        };

        let stopped = StoppedThread { node, thread, holder };
        if let Some(held) = until(fault, || Ok(stopped.look(process))).await? {
            return Ok(Some((stopped, held)));
        }
    }

    Ok(None)
}

#[async_trait]
impl ActiveFault for StoppedThreads {
    /// Checks that the threads were stopped to the end, and resumes them. Those whose process has ended are gone with
    /// it.
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        let nodes: Vec<usize> = self.0.iter().map(|thread| thread.node).collect();
        let fault = format!("thread {}", state.joined_names(&nodes));
        let healing = format!("end of {fault}");

        let alive: Vec<StoppedThread> = self.0.into_iter().filter(|thread| status(thread.thread).is_some()).collect();
        let lasted = alive.iter().try_for_each(|thread| thread.traced(&state.processes[thread.node]).map(drop));

        let state = &*state;
        let released = alive.into_iter().map(|StoppedThread { node, holder, .. }| {
            let healing = &healing;
            async move {
                holder.release().await;
                until(healing, || Ok(none_held(&state.processes[node]))).await
            }
        });
        let running = join_all(released).await.into_iter().collect::<Result<_, _>>()?;

        lasted.map_err(|seen| FaultError::not_lasted(&fault, seen))?;
        Ok(Receipt::new(state.names_of(&nodes), Evidence::Running(running)).into())
    }
}

impl StoppedThread {
    /// Checks that its own tracer still has it. Returns its status; none if it has ended.
    fn traced(&self, process: &NodeProcess) -> Result<Option<Status>, String> {
        match status(self.thread) {
            Some(status) if Some(status.tracerpid) != self.holder.id() => Err(self.not_stopped(process, &status)),
            status => Ok(status),
        }
    }

    /// Checks that exactly this thread is stopped, or waits in the kernel and stops afterwards. Returns `None` if it
    /// has ended.
    fn look(&self, process: &NodeProcess) -> Result<Option<HeldThread>, String> {
        let Some(status) = self.traced(process)? else { return Ok(None) };
        if !status.state.starts_with(['t', 'D']) {
            return Err(self.not_stopped(process, &status));
        }

        let node = process.node.name.clone();
        let mut others = tasks(process);
        others.retain(|task| task.tid != self.thread);

        match others.iter().filter(|task| is_held(task)).count() {
            0 => {
                let others = others.len();
                Ok(Some(HeldThread { node, pid: status.tgid, thread: self.thread, name: status.name, others }))
            }
            more => Err(format!("{more} more threads of {node} are stopped")),
        }
    }

    fn not_stopped(&self, process: &NodeProcess, status: &Status) -> String {
        format!("thread {} of {} is not stopped: it is in state {}", self.thread, process.node.name, status.state)
    }
}

/// Returns the process of a node if no tracer holds any of its threads.
fn none_held(process: &NodeProcess) -> Result<ProcessState, String> {
    let node = process.node.name.clone();
    let tasks = tasks(process);

    match tasks.iter().filter(|task| is_held(task)).count() {
        0 => Ok(ProcessState { node, pid: process.pid().as_raw(), threads: tasks.len() }),
        held => Err(format!("{held} threads of {node} are stopped")),
    }
}

/// Returns the status of a thread; none if it has ended or has given its memory back on the way there.
fn status(thread: i32) -> Option<Status> {
    Process::new(thread).and_then(|entry| entry.status()).ok().filter(|status| status.vmsize.is_some())
}

fn is_held(task: &Task) -> bool {
    task.stat().and_then(|stat| stat.state()).is_ok_and(|state| state == ProcState::Tracing)
}

fn tasks(process: &NodeProcess) -> Vec<Task> {
    threads(&process.pids().unwrap_or_default()).map(|(task, _)| task).collect()
}
