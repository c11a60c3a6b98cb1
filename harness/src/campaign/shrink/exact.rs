//! Runs candidates in a world that repeats exactly, each with several seeds.

use std::ops::Range;
use std::time::Duration;

use jiff::SignedDuration;

use super::{CandidateRunner, Reliability, ShrunkTest};
use crate::console::exit::Failure;
use crate::finding::Findings;
use crate::lab::{Budget, Lab};
use crate::report::explanation::Tries;
use crate::spec::TestSpec;

/// It suffices that a candidate fails with one in so many of its seeds.
const ENOUGH_ONE_IN: usize = 4;
/// Number of seeds that are run before checking whether more are needed. It is the same on every machine, so the result
/// is, too.
const BATCH_SIZE: usize = 4;
/// The seeds with which it is measured how reliably a test fails. They are not those that it was chosen by.
const MEASURING_SEEDS: Range<u64> = 1_000..1_020;

/// Runs each candidate with its own seed and with some others: removing something from a test changes the rest of the
/// run, and another seed may bring the failure back. A test that fails with one lucky seed only is worth little, so a
/// candidate must fail with as many seeds as its predecessor, until that is one in four. The result does not depend on
/// the number of cores, unless the time limit is reached.
pub struct ExactRunner {
    kind: Findings,
    seeds: u64,
    /// Number of seeds with which a candidate must fail.
    wanted: usize,
    budget: Budget,
    lab: Lab,
}

impl ExactRunner {
    /// Creates a runner that looks for this kind of failure, with so many seeds besides each candidate's own.
    pub(crate) fn in_lab(lab: Lab, kind: Findings, seeds: u64, budget: Duration) -> ExactRunner {
        assert!(lab.abilities().repeats_exactly, "a seed has to decide whether a candidate fails");
        ExactRunner { kind, seeds, wanted: 1, budget: Budget::of(budget), lab }
    }

    /// Runs a test once more, and with other seeds. Returns `None` unless it fails as the original did.
    pub(crate) fn confirm(&mut self, spec: TestSpec) -> Result<Option<ShrunkTest>, Failure> {
        let judgements = self.lab.run_one(spec.clone())?.judgements().to_vec();
        if !self.kind.recur_in(&judgements) {
            return Ok(None);
        }

        let other_seeds = with_other_seeds(&spec, &self.kind, &mut self.lab)?;
        Ok(Some(ShrunkTest { spec, judgements, reliability: Reliability::Simulated { other_seeds } }))
    }

    /// Returns the seeds with which a candidate fails, its own first. Stops as soon as they are enough, or cannot be
    /// enough any more.
    fn failing(&mut self, candidate: &TestSpec) -> Result<Vec<u64>, Failure> {
        let others = (0..self.seeds).filter(|seed| *seed != candidate.seed);
        let seeds: Vec<u64> = std::iter::once(candidate.seed).chain(others).collect();
        let mut failing = Vec::new();
        let mut left = seeds.len();

        for batch in seeds.chunks(BATCH_SIZE) {
            if failing.len() >= self.enough() || failing.len() + left < self.wanted {
                break;
            }

            left -= batch.len();
            let tests = batch.iter().map(|seed| TestSpec { seed: *seed, ..candidate.clone() });
            let tried = self.lab.collect(tests, self.budget, |trial| {
                Ok(self.kind.recur_in(trial.judgements()).then_some(trial.spec.seed))
            })?;
            failing.extend(tried.into_iter().flatten());
        }

        Ok(failing)
    }

    /// Returns the number of failing seeds beyond which no more are asked for.
    fn enough(&self) -> usize {
        (usize::try_from(self.seeds).unwrap_or(usize::MAX) / ENOUGH_ONE_IN).max(1)
    }
}

/// Counts how often a test shows these findings with other seeds than its own.
pub(crate) fn with_other_seeds(spec: &TestSpec, wanted: &Findings, lab: &mut Lab) -> Result<Tries, Failure> {
    let tests = MEASURING_SEEDS.map(|seed| TestSpec { seed, ..spec.clone() });
    let failures = lab.collect(tests, Budget::UNLIMITED, |trial| Ok(wanted.recur_in(trial.judgements())))?;
    Ok(failures.into_iter().collect())
}

impl CandidateRunner for ExactRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        let failing = self.failing(candidate)?;
        if failing.len() < self.wanted {
            return Ok(None);
        }

        // The next candidate must fail as often as this one, so that the failure does not become rarer step by step.
        self.wanted = failing.len().min(self.enough());
        Ok(Some(TestSpec { seed: failing[0], ..candidate.clone() }))
    }

    /// Ignores the length, since a simulated run takes almost no time.
    fn out_of_time(&self, _: SignedDuration) -> bool {
        !self.budget.fits(Duration::ZERO)
    }
}
