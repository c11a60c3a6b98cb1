//! Access to a cluster for tasks that must not keep it alive.

use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, OwnedMutexGuard};

use super::{Cluster, ClusterState};

/// A handle for the state of a cluster.
#[derive(Clone)]
pub struct SharedState(Weak<Mutex<ClusterState>>);

/// The error for a cluster that has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterEnded;

impl From<ClusterEnded> for String {
    fn from(_: ClusterEnded) -> String {
        "the cluster has ended".to_owned()
    }
}

impl Cluster {
    /// Returns a handle for its state.
    pub fn shared(&self) -> SharedState {
        SharedState(Arc::downgrade(&self.state))
    }
}

impl SharedState {
    /// Takes the cluster's lock. All faults wait while it is held, so nothing slow may be awaited meanwhile.
    pub(crate) async fn lock(&self) -> Result<OwnedMutexGuard<ClusterState>, ClusterEnded> {
        let state = self.0.upgrade().ok_or(ClusterEnded)?.lock_owned().await;
        if state.has_ended { Err(ClusterEnded) } else { Ok(state) }
    }
}
