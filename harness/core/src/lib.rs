//! Grudge's runs, campaigns and commands, with the same interface as the crate `grudge` and no feature on.
//!
//! A program that wants a short build depends on this crate under the name `grudge`, and turns on what it needs.

mod api;
#[cfg(all(feature = "clocks", feature = "hosts", target_os = "linux"))]
#[doc(hidden)]
pub mod fuzzing;

// These are public for the tests and benchmarks of this workspace and for programs that used them, and are not meant for
// new ones.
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
#[doc(hidden)]
pub use {grudge_campaign as campaign, grudge_cli as cli, grudge_run as run};
#[doc(no_inline)]
pub use {serde_json, tokio};
