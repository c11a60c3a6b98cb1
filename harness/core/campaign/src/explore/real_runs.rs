//! Tries the findings of simulated programs on real processes.

use grudge_lab::{Budget, Lab};
use grudge_reports::explanation::Tries;
use grudge_testbed::spec::TestSpec;

use crate::shrink::Goal;
use crate::shrink::attempts::{Attempts, Seeds};
use crate::symptom::Symptom;

/// The runs of a test. They take place side by side, as far as the machine carries them.
const TRIES: u32 = 3;

/// Returns a lab of real processes for a simulated test, if that is one of programs and needs no simulated fault.
pub(super) fn lab_for(test: &TestSpec, simulation: &Lab) -> Option<Lab> {
    let has_real_faults = test.script.iter().all(|step| step.fault.kind().about().on_processes);
    simulation.real_counterpart().filter(|_| has_real_faults)
}

/// Returns how often a test shows its symptom in a lab of real processes; none if no run was checked.
///
/// The first run takes place however little time is left, since a reader wants to know whether the simulation is to blame.
pub(super) fn of(test: &TestSpec, symptom: &Symptom, lab: &mut Lab, budget: Budget) -> Option<Tries> {
    let goal = &Goal::Symptom(symptom.clone());

    let test = adapted(TestSpec { record_files: false, ..test.clone() });
    match Attempts::new(lab, goal, Seeds::Near { tries: TRIES }, budget.with_first_run()).run_one(&test) {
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
