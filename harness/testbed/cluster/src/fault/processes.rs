//! Signals to the processes of a node, and their effects as /proc and wait(2) show them.

use std::os::unix::process::ExitStatusExt;
use std::time::{Duration, Instant};

use grudge_linux::container::{describe_exit, threads};
use grudge_linux::kernel::procfs::process::{ProcState, Task};
use grudge_linux::tasks::join_all;
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use tokio::time::{sleep, timeout};

use super::{FaultError, ProcessState};
use crate::cluster::process::{IncarnationHandle, NodeProcess};
use crate::cluster::{ClusterState, platform};

/// Time limit for a signal to show its effect; a thread inside fsync dies only after it, which takes long on a busy
/// disk.
pub(super) const SIGNAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between two looks.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Interval between two attempts to connect to a node that starts. Each takes a thread.
const CONNECT_INTERVAL: Duration = Duration::from_millis(5);

impl ClusterState {
    /// Applies the active faults to nodes that were started again.
    async fn reapply_faults(&mut self, nodes: &[usize]) -> Result<(), FaultError> {
        for id in self.faults().ids() {
            // The fault is taken out while it works, since it borrows the whole cluster.
            let Some(mut entry) = self.faults_mut().remove(id) else { continue };
            let applied = entry.fault.reapply(self, nodes).await;
            self.faults_mut().insert(id, entry);
            applied?;
        }

        Ok(())
    }

    /// Starts these nodes again on the data that their disks hold, and applies the active faults to them.
    pub(super) async fn restart(&mut self, nodes: &[usize]) -> Result<Vec<IncarnationHandle>, FaultError> {
        let fault = format!("restart of {}", self.joined_names(nodes));
        for node in nodes {
            let process = &mut self.processes[*node];
            if process.ended().is_none() {
                let seen = format!("{} is already running", process.node.name);
                return Err(FaultError::no_receipt(&fault, seen));
            }
            process.restart(&self.crashes).map_err(|error| FaultError::failed(&fault, error))?;
        }

        self.reapply_faults(nodes).await?;
        Ok(nodes.iter().map(|node| self.processes[*node].present()).collect())
    }

    /// Keeps other faults from choosing or starting a node that one fault is about to end and start again.
    pub(super) fn reserve(&mut self, node: usize) {
        self.processes[node].mark_leaving();
        self.faults_mut().reserved.insert(node);
    }

    /// Returns those of these nodes that have no process, although no active fault keeps them down.
    pub(super) async fn to_be_started(&self, nodes: &[usize]) -> Vec<usize> {
        // A node whose command has just exited counts as ended only once it is reaped.
        join_all(nodes.iter().map(|node| self.processes[*node].reap_if_exited())).await;
        let idle = |node: &usize| self.processes[*node].ended().is_some() && !self.faults().keep_down(*node);
        nodes.iter().copied().filter(idle).collect()
    }
}

/// Resumes a process that has stopped itself.
pub(crate) async fn resume_one(process: &NodeProcess, fault: &str) -> Result<ProcessState, FaultError> {
    send(process, Signal::SIGCONT, fault)?;
    until_all(process, fault, Wanted::NoneStopped).await
}

/// Excuses the error of a node that has ended: another fault may make it exit at any moment.
pub(super) fn unless_ended<T>(process: &NodeProcess, outcome: Result<T, FaultError>) -> Result<Option<T>, FaultError> {
    match outcome {
        Err(_) if process.ended().is_some() => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Returns the process of a node if all its threads are stopped.
pub(crate) fn stopped(process: &NodeProcess) -> Option<ProcessState> {
    look(process, "a failpoint", Wanted::AllStopped).ok()?.ok()
}

pub(super) fn send(process: &NodeProcess, signal: Signal, fault: &str) -> Result<(), FaultError> {
    process.signal(signal).map_err(|seen| FaultError::no_receipt(fault, seen))
}

/// The wanted state of all threads of a node.
#[derive(Clone, Copy)]
pub(super) enum Wanted {
    AllStopped,
    NoneStopped,
}

impl Wanted {
    /// Returns the signal that brings it about.
    fn signal(self) -> Signal {
        match self {
            Wanted::AllStopped => Signal::SIGSTOP,
            Wanted::NoneStopped => Signal::SIGCONT,
        }
    }
}

/// Repeats a measurement until it succeeds. Its inner error says what is seen instead of the wanted state.
pub(super) async fn until<T>(
    fault: &str,
    measure: impl Fn() -> Result<Result<T, String>, FaultError>,
) -> Result<T, FaultError> {
    let deadline = Instant::now() + SIGNAL_TIMEOUT;
    loop {
        match measure()? {
            Ok(seen) => return Ok(seen),
            Err(seen) if Instant::now() >= deadline => return Err(FaultError::no_receipt(fault, seen)),
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Waits until all threads of a node are in the wanted state.
pub(super) async fn until_all(process: &NodeProcess, fault: &str, wanted: Wanted) -> Result<ProcessState, FaultError> {
    until_obeyed(fault, wanted, || look(process, fault, wanted), |signal| send(process, signal, fault)).await
}

/// Waits until processes are in the wanted state. Processes that were created meanwhile have missed the signal, and get
/// it again.
pub(super) async fn until_obeyed(
    fault: &str,
    wanted: Wanted,
    look: impl Fn() -> Result<Result<ProcessState, String>, FaultError>,
    send: impl Fn(Signal) -> Result<(), FaultError>,
) -> Result<ProcessState, FaultError> {
    until(fault, || {
        let seen = look()?;
        if seen.is_err() {
            send(wanted.signal())?;
        }
        Ok(seen)
    })
    .await
}

/// Looks once at all threads of a node. The inner error says what is seen instead of the wanted state.
pub(super) fn look(
    process: &NodeProcess,
    fault: &str,
    wanted: Wanted,
) -> Result<Result<ProcessState, String>, FaultError> {
    let name = &process.node.name;
    if let Some(status) = process.ended() {
        let seen = format!("{name} has ended: {}", describe_exit(status));
        return Err(FaultError::no_receipt(fault, seen));
    }

    let pids = process.pids().map_err(|cause| FaultError::failed(fault, cause))?;
    Ok(look_at(name, process.pid(), &pids, wanted))
}

/// Looks once at all threads of these processes, of which `first` stands in the receipt.
pub(super) fn look_at(name: &str, first: Pid, pids: &[i32], wanted: Wanted) -> Result<ProcessState, String> {
    let states: Vec<(Task, ProcState)> = threads(pids).collect();
    let held = states.iter().filter(|(_, state)| *state == ProcState::Tracing).count();

    // A thread that waits in the kernel, for a disk or for its child after vfork(2), stops before it runs any code of
    // its program again. That wait need not end: the child is stopped, too.
    let is_stopping = |thread: &Task| {
        let has_begun = states.iter().any(|(other, state)| other.pid == thread.pid && *state == ProcState::Stopped);
        has_begun || has_stop_pending(thread)
    };
    let is_stopped = |(thread, state): &&(Task, ProcState)| match state {
        ProcState::Stopped => true,
        ProcState::Waiting => is_stopping(thread),
        _ => false,
    };
    let stopped = states.iter().filter(is_stopped).count();

    let as_wanted = match wanted {
        // A thread that its tracer holds is stopped as well. If it is the only one, the signal waits for its release.
        Wanted::AllStopped => {
            stopped + held == states.len() && (stopped > 0 || states.iter().any(|(thread, _)| has_stop_pending(thread)))
        }
        Wanted::NoneStopped => stopped == 0,
    };

    if as_wanted {
        Ok(ProcessState { node: name.to_owned(), pid: first.as_raw(), threads: states.len() })
    } else {
        Err(format!("{stopped} of {} threads of {name} are stopped (state T)", states.len()))
    }
}

/// Returns true if SIGSTOP was sent to a thread's process, and no thread has taken it yet.
pub(super) fn has_stop_pending(thread: &Task) -> bool {
    let bit = 1 << (Signal::SIGSTOP as i32 - 1);
    thread.status().is_ok_and(|status| (status.shdpnd | status.sigpnd) & bit != 0)
}

/// Kills the processes of one node.
pub(super) async fn kill_one(process: &NodeProcess, fault: &str) -> Result<ProcessState, FaultError> {
    send(process, Signal::SIGKILL, fault)?;
    release(process, fault).await?;
    await_death(process, fault).await
}

/// Ends the disk operations of a killed process, which would otherwise keep it from dying.
pub(super) async fn release(process: &NodeProcess, fault: &str) -> Result<(), FaultError> {
    let Some(disk) = &process.disk else { return Ok(()) };

    // The kernel kills the processes of a container only after its first one. None must see the error of its call.
    process.present().kill_each();
    disk.release().await.map_err(|error| FaultError::failed(fault, error))
}

/// Waits until all processes of a killed node are gone.
pub(super) async fn await_death(process: &NodeProcess, fault: &str) -> Result<ProcessState, FaultError> {
    let name = &process.node.name;
    let no_receipt = |seen: String| FaultError::no_receipt(fault, seen);
    let status = timeout(SIGNAL_TIMEOUT, process.reaped())
        .await
        .map_err(|_| no_receipt(format!("{name} is still running {SIGNAL_TIMEOUT:?} after SIGKILL")))?;

    // A node that has just exited as it may is down all the same, and the fault keeps it so.
    if status.signal() != Some(Signal::SIGKILL as i32) && process.allowed_exit().is_none() {
        return Err(no_receipt(format!("{name} did not end by SIGKILL: {}", describe_exit(status))));
    }

    Ok(ProcessState { node: name.clone(), pid: process.pid().as_raw(), threads: 0 })
}

/// Kills a node that may have ended by itself, and waits until it was reaped.
pub(super) async fn end(process: &NodeProcess, fault: &str) -> Result<(), FaultError> {
    if let Err(ended) = process.signal(Signal::SIGKILL) {
        tracing::debug!("{ended}");
    }

    release(process, fault).await?;
    let reaped = timeout(SIGNAL_TIMEOUT, process.reaped()).await;
    let alive = || format!("{} is still running {SIGNAL_TIMEOUT:?} after SIGKILL", process.node.name);
    reaped.map(drop).map_err(|_| FaultError::no_receipt(fault, alive()))
}

/// Waits until a restarted node accepts clients.
pub(super) async fn accepting(process: &IncarnationHandle, fault: &str) -> Result<ProcessState, FaultError> {
    let name = &process.node;
    tokio::select! {
        // A node without a port may have done its work already.
        status = process.reaped(), if process.listener.is_some() => {
            Err(FaultError::no_receipt(fault, format!("{name} exited during its restart: {}", describe_exit(status))))
        }
        () = connectable(process) => Ok(ProcessState { node: name.clone(), pid: process.pid().as_raw(), threads: 1 }),
    }
}

/// Waits until a node accepts connections.
async fn connectable(process: &IncarnationHandle) {
    let pid = process.pid();
    let Some(address) = process.listener else { return };

    while !platform::current().accepts(pid, address).await {
        sleep(CONNECT_INTERVAL).await;
    }
}
