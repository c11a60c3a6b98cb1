//! The names of findings: what one command prints, every other command reads.

use serde_json::Value;

use crate::binary::{command, printed, run, text};

const STALE_READ: &str = r#"
system = "raft"
bugs = ["raft-stale-read"]
nodes = 3
concurrency = 12
keys = 1
rate = 100.0
time = "6s"
seed = 1
script = [{ when = { at = "1s" }, fault = { partition = "leader" }, hold = "4s" }]
"#;

fn json(bytes: &[u8]) -> Value {
    serde_json::from_slice(bytes).unwrap_or_else(|error| panic!("{error}: {}", text(bytes)))
}

#[test]
fn the_name_in_a_summary_can_be_listed_as_known() {
    let (failed, _folder) = run(STALE_READ, "sim test.toml --json", 1);
    let name = &json(&failed.stdout)["triage"]["shape"];
    assert_eq!(name, "linearizable cas-register: stale read");

    run(&format!("known = [{name}]{STALE_READ}"), "sim test.toml", 0);
}

#[test]
fn a_known_name_excuses_no_other_anomaly_of_its_check() {
    run(&format!("known = ['linearizable cas-register: phantom value']{STALE_READ}"), "sim test.toml", 1);
}

#[test]
fn check_calls_a_violation_what_its_run_has_called_it() {
    let (failed, folder) = run(STALE_READ, "sim test.toml --json", 1);
    let line = "check store/sim-raft-register/latest/history.csv --json";
    let checked = command(folder.path(), line).output().expect("the binary was built");
    assert_eq!(json(&checked.stdout)[0]["findings"][0], json(&failed.stdout)["triage"]["shape"]);
}

#[test]
fn an_unknown_name_is_refused_before_the_run() {
    let known = format!("known = ['set-ful']{STALE_READ}");
    let expected = "[[test]]\nsystem = 'raft'\nexpect = 'invalid: set-ful'";

    for (file, line) in [(&*known, "sim"), (&known, "test"), (&known, "explore"), (expected, "suite")] {
        let (refused, folder) = run(file, &format!("{line} test.toml"), 254);
        assert!(printed(&refused).contains("did you mean `set-full`"), "{}", printed(&refused));
        assert!(!folder.path().join("store").exists(), "{line}");
    }
}

#[test]
fn a_small_test_fails_with_the_finding_in_its_header() {
    let (_, folder) = run(STALE_READ, "sim test.toml", 1);
    let grudge = |line| command(folder.path(), line).output().expect("the binary was built");

    let small = text(&grudge("shrink store/sim-raft-register/latest --tries 1 --output small.toml").stdout);
    let again = json(&grudge("sim small.toml --json").stdout);
    let name = again["triage"]["shape"].as_str().unwrap_or_else(|| panic!("it is valid:\n{small}"));
    assert!(small.contains(&format!("# finding: {name}\n# failed in 1 of 1 runs")), "{small}");
}

#[test]
fn a_real_run_is_shrunk_in_simulation_if_that_shows_its_main_finding() {
    let (_, folder) = run(STALE_READ, "sim test.toml", 1);
    let file = folder.path().join("store/sim-raft-register/latest/results.json");

    // The run becomes a real one, in which a further check has failed by chance.
    let mut results = json(&std::fs::read(&file).expect("the run has results"));
    let judgements = results["judgements"].as_array_mut().expect("a list");
    let mut further = judgements.iter().find(|record| record["verdict"] == "invalid").expect("a violation").clone();
    further["checker"] = "durability".into();
    further["anomaly"] = "diverged".into();
    judgements.push(further);
    results["environment"]["simulated"] = false.into();
    std::fs::write(&file, results.to_string()).expect("a temporary file");

    let line = "shrink store/sim-raft-register/latest --tries 1 --output small.toml";
    let shrunk = command(folder.path(), line).output().expect("the binary was built");
    assert!(text(&shrunk.stdout).contains("# run it: grudge sim FILE"), "{}", printed(&shrunk));
}
