//! Clusters whose nodes run on machines of their own.
//!
//! ```text
//!   this machine                                    each host
//!   RemoteCluster ── Agent ── JSON lines over ssh ── grudge agent ── one node, its disk, its clock, its firewall rules
//! ```
//!
//! On each host an *agent* (`grudge agent`) handles its one node as a local cluster handles all of its own: it runs the
//! same code on a cluster of one. The [`RemoteCluster`] resolves the targets of a fault, has their agents inject it,
//! and merges their receipts into one. Only partitions are different: they are made of firewall rules on every host,
//! and proven by datagrams between all of them.
//!
//! An agent lives in a sandbox with the network of its host, and ends with its connection to the harness. Nothing
//! outlives it there: no process, mount, rule or file.
//!
//! The node's log and events are forwarded at once, so that they are available here if the host is lost. A lost host
//! ends the run as a failure of the harness.
//!
//! Hosts are reached by [`ssh`], which also uploads this program.
//!
//! An unusable host is reported within ten seconds, before the cluster starts. Before a run with partitions, the
//! harness checks that all nodes reach each other and that a cut takes effect.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]
// Some code serves only what a feature adds.
#![cfg_attr(not(feature = "hosts"), allow(dead_code, unused_imports))]

#[cfg(feature = "hosts")]
pub mod address;
#[cfg(feature = "hosts")]
mod agent;
#[cfg(feature = "hosts")]
mod agent_client;
#[cfg(feature = "hosts")]
mod interfaces;
pub mod inventory;
#[cfg(feature = "hosts")]
pub mod messages;
#[cfg(feature = "hosts")]
mod provision;
#[cfg(feature = "hosts")]
mod remote_cluster;
#[cfg(feature = "hosts")]
pub mod ssh;
#[cfg(feature = "hosts")]
pub mod upload;
#[cfg(feature = "hosts")]
mod workspace;

#[cfg(feature = "hosts")]
pub use address::Interface;
#[cfg(feature = "hosts")]
pub use agent::serve;
#[cfg(feature = "hosts")]
pub use agent_client::Agent;
pub use grudge_cluster::cluster::HostError;
#[cfg(feature = "hosts")]
pub use messages::Handshake;
#[cfg(feature = "hosts")]
pub use provision::{ProvisionError, provision_hosts};
#[cfg(feature = "hosts")]
pub use remote_cluster::{RemoteCluster, RemoteHost};
#[cfg(feature = "hosts")]
pub use workspace::{Workspace, WorkspaceError};
