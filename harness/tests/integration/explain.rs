//! The faults that `grudge explain` names show the violation by themselves, and a replay on real processes repeats them.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, printed};

/// Runs a command that ends with that exit code, and returns what it has printed.
fn run(folder: &Path, line: &str, code: i32) -> String {
    let output = binary::command(folder, line).output().expect("grudge starts");
    assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
    printed(&output)
}

fn folder_with(test: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("test.toml"), test).expect("a temporary file");
    fs::write(folder.path().join("server.py"), include_str!("zoo/server.py")).expect("a temporary file");
    folder
}

/// Returns a test of the server of the zoo, which a shell starts by `start`.
fn of_server(start: &str, keys: &str) -> String {
    format!(
        r#"
        nodes = 1
        concurrency = 2
        rate = 30.0
        seed = 1
        {keys}

        [system]
        name = "mine"
        command = ["sh", "-c", '''{start}''']
        client-port = 8000
        http.read = {{ request = "GET /{{key}}", absent = [{{ status = 404 }}] }}
        http.write = {{ request = "PUT /{{key}}", body = "{{value}}" }}
        "#
    )
}

/// Simulates and explains a test of state machines, and checks that the faults which are named fail by themselves.
/// Returns what is said about them.
fn needs_of(test: &str, family: &str) -> Value {
    let folder = folder_with(test);
    let stored = format!("store/{family}/latest");
    let read = |file: &str| -> Value {
        serde_json::from_slice(&fs::read(folder.path().join(file)).expect(file)).expect("it is JSON")
    };

    run(folder.path(), "sim test.toml", 1);
    run(folder.path(), &format!("explain {stored}"), 0);
    run(folder.path(), &format!("sim {stored}/explained.toml --store again"), 1);

    let needs = read(&format!("{stored}/explanation.json"))["needs"].clone();
    let again = read(&format!("again/{family}/latest/results.json"));
    assert_eq!(kinds(&needs["parts"]), kinds(&again["faults"]), "{needs}");
    needs
}

fn kinds(faults: &Value) -> Vec<&str> {
    faults.as_array().into_iter().flatten().filter_map(|fault| fault["kind"].as_str()).collect()
}

#[test]
fn of_several_faults_only_the_one_that_causes_a_stale_read_is_named() {
    let test = "system = 'consul-like'\nbugs = ['consul-stale-fallback']\nnodes = 3\nconcurrency = 6\nkeys = 1\n\
                rate = 20.0\ntime = '2s'\nseed = 0\nscript = [\n\
                { when = { at = '100ms' }, fault = { pause = 'one' }, hold = '10ms' },\n\
                { when = { at = '300ms' }, fault = { partition = 'one' }, hold = '1500ms' },\n\
                { when = { at = '1900ms' }, fault = { pause = 'one' }, hold = '10ms' }]";

    let needs = needs_of(test, "sim-consul-like-register");
    assert_eq!(kinds(&needs["parts"]), ["partition"], "{needs}");
    assert_eq!(needs["parts"][0]["without"]["failed"], 0, "{needs}");
}

#[test]
fn the_drawn_faults_that_are_named_for_a_planted_bug_fail_by_themselves() {
    let test = "system = 'paxos'\nbugs = ['paxos-own-value']\nnodes = 3\nconcurrency = 4\nrate = 20.0\ntime = '2s'\n\
                seed = 0\nfaults = ['kill', 'partition']\nfault-gap = '100ms..300ms'\nfault-hold = '100ms..300ms'";

    let needs = needs_of(test, "sim-paxos-register");
    assert!(needs["left-out"].is_array(), "{needs}");
}

#[test]
fn a_bug_that_shows_without_faults_needs_none() {
    let test = "system = 'zab'\nbugs = ['zab-container-early']\nworkload = 'container'\nnodes = 3\nconcurrency = 2\n\
                rate = 20.0\ntime = '2s'\nseed = 0\n\
                script = [{ when = { at = '1900ms' }, fault = { pause = 'one' }, hold = '10ms' }]";

    let needs = needs_of(test, "sim-zab-container");
    assert!(kinds(&needs["parts"]).is_empty() && needs["whole"]["failed"] != 0, "{needs}");
}

#[test]
fn of_two_kills_that_each_suffice_either_will_do() {
    let Some(_turn) = binary::turn("simulated programs") else { return };

    // Each start is on an empty folder, and few of the keys are written again.
    let start = "exec python3 {here}/server.py {ip} {data}/$$";
    let keys = "time = '1200ms'\nkeys = 20\nscript = [\n\
                { when = { at = '500ms' }, fault = { kill = 'all' }, hold = '10ms' },\n\
                { when = { at = '1100ms' }, fault = { kill = 'all' }, hold = '10ms' }]";

    let folder = folder_with(&of_server(start, keys));
    run(folder.path(), "sim test.toml", 1);

    let said = run(folder.path(), "explain store/sim-mine-register/latest --tries 2 --continuations 0", 0);
    assert!(said.contains("one `kill` is needed; either will do") && !said.contains("not needed"), "{said}");
}

#[test]
fn a_replay_on_real_processes_keeps_a_kill_inside_the_call_that_was_held() {
    let Some(_turn) = binary::turn("simulated programs") else { return };

    // Each start empties and rewrites a file that the next start needs. The last step never begins, so the replay cannot
    // simply play the script.
    let start = "test -s {data}/v || ! test -e {data}/v || exit 1; echo 1 >{data}/v; \
                 exec python3 {here}/server.py {ip} {data}";
    let keys = "time = '3s'\nrecovery = '1s'\nscript = [\n\
                { when = { calm = '500ms' }, fault = { kill = 'all' }, hold = '100ms' },\n\
                { when = { after = 'truncate', file = 'data/v' }, fault = { stall = 'here' }, hold = '900ms', \
                  until = { next = 1 } },\n\
                { when = { previous = '100ms' }, fault = { kill = 'all' }, hold = '100ms' },\n\
                { when = { calm = '1s' }, fault = { kill = 'all' }, hold = '100ms' }]";

    let folder = folder_with(&of_server(start, keys));
    run(folder.path(), "sim test.toml", 1);
    run(folder.path(), "replay store/sim-mine-register/latest --real", 1);
}
