//! What Grudge learns of nodes with a leader, here those of `primary.py`.

use std::fs;

use serde_json::Value;

use crate::binary::{command, printed, turn};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/maelstrom/primary.py");

const STATE: &str = "state = { message = 'state', position = '/applied', digest = '/total', timeout = '5s' }";

/// Runs three nodes with an argument, a script and further keys of their system, and expects an exit code.
fn results(argument: &str, script: &str, keys: &str, code: i32) -> Option<Value> {
    let _turn = turn("a Maelstrom node")?;
    let folder = tempfile::tempdir().expect("a temporary folder");

    let test = format!(
        "nodes = 3\nrate = 50.0\ntime = '2s'\nseed = 1\nscript = [{script}]\n\
         [system]\nname = 'primary'\nprotocol = 'maelstrom'\nworkload = 'unique-ids'\nclient-port = 7000\n\
         command = ['{NODE}', '{argument}']\n{keys}"
    );
    fs::write(folder.path().join("test.toml"), test).expect("a temporary file");

    let output = command(folder.path(), "test test.toml --json").output().expect("the binary was built");
    assert_eq!(output.status.code(), Some(code), "{}", printed(&output));
    Some(serde_json::from_slice(&output.stdout).expect("it prints its results"))
}

fn comparison(results: &Value) -> &Value {
    let checks = results["judgements"].as_array().expect("judgements are a list");
    checks.iter().find(|check| check["checker"] == "replicas").expect("the nodes were compared")
}

#[test]
fn a_backup_that_differs_is_found_although_no_client_sees_it() {
    let Some(results) = results("skips", "", STATE, 1) else { return };
    assert_eq!(comparison(&results)["anomaly"], "agreement");
}

#[test]
fn backups_that_lag_are_not_accused() {
    let late =
        "{ when = { acknowledged = 5 }, hold = '500ms', fault.messages = { effect = 'delay', type = 'append' } }";
    let Some(results) = results("correct", late, STATE, 0) else { return };
    assert_eq!(comparison(&results)["verdict"], "valid");
}

#[test]
fn a_state_that_no_node_tells_proves_nothing() {
    let Some(results) = results("correct", "", &STATE.replace("/total", "/sum"), 2) else { return };
    assert!(comparison(&results).to_string().contains("its answer has no `/sum`"), "{results}");
}

#[test]
fn the_traffic_shows_the_node_that_a_fault_of_the_leader_hits() {
    let pause = "{ when = { acknowledged = 20 }, hold = '200ms', fault.pause = 'leader' }";
    let Some(results) = results("correct", pause, "", 0) else { return };
    assert_eq!(results["faults"][0]["receipt"]["nodes"], serde_json::json!(["n1"]), "{}", results["faults"]);
}

#[test]
fn a_fault_begins_at_the_node_that_receives_a_type_of_message() {
    let pause = "{ when = { received = 'forward', nth = 5 }, hold = '200ms', fault.pause = 'here' }";
    let Some(results) = results("correct", pause, "", 0) else { return };
    assert_eq!(results["faults"][0]["receipt"]["nodes"], serde_json::json!(["n1"]), "{}", results["faults"]);
}
