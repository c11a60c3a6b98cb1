//! Tests of `grudge explore`, `grudge explain` and series of seeds. Each search has a seed and a number of runs, so it
//! is the same on every machine.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, printed};

/// The options of a short search with a planted bug.
const STALE_READ: &str = "raft --bug raft-stale-read --workload register --faults partition:leader --nodes 3 --rate 30 \
                          --concurrency 9 --seed 1 --runs 12 --time 3s";

fn folder() -> TempDir {
    tempfile::tempdir().expect("a temporary folder")
}

/// Runs a command that prints JSON, and ends with that exit code.
fn json(folder: &Path, line: &str, code: i32) -> Value {
    let output = binary::command(folder, &format!("{line} --json")).output().expect("grudge starts");
    assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
    serde_json::from_slice(&output.stdout).expect("it prints JSON")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

#[test]
fn a_planted_bug_becomes_a_small_test_that_fails() {
    let folder = folder();
    let report = json(folder.path(), &format!("explore {STALE_READ} --until-failure --shrink 6s"), 1);

    let small = json(folder.path(), &format!("sim {}", text(&report["defects"][0]["small"]["file"])), 1);
    assert_eq!(small["triage"]["class"], "violation");
}

#[test]
fn a_search_until_a_failure_runs_nothing_after_it() {
    let report = json(folder().path(), &format!("explore {STALE_READ} --until-failure --shrink 0s"), 1);
    assert_eq!(report["coverage"]["runs"], report["defects"][0]["signs"][0]["first-run"]);
}

#[test]
#[ignore = "runs in `make test-long`"]
fn the_explanation_of_a_stale_read_names_a_step_during_the_partition() {
    let folder = folder();
    let script = "system = 'raft'\nbugs = ['raft-stale-read']\nnodes = 3\nconcurrency = 12\nkeys = 1\n\
                  rate = 40.0\ntime = '1500ms'\nseed = 1\n\
                  [[script]]\nwhen = { at = '200ms' }\nfault = { partition = 'leader' }";
    fs::write(folder.path().join("stale.toml"), script).expect("it is written");
    json(folder.path(), "sim stale.toml", 1);

    let explanation = json(folder.path(), "explain store/sim-raft-register/latest", 0);
    assert!(
        text(&explanation["curves"][0]["jump"]["event"]).ends_with("answered a client, during `partition leader`"),
        "{explanation}"
    );

    assert_eq!(explanation["wrong-step"]["ground"], "answer", "{explanation}");

    let page = fs::read_to_string(folder.path().join("store/sim-raft-register/latest/report.html")).expect("a report");
    assert!(page.contains("What had to happen") && page.contains("<polyline"));
}

#[test]
fn a_fault_begins_at_the_very_operation_that_its_step_waits_for() {
    let folder = folder();
    let script = "system = 'raft'\nnodes = 3\ntime = '3s'\nseed = 1\n\
                  [[script]]\nwhen = { ok = 'write', node = 'n2', nth = 3 }\nfault.kill = 'here'\nhold = '1s'";
    fs::write(folder.path().join("test.toml"), script).expect("it is written");
    json(folder.path(), "sim test.toml", 0);

    let history =
        fs::read_to_string(folder.path().join("store/sim-raft-register/latest/history.csv")).expect("a history");
    let write = history.lines().filter(|row| row.contains(",ok,write,") && row.contains(",n2")).nth(2);
    let kill = history.lines().find(|row| row.contains("start-kill"));

    let [written, killed] = [write, kill].map(|row| row.expect("it has happened").split(',').nth(1));
    assert_eq!(written, killed, "{history}");
}

#[test]
fn the_explanation_names_the_step_that_has_broken_an_invariant() {
    let folder = folder();
    let faults = "--faults power --fault-gap 0s..200ms --fault-hold 10ms..200ms";
    json(folder.path(), &format!("sim raft --bug raft-no-fsync {faults} --nodes 3 --time 3s --rate 30 --seed 39"), 1);

    let explanation = json(folder.path(), "explain store/sim-raft-register/latest --tries 3", 0);
    let step = &explanation["wrong-step"];
    assert!(text(&step["event"]).contains("received `PreVoteReply`"), "{step}");
    assert!(text(&step["violation"]).ends_with("waits for the write that it depends on"), "{step}");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_long_search_of_a_replica_also_runs_it_as_a_program() {
    let Some(_turn) = binary::turn("simulated programs") else { return };
    let report = json(folder().path(), "explore raft --workload register --seed 1 --runs 800 --time 2s --rate 10", 0);
    assert_eq!(report["front-ends"]["runs"], 20, "{}", report["front-ends"]);
}

#[test]
fn a_search_in_simulation_is_the_same_with_any_number_of_jobs() {
    let folder = folder();
    let search = |jobs| {
        let line = format!("explore raft --seed 2 --runs 40 --time 2s --rate 20 --fresh --jobs {jobs}");
        let mut report = json(folder.path(), &line, 0);

        // The folder of a run that was kept has the time of day in its name.
        for setback in report["coverage"]["inconclusive"].as_object_mut().expect("a table").values_mut() {
            setback["run"].take();
        }
        report
    };

    let one = search(1);
    let three = search(3);
    assert_eq!((&one["coverage"], &one["outlook"]), (&three["coverage"], &three["outlook"]));
}

#[test]
fn a_drill_of_the_user_runs_before_the_built_in_ones() {
    let folder = folder();
    let drill = "[[script]]\nwhen = { calm = '0.5 election' }\nfault = 'pause:leader'\nhold = '100ms'\nrepeat = 3";
    fs::write(folder.path().join("mine.toml"), drill).expect("it is written");

    let line = "explore raft --drill mine.toml --sources drills --seed 1 --runs 1 --time 5s --rate 10";
    let report = json(folder.path(), line, 0);
    assert_eq!(report["coverage"]["faults"], serde_json::json!({ "pause": 3 }));
}

#[test]
fn a_drill_whose_trigger_never_fires_is_reported() {
    let folder = folder();
    let drill = "[[script]]\nwhen = { leader = 9 }\nwithin = '1s'\nfault = 'pause:leader'\nhold = '100ms'";
    fs::write(folder.path().join("mine.toml"), drill).expect("it is written");

    let line = "explore raft --drill mine.toml --sources drills --seed 1 --runs 3 --time 3s --rate 10";
    let notes = json(folder.path(), line, 0)["notes"].to_string();
    assert!(notes.contains("no run of the drill mine.toml has had all its faults"), "{notes}");
}

#[test]
fn a_search_that_cannot_run_a_drill_of_the_user_is_inconclusive_and_names_the_step() {
    let folder = folder();
    let drill = "[[script]]\nfault = 'pause:leader'\nhold = '1s'\n[[script]]\nfault = 'kill:n7'\nhold = '1s'";
    fs::write(folder.path().join("mine.toml"), drill).expect("it is written");

    let report = json(folder.path(), "explore raft --drill mine.toml --seed 1 --runs 1 --time 3s --rate 10", 2);
    let doubt = text(&report["doubt"]);
    assert!(doubt.contains("mine.toml cannot be run: step 2: ") && doubt.contains("n7"), "{doubt}");
}

#[test]
fn a_drill_without_the_source_of_drills_is_refused() {
    let folder = folder();
    fs::write(folder.path().join("mine.toml"), "[[script]]\nfault = 'pause:leader'").expect("it is written");

    let line = "explore raft --drill mine.toml --sources outages --runs 1";
    let output = binary::command(folder.path(), line).output().expect("grudge starts");
    assert_eq!(output.status.code(), Some(254), "{}", printed(&output));
}

#[test]
fn a_drill_whose_workload_the_search_lacks_is_reported() {
    let folder = folder();
    let drill = "workload = 'lokc'\n[[script]]\nwhen = { calm = '1s' }\nfault = 'pause:leader'\nhold = '100ms'";
    fs::write(folder.path().join("mine.toml"), drill).expect("it is written");

    let line = "explore raft --drill mine.toml --sources drills --seed 1 --runs 1 --time 3s --rate 10";
    let output = printed(&binary::command(folder.path(), line).output().expect("grudge starts"));
    assert!(output.contains("`lokc` is not among those of the search"), "{output}");
}

#[test]
fn the_source_of_workloads_runs_each_feature_once_and_then_ends_the_search() {
    let report = json(folder().path(), "explore raft --sources workloads --without front-ends --seed 1 --rate 10", 0);

    let workloads = &report["coverage"]["workloads"];
    assert_eq!([&workloads["lease"], &workloads["watch"], &workloads["etcd-api"]], [1, 1, 1], "{workloads}");
    assert_eq!(report["outlook"]["is-exhausted"], true);
}

#[test]
fn a_search_goes_on_from_the_corpus_of_the_last() {
    let folder = folder();
    let runs = || {
        json(folder.path(), "explore raft --seed 3 --runs 4 --time 3s --rate 30", 0)["outlook"]["corpus-runs"].clone()
    };

    // Each search has one run without faults, and four that it draws.
    assert_eq!([runs(), runs()], [5, 10]);
}

#[test]
fn a_failure_that_an_option_has_caused_does_not_reach_a_search_without_it() {
    let folder = folder();
    let search = "explore raft --seed 2 --runs 4 --workload ids --faults pause --time 8s --rate 30 --shrink 0s";
    json(folder.path(), &format!("{search} --misuse"), 1);
    json(folder.path(), search, 0);
}

#[test]
fn a_search_whose_drawn_tests_have_no_faults_is_unknown() {
    let line = "explore raft --seed 1 --runs 2 --workload register --faults pause --time 2s --rate 15 --fault-gap 1h";
    let report = json(folder().path(), line, 2);
    assert_eq!(report["coverage"]["runs-with-faults"], 0);
}

#[test]
fn the_outages_keep_to_the_named_faults() {
    let line = "explore raft --seed 1 --runs 1 --workload register --faults kill:followers --time 8s --rate 10";
    let report = json(folder().path(), line, 0);
    assert!(report["measurements"]["election"].is_null(), "{}", report["measurements"]);
}

#[test]
fn an_option_that_no_run_can_have_is_refused() {
    let folder = folder();
    let output = binary::command(folder.path(), "explore raft --first-leader n2").output().expect("grudge starts");
    assert_eq!(output.status.code(), Some(254), "{}", printed(&output));
}

#[test]
fn a_split_of_three_phase_commit_is_no_finding() {
    let folder = folder();
    let report = json(folder.path(), "explore 3pc --seed 1 --runs 10 --time 5s --rate 30", 0);
    assert!(report["outlook"]["left-out"].to_string().contains("partition"), "{}", report["outlook"]);
}

#[test]
fn a_step_can_wait_for_a_message_in_simulation() {
    let folder = folder();
    let script = "system = 'raft'\nnodes = 3\nrate = 30.0\ntime = '3s'\nseed = 1\n\
                  [[script]]\nfault = { kill = 'leader' }\nhold = '1s'\n\
                  [[script]]\nwhen = { received = 'Vote' }\nfault = { kill = 'here' }\nhold = '10ms'";
    fs::write(folder.path().join("vote.toml"), script).expect("it is written");

    let results = json(folder.path(), "sim vote.toml", 0);
    let start = results["faults"][1]["start"].as_f64().expect("the second fault has begun");
    assert!((1.1..1.9).contains(&start), "{}", results["faults"]);
}

/// Simulates a cluster whose messages of one type are lost for two seconds, and returns its results.
fn without_messages(kind: &str, code: i32) -> Value {
    let folder = folder();
    let script = format!(
        "system = 'raft'\nnodes = 3\nrate = 30.0\ntime = '4s'\nseed = 1\n[[script]]\nwhen = {{ at = '1s' }}\n\
         fault = {{ messages = {{ effect = 'drop', type = '{kind}' }} }}\nhold = '2s'"
    );
    fs::write(folder.path().join("lost.toml"), script).expect("it is written");
    json(folder.path(), "sim lost.toml", code)
}

#[test]
fn a_fault_of_messages_hits_only_its_type_in_simulation() {
    let operations = &without_messages("Propose", 0)["operations"];
    assert!(operations["write"]["info"] != 0 && operations["read"]["fail"] == 0, "{operations}");
}

#[test]
fn a_fault_of_messages_that_hits_none_is_not_proven_in_simulation() {
    let results = without_messages("Install", 2);
    assert!(text(&results["reason"]).contains("no message of type `Install`"), "{}", results["reason"]);
}

#[test]
fn a_search_loses_delays_and_repeats_each_type_of_messages() {
    let line = "explore raft --seed 1 --workload register --nodes 3 --rate 10 --sources messages --runs 4 --time 15s";
    let report = json(folder().path(), line, 0);

    let tried = report["message-faults"]["tried"].to_string();
    for fate in ["lost", "late", "repeated"] {
        assert!(tried.contains(&format!("`Append` is {fate}")), "{}", report["message-faults"]);
    }
}

#[test]
fn a_vote_that_is_not_written_shows_at_the_next_restart() {
    let line = "sim raft --bug raft-vote-lost --nodes 3 --rate 5 --faults kill:all --time 6s --seed 1";
    let results = json(folder().path(), line, 1);
    assert!(text(&results["witness"]["reason"]).contains("its vote was Some("), "{}", results["witness"]);
}

#[test]
fn a_search_on_real_processes_learns_cues_from_outside() {
    let Some(_turn) = binary::turn("a_search_on_real_processes_learns_cues_from_outside") else { return };
    let folder = folder();

    // A cue must soon follow its fault. The first run measures what is soon on this machine.
    let drill = "[[script]]\nwhen = { calm = '500ms' }\nfault = 'kill:leader'\nhold = '2s'\nrepeat = 2";
    fs::write(folder.path().join("elections.toml"), drill).expect("it is written");

    let line = "explore raft --real --nodes 3 --faults kill --drill elections.toml --sources drills --seed 1 --runs 2 \
                --jobs 1 --without failpoints --json";
    let output = binary::command(folder.path(), line).output().expect("grudge starts");
    assert!(matches!(output.status.code(), Some(0 | 2)), "{}", printed(&output));

    let report: Value = serde_json::from_slice(&output.stdout).expect("it prints JSON");
    let cues = format!("{} {}", report["coverage"]["cues"], report["outlook"]["cues-not-hit"]);
    assert!(cues.contains("logs `") && cues.contains("becomes leader") && !cues.contains("reaches"), "{cues}");
}

#[test]
fn a_series_runs_each_of_its_seeds() {
    let Some(_turn) = binary::turn("a_series_runs_each_of_its_seeds") else { return };
    let folder = folder();
    let series = json(folder.path(), "test raft --nodes 1 --faults none --time 1s --require ok=1 --seeds 4..6", 0);
    assert_eq!([&series["runs"][0]["seed"], &series["runs"][1]["seed"]], [4, 5]);
}

#[test]
fn a_series_removes_its_valid_runs_without_a_warning() {
    let Some(_turn) = binary::turn("a_series_removes_its_valid_runs_without_a_warning") else { return };
    let folder = folder();
    let line = "test raft --nodes 1 --faults none --time 1s --require ok=1 --seeds 4..6";

    let output = binary::command(folder.path(), line).output().expect("grudge starts");
    assert!(output.status.success() && !printed(&output).contains("cannot remove"), "{}", printed(&output));
}

#[test]
fn a_replica_names_its_modules_as_the_triggers_of_stored_tests_do() {
    let Some(_turn) = binary::turn("a_replica_names_its_modules_as_the_triggers_of_stored_tests_do") else { return };
    let folder = folder();
    json(folder.path(), "test raft --nodes 1 --faults none --time 1s --require ok=1", 0);

    let log = folder.path().join("store/raft-register/latest/nodes/n1/log");
    let log = std::fs::read_to_string(log).expect("the node has a log");
    assert!(log.contains(" INFO grudge_nodes::runtime::driver::core: ") && !log.contains("grudge_nodes_"), "{log}");
}

#[test]
fn a_series_names_the_seeds_that_could_not_be_run_and_gives_up_after_three() {
    let Some(_turn) = binary::turn("a_series_names_the_seeds_that_could_not_be_run") else { return };
    let folder = folder();
    write_stillborn_system(folder.path());

    let series = json(folder.path(), "test stillborn.toml --nodes 1 --faults none --seeds 4..100", 255);
    let seeds: Vec<&Value> = series["errors"].as_array().expect("a list").iter().map(|error| &error["seed"]).collect();
    assert_eq!(seeds, [4, 5, 6]);
}

#[test]
fn a_search_tries_its_first_cluster_twice() {
    let Some(_turn) = binary::turn("a_search_tries_its_first_cluster_twice") else { return };
    let folder = folder();
    write_stillborn_system(folder.path());

    let line = "explore stillborn.toml --nodes 1 --faults pause --jobs 1";
    let output = binary::command(folder.path(), line).output().expect("grudge starts");
    let retries = printed(&output).matches("is tried again").count();
    assert_eq!((output.status.code(), retries), (Some(255), 1), "{}", printed(&output));
}

/// Writes `stillborn.toml`, a system whose nodes end at once.
fn write_stillborn_system(folder: &Path) {
    let system = "name = 'stillborn'\ncommand = ['false']\nclient-port = 8000\n\
                  [http]\nread = { request = 'GET /{key}' }\nwrite = { request = 'PUT /{key}', body = '{value}' }";
    fs::write(folder.join("stillborn.toml"), system).expect("it is written");
}
