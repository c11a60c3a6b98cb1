//! The end of a fault, and the nodes that start again afterwards.
//!
//! A node may need others before it accepts clients, and other faults may have cut those off, paused or killed them. So
//! it is waited for without the cluster's lock: other faults begin and end on time.

use std::time::Duration;

use grudge_linux::tasks::try_join_all;
use tokio::time::sleep;

use super::processes::accepting;
use super::{Evidence, FaultError, ProcessState, Proof, Receipt};
use crate::cluster::process::IncarnationHandle;
use crate::cluster::{Cluster, SharedState};

/// Interval between two looks for further faults.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A fault that no longer acts.
pub(crate) struct Recovery {
    proof: Proof,
    /// Nodes that were started again and do not yet accept clients.
    starting: Vec<IncarnationHandle>,
}

impl From<Receipt> for Recovery {
    fn from(receipt: Receipt) -> Recovery {
        Recovery::with_restarts(receipt, Vec::new())
    }
}

impl Recovery {
    /// Creates a recovery after which nodes still have to start.
    pub(super) fn with_restarts(receipt: Receipt, starting: Vec<IncarnationHandle>) -> Recovery {
        Recovery { proof: Proof::Complete(receipt), starting }
    }

    /// Creates a recovery whose rest goes on without the cluster's lock.
    pub(super) fn pending(rest: impl Future<Output = Result<Receipt, FaultError>> + Send + 'static) -> Recovery {
        Recovery { proof: Proof::pending(rest), starting: Vec::new() }
    }

    /// Returns its proof, which is complete when the restarted nodes accept clients.
    pub(super) fn into_proof(self, cluster: &Cluster) -> Proof {
        if self.starting.is_empty() { self.proof } else { Proof::pending(self.finish(cluster.shared())) }
    }

    /// Waits until the restarted nodes accept clients. A node that another fault ends meanwhile is left out: the end of
    /// that fault starts it again.
    pub(super) async fn finish(self, cluster: SharedState) -> Result<Receipt, FaultError> {
        let mut receipt = self.proof.receipt().await?;
        let accepted = self.starting.iter().map(|node| accepting_in_time(node, &cluster));
        let accepted: Vec<ProcessState> = try_join_all(accepted).await?.into_iter().flatten().collect();

        match &mut receipt.evidence {
            Evidence::Restarted(processes) => *processes = accepted,
            Evidence::Lives { lives: restarts, .. } => {
                for restart in restarts {
                    restart.accepted |= accepted.iter().any(|process| process.pid == restart.pid);
                }
            }
            _ => {}
        }
        Ok(receipt)
    }
}

/// Waits until a restarted node accepts clients; no process if another fault has ended it.
pub(super) async fn accepting_in_time(
    node: &IncarnationHandle,
    cluster: &SharedState,
) -> Result<Option<ProcessState>, FaultError> {
    let fault = format!("restart of {}", node.node);
    let accepted = tokio::select! {
        accepted = accepting(node, &fault) => accepted,
        waited = patience(cluster, None) => {
            let seen = format!("{} accepted no client within {:?} after its restart", node.node, waited?);
            Err(FaultError::no_receipt(&fault, seen))
        }
    };

    match accepted {
        Err(error) if node.was_killed() || node.exit_was_tolerated() => {
            tracing::info!("{error}; another fault has ended it");
            Ok(None)
        }
        accepted => accepted.map(Some),
    }
}

/// Waits until the system's `patience` has passed without a fault that can keep a node from serving, and returns that
/// time. The fault with the number `own` does not count.
pub(super) async fn patience(cluster: &SharedState, own: Option<u64>) -> Result<Duration, FaultError> {
    let mut undisturbed = Duration::ZERO;
    loop {
        sleep(POLL_INTERVAL).await;
        let state = cluster.lock().await?;

        if !state.faults().delay_restarts(own) {
            undisturbed += POLL_INTERVAL;
        }
        if undisturbed >= state.start_timeout {
            return Ok(state.start_timeout);
        }
    }
}
