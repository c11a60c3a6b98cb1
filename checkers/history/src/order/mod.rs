//! The partial order of operations: which of them has certainly happened before which.

mod explicit;
mod happened_before;

use std::fmt;

pub use self::explicit::ExplicitOrder;
pub use self::happened_before::{ANY_SKEW, Edge, HappenedBefore, Interval, NEVER, OWN_CLOCK, OpId, Progress};

/// The reason that one operation comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Relation {
    /// The same process made them one after the other.
    Process,
    /// One returned before the other was called.
    RealTime,
    /// One observed the value that the other produced.
    ReadsFrom,
    /// One took effect before the other because it led to it.
    Cause,
}

impl fmt::Display for Relation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Relation::Process => "process",
            Relation::RealTime => "real time",
            Relation::ReadsFrom => "reads from",
            Relation::Cause => "cause",
        })
    }
}
