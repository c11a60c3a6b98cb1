//! Triggers on files: the disk layer holds a call of a node until a fault has hit it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use grudge_linux::disk::{DiskError, Watch};
use grudge_linux::simulation::Topic;
use grudge_linux::tasks;
use grudge_store::file_calls::FileCallRow;
use tokio::task::AbortHandle;
use tokio::time::sleep;

use super::kinds::disk::disk_of;
use super::{FaultError, ProcessState};
use crate::cluster::attachment::Attachment;
use crate::cluster::{Cluster, ClusterState, FileStop, SharedState, platform};

/// The name of these triggers in errors.
const TRIGGER: &str = "a trigger on a file";

/// Interval between two looks for a held call.
const POLL_INTERVAL: Duration = Duration::from_millis(3);

/// A file operation at which a node is held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldCall {
    /// The node's process.
    pub process: ProcessState,
    /// The file: its absolute path, or that from the node's folder.
    pub file: PathBuf,
}

/// The use of the one place at which each disk can hold a call.
#[derive(Default)]
struct FileWatch {
    /// The task that looks for a held call, while disks watch for one.
    task: Option<AbortHandle>,
    /// What the trigger wants of each node.
    wanted: BTreeMap<usize, Watch>,
    /// The nodes whose place a fault `stall` has. The trigger gets it back afterwards.
    stalled: BTreeSet<usize>,
}

#[async_trait]
impl Attachment for FileWatch {
    async fn shut_down(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

impl Cluster {
    /// Has the disks watch for a call. The future ends when a node is held there, which lasts until
    /// [`Cluster::disarm`].
    pub async fn watch_files(&self, stop: &FileStop) -> Result<BoxFuture<'static, HeldCall>, FaultError> {
        let mut state = self.state.lock().await;
        let names = state.names();
        let is_meant = |node: &usize| stop.node.as_ref().is_none_or(|name| *name == names[*node]);
        let nodes: Vec<usize> = (0..names.len()).filter(is_meant).collect();

        // One disk counts by itself. The calls of several can only be counted here, so each is held at every call then.
        let counted_here = if nodes.len() > 1 { stop.nth - 1 } else { 0 };
        let watch = Watch { event: stop.event.clone(), skipped: stop.nth - 1 - counted_here };

        let task = tasks::spawn(first_held(self.shared(), nodes.clone(), watch.clone(), counted_here));
        state.attachments.get_or_default::<FileWatch>().task = Some(task.abort_handle());
        for node in nodes {
            state.watch(node, Some(watch.clone())).await?;
        }

        Ok(task
            .then(|held| async {
                match held {
                    Ok(Ok(held)) => held,
                    // The watch was given up, or a disk is lost, which ends the run.
                    Ok(Err(_)) | Err(_) => std::future::pending().await,
                }
            })
            .boxed())
    }

    /// Returns the calls that nodes have made on their files since the last request, without their time.
    pub async fn file_calls(&self) -> Vec<FileCallRow> {
        let state = self.state.lock().await;
        let mut rows = Vec::new();
        for process in &state.processes {
            // A disk that is lost ends the run by itself.
            let Ok(disk) = disk_of(process, TRIGGER) else { continue };
            for counted in disk.calls().await.unwrap_or_default() {
                let node = process.node.name.clone();
                rows.push(FileCallRow { time: 0, node, call: counted.call, file: counted.file, count: counted.count });
            }
        }
        rows
    }
}

impl ClusterState {
    /// Lets a held call go on, and watches for no other.
    pub(super) async fn stop_watching_files(&mut self) -> Result<(), FaultError> {
        let Some(task) = self.attachments.get_or_default::<FileWatch>().task.take() else { return Ok(()) };
        task.abort();
        self.watch_on_none_but(None).await
    }

    async fn watch_on_none_but(&mut self, kept: Option<usize>) -> Result<(), FaultError> {
        for node in (0..self.processes.len()).filter(|node| Some(*node) != kept) {
            self.watch(node, None).await?;
        }
        Ok(())
    }

    async fn watch(&mut self, node: usize, watch: Option<Watch>) -> Result<(), FaultError> {
        let wanted = &mut self.attachments.get_or_default::<FileWatch>().wanted;
        wanted.remove(&node);
        wanted.extend(watch.clone().map(|watch| (node, watch)));

        if self.is_disk_stalled(node) {
            return Ok(());
        }
        disk_of(&self.processes[node], TRIGGER)?.watch(watch).await.map_err(failed)
    }

    pub(super) fn is_disk_stalled(&mut self, node: usize) -> bool {
        self.attachments.get_or_default::<FileWatch>().stalled.contains(&node)
    }

    /// Keeps triggers away from the disks of these nodes. A call that is held there stays so.
    ///
    /// # Errors
    /// A trigger still waits for one of them, and would lose its count.
    pub(super) async fn take_disks_from_triggers(&mut self, nodes: &[usize]) -> Result<(), FaultError> {
        for node in nodes {
            let is_watched = self.attachments.get_or_default::<FileWatch>().wanted.contains_key(node);
            let process = &self.processes[*node];
            if is_watched && disk_of(process, TRIGGER)?.held().await.map_err(failed)?.is_none() {
                return Err(FaultError::Inapplicable(format!("{TRIGGER} waits for {}", process.node.name)));
            }
        }

        self.attachments.get_or_default::<FileWatch>().stalled.extend(nodes);
        Ok(())
    }

    /// Lets the held calls of these nodes go on, and has their disks watch for what a trigger wants by now.
    pub(super) async fn return_disks_to_triggers(&mut self, nodes: &[usize]) -> Result<(), FaultError> {
        for node in nodes {
            let FileWatch { wanted, stalled, .. } = self.attachments.get_or_default::<FileWatch>();
            stalled.remove(node);

            let watch = wanted.get(node).cloned();
            self.watch(*node, watch).await?;
        }
        Ok(())
    }
}

/// Waits until one of these nodes is held, after so many calls were let go.
async fn first_held(
    cluster: SharedState,
    nodes: Vec<usize>,
    watch: Watch,
    mut skipped: u64,
) -> Result<HeldCall, FaultError> {
    // Each look costs a simulation more than the time between two, so there it waits for a reason to look.
    let held_calls = platform::current().subscribe(Topic::HeldCalls);

    loop {
        let mut state = cluster.lock().await?;
        for node in nodes.iter().copied() {
            if state.is_disk_stalled(node) {
                continue;
            }

            let process = &state.processes[node];
            let Some(file) = disk_of(process, TRIGGER)?.held().await.map_err(failed)? else { continue };

            if skipped == 0 {
                let process = ProcessState { node: process.node.name.clone(), pid: process.pid().as_raw(), threads: 1 };
                state.watch_on_none_but(Some(node)).await?;
                return Ok(HeldCall { process, file });
            }

            skipped -= 1;
            state.watch(node, Some(Watch { skipped: 0, ..watch.clone() })).await?;
        }

        drop(state);
        if let Some(held_calls) = &held_calls {
            drop(held_calls.next().await);
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn failed(error: DiskError) -> FaultError {
    FaultError::failed(TRIGGER, error)
}
