//! What reports compute from each operation of a run: statistics, plots, and the files for other tools.
//!
//! This code is optimized, unlike the pages and sentences of `grudge-reports`, whose size does not grow with a history.
//! The crate is a part of `grudge`, and is not meant to be used by itself.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]
// Some code serves only what a feature adds.
#![cfg_attr(not(all(feature = "perfetto", feature = "png")), allow(dead_code))]

pub mod bars;
pub mod calls;
pub mod export;
pub mod fault_words;
#[cfg(feature = "parquet")]
pub mod parquet_records;
pub mod plot;
mod receipt;
pub mod summary;

pub use receipt::RecordedReceipt;
pub use summary::FaultSpan;
