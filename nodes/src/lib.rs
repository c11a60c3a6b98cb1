//! The built-in replicas: a state machine without I/O for each protocol, a driver for real sockets and disks, and a
//! simulator.
//!
//! The folders are layers. Each uses only those before it:
//!
//! 1. [`replica`] is the interface of every replica, and [`storage`] has its log and snapshots.
//! 2. [`runtime`] runs a replica: on real sockets and disks, or in simulation.
//! 3. [`service`] is the smaller interface of replicas with an HTTP API.
//! 4. [`protocols`] has Raft, ZAB, Paxos and the others.
//! 5. [`stores`] has the state machines above a replicated log: keys with revisions, and znodes.
//! 6. [`frontends`] serves them by the client protocols of etcd and ZooKeeper.
//! 7. [`kind`] lists the replicas, with the [`own_replicas`] of a program, and [`command`] starts one as a process.

pub mod command;
mod event_loops;
pub mod frontends;
#[doc(hidden)]
pub mod fuzzing;
pub mod kind;
pub mod own_replicas;
pub mod protocols;
mod released_paths;
pub mod replica;
pub mod runtime;
pub mod service;
pub mod storage;
pub mod stores;
pub mod systems;

#[doc(hidden)]
pub use released_paths::*;
