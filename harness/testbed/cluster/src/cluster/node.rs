//! Nodes and their crashes.

use std::net::{IpAddr, SocketAddr};

use grudge_nodes_core::replica::NodeId;
use grudge_system::NO_PORT;
use serde::{Deserialize, Serialize};

/// A node and its addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// `n1`, `n2`, …
    pub name: String,
    /// Its number, from 1.
    pub id: NodeId,
    /// Its address on the bridge.
    pub address: IpAddr,
    /// Its address for clients.
    pub client_address: SocketAddr,
}

impl Node {
    /// Returns its address for clients; none if nobody calls it, as with a worker, which may end when its work is done.
    pub(crate) fn listener(&self) -> Option<SocketAddr> {
        Some(self.client_address).filter(|address| address.port() != NO_PORT)
    }

    /// Returns its place among the nodes, from 0.
    pub(crate) fn index(&self) -> usize {
        usize::try_from(self.id.0 - 1).expect("a cluster has few nodes")
    }
}

/// A node that died without having been killed by the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crash {
    /// The node's name.
    pub node: String,
    /// Its exit status: `exit code 101`, `killed by SIGSEGV`.
    pub status: String,
    /// Its exit code, if it exited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<i32>,
    /// The number of the signal that ended it; none if it exited.
    #[serde(default)]
    pub signal: Option<i32>,
    /// Set if a process outside the node has killed it by a signal.
    #[serde(default)]
    pub killed: bool,
    /// What the harness had done to it that may be the reason: `a bit of its file wal was flipped`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The last lines of its log.
    pub log: Vec<String>,
    /// What it has logged about the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_words: Option<super::LastWords>,
}
