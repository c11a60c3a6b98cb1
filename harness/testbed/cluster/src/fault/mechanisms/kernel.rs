//! Faults by the means of the kernel: a firewall, signals and the destruction of sockets.

use std::io;

use async_trait::async_trait;
use grudge_linux::net::Resets;

use super::Mechanisms;
use crate::cluster::ClusterState;
use crate::cluster::platform::Kernel;
use crate::fault::definition::{Injection, Site};
use crate::fault::kinds::client::HitClient;
use crate::fault::targets::Resolved;
use crate::fault::{BackendKind, Fault, FaultError, LinkControl};

#[async_trait]
impl Mechanisms for Kernel {
    fn backend(&self) -> BackendKind {
        BackendKind::Processes
    }

    async fn inject(&self, fault: &Fault, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        fault.inject(hit, site).await
    }

    fn links<'s>(&self, state: &'s ClusterState) -> Result<&'s dyn LinkControl, FaultError> {
        Ok(state.net()?)
    }

    async fn reset_nodes(&self, state: &ClusterState, nodes: &[usize], fault: &str) -> Result<Resets, FaultError> {
        state.net()?.reset(nodes).await.map_err(|error| FaultError::failed(fault, error))
    }

    async fn reset_client(&self, state: &ClusterState, client: &HitClient, fault: &str) -> Result<Resets, FaultError> {
        let resets = state.net()?.reset_connections(client.name.clone(), client.sockets(fault)?).await;
        resets.map_err(|error| FaultError::failed(fault, error))
    }

    fn unplug(&self, _node: usize) -> io::Result<()> {
        // The kernel closes them when the node is killed.
        Ok(())
    }
}
