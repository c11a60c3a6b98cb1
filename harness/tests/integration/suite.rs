//! Tests of `grudge suite` on real processes.

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::binary::{self, grudge, printed, text, turn};

fn small() -> String {
    format!("{}/suites/small.toml", env!("CARGO_MANIFEST_DIR"))
}

fn path(path: &Path) -> &str {
    path.to_str().expect("temporary paths are text")
}

#[test]
fn a_suite_reports_verdicts_in_every_format() {
    let Some(_turn) = turn("suite") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let store = folder.path().join("store");
    let summary = folder.path().join("summary.md");
    fs::write(&summary, "what was there\n").expect("a temporary file");

    let output = grudge(&["suite", &small(), "--store", path(&store), "--summary", path(&summary), "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("only JSON on standard output");
    let rows: Vec<(&str, &str)> = report["tests"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|row| (row["name"].as_str().unwrap_or_default(), row["outcome"].as_str().unwrap_or_default()))
        .collect();

    assert_eq!(rows, [("zab-lock-3", "valid"), ("raft-stale-read-3", "invalid")], "{report}");
    assert!(text(&output.stderr).contains("[2/2] raft-stale-read-3: invalid, as expected"), "{}", printed(&output));

    let page = fs::read_to_string(&summary).expect("the summary was written");
    assert!(page.starts_with("what was there\n## small"), "it is appended: {page}");
    let kept = fs::read_dir(store.join("suite-small")).expect("a folder").flatten().next().expect("the suite's");
    let junit = fs::read_to_string(kept.path().join("junit.xml")).expect("junit.xml was written");
    assert!(junit.contains("tests=\"2\" skipped=\"0\" failures=\"0\" errors=\"0\""), "{junit}");

    let run = kept.path().join("raft-stale-read-3/raft-register/latest");
    for file in ["history.csv", "results.json", "report.html"] {
        assert!(run.join(file).is_file(), "{file} of each run is kept");
    }
    assert!(run.join("nodes/n1/log").is_file() && !run.join("nodes/n1/data").exists(), "the data was expected to go");
}

#[test]
fn missed_bugs_and_missing_systems_have_different_exit_codes() {
    let Some(_turn) = turn("suite") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("quiet.toml");
    let quiet = "system = 'raft'\nfaults = 'none'\nexpect = 'invalid'\nset = { time = '2s', nodes = 1 }";
    fs::write(&file, format!("seeds = [1]\n[[test]]\nsystem = 'etcd'\n[[test]]\n{quiet}\n")).expect("a file");

    let suite = |only: &str| {
        let mut grudge = Command::new(env!("CARGO_BIN_EXE_grudge"));
        // No third-party system is found on this PATH.
        grudge.args(["suite", path(&file), "--only", only, "--store", path(folder.path())]);
        grudge.env("PATH", "/usr/sbin:/sbin").output().expect("the binary was built")
    };

    let missing = suite("etcd");
    assert_eq!(missing.status.code(), Some(255), "{}", printed(&missing));
    assert!(text(&missing.stdout).contains("sudo apt-get install etcd-server"), "{}", printed(&missing));

    let missed = suite("raft");
    assert_eq!(missed.status.code(), Some(1), "{}", printed(&missed));
    assert!(text(&missed.stdout).contains("valid, expected invalid"), "{}", printed(&missed));

    let both = suite("register-1");
    assert_eq!(both.status.code(), Some(1), "a harness failure must not hide a missed bug: {}", printed(&both));
}

#[test]
fn an_interrupted_suite_reports_finished_and_skipped_tests() {
    let Some(_turn) = turn("suite") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("long.toml");
    fs::write(&file, "seeds = [1, 2]\nset = { time = '10m' }\n[[test]]\nsystem = 'zab'\n").expect("a file");

    let mut running = Command::new(env!("CARGO_BIN_EXE_grudge"))
        .args(["suite", path(&file), "--store", path(folder.path())])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary was built");

    let mut stderr = BufReader::new(running.stderr.take().expect("the stream is piped"));
    stderr.read_line(&mut String::new()).expect("the suite announces its first test");
    let run = || fs::read_dir(folder.path().join("suite-long")).ok()?.flatten().next();
    let history = || run().map(|run| run.path().join("zab-register-1/zab-register/latest/history.csv"));

    // Wait until the first operations are written.
    while !history().is_some_and(|history| fs::metadata(history).is_ok_and(|file| file.len() > 1_000)) {
        assert_eq!(running.try_wait().expect("it is our child"), None, "the suite ended early");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }

    let interrupted = Command::new("kill").args(["-INT", &running.id().to_string()]).status().expect("kill exists");
    assert!(interrupted.success());
    let mut rest = String::new();
    stderr.read_to_string(&mut rest).expect("text");

    let output = running.wait_with_output().expect("the process exits");
    assert_eq!(output.status.code(), Some(2), "{}\n{rest}", text(&output.stdout));
    let table = text(&output.stdout);
    assert!(table.contains("the run was interrupted") && table.contains("the suite was interrupted"), "{table}");

    let place = path(folder.path());
    let left = fs::read_dir("/proc").expect("/proc is there").flatten();
    let left =
        left.filter(|entry| fs::read(entry.path().join("cmdline")).is_ok_and(|line| text(&line).contains(place)));
    assert_eq!(left.count(), 0, "no test outlives the suite");
}

#[test]
fn a_bad_suite_is_refused_with_its_line() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("bad.toml");
    fs::write(&file, "seeds = 1\n[[test]]\nsystem = 'chubby'\n").expect("a file");

    let output = grudge(&["suite", path(&file)]);
    assert_eq!(output.status.code(), Some(254), "{}", printed(&output));
    assert!(text(&output.stderr).contains("line 2: unknown system `chubby`"), "{}", printed(&output));

    let shard = grudge(&["suite", &small(), "--shard", "3/2"]);
    assert_eq!(shard.status.code(), Some(254), "{}", printed(&shard));
}

#[test]
fn a_merge_names_the_missing_shard_until_it_has_run() {
    let Some(_turn) = turn("suite") else { return };
    let suite = "seeds = 2\nset = { time = '1s', nodes = 1 }\n[[test]]\nsystem = 'raft'\nfaults = 'none'";
    let (_, folder) = binary::run(suite, "suite test.toml --seed 7 --shard 1/2", 0);
    let run = |line: &str| binary::command(folder.path(), line).output().expect("the binary was built");
    let half = run("suite merge store");
    let rerun = "suite test.toml --seed 7 --shard 2/2";

    assert!(half.status.code() == Some(2) && text(&half.stdout).contains(rerun), "{}", printed(&half));
    assert!(run(rerun).status.success());
    let whole = run("suite merge store");
    assert!(whole.status.success() && text(&whole.stdout).contains("2 tests: 2 as expected"), "{}", printed(&whole));
}

#[test]
fn the_kubernetes_jobs_pass_schema_validation() {
    if let Some(reason) = grudge_testing::missing_python_module("kubernetes_validate") {
        return grudge_testing::skip("python", reason);
    }
    let jobs = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/shards/kubernetes.yaml");
    let output = Command::new("kubernetes-validate").args(["--strict", jobs]).output().expect("it is installed");
    assert!(
        output.status.success() && printed(&output).matches("passed for resource").count() == 3,
        "{}",
        printed(&output)
    );
}

/// Runs a suite with this text in simulation.
fn simulated(folder: &Path, suite: &str) -> std::process::Output {
    fs::write(folder.join("mine.toml"), suite).expect("a temporary file");
    binary::command(folder, "suite mine.toml --sim --jobs 2 --budget 5m --json").output().expect("grudge starts")
}

#[test]
fn a_suite_runs_in_simulation() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let correct = "[[test]]\nsystem = 'zab'\nworkload = 'lock'\n";
    let planted = "[[test]]\nsystem = 'raft'\nfaults = 'partition:leader'\nexpect = 'invalid'\n\
                   set = { bugs = ['raft-stale-read'], time = '30s' }\n";
    let output =
        simulated(folder.path(), &format!("seeds = [3]\nset = {{ nodes = 3, time = '5s' }}\n{correct}{planted}"));
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));

    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("only JSON on standard output");
    let row = &report["tests"][1];
    let run = folder.path().join("store/suite-sim-mine/latest").join(row["run"].as_str().expect("the run is kept"));
    assert!(run.join("report.html").is_file(), "{report}");

    let again = row["again"].as_str().and_then(|line| line.strip_prefix("grudge sim ")).expect("a command");
    let output =
        binary::command(folder.path(), &format!("sim {}", again.replace('\'', ""))).output().expect("it starts");
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
}

#[test]
fn a_test_that_cannot_be_simulated_is_refused_with_its_line() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let output =
        simulated(folder.path(), "[[test]]\nsystem = 'raft'\n\n[[test]]\nsystem = 'raft'\nfaults = 'memory'\n");
    assert_eq!(output.status.code(), Some(254), "{}", printed(&output));
    assert!(text(&output.stderr).contains("line 4"), "{}", printed(&output));
}

#[test]
fn a_simulated_suite_takes_all_faults_of_its_own_world_for_a_test_file() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let files = [("t.toml", "system = 'raft'\nfaults = ['all']"), ("s.toml", "seeds = [1]\n[[test]]\nfile = 't.toml'")];
    for (name, text) in files {
        fs::write(folder.path().join(name), text).expect("a file");
    }

    let output = binary::command(folder.path(), "suite s.toml --sim --list").output().expect("it runs");
    assert!(output.status.success(), "{}", printed(&output));
}

#[test]
fn an_exact_test_repeats_the_failure_of_its_file() {
    let Some(_turn) = turn("suite") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("regressions.toml");
    let small = format!("{}/planted/zab-snap-memory/test.toml", env!("CARGO_MANIFEST_DIR"));

    fs::write(&file, format!("[[test]]\nfile = '{small}'\nexact = true\n")).expect("a file");
    let output = grudge(&["suite", path(&file), "--store", path(folder.path())]);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    assert!(text(&output.stdout).contains("grudge sim "), "{}", printed(&output));

    fs::write(&file, format!("[[test]]\nfile = '{small}'\nexact = true\nseeds = 2\n")).expect("a file");
    let output = grudge(&["suite", path(&file), "--list"]);
    assert_eq!(text(&output.stdout).matches(": grudge sim ").count(), 3, "{}", printed(&output));

    fs::write(&file, format!("[[test]]\nfile = '{small}'\n")).expect("a file");
    let output = grudge(&["suite", path(&file), "--list"]);
    assert!(text(&output.stderr).contains("`exact = true`"), "{}", printed(&output));
}
