//! What only a system other than Linux shows. `make test-portable` runs these with the other tests that need no Linux.

use std::path::Path;

use crate::binary::{command, printed, text};

fn expect(folder: &Path, line: &str, code: i32) -> String {
    let output = command(folder, line).output().expect("the binary was built");
    assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
    text(&output.stderr)
}

fn expect_refusal(folder: &Path, line: &str) {
    let error = expect(folder, line, 254);
    assert!(error.contains("needs Linux: run it in a virtual machine"), "grudge {line}\n{error}");
    assert_eq!(error.lines().count(), 1, "grudge {line}\n{error}");
}

#[test]
fn what_needs_linux_is_refused_in_one_sentence_and_writes_nothing() {
    let lines = [
        "doctor",
        "init my.toml -- true",
        "install etcd",
        "test raft",
        "up raft",
        "sim raft --programs",
        "sim etcd",
        "sim etcd --seeds 0..2",
        "sim -- true",
        "explore raft --real",
        "explore etcd",
        "suite small",
    ];

    for line in lines {
        let folder = tempfile::tempdir().expect("a temporary folder");
        expect_refusal(folder.path(), line);
        assert_eq!(folder.path().read_dir().expect("it exists").count(), 0, "grudge {line}");
    }
}

#[test]
fn campaigns_run_on_state_machines_only() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let folder = folder.path();
    let run = "store/sim-raft-register/latest";

    expect(folder, "sim raft --nodes 3 --seed 3 --faults partition:leader --bug raft-stale-read", 1);
    expect(folder, &format!("explain {run} --tries 2 --continuations 2"), 0);
    expect(folder, &format!("shrink {run} --budget 10s"), 0);
    expect(folder, &format!("replay {run} --sim"), 1);
    expect(folder, "sim zab --faults none --time 2s --seeds 0..2", 0);
    expect(folder, "explore raft --time 2s --runs 4", 0);

    let suite = "[[test]]\nsystem = 'raft'\nfaults = 'none'\nset = { time = '2s' }";
    std::fs::write(folder.join("mine.toml"), suite).expect("a temporary file");
    expect(folder, "suite mine.toml --sim", 0);

    expect_refusal(folder, &format!("replay {run}"));
    expect_refusal(folder, &format!("shrink {run} --real"));
    expect_refusal(folder, &format!("debug {run}"));
}
