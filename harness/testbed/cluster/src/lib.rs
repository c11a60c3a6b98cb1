//! A running cluster that faults can hit. [`cluster`] has its processes, and knows nothing of [`fault`].
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

pub mod cluster;
pub mod fault;
