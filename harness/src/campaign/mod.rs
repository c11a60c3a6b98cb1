//! Work that takes many runs: a suite of tests, a sweep over seeds, the search for unknown defects, the hunt for
//! planted bugs, and replaying, shrinking and explaining a failure.

pub(crate) mod bisect;
pub(crate) mod clusters;
pub(crate) mod explain;
pub(crate) mod explore;
pub mod hunt;
pub mod replay;
pub(crate) mod series;
pub mod shrink;
pub mod suite;
pub(crate) mod sweep;
pub(crate) mod symptom;
pub mod trials;
