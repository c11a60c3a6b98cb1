//! The workload `etcd-api`: in simulation, over gRPC, and on etcd itself.

use std::fs;

use grudge_checkers::etcd::{Refusal, Request};

use crate::binary::{is_installed, run, text, turn};

/// The requests and refusals of the services that only the front end has.
const ONLY_OVER_GRPC: [&str; 7] = ["lock", "campaign", "proclaim", "resign", "leader", "unlock", "election"];

/// Runs the workload, and expects an exit code and words in the output.
#[track_caller]
fn expect(command: &str, code: i32, words: &str) {
    let line = format!("{command} --workload etcd-api");
    let printed = text(&run("", &line, code).0.stdout);
    assert!(printed.contains(words), "grudge {line}\n{printed}");
}

#[test]
fn correct_replicas_agree_with_the_model_under_all_faults() {
    let seeds = grudge_testing::scaled(6, 200);
    for system in ["raft --set snapshot-after=20", "multi-paxos"] {
        let command = format!("sim {system} --nodes 3 --faults all --time 20s --rate 30 --seeds 0..{seeds}");
        expect(&command, 0, &format!("{seeds} valid"));
    }
}

#[test]
fn one_run_sends_every_request_and_meets_every_refusal() {
    let (_, folder) = run("", "sim raft --workload etcd-api --nodes 3 --faults none --time 40s --rate 100 --seed 2", 0);
    let history =
        fs::read_to_string(folder.path().join("store/sim-raft-etcd-api/latest/history.csv")).expect("a history");

    // The learners are never started, so none may be promoted.
    let outcome = |name: &str| if name == "member-promote" { "fail" } else { "ok" };
    let answers = Request::NAMES.iter().map(|name| format!(",{},{name},", outcome(name)));
    let refusals = Refusal::ALL.map(|refusal| refusal.token().to_owned());
    let is_simulated = |words: &String| !ONLY_OVER_GRPC.iter().any(|name| words.contains(name));

    let missing: Vec<String> =
        answers.chain(refusals).filter(is_simulated).filter(|words| !history.contains(words)).collect();
    assert!(missing.is_empty(), "seed 2: {missing:?}");
}

#[test]
fn a_watch_that_skips_a_compaction_is_found() {
    expect("sim raft --bug watch-skip-compacted --faults none --time 10s --seed 1", 1, "etcd model: invalid");
}

#[test]
fn the_front_end_agrees_with_the_model() {
    let Some(_turn) = turn("raft") else { return };
    expect("test raft --nodes 3 --faults none --time 4s --rate 150 --seed 1", 0, "etcd model: valid");
}

/// Debian's release has two published defects of watches, its issues 15220 and 18089.
#[test]
fn etcd_agrees_with_the_model() {
    let Some(_turn) = is_installed("etcd").then(|| turn("etcd")).flatten() else { return };
    let test = "system = 'etcd'\nknown = ['etcd model: early progress', 'etcd model: compacted deletion']";
    run(test, "test test.toml --workload etcd-api --nodes 1 --faults none --time 4s --rate 150 --seed 1", 0);
}
