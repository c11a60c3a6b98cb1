//! Tries the small test of simulated programs on real processes.

use grudge_lab::{Budget, Lab};
use grudge_reports::explanation::Tries;
use grudge_testbed::spec::TestSpec;

use crate::shrink::Goal;
use crate::shrink::attempts::{Attempts, Seeds};
use crate::symptom::Symptom;

/// The runs of a test. They take place side by side, as far as the machine carries them.
const TRIES: u32 = 3;

/// Returns how often a test shows its symptom in a lab of real processes; none if no run was checked in the time.
pub(super) fn of(test: &TestSpec, symptom: &Symptom, lab: &mut Lab, budget: Budget) -> Option<Tries> {
    let goal = &Goal::Symptom(symptom.clone());

    let test = adapted(TestSpec { record_files: false, ..test.clone() });
    match Attempts::new(lab, goal, Seeds::Near { tries: TRIES }, budget).run_one(&test) {
        Ok(outcome) => Some(outcome.checked_tries()).filter(|tries| tries.runs > 0),
        Err(failure) => {
            tracing::warn!("{symptom} could not be tried on real processes: {failure}");
            None
        }
    }
}

/// Adapts a simulated test. Real nodes take longer to start, so its script gets the usual time to finish.
pub(super) fn adapted(test: TestSpec) -> TestSpec {
    TestSpec { overtime: None, ..test }
}
