#![doc = include_str!("api/README.md")]
// Some code serves only what a feature adds.
#![cfg_attr(not(all(feature = "hosts", feature = "replicas")), allow(dead_code, unused_imports))]

// The folders are layers, each of which uses only those before it in ARCHITECTURE.md. They are public for the tests and
// benchmarks of this workspace and for programs that used them, and are not meant for new ones.
mod api;
#[doc(hidden)]
pub mod campaign;
mod catalog;
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod cluster;
#[doc(hidden)]
pub mod console;
#[doc(hidden)]
pub mod fault;
mod finding;
#[cfg(feature = "hosts")]
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod host;
mod lab;
#[doc(hidden)]
pub mod nemesis;
#[doc(hidden)]
pub mod packages;
mod released_paths;
#[doc(hidden)]
pub mod report;
#[doc(hidden)]
pub mod run;
#[doc(hidden)]
pub mod spec;
#[doc(hidden)]
pub mod store;
#[doc(hidden)]
pub mod system;

#[doc(hidden)]
pub use api::become_harness_if_asked;
pub use api::{Harness, TestRun, simulate, test};
#[doc(inline)]
pub use grudge_checkers::{
    history::{Event, Kind as EventKind, Operation, Outcome as OperationOutcome},
    verdict::{Verdict, Witness},
};
#[doc(hidden)]
pub use grudge_linux as linux;
use grudge_linux::tasks;
#[doc(inline)]
pub use grudge_nodes::{
    replica::{NodeId, request_id::RequestId},
    service::own::{Node, Replica, Request},
};
#[doc(inline)]
pub use grudge_workloads::{
    check::Check,
    client::own::{Client, Error},
    client::{Role, Target},
    generator::{Generator, Next, Worker},
    operation::{Invocation, Outcome},
    plan::{Call, Dice, Gen, Model, Objects, Plan},
    workload::{Behaviour, Options, Setup, WorkloadInfo as Workload},
};
#[doc(hidden)]
pub use released_paths::*;
#[doc(inline)]
pub use system::own_fault::{Fault, FaultTarget};
#[doc(no_inline)]
pub use {serde_json, tokio};
