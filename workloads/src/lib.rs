//! Workloads: generators, clients of each protocol, tables of outcomes, and the checks of the history.
//!
//! A [`workload::Workload`] is found by name in the [`registry`]. It brings a [generator](generator::Generator) for
//! the main phase and one for the liveness phase, the [clients](client::Connect) of a protocol, and its [checks](check).

mod bank;
pub mod check;
mod churn;
pub mod client_binding;
mod collection;
#[cfg(test)]
mod declaration_tests;
mod etcd_api;
mod final_reads;
pub mod generator;
mod integrity;
mod keys;
mod lease;
mod lock;
mod log;
pub mod maelstrom;
mod members;
mod persistent_watch;
pub mod plan;
pub mod planned;
mod recipes;
mod reconfig;
mod register;
mod register_eventual;
pub mod registry;
mod second_reads;
mod session;
mod set_eventual;
mod sweep;
mod transactions;
mod watch;
pub mod workload;
mod zookeeper_api;

#[doc(inline)]
pub use grudge_clients::{self as client, holders, operation};
#[doc(hidden)]
pub use grudge_clients::{fuzzing, users_code};
