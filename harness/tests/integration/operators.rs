//! What an operator does to a whole cluster: restores, a large state, and upgrades.

use crate::binary::{is_installed, printed, run, turn};

/// Runs three nodes through one fault, and returns the history.
fn history_with(system: &str, fault: &str) -> String {
    let file = format!(
        "workload = 'set'\nnodes = 3\ntime = '4s'\nrate = 50.0\nfaults = []\nrecovery = '90s'\nseed = 1\n{system}\n\
         [[script]]\nwhen = {{ acknowledged = 50 }}\nfault = {{ {fault} }}\nhold = '100ms'"
    );

    let (output, folder) = run(&file, "test test.toml --store store", 0);
    let tests = std::fs::read_dir(folder.path().join("store")).expect("the run is stored").flatten();
    let history = tests.filter_map(|test| std::fs::read_to_string(test.path().join("latest/history.csv")).ok()).last();
    history.unwrap_or_else(|| panic!("no history: {}", printed(&output)))
}

/// `tools` is the system whose programs the fault needs.
fn assert_survives(system: &str, tools: &str, fault: &str, evidence: &str) {
    let Some(_turn) = turn(system).filter(|_| is_installed(tools)) else { return };
    let history = history_with(&format!("system = '{system}'"), fault);
    assert!(history.contains(evidence), "{system}: no `{evidence}` in the history");
}

const RESTORE: &str = "restore = 'all'";
const FILL: &str = "action = { name = 'fill' }";

#[test]
fn a_restored_raft_has_all_acknowledged_writes() {
    assert_survives("raft", "etcd", RESTORE, "wiped");
}

#[test]
fn a_restored_zab_has_all_acknowledged_writes() {
    assert_survives("zab", "zab", RESTORE, "wiped");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn the_originals_are_restored() {
    for system in ["etcd", "zookeeper"] {
        assert_survives(system, system, RESTORE, "wiped");
    }
}

#[test]
#[ignore = "runs in `make test-long`"]
fn replicas_and_originals_are_filled() {
    for (system, tools) in [("raft", "etcd"), ("etcd", "etcd"), ("zab", "zookeeper"), ("zookeeper", "zookeeper")] {
        assert_survives(system, tools, FILL, "answers");
    }
}

#[test]
fn simulated_replicas_survive_restores_between_other_faults() {
    for system in ["raft", "multi-paxos", "zab"] {
        run("", &format!("sim {system} --workload lock --faults restore,power,packets --time 20s --seeds 0..3"), 0);
    }
}

#[test]
fn a_workload_that_changes_the_members_is_not_restored() {
    let (output, _) = run("", "test raft --workload reconfig --faults restore", 254);
    assert!(printed(&output).contains("use another workload"), "{}", printed(&output));
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_cluster_of_the_last_release_is_upgraded_while_it_serves() {
    let released = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/released/grudge");
    if !released.exists() {
        return grudge_testing::skip("released", "the last release is not built: make released");
    }
    let Some(_turn) = turn("upgrade") else { return };

    for system in ["raft", "multi-paxos", "zab"] {
        let new = grudge::system::System::named(system).expect("it is built in").command;
        let old = [&[released.display().to_string()], &new[1..]].concat();
        let table = format!("[system]\nlike = '{system}'\ncommand = {old:?}\nupgrade.command = {new:?}");

        let history = history_with(&table, "upgrade = 'all'");
        assert_eq!(history.matches(r#"""after"""#).count(), 3, "{system}");
    }
}
