//! The configuration of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use grudge_clients::Connect;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_system::System;
use serde::{Deserialize, Serialize};

use super::ClusterError;

/// The configuration of a cluster.
#[derive(Clone)]
pub struct ClusterSpec {
    /// The system under test.
    pub system: System,
    /// Number of nodes.
    pub nodes: usize,
    /// The run's folder: each node's output goes to `nodes/<name>/log`, its data to `nodes/<name>/data`.
    pub dir: PathBuf,
    /// Seeded bugs, which are active in every node.
    pub bugs: Vec<Bug>,
    /// The seed from which each node's own is drawn.
    pub seed: u64,
    /// Additional environment variables of each node.
    pub env: BTreeMap<String, String>,
    /// Asks a node for its role.
    pub connect: Arc<dyn Connect>,
    /// The optional parts that it is started with.
    pub prepare: BTreeSet<Preparation>,
    /// Time limit for the cluster to become ready, and for a restarted node to accept clients.
    pub patience: Duration,
}

/// An optional part of a cluster. It must be asked for at the start, and cannot be added later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Preparation {
    /// The file system of [`grudge_linux::disk`] below each node's data.
    DiskLayer,
    /// A packet switch of [`grudge_linux::net`] between the nodes.
    PacketSwitch,
    /// Clients that are processes: see [`crate::cluster::client`].
    ClientProcesses,
    /// Has no effect, and is kept for programs that name it.
    #[doc(hidden)]
    Membership,
}

impl ClusterSpec {
    /// Checks that the system supports this number of nodes and these bugs.
    pub fn check(&self) -> Result<(), ClusterError> {
        self.system.check_nodes(self.nodes)?;
        Ok(self.system.accept(&self.bugs)?)
    }
}
