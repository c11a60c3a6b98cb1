//! The simulator: a cluster of any [`Replica`](crate::replica::Replica) in memory and in virtual time, reproducible
//! from a seed.
//!
//! # Determinism
//!
//! The same seed gives the same run, step by step. All random choices (delays, losses, torn writes, faults) come from
//! ChaCha8 streams of that seed. Each purpose and place has its own stream, so removing a fault changes little
//! elsewhere. Events of the same instant happen in the order in which they were scheduled, and nothing depends on the
//! order of a hash map.
//!
//! # Faults
//!
//! - **Network**: messages are delayed, lost, repeated and reordered, on all links or on some; links are cut, also in
//!   one direction. A message may reach a later life of its receiver. Size costs time on a link.
//! - **Disks**: a write is volatile until an fsync, which takes virtual time and covers all writes queued when it
//!   began. A node restarts from the real [log](crate::storage::wal), on [files] with a page cache: a crash interrupts it at any
//!   call, and a power loss tears what was not synced. Disks are slow, full, fail an fsync, or cannot be read (see
//!   [`DiskFaults`]).
//! - **Overload**: steps and bytes cost time. Inputs wait meanwhile, in the order and within the limits of the driver.
//! - **Processes**: crash, restart, pause, and a halt exactly at an armed [`Failpoint`](crate::replica::failpoint::Failpoint).
//!   Outputs that wait for a write are lost with their process.
//! - **Clocks**: each machine has two (see [`ClockId`]). The monotonic clock starts at a random value in each life, and
//!   can run fast or slow; the wall clock can also jump.
//!
//! # Clients
//!
//! Remote clients [connect](World::connect) over connections that are ordered and have a delay, and that can be refused
//! and closed. One that [stops reading](World::stop_reading) is closed when too many replies wait. Local clients [send
//! a request](World::request) without delay, for tests that need a single reply.
//!
//! # Invariants
//!
//! The simulator asserts after each step: [`Replica::check`](crate::replica::Replica::check); the invariants over all
//! replicas (see [`ReplicaInvariants`](crate::replica::agreement::ReplicaInvariants)), such as one leader per epoch and the same
//! digest for the same applied position; no panic; and the caller's own invariants over all running replicas. A broken
//! invariant is a [`Violation`], which prints the command that reproduces it. It ends the run, or the run continues so
//! that clients may observe the consequences (see [`OnViolation`]).
//!
//! # Not supported
//!
//! Corruption of durable records. Cut or lossy connections of clients: a client is affected only by the faults of its
//! node.

mod activity;
mod chaos;
mod client;
mod clock;
mod disk;
mod event_queue;
pub(crate) mod files;
mod network;
mod options;
mod processor;
mod rng_streams;
mod seeds;
mod trace;
mod violation;
mod world;

pub use activity::{Activity, ActivityKind};
pub use chaos::{Chaos, Crash};
pub use client::{Arrival, ConnectionEvent, LocalReply};
pub use clock::{ClockId, Jump};
pub use disk::DiskFaults;
pub use network::{DirectedLink, MessageFilter, Mistreatment};
pub use options::{DurationRange, OnViolation, Packets, ProcessorCost, SimOptions, Transport};
pub use seeds::{expect_violation, for_each_seed};
pub use violation::{Violation, ViolationKind};
pub use world::{Death, Scrutiny, World};

#[cfg(test)]
mod tests;
