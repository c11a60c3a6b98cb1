//! Shrinking: reduces a failing test to a small one that fails in the same way and that a person can read.
//!
//! # Guarantee
//!
//! The result fails as the original did: the checks that failed before fail again, with the same anomaly or crash.
//! A [`ShrunkTest`] is made of a run in which it has failed, and says how often it did.
//! It is not the smallest possible test, but no single simplification known here makes it smaller,
//! unless the time limit was reached first. Where runs repeat exactly, it does not depend on the number of threads,
//! unless that limit is reached.
//!
//! # Method
//!
//! Delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002), greedy. The
//! [search] begins with a script of the recorded faults that fails. A [pass](passes) lists simpler candidates, the
//! boldest first; one that still fails replaces the test, and the pass is repeated. All passes run in turn until none
//! helps any more. This ends, since every candidate is smaller than its test, except those that turn `fail-fast`
//! off, which are tried once. A candidate that the harness refuses is skipped, and so is one that leaves more checks
//! [undecided] than the test.
//!
//! The [`Shrinker`] runs the candidates in a lab, each [several times](attempts). Its [policy] says how often a
//! candidate must fail, and how the result is confirmed.
//!
//! # Limits
//!
//! A test is never made larger temporarily in order to become smaller later.

pub(super) mod attempts;
mod edit;
mod episodes;
mod failed_run;
mod file;
mod missed_steps;
mod node_name;
pub(super) mod omissions;
mod passes;
mod policy;
mod search;
mod shrinker;
mod shrunk_test;
mod standard;
#[cfg(test)]
mod tests;
mod time_limit;
mod undecided;

pub use attempts::Goal;
pub use failed_run::{FailedRun, Original, scripted};
pub(super) use file::write_test;
pub use file::{recorded_failure, text};
#[doc(hidden)]
pub use grudge_testbed::finding::Findings as FailureKind;
pub(super) use node_name::node_id;
pub(crate) use passes::distinct;
pub use policy::Origin;
pub use search::{CandidateRunner, SearchStats, ShrinkSearch};
pub use shrinker::{SearchEnd, Shrinker};
pub(crate) use shrunk_test::Reliability;
pub use shrunk_test::ShrunkTest;

#[doc(hidden)]
pub use super::released::{
    ExactRunner, ExactRunner as SimulationRunner, RepeatingRunner, RepeatingRunner as ProcessRunner, simulate,
};
