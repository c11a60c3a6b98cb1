//! The faults that a violation needs, found by leaving out each in turn.
//!
//! A run that could not be checked does not count.

use std::path::Path;

use grudge_reports::explanation::{Explanation, Need, Tries};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::schedule::RecordedFault;
use grudge_testbed::spec::TestSpec;

use super::Inquiry;
use crate::campaign::shrink::attempts::{Attempts, Goal, Outcome, Seeds};
use crate::campaign::shrink::omissions;

/// Explains a recorded run. Returns none if its faults do not show the symptom again.
pub(super) fn of_run(
    spec: &TestSpec,
    schedule: &Schedule,
    inquiry: Inquiry<'_>,
) -> Result<Option<Explanation>, Failure> {
    let Inquiry { symptom, tries, lab, budget, store } = inquiry;
    let goal = Goal::Symptom(symptom.clone());
    let mut attempts = Attempts::new(lab, &goal, Seeds::Near { tries }, budget);

    let steps = schedule.faults.iter().map(RecordedFault::as_drawn).collect();
    let script = omissions::only_injected(steps, &schedule.faults);
    let test = TestSpec { faults: Vec::new(), script, ..spec.clone() };

    let whole = keep_failure(attempts.run_one(&test)?, store)?;
    if whole.failed == 0 {
        return Ok(None);
    }
    if test.script.is_empty() {
        return Ok(Some(Explanation::Needs { whole, parts: Vec::new() }));
    }

    let (names, tests): (Vec<_>, Vec<_>) = omissions::of(&test).into_iter().map(|it| (it.part, it.test)).unzip();
    let mut parts = Vec::new();
    for (part, outcome) in names.into_iter().zip(attempts.run(&tests)?) {
        parts.push(Need { part, without: keep_failure(outcome, store)? });
    }
    Ok(omissions::explanation(whole, parts))
}

/// Keeps the first run of a test that has shown the symptom, and returns the tries that count.
fn keep_failure(outcome: Outcome, store: &Path) -> Result<Tries, Failure> {
    let tries = outcome.checked_tries();
    if let Some(failed) = outcome.first_failure {
        failed.keep(store)?;
    }
    Ok(tries)
}
