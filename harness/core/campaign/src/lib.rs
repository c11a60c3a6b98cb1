//! Work that takes many runs: a suite of tests, a series of seeds, the search for unknown defects, the hunt for
//! planted bugs, and replaying, shrinking and explaining a failure.
//!
//! Each gets its runs from a [`Lab`](grudge_lab::Lab), and none names a world.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

pub mod bisect;
pub mod explain;
pub mod explore;
pub mod hunt;
mod released;
pub mod replay;
#[cfg(test)]
mod schema;
pub mod series;
pub mod shrink;
pub mod suite;
pub mod symptom;

/// The paths of earlier releases.
#[doc(hidden)]
pub mod trials {
    pub use grudge_lab::{Budget, all_cores, run_numbered as run};
}

/// Returns a test that differs from the defaults in several keys.
#[cfg(test)]
fn example_test() -> grudge_testbed::spec::TestSpec {
    let keys = "system = 'zab'\nworkload = 'register'\nnodes = 3\nseed = 7\nkeys = 2\ntime = '90s'\ntimeout = '2500ms'\n\
                faults = ['partition']\nbugs = ['zab-skip-trunc']";
    grudge_testbed::spec::TestSpec::parse("example.toml".as_ref(), keys).expect("it is a test")
}
