//! `grudge report --markdown`.

use std::path::Path;
use std::process::{Command, Output};

use pulldown_cmark::{Event, Parser};

use super::Store;
use crate::binary::{command, printed, text, turn};

const SECRET: &str = "hunter2-of-the-test";

/// A test of `forgetful.py` in which a kill follows some writes.
const TEST: &str = r#"
nodes = 1
concurrency = 2
keys = 50
rate = 100.0
time = "2s"
seed = 1
require = { ok = 1 }

[system]
name = "forgetful"
command = ["python3", "{here}/forgetful.py", "{ip}", "{data}", "--password", "hunter2-in-an-option"]
client-port = 8000
environment = { API_TOKEN = "hunter2-of-the-test" }

[system.http]
read = { request = "GET /{key}", absent = [{ status = 404 }] }
write = { request = "PUT /{key}", body = "{value}", headers = { Authorization = "{env:API_TOKEN}" } }

[[script]]
when = { acknowledged = 20 }
fault = { kill = "all" }
hold = "100ms"
"#;

/// Returns a folder with the server.
fn checkout() -> Store {
    let store = Store::new();
    store.write("forgetful.py", include_str!("forgetful.py"));
    store
}

/// Runs a test of the server, and returns the report of that run.
fn report_of(store: &Store, test: &str, options: &str) -> String {
    store.write("kill.toml", test);
    store.run("test kill.toml", 1);

    let line = format!("report store/forgetful-register/latest --markdown --output bug.md{options}");
    let output = command(&store.path(""), &line).env("API_TOKEN", SECRET).output().expect("the binary was built");
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    store.read("bug.md")
}

/// Pastes the last block of a report into a shell.
fn reproduce(report: &str, folder: &Store) -> Output {
    let (_, block) = report.rsplit_once("```sh\n").expect("the report has a command");
    let (script, _) = block.split_once("\n```").expect("its block ends");

    let programs = Path::new(env!("CARGO_BIN_EXE_grudge")).with_file_name("");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default());
    let mut shell = Command::new("sh");
    shell
        .args(["-c", script])
        .env("PATH", path)
        .envs([("API_TOKEN", "another"), ("PASSWORD", "a third")])
        .current_dir(folder.path(""));
    shell.output().expect("there is a shell")
}

fn assert_in_order(report: &str, parts: &[&str]) {
    let mut rest = report;
    for part in parts {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("`{part}` is missing or too early in:\n{report}")).1;
    }
}

#[test]
fn a_stale_read_is_told_in_steps_without_the_terms_of_a_history() {
    let store = Store::new();
    let report = store.run(&format!("report {} --markdown", store.add_invalid(30)), 1);

    let parts = ["# raft: stale read during a network partition", "**Expected:**", "**Observed:** Client", "(step "];
    assert_in_order(&report, &parts);
    assert_in_order(&report, &["was cut off from", "acknowledged that", "to read key", "A network partition means"]);
    for term in ["events ", "process ", "worker", "nemesis", "invoke", "receipt", "store/"] {
        assert!(!report.contains(term), "`{term}` in:\n{report}");
    }
}

#[test]
fn the_command_of_a_simulated_run_repeats_its_history_in_an_empty_folder() {
    let store = Store::new();
    let run = store.add_invalid(30);
    let elsewhere = Store::new();

    let output = reproduce(&store.run(&format!("report {run} --markdown"), 1), &elsewhere);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    assert!(elsewhere.read("store/sim-raft-register/latest/history.csv") == store.read(&format!("{run}/history.csv")));
}

#[test]
fn a_small_test_is_offered_only_if_it_says_that_it_has_failed() {
    let store = Store::new();
    let run = store.add_invalid(30);
    let report_with = |header: &str| {
        store.write(
            &format!("{run}/small.toml"),
            &format!("{header}# run it: grudge test FILE\nsystem = 'raft'\nseed = 77"),
        );
        store.run(&format!("report {run} --markdown"), 1)
    };

    assert!(!report_with("").contains("seed = 77"));
    assert_in_order(&report_with("# failed in 4 of 5 runs\n"), &["grudge test", "seed = 77", "4 of 5 runs"]);
}

#[test]
fn only_an_invalid_run_is_offered_as_a_bug_report() {
    let store = Store::new();
    let valid = store.add_valid();
    assert_eq!(store.run(&format!("report {valid} --markdown"), 254), "");
    assert!(!store.run(&format!("report {valid}"), 0).contains("--markdown"));

    let invalid = store.add_invalid(30);
    assert!(store.run(&format!("report {invalid}"), 1).contains(&format!("grudge report {invalid} --markdown")));
}

#[test]
fn a_lost_write_has_its_real_requests_and_shows_again_in_another_checkout() {
    let Some(_turn) = turn("bug report of a lost write") else { return };
    let store = checkout();
    let report = report_of(&store, TEST, "");

    assert_in_order(
        &report,
        &["> PUT /", "< 200", "n1 was killed", "> GET /", "python3 ./forgetful.py 10.42.0.1 n1/data"],
    );
    assert_in_order(&report, &["`forgetful.py`", "`API_TOKEN`", "has not been repeated"]);
    assert!(!report.contains("hunter2") && !report.contains(&store.path("").display().to_string()), "{report}");

    // The answer of the server has tried to end its block.
    let is_markup =
        |event: Event<'_>| matches!(event, Event::Html(html) | Event::InlineHtml(html) if html.contains("script"));
    assert!(report.contains("<script>") && !Parser::new(&report).any(is_markup), "{report}");

    let output = reproduce(&report, &checkout());
    assert!(text(&output.stdout).contains("verdict: invalid"), "{}", printed(&output));
}

#[test]
fn a_crash_has_its_masked_stack_trace_and_is_counted_when_tried() {
    let Some(_turn) = turn("bug report of a crash") else { return };
    let store = checkout();
    let report = report_of(&store, &TEST.replace("environment = {", "environment = { STRICT = '1',"), " --tries 1");

    assert_in_order(
        &report,
        &["a node crashes after a kill", "n1 was killed", "n1 crashed", "Traceback", "in claim_folder", "1 of 1 run"],
    );
    assert!(!report.contains("hunter2") && !report.contains(&store.path("").display().to_string()), "{report}");
    assert!(store.read("store/forgetful-register/latest/report.html").contains("<pre class=\"quoted\">"));
}

#[test]
fn a_crash_shows_the_request_that_it_has_cut_off() {
    let Some(_turn) = turn("bug report of a fatal request") else { return };
    let (calm, _) = TEST.split_once("[[script]]").expect("the test has a script");
    let test =
        calm.replace("environment = {", "environment = { FRAGILE = '1',").replace("concurrency = 2", "concurrency = 1");

    let report = report_of(&checkout(), &test, "");
    assert_in_order(&report, &["a node crashes without any fault", "to read key", "> GET /", "n1 crashed"]);
}

#[test]
fn a_cycle_names_its_transactions_by_their_steps() {
    let store = Store::new();
    store.run("sim raft --nodes 3 --workload write-skew --isolation snapshot --consistency serializable --faults none --time 5s --seed 1", 1);

    let report = store.run("report store/sim-raft-write-skew/latest --markdown", 1);
    assert_in_order(&report, &["write skew", "T1 read key ", "T1 is step ", "to run a transaction: read key"]);
}
