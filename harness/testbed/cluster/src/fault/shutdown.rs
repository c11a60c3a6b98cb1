//! The orderly end of a node: a signal, and SIGKILL if that is not obeyed in time.

use std::time::Duration;

use grudge_linux::container::describe_exit;
use nix::sys::signal::Signal;
use tokio::time::timeout;

use super::calls::Job;
use super::{FaultError, NodeExit, processes};

/// The default time for a shutdown, as that of `docker stop`.
pub(super) const DEFAULT_GRACE: Duration = Duration::from_secs(10);

impl Job {
    /// Asks all processes of the node to end, and waits until they are gone. It must be marked as leaving.
    pub(super) async fn shut_down(&self, signal: Signal, grace: Duration) -> Result<NodeExit, FaultError> {
        let incarnation = {
            let state = self.cluster.lock().await?;
            let process = &state.processes[self.node];
            process.excuses().expect_stop(signal);
            process.present()
        };

        let killed = timeout(grace, incarnation.shut_down(signal)).await.is_err();
        if killed {
            processes::end(&self.cluster.lock().await?.processes[self.node], &self.fault).await?;
        }

        let status = describe_exit(incarnation.reaped().await);
        Ok(NodeExit { node: incarnation.node.clone(), pid: incarnation.pid().as_raw(), status, killed })
    }
}
