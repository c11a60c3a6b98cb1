//! Runs the tests of a suite, several at a time, until all have ended, the budget is used up, or Ctrl-C is pressed.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use grudge_lab::{Budget, run_numbered};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::Stop;

use super::SuiteTest;
use super::outcome::TestOutcome;
use super::report::TestRow;

/// The reason of a test that was not run, or not finished, because of Ctrl-C.
pub(super) const INTERRUPTED: &str = "the suite was interrupted";

/// The settings for running a suite.
#[derive(Clone, Copy, Debug)]
pub struct SuiteRunner {
    /// Number of tests to run in parallel.
    pub jobs: usize,
    /// The time limit; a test that would not end in time is not started.
    pub budget: Option<Duration>,
}

impl SuiteRunner {
    /// Runs the tests in their order with `perform`, and calls `on_end` with each result as soon as it is known.
    /// Returns one row per test, in the order of the tests. On an interrupt it starts no further test and waits for the
    /// running ones, which receive the interrupt, too.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn run(
        self,
        tests: &[SuiteTest],
        stop: &Stop,
        perform: impl Fn(&SuiteTest) -> TestOutcome + Sync,
        on_end: impl Fn(&TestRow) + Sync,
    ) -> Result<Vec<TestRow>, Failure> {
        self.run_by(tests, SuiteTest::length, stop, perform, on_end)
    }

    /// Runs the tests in the same way, with another estimate of the time that each takes.
    pub fn run_by(
        self,
        tests: &[SuiteTest],
        length: impl Fn(&SuiteTest) -> Duration + Sync,
        stop: &Stop,
        perform: impl Fn(&SuiteTest) -> TestOutcome + Sync,
        on_end: impl Fn(&TestRow) + Sync,
    ) -> Result<Vec<TestRow>, Failure> {
        let budget = self.budget.map_or(Budget::UNLIMITED, Budget::of);
        let rows = run_numbered(0..tests.len() as u64, self.jobs.min(tests.len()), budget, |number| {
            let test = &tests[number as usize];
            let begun = Instant::now();

            // If a test does not fit into the budget, a later, shorter one may.
            if stop.requested() || !budget.fits(length(test)) {
                return Ok(ControlFlow::Continue(None));
            }

            let outcome = perform(test);
            let row = TestRow::new(test, outcome, Some(begun.elapsed()));
            on_end(&row);
            Ok(ControlFlow::Continue(Some(row)))
        })?;

        let whole = jiff::SignedDuration::try_from(self.budget.unwrap_or_default()).unwrap_or_default();
        let exhausted = format!("not enough time left of the suite's budget of {whole:#}");
        let reason = if stop.requested() { INTERRUPTED.to_owned() } else { exhausted };
        let not_run = |test: &SuiteTest| TestRow::new(test, TestOutcome::NotRun { reason: reason.clone() }, None);

        // The rows end where the budget did, and have gaps for the tests that did not fit.
        let mut rows = rows.into_iter();
        Ok(tests.iter().map(|test| rows.next().flatten().unwrap_or_else(|| not_run(test))).collect())
    }
}
