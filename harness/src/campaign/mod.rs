//! Work that takes many runs: a suite of tests, a series of seeds, the search for unknown defects, the hunt for
//! planted bugs, and replaying, shrinking and explaining a failure.
//!
//! Each gets its runs from a [`Lab`](crate::lab::Lab), and none names a world.

pub(crate) mod bisect;
pub(crate) mod explain;
pub(crate) mod explore;
pub mod hunt;
mod released;
pub mod replay;
pub(crate) mod series;
pub mod shrink;
pub mod suite;
pub(crate) mod symptom;
pub mod trials;
