//! Grudge's runs, campaigns and commands, with the same interface as the crate `grudge` and no feature on.
//!
//! A program that wants a short build depends on this crate under the name `grudge`, and turns on what it needs.
// Some code serves only what a feature adds.
#![cfg_attr(not(all(feature = "hosts", feature = "replicas", feature = "serve")), allow(dead_code, unused_imports))]

// The folders are layers, each of which uses only those before it in ARCHITECTURE.md. They are public for the tests and
// benchmarks of this workspace and for programs that used them, and are not meant for new ones.
mod api;
#[doc(hidden)]
pub mod campaign;
mod catalog;
#[doc(hidden)]
pub mod cli;
#[cfg(all(feature = "clocks", feature = "hosts"))]
#[doc(hidden)]
pub mod fuzzing;
mod lab;
#[doc(hidden)]
pub mod run;
#[cfg(test)]
#[path = "../../tests/support/schema.rs"]
mod schema;

#[doc(hidden)]
pub use api::become_harness_if_asked;
pub use api::{Campaign, CampaignFailure, Harness, TestRun, explore, simulate, sweep, test};
#[doc(inline)]
pub use grudge_checkers::{
    history::{Event, Kind as EventKind, Operation, Outcome as OperationOutcome},
    verdict::{Verdict, Witness},
};
#[doc(inline)]
pub use grudge_nodes::{
    replica::{NodeId, request_id::RequestId},
    service::own::{Node, Replica, Request},
};
#[doc(inline)]
pub use grudge_testbed::system::own_fault::{Fault, FaultTarget};
#[doc(inline)]
pub use grudge_workloads::{
    check::Check,
    client::own::{Client, Error},
    client::{Role, Target},
    generator::{Generator, Next, Worker},
    operation::{Declaration, Invocation, Outcome},
    plan::{Call, Dice, Gen, Model, Objects, Plan},
    workload::{Behaviour, Options, Setup, WorkloadInfo as Workload},
};
#[doc(no_inline)]
pub use {serde_json, tokio};
