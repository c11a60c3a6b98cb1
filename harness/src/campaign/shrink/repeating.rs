//! Runs candidates several times each, in a world in which no two runs are the same.

use std::ops::ControlFlow;
use std::time::Duration;

use jiff::SignedDuration;

use super::shrunk_test::RELIABLE;
use super::{CandidateRunner, Reliability, ShrunkTest, missed_steps};
use crate::console::exit::Failure;
use crate::console::interrupt;
use crate::finding::Findings;
use crate::lab::{Budget, Lab, Trial};
use crate::report::explanation::Tries;
use crate::report::{CheckRecord, FaultSpan};
use crate::spec::{self, TestSpec};

/// At most one in so many parts of the budget is kept back for measuring.
const MEASURING_PART: u32 = 2;

/// Runs each candidate until it fails, at most `tries` times: one failure proves that it can fail.
pub struct RepeatingRunner {
    kind: Findings,
    tries: u64,
    lab: Lab,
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

impl RepeatingRunner {
    /// Creates a runner that looks for this kind of failure.
    pub(crate) fn in_lab(lab: Lab, kind: Findings, tries: u64, budget: Duration) -> RepeatingRunner {
        RepeatingRunner {
            kind,
            tries,
            lab,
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
            let tries = self.measure(index);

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

    /// Runs a candidate that has failed again, as far as the time allows. A run that the harness cannot finish is no
    /// try.
    fn measure(&mut self, index: usize) -> Tries {
        let FailedCandidate { spec, took, .. } = &self.failed[index];
        let mut tries = Tries::default();

        // A second round makes up for the runs that were lost.
        for _ in 0..2 {
            let tests = (tries.runs..RELIABLE.runs).take_while(|_| self.budget.fits(*took)).map(|_| spec.clone());
            let has_failed = |trial: Trial| Ok(self.kind.recur_in(trial.judgements()));

            let ended = self.lab.run_each(tests, Budget::UNLIMITED, has_failed, |_, has_failed| {
                if let Ok(has_failed) = has_failed
                    && !interrupt::requested()
                {
                    tries.add(has_failed);
                }
                Ok(ControlFlow::Continue(()))
            });

            if let Err(failure) = ended {
                tracing::warn!("the small test could not be measured: {failure}");
            }
        }
        tries
    }

    /// Runs a candidate until it fails as the original did.
    fn first_failure(&mut self, candidate: &TestSpec) -> Result<Option<FailedCandidate>, Failure> {
        let needed = self.time_needed(candidate.time);
        let may_start = |_: &u64| {
            self.runs += 1;
            self.runs == 1 || self.budget.fits(needed)
        };
        let tests = (0..self.tries).take_while(may_start).map(|_| candidate.clone());

        let mut tries = Tries::default();
        let mut failed = None;
        self.lab.run_each(tests, Budget::UNLIMITED, Ok, |_, trial| {
            let trial = trial?;
            tries.add(self.kind.recur_in(trial.judgements()));
            if tries.failed == 0 {
                return Ok(ControlFlow::Continue(()));
            }

            let judgements = trial.judgements().to_vec();
            let faults = trial.faults();
            failed = Some(FailedCandidate { judgements, faults, tries, took: trial.took, spec: trial.spec });
            Ok(ControlFlow::Break(()))
        })?;
        Ok(failed)
    }

    /// Returns the time for a run of that length, and for measuring the smallest candidate afterwards.
    fn time_needed(&self, length: SignedDuration) -> Duration {
        // A script may go on after the time of its test.
        let last_run = self.failed.last().map_or(Duration::ZERO, |candidate| candidate.took);
        spec::to_std(length).max(last_run) + (last_run * RELIABLE.runs).min(self.max_reserve)
    }
}

/// Returns that index, and then earlier ones in steps that double, down to 0.
fn steps_back(last: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(last), move |index| (*index > 0).then(|| index.saturating_sub(last - index + 1)))
}

impl CandidateRunner for RepeatingRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        let candidate = self.without_late_steps(candidate);
        let Some(failed) = self.first_failure(&candidate)? else { return Ok(None) };

        // With steps that were not injected, the test would be `unknown` once the defect is mended. The test without
        // them is another candidate, which has to fail by itself.
        let shorter = missed_steps::without(&candidate, &failed.faults);
        self.failed.push(failed);

        let shorter = shorter.and_then(|shorter| self.still_fails(&shorter).ok().flatten());
        Ok(Some(shorter.unwrap_or(candidate)))
    }

    /// Keeps time back to measure the smallest candidate. Only the first run starts although it cannot end in time.
    fn out_of_time(&self, length: SignedDuration) -> bool {
        interrupt::requested() || self.runs > 0 && !self.budget.fits(self.time_needed(length))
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
