//! The built-in replicas: a state machine without I/O for each protocol, a driver for real sockets and disks, and a
//! simulator.
//!
//! This crate gathers the crates in the folders beside it. Each layer uses only those before it:
//!
//! 1. [`replica`] is the interface of every replica, and [`storage`] has its log and snapshots.
//! 2. [`runtime`] runs a replica: on real sockets and disks, or in simulation.
//! 3. [`service`] is the smaller interface of replicas with an HTTP API.
//! 4. [`protocols`] has Raft and ZAB.
//! 5. [`stores`] has the state machines above a replicated log: keys with revisions, and znodes.
//! 6. [`frontends`] serves them by the client protocols of etcd and ZooKeeper.
//! 7. [`kind`] lists the replicas, with the [`own_replicas`] of a program, and [`command`] starts one as a process.
//!
//! The default feature `replicas` compiles all built-in replicas, and `zab` only that one.

pub mod command;
#[cfg(feature = "replicas")]
#[doc(hidden)]
pub mod fuzzing;
pub mod kind;
mod released_paths;
#[cfg(all(test, feature = "replicas"))]
mod tests;

pub use grudge_nodes_catalog as systems;
pub use grudge_nodes_core::{own_replicas, replica, runtime, service, storage};
#[doc(hidden)]
pub use released_paths::*;

/// The protocols by which replicas agree on a log.
pub mod protocols {
    #[cfg(feature = "replicas")]
    pub use grudge_nodes_raft::raft;
    #[cfg(feature = "zab")]
    pub use grudge_nodes_zab::zab;
}

/// The state machines above a replicated log: etcd's keys with revisions, and ZooKeeper's tree of znodes.
pub mod stores {
    #[cfg(feature = "replicas")]
    pub use grudge_nodes_raft::kv;
    #[cfg(feature = "zab")]
    pub use grudge_nodes_zab::znode;
}

/// The client protocols of etcd and ZooKeeper, in front of the [`stores`].
pub mod frontends {
    #[cfg(feature = "replicas")]
    pub use grudge_nodes_etcd as etcd;
    #[cfg(feature = "zab")]
    pub use grudge_nodes_zab::zookeeper;
}
