//! Runs candidates on real processes, several times each, because no two runs are the same.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use jiff::SignedDuration;

use super::shrunk_test::RELIABLE;
use super::{CandidateRunner, Reliability, ShrunkTest, missed_steps};
use crate::campaign::trials::Budget;
use crate::console::exit::Failure;
use crate::console::interrupt;
use crate::finding::Findings;
use crate::report::explanation::Tries;
use crate::report::{CheckRecord, FaultSpan, Results};
use crate::run::subprocess;
use crate::spec::{self, TestSpec};

/// At most one in so many parts of the budget is kept back for measuring.
const MEASURING_PART: u32 = 2;

/// Runs each candidate until it fails, at most `tries` times: one failure proves that it can fail.
pub struct ProcessRunner {
    kind: Findings,
    tries: u64,
    store: PathBuf,
    budget: Budget,
    max_reserve: Duration,
    runs: u64,
    /// The candidates that have failed, each smaller than the one before.
    failed: Vec<FailedCandidate>,
}

/// A candidate, with its run that has failed as the original did.
struct FailedCandidate {
    spec: TestSpec,
    judgements: Vec<CheckRecord>,
    faults: Vec<FaultSpan>,
    /// Its runs up to that one.
    tries: Tries,
    /// The duration of that run, with the start and the end of its cluster.
    took: Duration,
}

impl ProcessRunner {
    /// Creates a runner that looks for this kind of failure. Run folders are created in `store`.
    #[must_use]
    pub fn new(kind: Findings, tries: u64, budget: Duration, store: &Path) -> ProcessRunner {
        ProcessRunner {
            kind,
            tries,
            store: store.to_path_buf(),
            budget: Budget::of(budget),
            max_reserve: budget / MEASURING_PART,
            runs: 0,
            failed: Vec::new(),
        }
    }

    /// Returns the check results of the last candidate that failed.
    #[must_use]
    pub fn last_failure(&self) -> &[CheckRecord] {
        self.failed.last().map_or(&[], |candidate| &candidate.judgements)
    }

    /// Returns the smallest candidate that fails reliably, or else the one that fails most often; `None` if none has
    /// failed. One lucky failure is enough to be chosen, so the smallest may fail far more rarely than the original.
    pub(crate) fn most_reliable(mut self, on_measuring: &dyn Fn(&TestSpec)) -> Option<ShrunkTest> {
        let mut best: Option<(usize, Tries)> = None;
        let smallest = self.failed.len().checked_sub(1)?;

        for index in steps_back(smallest) {
            on_measuring(&self.failed[index].spec);
            let tries = self.measure(&self.failed[index]);

            if tries.runs > 0 && best.is_none_or(|(_, best)| tries.failed > best.failed) {
                best = Some((index, tries));
            }
            if tries.failed >= RELIABLE.failed || tries.runs < RELIABLE.runs {
                break;
            }
        }

        let chosen = self.failed.swap_remove(best.map_or(smallest, |(index, _)| index));
        let reliability =
            best.map_or(Reliability::WhileChosen(chosen.tries), |(_, tries)| Reliability::Measured(tries));
        Some(ShrunkTest { spec: chosen.spec, judgements: chosen.judgements, reliability })
    }

    /// Returns a candidate that is shorter than the last failure without the steps that would come after its end. With
    /// them, it would go into overtime and last as long as before.
    fn without_late_steps(&self, candidate: &TestSpec) -> TestSpec {
        let is_longer =
            |last: &&FailedCandidate| last.spec.time > candidate.time && last.spec.script == candidate.script;
        let longer = self.failed.last().filter(is_longer);
        longer.and_then(|last| missed_steps::in_time(candidate, &last.faults)).unwrap_or_else(|| candidate.clone())
    }

    /// Runs a candidate again, as far as the time allows. A run that the harness cannot finish is no try.
    fn measure(&self, candidate: &FailedCandidate) -> Tries {
        let in_time = (0..2 * RELIABLE.runs).take_while(|_| self.budget.fits(candidate.took));
        let results = in_time.filter_map(|_| subprocess::run(&candidate.spec, &self.store).ok());
        let finished = results.take_while(|_| !interrupt::requested()).take(RELIABLE.runs as usize);
        finished.map(|results| self.kind.recur_in(&results.judgements)).collect()
    }
}

/// Returns that index, and then earlier ones in steps that double, down to 0.
fn steps_back(last: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(last), move |index| (*index > 0).then(|| index.saturating_sub(last - index + 1)))
}

impl CandidateRunner for ProcessRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        let candidate = &self.without_late_steps(candidate);

        let mut tries = Tries::default();
        while u64::from(tries.runs) < self.tries && !self.out_of_time(candidate.time) {
            let began = Instant::now();
            self.runs += 1;
            let Results { judgements, faults, .. } = subprocess::run(candidate, &self.store)?;

            tries.add(self.kind.recur_in(&judgements));
            if tries.failed == 0 {
                continue;
            }

            // With steps that were not injected, the test would be `unknown` once the defect is mended. The test
            // without them is another candidate, which has to fail by itself.
            let shorter = missed_steps::without(candidate, &faults);
            let took = began.elapsed();
            self.failed.push(FailedCandidate { spec: candidate.clone(), judgements, faults, tries, took });

            let shorter = shorter.and_then(|shorter| self.still_fails(&shorter).ok().flatten());
            return Ok(Some(shorter.unwrap_or_else(|| candidate.clone())));
        }

        Ok(None)
    }

    /// Keeps time back to measure the smallest candidate. Only the first run starts although it cannot end in time.
    fn out_of_time(&self, length: SignedDuration) -> bool {
        // A script may go on after the time of its test.
        let last_run = self.failed.last().map_or(Duration::ZERO, |candidate| candidate.took);
        let needed = spec::to_std(length).max(last_run) + (last_run * RELIABLE.runs).min(self.max_reserve);
        interrupt::requested() || self.runs > 0 && !self.budget.fits(needed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn larger_candidates_are_measured_in_steps_that_double() {
        assert_eq!(Vec::from_iter(steps_back(9)), [9, 8, 6, 2, 0]);
        assert_eq!(Vec::from_iter(steps_back(0)), [0]);
    }
}
