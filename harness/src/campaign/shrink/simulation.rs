//! Runs candidates in simulation, exactly and on all cores.

use std::ops::{ControlFlow, Range};
use std::time::Duration;

use jiff::SignedDuration;
use tracing::subscriber::NoSubscriber;

use super::{CandidateRunner, Reliability, ShrunkTest};
use crate::campaign::trials::{self, Budget};
use crate::console::exit::Failure;
use crate::finding::Findings;
use crate::report::CheckRecord;
use crate::report::explanation::Tries;
use crate::run::sim;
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
pub struct SimulationRunner {
    kind: Findings,
    seeds: u64,
    /// Number of seeds with which a candidate must fail.
    wanted: usize,
    budget: Budget,
    jobs: usize,
}

impl SimulationRunner {
    /// Creates a runner that looks for this kind of failure, with so many seeds besides each candidate's own.
    #[must_use]
    pub fn new(kind: Findings, seeds: u64, budget: Duration) -> SimulationRunner {
        SimulationRunner { kind, seeds, wanted: 1, budget: Budget::of(budget), jobs: trials::all_cores() }
    }

    /// Limits the number of simulations that run at a time.
    pub(crate) fn on_threads(self, jobs: usize) -> SimulationRunner {
        SimulationRunner { jobs, ..self }
    }

    /// Runs a test once more, and with other seeds. Returns `None` unless it fails as the original did.
    pub(crate) fn confirm(&self, spec: TestSpec) -> Result<Option<ShrunkTest>, Failure> {
        let judgements = simulate(&spec)?;
        if !self.kind.recur_in(&judgements) {
            return Ok(None);
        }

        let other_seeds = with_other_seeds(&spec, &self.kind, self.jobs)?;
        Ok(Some(ShrunkTest { spec, judgements, reliability: Reliability::Simulated { other_seeds } }))
    }

    /// Returns the seeds with which a candidate fails, its own first. Stops as soon as they are enough, or cannot be
    /// enough any more.
    fn failing(&self, candidate: &TestSpec) -> Result<Vec<u64>, Failure> {
        let others = (0..self.seeds).filter(|seed| *seed != candidate.seed);
        let seeds: Vec<u64> = std::iter::once(candidate.seed).chain(others).collect();
        let mut failing = Vec::new();
        let mut left = seeds.len();

        for batch in seeds.chunks(BATCH_SIZE) {
            if failing.len() >= self.enough() || failing.len() + left < self.wanted {
                break;
            }

            left -= batch.len();
            let jobs = self.jobs.min(batch.len());
            let tried = trials::run(0..batch.len() as u64, jobs, self.budget, |index| {
                let seed = batch[index as usize];
                let kind = Findings::of(&simulate(&TestSpec { seed, ..candidate.clone() })?);
                Ok(ControlFlow::Continue(self.kind.within(&kind).then_some(seed)))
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

/// Runs a simulation and returns its check results. The replicas' log is discarded: there are thousands of such runs,
/// and each can be repeated.
///
/// # Errors
/// The test is not supported in simulation, or the harness failed.
pub fn simulate(spec: &TestSpec) -> Result<Vec<CheckRecord>, Failure> {
    let simulated = tracing::subscriber::with_default(NoSubscriber::default(), || sim::run(spec))?;
    Ok(simulated.judgements)
}

/// Counts how often a test shows these findings with other seeds than its own.
pub(crate) fn with_other_seeds(spec: &TestSpec, wanted: &Findings, jobs: usize) -> Result<Tries, Failure> {
    let failures = trials::run(MEASURING_SEEDS, jobs, Budget::UNLIMITED, |seed| {
        let judgements = simulate(&TestSpec { seed, ..spec.clone() })?;
        Ok(ControlFlow::Continue(wanted.recur_in(&judgements)))
    })?;
    Ok(failures.into_iter().collect())
}

impl CandidateRunner for SimulationRunner {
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
