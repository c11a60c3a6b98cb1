//! The search for counterexamples in simulation. One run that keeps a level says little, so each row gets many.

use grudge_lab::{Budget, Lab};
use grudge_testbed::client_binding;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::FaultSet;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::System;
use jiff::SignedDuration;

use super::levels::{Findings, reads_locally};

const FAULTS: &str = "partition,pause,kill";
/// Short runs keep the search for a sequential order small.
const TIME: SignedDuration = SignedDuration::from_secs(15);

/// Returns workloads with the same reads as this one. In the first all clients meet at a few keys, which shows wrong
/// orders. The second leaves keys behind, which shows nodes that never agree.
fn workloads(system: &System, workload: &str) -> [&'static str; 2] {
    if reads_locally(system, workload) {
        return ["register-local", "register-eventual"];
    }

    let has_second = client_binding(system).workloads().contains(&"register-eventual");
    if has_second && !reads_locally(system, "register-eventual") {
        ["register", "register-eventual"]
    } else {
        ["register"; 2]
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

    let world = lab.world();
    let tests = (0..seeds).map(|seed| TestSpec {
        workload: workloads[seed as usize % workloads.len()].to_owned(),
        faults: faults.choices(world.backend(), system.replica),
        time: TIME,
        ..world.usual_test(system.name.as_str().into(), None, seed)
    });

    let beginning = format!("grudge {} {}", world.command(), system.name);
    lab.collect(tests, budget, |trial| {
        let TestSpec { workload, seed, .. } = trial.spec.clone();
        let command = format!("{beginning} --workload {workload} --faults {FAULTS} --time {TIME:#} --seed {seed}");
        Ok(Findings::of_run(trial.into_history()?, &workload, &command))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::atlas::DEFAULT_SEEDS;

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

    fn replicas_with_promises() -> Vec<System> {
        System::all().into_iter().filter(|system| system.replica.is_some() && system.promises.is_some()).collect()
    }

    #[test]
    fn every_replica_supports_the_workloads_of_its_search() {
        for system in replicas_with_promises() {
            for workload in workloads(&system, "register") {
                assert!(client_binding(&system).workloads().contains(&workload), "{}: {workload}", system.name);
            }
        }
    }

    /// Defines a test for each system, since each takes minutes.
    macro_rules! has_the_levels_that_it_promises_and_no_others {
        ($($test:ident,)+) => {
            $(
                #[test]
                #[ignore = "runs in `make test-long`"]
                fn $test() {
                    let system = System::named(&stringify!($test).replace('_', "-")).expect("it is built in");
                    assert_agrees_with_theory(&system, "register", DEFAULT_SEEDS);
                    if reads_locally(&system, "register-eventual") {
                        assert_agrees_with_theory(&system, "register-eventual", DEFAULT_SEEDS);
                    }
                }
            )+

            #[test]
            fn every_replica_with_promises_has_a_test() {
                let names = replicas_with_promises().into_iter().map(|system| system.name.replace('-', "_"));
                assert_eq!(Vec::from_iter(names), [$(stringify!($test)),+]);
            }
        };
    }

    has_the_levels_that_it_promises_and_no_others! {
        raft,
        zab,
        paxos,
        multi_paxos,
        fast_paxos,
        primary_backup,
        waro,
        quorum,
        quorum_no_repair,
        quorum_unversioned,
        eureka_like,
        consul_like,
        consul_like_dns,
        consul_like_datacenters,
        consul_like_intentions,
        nacos_like,
        nacos_like_config,
        nacos_like_cluster,
    }
}
