//! The means by which faults act, as far as they differ between the [platforms](crate::cluster::platform).

mod kernel;
pub(super) mod world;

use std::io;

use async_trait::async_trait;
use grudge_linux::net::Resets;
use grudge_linux::simulation;

use super::definition::{Injection, Site};
use super::kinds::client::HitClient;
use super::targets::Resolved;
use super::{BackendKind, Fault, FaultError, LinkControl};
use crate::cluster::ClusterState;
use crate::cluster::platform::{Kernel, World};

/// Returns the mechanisms of the platform of this process.
pub(super) fn current() -> &'static dyn Mechanisms {
    if simulation::is_inside() { &World } else { &Kernel }
}

/// What a platform can do to links, clocks, threads and connections.
#[async_trait]
pub(super) trait Mechanisms: Sync {
    /// Returns the name under which faults declare whether they work here.
    fn backend(&self) -> BackendKind;

    /// Lets a fault act on the targets that were chosen for it.
    async fn inject(&self, fault: &Fault, hit: &Resolved, site: &mut Site<'_>) -> Injection;

    /// Returns the links between the nodes.
    fn links<'s>(&self, state: &'s ClusterState) -> Result<&'s dyn LinkControl, FaultError>;

    /// Resets the connections of these nodes with other nodes. `fault` names the cause in an error.
    async fn reset_nodes(&self, state: &ClusterState, nodes: &[usize], fault: &str) -> Result<Resets, FaultError>;

    /// Does the same for the connections of a client process.
    async fn reset_client(&self, state: &ClusterState, client: &HitClient, fault: &str) -> Result<Resets, FaultError>;

    /// Ends the connections of a node that is about to lose its power.
    fn unplug(&self, node: usize) -> io::Result<()>;
}
