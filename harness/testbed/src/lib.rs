//! What a test of Grudge is, and what it runs on: systems, clusters, faults, and the folders of runs.
//!
//! This crate is a part of `grudge`, and is not meant to be used by itself. Its folders are layers, each of which uses
//! only those before it in `ARCHITECTURE.md`.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]
// Some code serves only what a feature adds.
#![cfg_attr(not(feature = "hosts"), allow(dead_code, unused_imports))]

pub mod cluster;
pub mod console;
pub mod fault;
pub mod finding;
pub mod host;
pub mod nemesis;
pub mod packages;
#[cfg(test)]
#[path = "../tests/schema/mod.rs"]
mod schema;
pub mod spec;
pub mod store;
pub mod system;
