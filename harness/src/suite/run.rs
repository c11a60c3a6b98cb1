//! Runs the tests of a suite, several at a time, until all have ended, the budget is used up, or Ctrl-C is pressed.

use std::future::Future;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::SuiteTest;
use super::outcome::TestOutcome;
use super::report::TestRow;
use crate::runner::stop::Stop;
use crate::trials::Budget;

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
    /// Runs the tests in their order with `perform`, and calls `say` with each result as soon as it is known. Returns
    /// one row per test, in the order of the tests. On an interrupt it starts no further test and waits for the running
    /// ones, which receive the interrupt, too.
    pub async fn run<F: Future<Output = TestOutcome>>(
        self,
        tests: &[SuiteTest],
        mut stop: Stop,
        perform: impl Fn(SuiteTest) -> F,
        mut say: impl FnMut(&TestRow),
    ) -> Vec<TestRow> {
        let budget = self.budget.map_or(Budget::UNLIMITED, Budget::of);
        let mut rows: Vec<Option<TestRow>> = tests.iter().map(|_| None).collect();
        let mut waiting: Vec<usize> = (0..tests.len()).collect();
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < self.jobs && !stop.requested() {
                // If a test does not fit into the budget, a later, shorter one may.
                let next = waiting.iter().position(|&test| budget.fits(tests[test].length()));
                let Some(next) = next.map(|index| waiting.remove(index)) else { break };
                let (start, outcome) = (Instant::now(), perform(tests[next].clone()));
                running.push(async move { (next, outcome.await, start.elapsed()) });
            }
            let Some((test, outcome, took)) = next_end(&mut running, &mut stop).await else {
                if running.is_empty() { break } else { continue }
            };
            let row = TestRow::new(&tests[test], outcome, Some(took));
            say(&row);
            rows[test] = Some(row);
        }
        let whole = jiff::SignedDuration::try_from(self.budget.unwrap_or_default()).unwrap_or_default();
        let exhausted = format!("not enough time left of the suite's budget of {whole:#}");
        let reason = if stop.requested() { INTERRUPTED.to_owned() } else { exhausted };
        let not_run = |test: &SuiteTest| TestRow::new(test, TestOutcome::NotRun { reason: reason.clone() }, None);
        rows.into_iter().zip(tests).map(|(row, test)| row.unwrap_or_else(|| not_run(test))).collect()
    }
}

/// Waits for the next test to end. Returns `None` if none is running, or if the interrupt comes first.
async fn next_end<T, F: Future<Output = T>>(running: &mut FuturesUnordered<F>, stop: &mut Stop) -> Option<T> {
    let stopping = stop.requested();
    tokio::select! {
        ended = running.next() => ended,
        () = stop.wait(), if !stopping => None,
    }
}
