//! The hunt on real processes: one run at a time, because clusters compete for the processors.

use std::time::Duration;

use grudge_nodes::replica::bugs::Bug;
use serde::{Deserialize, Serialize};

use super::round::{self, Detection, HuntRound};
use super::scenario::BugScenario;
use crate::console::exit::Failure;
use crate::console::interrupt;
use crate::lab::{Budget, Lab};

#[doc(hidden)]
pub use crate::campaign::released::hunt_on_processes as hunt;

/// The first run starts even if it cannot end in time, so the budget is at least so much longer than that run.
const TIME_TO_START: Duration = Duration::from_secs(1);

/// The result of hunting one bug on real processes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum RealOutcome {
    /// A run was invalid.
    Found {
        /// The invalid run.
        find: Detection,
        /// Number of runs, including that one.
        runs: u64,
        /// Duration in seconds.
        seconds: f64,
    },
    /// No run was invalid within the time limit.
    Missed {
        /// Number of runs.
        runs: u64,
        /// Duration in seconds.
        seconds: f64,
    },
    /// The bug cannot be found on real processes.
    Impossible {
        /// The reason.
        because: String,
    },
}

/// Hunts a bug by the scenario for real processes, within this time limit. Returns `None` if Ctrl-C interrupted it.
///
/// The lab has to be new: one that has learned how long its clusters take to start might not begin the first run.
pub(crate) fn hunt_in(
    mut lab: Lab,
    bug: Bug,
    scenario: &BugScenario,
    first_seed: u64,
    budget: Duration,
) -> Result<Option<RealOutcome>, Failure> {
    let test = match scenario.real() {
        Ok(test) => test,
        Err(because) => return Ok(Some(RealOutcome::Impossible { because: because.to_owned() })),
    };

    let backend = lab.backend();
    let tests = (first_seed..).map(|seed| test.spec(Some(bug), bug, seed, backend));
    let budget = Budget::of(budget.max(test.time() + TIME_TO_START));
    let HuntRound { found, runs, seconds, .. } = round::until_invalid(&mut lab, tests, budget)?;

    // Ctrl-C reaches the run too, so its result says nothing about the bug.
    if interrupt::requested() {
        return Ok(None);
    }
    Ok(Some(match found {
        Some(find) => RealOutcome::Found { find, runs, seconds },
        None => RealOutcome::Missed { runs, seconds },
    }))
}
