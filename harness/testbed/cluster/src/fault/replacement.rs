//! The replacement of a node's machine: the node loses its disk, and later starts afresh.

use std::io;
use std::sync::Arc;

use tokio::task::spawn_blocking;

use super::calls::Job;
use super::recovery::accepting_in_time;
use super::{FaultError, ProcessState, WipedDisk, processes};
use crate::cluster::launch::Launcher;

impl Job {
    /// Kills the node if it runs, and empties its disk.
    pub(super) async fn wipe(&self) -> Result<WipedDisk, FaultError> {
        processes::end(&self.cluster.lock().await?.processes[self.node], &self.fault).await?;
        self.on_disk(|launcher| Ok(WipedDisk { node: launcher.start.node.name.clone(), removed: launcher.wipe()? }))
            .await
    }

    /// Works on the node's files, on a thread that may block.
    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Launcher) -> io::Result<T> + Send + 'static,
    ) -> Result<T, FaultError> {
        let launcher = Arc::clone(&self.cluster.lock().await?.processes[self.node].launcher);
        let done = spawn_blocking(move || work(&launcher)).await.map_err(io::Error::other).flatten();
        done.map_err(|error| FaultError::failed(&self.fault, error))
    }

    /// Installs the node on its empty disk.
    pub(super) async fn install(&self) -> Result<(), FaultError> {
        // A disk fault may let an attempt fail, and leave files of it behind.
        let install = |attempt: usize| async move {
            if attempt > 0 {
                self.wipe().await.map_err(|error| error.to_string())?;
            }

            let mut state = self.cluster.lock().await?;
            let limit = state.start_timeout;
            let installation = state.processes[self.node].reinstall(limit);
            drop(state);
            installation.await.map_err(|error| error.to_string())
        };
        self.retry("`init`", install).await
    }

    /// Installs the node on its empty disk and starts it, with these additional arguments if there are any. It must be
    /// reserved until then. Returns its process when that accepts clients; none if another fault has ended it.
    pub(super) async fn start_afresh(&self, joining: Vec<String>) -> Result<Option<ProcessState>, FaultError> {
        let installed = self.install().await;

        let mut state = self.cluster.lock().await?;
        state.faults_mut().reserved.remove(&self.node);
        installed?;

        if !joining.is_empty() {
            state.processes[self.node].set_arguments(joining);
        }
        let started = state.restart(&[self.node]).await?;
        drop(state);
        accepting_in_time(&started[0], &self.cluster).await
    }
}
