//! A round of a hunt: one seed after the other, until a run is invalid.

use std::ops::ControlFlow;
use std::time::Instant;

use grudge_checkers::verdict::Verdict;
use grudge_lab::{Budget, Lab, Trial};
use grudge_reports::{CheckRecord, overall};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::finding::{CheckId, Findings};
use grudge_testbed::spec::TestSpec;
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::released::SeedSweep;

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
        let findings = Findings::of(judgements);
        if findings.is_valid() {
            return None;
        }

        let reason = judgements.iter().filter(|judged| !judged.finding).find_map(|judged| match &judged.verdict {
            Verdict::Invalid { witness } => witness.reason.lines().next().map(str::to_owned),
            _ => None,
        });

        let checkers = findings.names().map(str::to_owned).collect();
        Some(Detection { seed, checkers, reason: reason.unwrap_or_default() })
    }
}

/// Runs tests until one is invalid, the budget is used up, or Ctrl-C is pressed. Where runs repeat exactly, the seed
/// that is found does not depend on how many run at a time.
pub(crate) fn until_invalid(
    lab: &mut Lab,
    tests: impl Iterator<Item = TestSpec>,
    budget: Budget,
) -> Result<HuntRound, Failure> {
    let begun = Instant::now();
    let mut round = HuntRound { found: None, runs: 0, unknown: 0, seconds: 0.0 };

    lab.run_each(tests, budget, examine, |_, outcome| {
        let SeedOutcome { is_unknown, found } = outcome?;
        round.runs += 1;
        round.unknown += u64::from(is_unknown);
        round.found = found;
        Ok(if round.found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;

    Ok(HuntRound { seconds: begun.elapsed().as_secs_f64(), ..round })
}

/// The outcome of one seed.
struct SeedOutcome {
    is_unknown: bool,
    found: Option<Detection>,
}

fn examine(trial: Trial) -> Result<SeedOutcome, Failure> {
    // Some faults of a scenario's script may not occur, with or without the bug: only what clients observed counts here.
    let mut judged = trial.judgements().to_vec();
    judged.retain(|judged| !CheckId::Faults.made(judged));

    let is_unknown = matches!(overall(&judged), Verdict::Unknown { .. });
    Ok(SeedOutcome { is_unknown, found: Detection::of(trial.spec.seed, &judged) })
}
