//! Workloads: generators, clients of each protocol, tables of outcomes, and the checks of the history.
//!
//! A [`workload::Workload`] is found by name in the [`registry`]. It brings a [generator](generator::Generator) for
//! the main phase and one for the liveness phase, the [clients](client::Connect) of a protocol, and its [checks](check).

// Some of the code that clients share is used only by those of databases.
#![cfg_attr(not(all(feature = "databases", feature = "etcd")), allow(dead_code, unused_imports))]

mod bank;
pub mod check;
mod churn;
pub mod client;
pub mod client_binding;
mod collection;
mod etcd_api;
mod final_reads;
#[doc(hidden)]
pub mod fuzzing;
pub mod generator;
pub mod holders;
mod integrity;
mod keys;
mod lease;
mod lock;
mod log;
pub mod maelstrom;
mod members;
pub mod operation;
mod persistent_watch;
pub mod plan;
pub mod planned;
mod recipes;
mod reconfig;
mod register;
mod register_eventual;
pub mod registry;
#[cfg(test)]
#[path = "../tests/schema/mod.rs"]
mod schema;
mod second_reads;
mod session;
mod set_eventual;
mod sweep;
mod transactions;
#[doc(hidden)]
pub mod users_code;
mod watch;
pub mod workload;
mod zookeeper_api;
