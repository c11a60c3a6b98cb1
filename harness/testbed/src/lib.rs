//! What a test of Grudge is: its [options](spec), with the [findings](finding) that it may expect.
//!
//! This crate is a part of `grudge`, and is not meant to be used by itself. It also gathers the crates in the folders beside
//! it, on which a test runs.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

mod clients;
pub mod finding;
#[cfg(test)]
mod schema;
pub mod spec;

pub use clients::client_binding;
pub use grudge_cluster::fault;
pub use grudge_console as console;
pub use grudge_host as host;
pub use grudge_nemesis as nemesis;
pub use grudge_packages as packages;
pub use grudge_store as store;
pub use grudge_system as system;

/// A running cluster.
pub mod cluster {
    pub use grudge_cluster::cluster::*;

    /// Clients as separate processes.
    pub mod client {
        pub use grudge_cluster::cluster::client::*;

        pub use crate::clients::serve;
    }
}
