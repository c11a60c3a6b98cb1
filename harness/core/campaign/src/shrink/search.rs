//! The search for a smaller test: which candidate is tried next, and when none is left.

use std::fmt;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::counted;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::passes::{self, Pass};
use super::scripted;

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

    /// Returns the most candidates that it compares with each other; at least one.
    fn rivals(&self) -> usize {
        1
    }

    /// Returns how many of the last rivals have failed, but in runs that do not count since they left a check undecided.
    fn discounted(&self) -> usize {
        0
    }

    /// Returns the best of such rivals among those that still fail. Unless it is overridden, that is the first.
    ///
    /// # Errors
    /// They cannot be run.
    fn best_of(&mut self, rivals: &[TestSpec]) -> Result<Option<TestSpec>, Failure> {
        rivals.iter().find_map(|candidate| self.still_fails(candidate).transpose()).transpose()
    }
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
    /// Candidates that failed so, too, but were rejected since they left a further check undecided.
    pub discounted: usize,
    /// Candidates that did not fail so.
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

    /// Returns one of these tests that fails as the run did.
    pub(super) fn reproduce_by(&mut self, tests: &[TestSpec]) -> Result<Option<TestSpec>, Failure> {
        match self.first_failing(tests) {
            // If no script was run to its end, the failure has not been shown to be gone.
            None if self.tried.passed == 0 => self.tried.refusal.take().map_or(Ok(None), Err),
            found => Ok(found),
        }
    }

    /// Reduces a failing test until no pass helps or the time limit is reached.
    pub fn shrink(&mut self, failing: TestSpec) -> TestSpec {
        let failing = self.let_run_to_its_end(&passes::BEFORE_ALL, failing);
        self.shrink_by(&passes::ALL, failing)
    }

    /// Shortens a test with `fail-fast` by these passes, and then tries once to turn that off.
    pub(super) fn let_run_to_its_end(&mut self, passes: &[Pass], failing: TestSpec) -> TestSpec {
        if !failing.fail_fast {
            return failing;
        }

        let longest = failing.time;
        let short = passes.iter().fold(failing, |smallest, pass| self.exhaust(*pass, smallest));
        let whole = self.first_failing(&passes::without_early_end(&short, longest));
        whole.inspect(|whole| (self.found)(whole)).unwrap_or(short)
    }

    /// Reduces a failing test by these passes.
    pub(super) fn shrink_by(&mut self, passes: &[Pass], failing: TestSpec) -> TestSpec {
        let mut smallest = failing;
        loop {
            let before = smallest.clone();
            for pass in passes {
                smallest = self.exhaust(*pass, smallest);
            }

            // One pass can open the way for another, so all are repeated until nothing changes.
            if smallest == before || passes.len() == 1 {
                return smallest;
            }
        }
    }

    /// Removes only faults from a failing test.
    pub fn isolate(&mut self, failing: TestSpec) -> TestSpec {
        self.exhaust(passes::fewer_faults, failing)
    }

    /// Applies a pass until none of its candidates fails any more.
    fn exhaust(&mut self, pass: Pass, mut smallest: TestSpec) -> TestSpec {
        while let Some(smaller) = self.first_failing(&pass(&smallest)) {
            (self.found)(&smaller);
            smallest = smaller;
        }
        smallest
    }

    /// Returns the best of the first rivals of which one still fails. Those that cannot be run are skipped.
    fn first_failing(&mut self, candidates: &[TestSpec]) -> Option<TestSpec> {
        for rivals in candidates.chunks(self.runner.rivals()) {
            if rivals.iter().all(|candidate| self.runner.out_of_time(candidate.time)) {
                continue;
            }

            match self.runner.best_of(rivals) {
                Ok(Some(failing)) => {
                    self.tried.failed += 1;
                    return Some(failing);
                }
                // The run may have been interrupted.
                Ok(None) if self.runner.out_of_time(SignedDuration::ZERO) => return None,
                Err(_) if interrupt::requested() => return None,
                Ok(None) => {
                    let discounted = self.runner.discounted().min(rivals.len());
                    self.tried.discounted += discounted;
                    self.tried.passed += rivals.len() - discounted;
                }
                Err(failure) => {
                    tracing::debug!("a candidate cannot be run: {failure}");
                    self.tried.refused += rivals.len();
                    self.tried.refusal.get_or_insert(failure);
                }
            }
        }

        None
    }
}

impl fmt::Display for SearchStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SearchStats { failed, discounted, passed, refused, refusal } = self;
        let all = failed + discounted + passed + refused;

        write!(f, "{} tried: {failed} still failed in the same way, ", counted(all, "test"))?;
        if *discounted > 0 {
            write!(f, "{discounted} failed but left another check unknown or ran over their time, ")?;
        }
        write!(f, "{passed} did not")?;

        match refusal {
            Some(refusal) => write!(f, ", {refused} could not be run (the first: {refusal})"),
            None => Ok(()),
        }
    }
}
