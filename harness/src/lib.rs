//! The harness: hosts, clusters, faults, the runner, the store, reports, the command line.

pub mod bundled;
mod catalog;
pub mod cli;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod container;
pub mod disk;
pub mod doctor;
pub mod exit;
mod export;
pub mod fault;
#[doc(hidden)]
pub mod fuzzing;
pub mod host;
pub mod hunt;
pub mod interrupt;
pub mod lanes;
pub mod logging;
pub mod names;
pub mod nemesis;
pub mod net;
pub mod real;
pub mod replay;
pub mod report;
pub mod runner;
pub mod sandbox;
mod serve;
pub mod shrink;
pub mod sim;
pub mod spec;
mod status;
pub mod store;
pub mod suite;
pub mod system;
pub mod thread_stopper;
pub mod trials;
