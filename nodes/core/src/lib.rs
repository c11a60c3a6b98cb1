//! What all replicas share: the interface of a state machine without I/O, a driver for real sockets and disks, and a
//! simulator. Use it through `grudge-nodes`.
//!
//! The folders are layers. Each uses only those before it:
//!
//! 1. [`replica`] is the interface of every replica, and [`storage`] has its log and snapshots.
//! 2. [`runtime`] runs a replica: on real sockets and disks, or in simulation.
//! 3. [`service`] is the smaller interface of replicas with an HTTP API.
//! 4. [`kind`] describes the built-in replicas, and the [`own_replicas`] of a program.

pub mod kind;
pub mod own_replicas;
pub mod replica;
pub mod runtime;
pub mod service;
pub mod storage;
