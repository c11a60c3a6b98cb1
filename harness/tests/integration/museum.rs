//! Two short rows of the museum, installation included, and one of a planted bug. The nightly workflow runs all
//! rows of the museum.

use std::path::Path;

use crate::binary::{command, printed, turn};

/// Runs a row and its control once, as the suite `museum` does. Their releases come from PyPI.
fn row_is_found(row: &str, releases: &str) {
    let Some(_turn) = turn(row) else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("cache");
    let run = |line: &str| command(folder.path(), line).env("GRUDGE_CACHE", &cache).output().expect("it was built");

    let installed = run(&format!("install {releases}"));
    if !installed.status.success() {
        return grudge_testing::skip("pypi", printed(&installed));
    }

    for test in ["run", "control"] {
        let output = run(&format!("suite museum --seed 1 --only {row}-{test}-new1"));
        assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    }
}

#[test]
fn a_defect_is_found_and_its_repaired_release_is_valid() {
    row_is_found("nats-8101", "nats@2.14.0 nats@2.14.1");
}

#[test]
fn a_trade_off_is_found_and_its_safe_setting_is_valid() {
    row_is_found("nats-7564", "nats@2.12.1");
}

#[test]
fn a_planted_bug_is_found_in_simulation_and_its_control_is_valid() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let run = |line: &str| command(folder.path(), line).output().expect("it was built");

    let suite = run("suite planted --sim --only raft-stale-read-");
    assert_eq!(suite.status.code(), Some(0), "{}", printed(&suite));

    let page = std::fs::read_to_string(folder.path().join("store/suite-sim-planted/latest/museum.md"));
    let page = page.expect("the suite has written its page");
    assert!(page.contains("| `grudge sim raft-stale-read` | 1 of 1 |"), "{page}");

    for (line, code) in [("sim raft-stale-read", 1), ("sim raft-stale-read --without-bugs", 0)] {
        let output = run(line);
        assert_eq!(output.status.code(), Some(code), "{line}: {}", printed(&output));
    }
}
