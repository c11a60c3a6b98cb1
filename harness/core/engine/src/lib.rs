//! Takes a test from its first operation to its verdict: the [`runner`] on a cluster that is ready, and [`sim`] on state
//! machines.
//!
//! This code runs for each operation, and is optimized. `grudge-run` has what happens once, before and after it. The crate
//! is a part of `grudge`, and is not meant to be used by itself.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]
// Some code serves only what a feature adds.
#![cfg_attr(not(feature = "replicas"), allow(dead_code, unused_imports))]

pub mod folder;
pub mod known;
pub mod runner;
pub mod sim;
mod simulated;
