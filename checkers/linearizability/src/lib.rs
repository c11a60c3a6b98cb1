//! Decides whether a history is linearizable by the [model] of a sequential object.
//!
//! [`linearizability`] searches under the order of real time, and [`graph`] under any partial order. [`verify`] checks
//! their results with code of its own.
//!
//! This crate is a part of `grudge-checkers`, which exports all that is meant for users.

pub mod graph;
pub mod linearizability;
pub mod model;
mod models;
pub mod verify;
