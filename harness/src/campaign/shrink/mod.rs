//! Shrinking: reduces a failing test to a small one that fails in the same way and that a person can read.
//!
//! # Guarantee
//!
//! The result fails as the original did: the checks that failed before fail again, with the same anomaly or crash.
//! Only a test that has itself been run and has failed becomes a [`ShrunkTest`], which says how often it did.
//! It is not the smallest possible test, but no single simplification known here makes it smaller,
//! unless the time limit was reached first.
//!
//! # Method
//!
//! Delta debugging (Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input", 2002), greedy: a
//! [pass](passes) lists simpler candidates, the boldest first; the first that still fails replaces the test, and the
//! pass is repeated. All passes run in turn until none helps any more. Every candidate is smaller than the test from
//! which it was made, so this ends. A [`CandidateRunner`] decides whether a candidate fails: [by its
//! seeds](ExactRunner) where runs repeat exactly, and elsewhere [by several tries](RepeatingRunner). A candidate that
//! the harness refuses is skipped.
//!
//! # Limits
//!
//! A test is never made larger temporarily in order to become smaller later.

mod exact;
mod failed_run;
mod file;
mod missed_steps;
pub(crate) mod passes;
mod repeating;
mod shrunk_test;
#[cfg(test)]
mod tests;

use std::fmt;

use jiff::SignedDuration;

use crate::console::exit::Failure;
use crate::console::interrupt;
use crate::nemesis::Schedule;
use crate::spec::TestSpec;

pub use exact::ExactRunner;
pub(crate) use exact::with_other_seeds;
pub(crate) use failed_run::scripted_with_round_times;
pub use failed_run::{FailedRun, scripted};
pub use file::{recorded_failure, text};
pub use repeating::RepeatingRunner;
pub(crate) use shrunk_test::{Reliability, ShrunkTest};

#[doc(hidden)]
pub use crate::finding::Findings as FailureKind;
#[doc(hidden)]
pub use {super::released::simulate, ExactRunner as SimulationRunner, RepeatingRunner as ProcessRunner};

/// Runs candidates to see whether they still fail.
pub trait CandidateRunner {
    /// Returns the candidate with a seed with which it fails as the original did; `None` if it does not, or if the time
    /// limit is reached.
    ///
    /// # Errors
    /// The candidate cannot be run.
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure>;

    /// Returns whether there is no time left for a test of that length.
    fn out_of_time(&self, length: SignedDuration) -> bool;
}

/// A search for a smaller test that fails as the first one did.
pub struct ShrinkSearch<'a> {
    runner: &'a mut dyn CandidateRunner,
    /// Called with each smaller test.
    found: &'a dyn Fn(&TestSpec),
    /// Counts of the candidates tried.
    pub tried: SearchStats,
}

/// Numbers of candidates that a search has tried, by result.
#[derive(Debug, Default)]
pub struct SearchStats {
    /// Candidates that failed as the original did.
    pub failed: usize,
    /// Candidates that did not.
    pub passed: usize,
    /// Candidates that could not be run.
    pub refused: usize,
    /// The error of the first of these.
    refusal: Option<Failure>,
}

impl<'a> ShrinkSearch<'a> {
    /// Creates a search with this runner, which calls `found` with each smaller test.
    pub fn new(runner: &'a mut dyn CandidateRunner, found: &'a dyn Fn(&TestSpec)) -> ShrinkSearch<'a> {
        ShrinkSearch { runner, found, tried: SearchStats::default() }
    }

    /// Returns a test that repeats the recorded faults by a script and fails as the run did, if there is one.
    ///
    /// # Errors
    /// No such test could be run, so nothing is known about the failure.
    pub fn reproduce(&mut self, spec: &TestSpec, schedule: &Schedule) -> Result<Option<TestSpec>, Failure> {
        self.reproduce_by(&scripted(spec, schedule))
    }

    /// Returns the first of these tests that fails as the run did.
    pub(crate) fn reproduce_by(&mut self, tests: &[TestSpec]) -> Result<Option<TestSpec>, Failure> {
        match self.first_failing(tests) {
            // If no script was run to its end, the failure has not been shown to be gone.
            None if self.tried.passed == 0 => self.tried.refusal.take().map_or(Ok(None), Err),
            found => Ok(found),
        }
    }

    /// Reduces a failing test until no pass helps or the time limit is reached.
    pub fn shrink(&mut self, failing: TestSpec) -> TestSpec {
        let mut smallest = failing;
        loop {
            let before = smallest.clone();
            for pass in passes::ALL {
                smallest = self.exhaust(pass, smallest);
            }

            // One pass can open the way for an earlier one, so all are repeated until nothing changes.
            if smallest == before {
                return smallest;
            }
        }
    }

    /// Removes only faults from a failing test.
    pub fn isolate(&mut self, failing: TestSpec) -> TestSpec {
        self.exhaust(passes::fewer_faults, failing)
    }

    /// Applies a pass until none of its candidates fails any more.
    fn exhaust(&mut self, pass: passes::Pass, mut smallest: TestSpec) -> TestSpec {
        while let Some(smaller) = self.first_failing(&pass(&smallest)) {
            (self.found)(&smaller);
            smallest = smaller;
        }
        smallest
    }

    /// Returns the first candidate that still fails. One that cannot be run is skipped.
    fn first_failing(&mut self, candidates: &[TestSpec]) -> Option<TestSpec> {
        for candidate in candidates {
            if self.runner.out_of_time(candidate.time) {
                continue;
            }

            match self.runner.still_fails(candidate) {
                Ok(Some(failing)) => {
                    self.tried.failed += 1;
                    return Some(failing);
                }
                // The run may have been interrupted.
                Ok(None) if self.runner.out_of_time(SignedDuration::ZERO) => return None,
                Err(_) if interrupt::requested() => return None,
                Ok(None) => self.tried.passed += 1,
                Err(failure) => {
                    tracing::debug!("a candidate cannot be run: {failure}");
                    self.tried.refused += 1;
                    self.tried.refusal.get_or_insert(failure);
                }
            }
        }

        None
    }
}

impl fmt::Display for SearchStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SearchStats { failed, passed, refused, refusal } = self;
        let all = failed + passed + refused;
        write!(f, "{all} candidates tried: {failed} still failed, {passed} no longer failed, {refused} refused")?;

        match refusal {
            Some(refusal) => write!(f, " (the first: {refusal})"),
            None => Ok(()),
        }
    }
}
