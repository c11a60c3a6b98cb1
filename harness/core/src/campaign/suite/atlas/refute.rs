//! The search for counterexamples in simulation. One run that keeps a level says little, so each row gets many.

use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::FaultSet;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::System;
use jiff::SignedDuration;

use super::levels::{Findings, reads_locally};
use crate::lab::{Budget, Lab};

const FAULTS: &str = "partition,pause,kill";
/// Short runs keep the search for a sequential order small.
const TIME: SignedDuration = SignedDuration::from_secs(15);

/// Returns workloads with the same reads as this one. In the first all clients meet at a few keys, which shows wrong
/// orders. The second leaves keys behind, which shows nodes that never agree.
fn workloads(system: &System, workload: &str) -> [&'static str; 2] {
    match (reads_locally(system, workload), reads_locally(system, "register-eventual")) {
        (true, _) => ["register-local", "register-eventual"],
        (false, true) => ["register"; 2],
        (false, false) => ["register", "register-eventual"],
    }
}

/// Runs a built-in system with so many seeds, and returns the findings of each run.
///
/// # Errors
/// It cannot be simulated, or a thread cannot be started.
pub(super) fn simulate(
    system: &System,
    workload: &str,
    seeds: u64,
    lab: &mut Lab,
    budget: Budget,
) -> Result<Vec<Findings>, Failure> {
    let workloads = workloads(system, workload);
    let faults: FaultSet = FAULTS.parse().expect("these faults exist");

    let backend = lab.backend();
    let tests = (0..seeds).map(|seed| TestSpec {
        workload: workloads[seed as usize % workloads.len()].to_owned(),
        faults: faults.choices(backend, system.replica),
        time: TIME,
        ..TestSpec::usual(system.name.as_str().into(), None, seed, backend)
    });

    let beginning = format!("grudge {} {}", lab.abilities().command, system.name);
    lab.collect(tests, budget, |trial| {
        let TestSpec { workload, seed, .. } = trial.spec.clone();
        let command = format!("{beginning} --workload {workload} --faults {FAULTS} --time {TIME:#} --seed {seed}");
        Ok(Findings::of_run(trial.into_history()?, &workload, &command))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::suite::atlas::DEFAULT_SEEDS;

    /// Asserts that exactly the levels that a system does not promise are refuted.
    fn assert_agrees_with_theory(system: &System, workload: &str, seeds: u64) {
        let mut lab = Lab::simulator(None);
        let mut findings = Findings::promised(system, workload);
        for run in simulate(system, workload, seeds, &mut lab, Budget::UNLIMITED).expect("it is built in") {
            findings.add(run);
        }

        for finding in &findings.0 {
            let expected = if finding.promised == Some(true) { "valid" } else { "invalid" };
            assert_eq!(
                finding.verdict(),
                expected,
                "{} under {workload}, seeds 0..{seeds}: {findings:#?}",
                system.name
            );
        }
    }

    #[test]
    #[ignore = "runs in `make test-long`"]
    fn peers_are_refuted_in_all_but_convergence() {
        assert_agrees_with_theory(&System::named("eureka-like").expect("built in"), "register-eventual", 2);
    }

    #[test]
    #[ignore = "runs in `make test-long`"]
    fn every_built_in_protocol_has_the_levels_that_it_promises_and_no_others() {
        for system in System::all().iter().filter(|system| system.replica.is_some() && system.promises.is_some()) {
            assert_agrees_with_theory(system, "register", DEFAULT_SEEDS);
            if reads_locally(system, "register-eventual") {
                assert_agrees_with_theory(system, "register-eventual", DEFAULT_SEEDS);
            }
        }
    }
}
