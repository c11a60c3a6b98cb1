//! The interface between a nemesis and a cluster.

use std::future::pending;

use async_trait::async_trait;
use futures::future::BoxFuture;
use grudge_cluster::cluster::{Cluster, Crash, FileStop, NodeObserver, Observation, peer_connections};
use grudge_cluster::fault::{BegunFault, Fault, FaultError, HeldCall, InjectedFault, ProcessState, Proof, Receipt};
use grudge_console::names::value_name;
use grudge_store::file_calls::FileCallRow;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;

use super::{FailpointStop, NodeCondition};

/// A backend for fault injection: a cluster in namespaces, on hosts, or in simulation.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Injects a fault and measures it.
    ///
    /// # Errors
    /// It could not be injected or not be measured.
    async fn start(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError>;

    /// Ends a fault and measures that it is gone.
    ///
    /// # Errors
    /// It is not proven to be gone.
    async fn stop(&self, active: InjectedFault) -> Result<Receipt, FaultError>;

    /// Injects a fault, and returns as soon as it has acted.
    ///
    /// # Errors
    /// It could not be injected.
    async fn begin(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<BegunFault, FaultError> {
        let InjectedFault { id, fault, receipt } = self.start(fault, rng).await?;
        Ok(BegunFault { id, fault, proof: Proof::Complete(receipt) })
    }

    /// Ends a fault, and returns as soon as it no longer acts.
    ///
    /// # Errors
    /// It could not be ended.
    async fn end(&self, begun: BegunFault) -> Result<Proof, FaultError> {
        let BegunFault { id, fault, proof } = begun;
        let receipt = proof.receipt().await?;
        self.stop(InjectedFault { id, fault, receipt }).await.map(Proof::Complete)
    }

    /// Ends all active faults.
    ///
    /// # Errors
    /// One of them is not proven to be gone.
    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError>;

    /// Returns the nodes that have crashed so far.
    fn crashes(&self) -> Vec<Crash>;

    /// Returns the sources of the nodes' roles and logs, if there are any.
    fn nodes_observer(&self) -> Option<&NodeObserver> {
        None
    }

    /// Waits until a machine, or a process that the harness runs for the nodes, is lost, and returns which and why. The
    /// run says nothing about the system then. Waits forever if nothing can be lost without the harness.
    async fn lost(&self) -> String {
        pending().await
    }

    /// Starts counting how often a node becomes leader. The count stays 0 if that cannot be known.
    fn leaders(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }

    /// Waits until a condition is met, and returns the node; forever if conditions are not supported.
    fn wait_for_condition(&self, condition: &NodeCondition) -> BoxFuture<'static, String> {
        tracing::warn!("this trigger is not supported here: {condition}");
        Box::pin(pending())
    }

    /// Arms a failpoint: the next node that reaches it stops there.
    ///
    /// # Errors
    /// It is not supported, or not possible now.
    async fn arm(&self, failpoint: &FailpointStop) -> Result<(), FaultError> {
        Err(FaultError::Inapplicable(format!("failpoint {} is not supported here", value_name(&failpoint.point))))
    }

    /// Has the disks watch for a call. The future ends when a node is held there, which lasts until
    /// [`Backend::disarm`].
    ///
    /// # Errors
    /// It is not supported.
    async fn watch_files(&self, _stop: &FileStop) -> Result<BoxFuture<'static, HeldCall>, FaultError> {
        Err(FaultError::Inapplicable("triggers on files are not supported here".to_owned()))
    }

    /// Returns the calls that nodes have made on their files since the last request, which begins the recording.
    async fn file_calls(&self) -> Vec<FileCallRow> {
        Vec::new()
    }

    /// Waits until a node has stopped at the failpoint, with all its threads. Must be polled continuously: a node that
    /// stops after its failpoint was disarmed has to be resumed.
    async fn wait_until_stopped(&self) -> ProcessState {
        pending().await
    }

    /// Disarms the failpoint and resumes the node that has stopped there, unless a fault has paused or killed it
    /// meanwhile.
    ///
    /// # Errors
    /// A node may still be stopped.
    async fn disarm(&self) -> Result<(), FaultError> {
        Ok(())
    }
}

#[async_trait]
impl Backend for Cluster {
    async fn start(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        Cluster::start(self, fault, rng).await
    }

    async fn stop(&self, active: InjectedFault) -> Result<Receipt, FaultError> {
        Cluster::stop(self, active).await
    }

    async fn begin(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<BegunFault, FaultError> {
        self.begin_fault(fault, rng).await
    }

    async fn end(&self, begun: BegunFault) -> Result<Proof, FaultError> {
        self.end_fault(begun.id).await
    }

    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        Cluster::heal_all(self).await
    }

    fn nodes_observer(&self) -> Option<&NodeObserver> {
        Some(self.observer())
    }

    fn crashes(&self) -> Vec<Crash> {
        Cluster::crashes(self)
    }

    async fn lost(&self) -> String {
        Cluster::lost(self).await
    }

    fn leaders(&self) -> watch::Receiver<u64> {
        self.observer().leaders()
    }

    fn wait_for_condition(&self, condition: &NodeCondition) -> BoxFuture<'static, String> {
        match condition.what {
            Observation::Connection => Box::pin(peer_connections::wait(self.shared(), condition.clone())),
            _ => self.observer().wait_for_condition(condition),
        }
    }

    async fn arm(&self, failpoint: &FailpointStop) -> Result<(), FaultError> {
        Cluster::arm(self, failpoint).await
    }

    async fn watch_files(&self, stop: &FileStop) -> Result<BoxFuture<'static, HeldCall>, FaultError> {
        Cluster::watch_files(self, stop).await
    }

    async fn file_calls(&self) -> Vec<FileCallRow> {
        Cluster::file_calls(self).await
    }

    async fn wait_until_stopped(&self) -> ProcessState {
        Cluster::wait_until_stopped(self).await
    }

    async fn disarm(&self) -> Result<(), FaultError> {
        Cluster::disarm(self).await
    }
}
