//! Failpoints: a replica of a built-in protocol stops itself when it reaches one.
//!
//! The file `halt` in a node's data folder arms it (see `nodes/core/src/runtime/driver/halt.rs`). A node has stopped when
//! its file is gone and all its threads are in state T. A process may have removed the file just before it was disarmed,
//! and stop later. So every node that was armed is watched for a while, and resumed if no fault waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use grudge_console::names::value_name;
use grudge_linux::kernel::procfs::process::{ProcState, Process};
use grudge_nodes_core::replica::failpoint::Failpoint;
use nix::sys::signal::Signal;
use tokio::time::{Instant, sleep};

use super::{FaultError, ProcessState, processes};
use crate::cluster::attachment::Attachment;
use crate::cluster::process::NodeProcess;
use crate::cluster::start::{HALT_FILE, NEW_HALT_FILE};
use crate::cluster::{Cluster, ClusterState, FailpointStop, leader_changes};

/// Interval between two checks of an armed failpoint.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Time after the removal of its file in which a node may still stop, if it has to wait for a processor.
const LATE_STOP_WINDOW: Duration = Duration::from_secs(1);
/// Time for which a node is stopped before this is reported: the events that it wrote before are counted by then.
const REPORT_DELAY: Duration = leader_changes::READ_INTERVAL.saturating_mul(2);

/// The armed failpoint, the node that has stopped there, and nodes that may still stop.
#[derive(Debug, Default)]
struct Failpoints {
    armed: Option<ArmedFailpoint>,
    stopped: Option<StoppedNode>,
    /// Nodes that were armed, and the time until which each may still stop.
    late: BTreeMap<usize, Instant>,
}

impl Attachment for Failpoints {}

/// A failpoint at which no node has stopped yet.
#[derive(Debug)]
struct ArmedFailpoint {
    failpoint: FailpointStop,
    nodes: BTreeSet<usize>,
    /// Number of visits that are still to be skipped: a failpoint for any node counts over all of them.
    visits_to_skip: u64,
}

/// A node that has stopped at a failpoint and was not resumed.
#[derive(Debug)]
struct StoppedNode {
    node: usize,
    /// The measurement that shows all its threads stopped.
    evidence: ProcessState,
    since: Instant,
}

impl Cluster {
    /// Arms a failpoint, and disarms the one before.
    ///
    /// # Errors
    /// There is no such node, or a file cannot be written.
    pub async fn arm(&self, failpoint: &FailpointStop) -> Result<(), FaultError> {
        self.disarm().await?;

        let mut state = self.state.lock().await;
        if state.faults().iter().any(|entry| entry.fault.resumes_processes()) {
            let why = "failpoints cannot be armed while a cpu fault is active".to_owned();
            return Err(FaultError::Inapplicable(why));
        }

        let (failpoints, processes) = state.failpoints();
        let nodes: BTreeSet<usize> = match &failpoint.node {
            None => (0..processes.len()).collect(),
            Some(name) => {
                let index = processes.iter().position(|process| process.node.name == *name);
                BTreeSet::from([index.ok_or_else(|| FaultError::Inapplicable(format!("unknown node `{name}`")))?])
            }
        };

        // A named node counts its own visits. Visits of all nodes together can only be counted here, so each node stops
        // at every visit then.
        let visits_to_skip = if failpoint.node.is_none() { failpoint.nth - 1 } else { 0 };
        let stop_at_visit = failpoint.nth - visits_to_skip;

        // It is recorded first: if a file cannot be written, the others are removed when it is disarmed.
        failpoints.armed = Some(ArmedFailpoint { failpoint: failpoint.clone(), nodes: nodes.clone(), visits_to_skip });

        for node in nodes {
            write_file(&processes[node], failpoint.point, stop_at_visit)
                .map_err(|error| FaultError::failed(&format!("failpoint {}", value_name(&failpoint.point)), error))?;
        }
        Ok(())
    }

    /// Waits until a node has stopped, and returns it again with each call until it is resumed. The others are no
    /// longer armed. Meanwhile, resumes nodes that stop after their failpoint was disarmed.
    pub async fn wait_until_stopped(&self) -> ProcessState {
        loop {
            {
                let mut state = self.state.lock().await;
                let (failpoints, processes) = state.failpoints();
                failpoints.release_late(processes);
                failpoints.poll(processes);

                if let Some(stopped) = &failpoints.stopped
                    && stopped.since.elapsed() >= REPORT_DELAY
                {
                    return stopped.evidence.clone();
                }
                if failpoints.is_idle() {
                    break;
                }
            }

            sleep(POLL_INTERVAL).await;
        }

        pending().await
    }

    /// Disarms the failpoint and resumes the node that has stopped there, unless a fault has paused or killed it
    /// meanwhile.
    ///
    /// # Errors
    /// The node cannot be resumed.
    pub async fn disarm(&self) -> Result<(), FaultError> {
        let mut state = self.state.lock().await;
        state.stop_watching_files().await?;

        let (failpoints, processes) = state.failpoints();
        failpoints.disarm_all(processes);

        let Some(StoppedNode { node, .. }) = failpoints.stopped.take() else { return Ok(()) };
        let process = &processes[node];
        if process.is_running() {
            processes::resume_one(process, &format!("releasing {}", process.node.name)).await?;
        }
        Ok(())
    }

    /// Waits until no node can stop any more at a failpoint that was disarmed.
    pub(super) async fn await_late_stops(&self) {
        loop {
            {
                let mut state = self.state.lock().await;
                let (failpoints, processes) = state.failpoints();
                failpoints.release_late(processes);
                if failpoints.late.is_empty() {
                    return;
                }
            }

            sleep(POLL_INTERVAL).await;
        }
    }
}

impl ClusterState {
    /// Returns true if a node is to stop at a failpoint, or has stopped there.
    pub(super) fn has_armed_failpoint(&self) -> bool {
        self.attachments.get::<Failpoints>().is_some_and(Failpoints::is_in_use)
    }

    /// Borrows the failpoints together with the nodes that they stop.
    fn failpoints(&mut self) -> (&mut Failpoints, &[NodeProcess]) {
        (self.attachments.get_or_default(), &self.processes)
    }
}

impl Failpoints {
    fn is_in_use(&self) -> bool {
        self.armed.is_some() || self.stopped.is_some()
    }

    fn is_idle(&self) -> bool {
        !self.is_in_use() && self.late.is_empty()
    }

    /// Checks if an armed node has stopped. Resumes it if the visit is only to be counted.
    fn poll(&mut self, processes: &[NodeProcess]) {
        let Some(armed) = self.armed.as_mut() else { return };
        let mut arrived = armed.nodes.iter().copied().filter(|node| !is_armed(&processes[*node]));
        let caught = arrived.find_map(|node| stopped_itself(&processes[node]).map(|evidence| (node, evidence)));
        let Some((node, evidence)) = caught else { return };

        if armed.visits_to_skip > 0 {
            armed.visits_to_skip -= 1;

            // The file is written before the node runs again, so that its next visit is not missed.
            let process = &processes[node];
            let rearmed = write_file(process, armed.failpoint.point, 1);
            let resumed = process.signal(Signal::SIGCONT);
            if let Err(error) = rearmed.map_err(|error| error.to_string()).and(resumed) {
                let point = value_name(&armed.failpoint.point);
                tracing::warn!("{} could not be stopped at failpoint {point}: {error}", process.node.name);
            }
            return;
        }

        self.stopped = Some(StoppedNode { node, evidence, since: Instant::now() });
        self.disarm_all(processes);
    }

    /// Removes the files. Nodes that have not stopped may still do so.
    fn disarm_all(&mut self, processes: &[NodeProcess]) {
        let Some(armed) = self.armed.take() else { return };
        let until = Instant::now() + LATE_STOP_WINDOW;

        for node in armed.nodes {
            if let Err(error) = remove_file(&processes[node].data) {
                tracing::warn!("a failpoint of {} could not be disarmed: {error}", processes[node].node.name);
            }
            if self.stopped.as_ref().is_none_or(|stopped| stopped.node != node) {
                self.late.insert(node, until);
            }
        }
    }

    /// Resumes nodes that have stopped after their failpoint was disarmed.
    fn release_late(&mut self, processes: &[NodeProcess]) {
        let now = Instant::now();
        let armed = self.armed.as_ref();

        self.late.retain(|node, until| {
            let process = &processes[*node];

            // A node that was armed anew and whose file is gone has stopped at the new failpoint.
            let caught = armed.is_some_and(|armed| armed.nodes.contains(node)) && !is_armed(process);
            if !caught && stopped_itself(process).is_some() {
                tracing::info!("{} reached a failpoint that was disarmed meanwhile, and is resumed", process.node.name);
                if let Err(error) = process.signal(Signal::SIGCONT) {
                    tracing::warn!("{error}");
                }
            }

            *until > now
        });
    }
}

/// Returns true if its file is there; a node removes the file when it stops.
fn is_armed(process: &NodeProcess) -> bool {
    process.data.join(HALT_FILE).exists()
}

/// Returns the process of a node that has stopped itself: the harness has not paused it, and every thread is in state
/// T.
fn stopped_itself(process: &NodeProcess) -> Option<ProcessState> {
    if !process.is_running() {
        return None;
    }

    // This runs every few milliseconds, so the main thread is checked before all threads are listed.
    let main = Process::new(process.pid().as_raw()).and_then(|main| main.stat()).ok()?;
    if main.state().ok()? != ProcState::Stopped {
        return None;
    }
    processes::stopped(process)
}

/// Tells a node to stop at this visit of a failpoint. The file appears atomically, by a rename.
fn write_file(process: &NodeProcess, point: Failpoint, visit: u64) -> io::Result<()> {
    let temporary = process.data.join(NEW_HALT_FILE);
    fs::write(&temporary, format!("{} {visit}\n", value_name(&point)))?;
    fs::rename(temporary, process.data.join(HALT_FILE))
}

fn remove_file(data: &Path) -> io::Result<()> {
    match fs::remove_file(data.join(HALT_FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
