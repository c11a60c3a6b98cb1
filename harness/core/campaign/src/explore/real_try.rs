//! What real processes have made of a test that the simulation could not judge.

use std::fmt;

use grudge_lab::{Halt, HaltCause};
use grudge_testbed::console::exit::Failure;
use serde::Serialize;

use super::recording::Recording;
use crate::symptom::brief;

#[derive(Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct RealTry {
    /// The reason why the simulation could not judge it.
    not_simulated: String,
    #[serde(skip)]
    cause: HaltCause,
    #[serde(flatten)]
    outcome: TryOutcome,
}

#[derive(PartialEq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "outcome")]
pub(super) enum TryOutcome {
    Failed,
    Passed,
    Inconclusive { reason: String },
}

impl TryOutcome {
    pub(super) fn of(run: &Result<Recording, Failure>) -> TryOutcome {
        let doubt = match run {
            Ok(run) if !run.symptoms.is_empty() => return TryOutcome::Failed,
            Ok(run) => run.doubt.clone().or_else(|| missed_faults(run)),
            Err(failure) => Some(failure.to_string()),
        };
        doubt.map_or(TryOutcome::Passed, |doubt| TryOutcome::Inconclusive { reason: brief(&doubt) })
    }
}

/// Real processes lack the luck of the seed, so the moment that a fault waits for may not come.
fn missed_faults(run: &Recording) -> Option<String> {
    let faults = &run.schedule.faults;
    let missed = faults.iter().filter(|fault| fault.done.is_none()).count();
    (missed > 0).then(|| format!("it has missed {missed} of its {} faults", faults.len()))
}

impl RealTry {
    pub(super) fn new(halt: &Halt, outcome: TryOutcome) -> RealTry {
        RealTry { not_simulated: brief(&halt.reason), cause: halt.cause, outcome }
    }

    /// Returns true if a node has spun in the simulation, and this try has not shown that to be harmless.
    pub(super) fn leaves_spin_open(&self) -> bool {
        self.cause == HaltCause::Spin && matches!(self.outcome, TryOutcome::Inconclusive { .. })
    }
}

impl fmt::Display for RealTry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a test that the simulation could not judge ")?;
        match &self.outcome {
            TryOutcome::Failed => write!(f, "has failed on real processes"),
            TryOutcome::Passed => write!(f, "has passed on real processes"),
            TryOutcome::Inconclusive { reason } => write!(f, "has proven nothing on real processes either: {reason}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_try_that_could_not_be_made_does_not_clear_a_spin() {
        let spin = Halt { cause: HaltCause::Spin, reason: String::new() };
        let not_made = TryOutcome::of(&Err(anyhow::anyhow!("no namespaces").into()));

        let is_open = |outcome| RealTry::new(&spin, outcome).leaves_spin_open();
        assert_eq!([not_made, TryOutcome::Passed].map(is_open), [true, false]);
    }
}
