//! A round of a hunt: simulated runs, one seed after the other, on all cores, until one is invalid.

use std::ops::ControlFlow;
use std::time::Instant;

use grudge_checkers::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::campaign::shrink::simulate;
use crate::campaign::trials::{self, Budget};
use crate::console::exit::Failure;
use crate::finding::{CheckId, Findings};
use crate::report::{CheckRecord, overall};
use crate::spec::TestSpec;

/// The result of a round.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HuntRound {
    /// The first invalid run.
    pub found: Option<Detection>,
    /// Number of runs, including that one.
    pub runs: u64,
    /// Number of runs with the verdict `unknown`.
    pub unknown: u64,
    /// Duration in seconds.
    pub seconds: f64,
}

/// An invalid run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Detection {
    /// Its seed.
    pub seed: u64,
    /// The checks that failed.
    pub checkers: Vec<String>,
    /// The explanation of the first of them.
    pub reason: String,
}

impl Detection {
    /// Returns the failed checks of a run, if there are any.
    #[must_use]
    pub fn of(seed: u64, judgements: &[CheckRecord]) -> Option<Detection> {
        let kind = Findings::of(judgements);
        let reason = judgements.iter().filter(|judged| !judged.finding).find_map(|judged| match &judged.verdict {
            Verdict::Invalid { witness } => witness.reason.lines().next().map(str::to_owned),
            _ => None,
        });

        let checkers = kind.names().map(str::to_owned).collect();
        (!kind.is_valid()).then(|| Detection { seed, checkers, reason: reason.unwrap_or_default() })
    }
}

/// A range of seeds to run.
#[derive(Clone, Copy, Debug)]
pub struct SeedSweep {
    /// The first seed.
    pub first_seed: u64,
    /// Number of runs in parallel.
    pub jobs: usize,
    /// Maximum number of runs.
    pub limit: u64,
}

impl SeedSweep {
    /// Runs the tests of the seeds until one is invalid, the limit or the end is reached, or Ctrl-C is pressed. The
    /// seed found does not depend on the number of threads.
    ///
    /// # Errors
    /// The harness failed, or a test is invalid.
    pub fn until_invalid(&self, spec: impl Fn(u64) -> TestSpec + Sync, budget: Budget) -> Result<HuntRound, Failure> {
        let begun = Instant::now();
        let mut runs = trials::run(0..self.limit, self.jobs, budget, |index| {
            let seed = self.first_seed + index;
            let mut judged = simulate(&spec(seed))?;

            // Some faults of a scenario's script may not occur, with or without the bug: only what clients observed
            // counts here.
            judged.retain(|judged| !CheckId::Faults.made(judged));

            let is_unknown = matches!(overall(&judged), Verdict::Unknown { .. });
            let run = SeedOutcome { is_unknown, found: Detection::of(seed, &judged) };
            Ok(if run.found.is_some() { ControlFlow::Break(run) } else { ControlFlow::Continue(run) })
        })?;

        // The results end with the first invalid run, so only the last one can be that.
        let found = runs.last_mut().and_then(|run| run.found.take());
        let unknown = runs.iter().filter(|run| run.is_unknown).count() as u64;
        Ok(HuntRound { found, runs: runs.len() as u64, unknown, seconds: begun.elapsed().as_secs_f64() })
    }
}

/// The outcome of one seed.
struct SeedOutcome {
    is_unknown: bool,
    found: Option<Detection>,
}
