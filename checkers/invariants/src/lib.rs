//! The invariants of particular workloads, such as "no id is given out twice" or "no acknowledged element is lost".
//!
//! This crate is a part of `grudge-checkers`, which exports all that is meant for users.

mod bounds;
pub mod counter;
pub mod etcd;
pub mod holders;
pub mod ids;
pub mod integrity;
pub mod jepsen;
pub mod lease;
mod lost_answers;
mod missed_since;
pub mod pairs;
pub mod recipes;
pub mod session;
pub mod set;
