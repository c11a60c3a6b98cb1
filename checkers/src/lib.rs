#![doc = include_str!("../README.md")]

pub mod agreement;
mod bounds;
mod by_number;
pub mod checker;
pub mod counter;
pub mod diagnosis;
#[doc(hidden)]
pub mod etcd;
pub mod gate;
pub mod graph;
pub mod guess;
pub mod history;
pub mod holders;
pub mod ids;
pub mod integrity;
pub mod jepsen;
pub mod judgement;
pub mod ladder;
pub mod lease;
pub mod linearizability;
pub mod log_check;
mod lost_answers;
pub mod mentions;
mod missed_since;
pub mod model;
mod models;
pub mod online;
pub mod paired;
pub mod pairs;
pub mod recipes;
#[cfg(test)]
#[path = "../tests/schema/mod.rs"]
mod schema;
pub mod session;
pub mod set;
pub mod timeline;
pub mod transactions;
pub mod verdict;
pub mod verify;
