//! Tests of whole runs on real processes, from faults to verdicts. Those that start a cluster are skipped where `grudge
//! doctor` finds something missing.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use nix::unistd::Uid;
use tempfile::TempDir;

use crate::binary::{grudge, is_installed, printed, text, turn};

/// Runs `grudge test SYSTEM --workload WORKLOAD …` with this store. Returns the output and the run's folder.
fn test(store: &TempDir, arguments: &[&str]) -> (Output, PathBuf) {
    let store = store.path().to_str().expect("temporary paths are text");
    let mut all = vec!["test"];
    all.extend(arguments);
    all.extend(["--store", store]);

    let output = grudge(&all);
    let name = format!("{}-{}", arguments[0], arguments[2]);
    (output, Path::new(store).join(name).join("latest"))
}

fn results(folder: &Path) -> serde_json::Value {
    let text = std::fs::read_to_string(folder.join("results.json")).expect("results.json was written");
    serde_json::from_str(&text).expect("results.json is JSON")
}

#[test]
fn zab_is_valid_under_partitions_pauses_and_kills() {
    let Some(_turn) = turn("zab lock") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let (output, folder) = test(&store, &["zab", "--workload", "lock", "--time", "12s", "--seed", "11"]);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    assert!(text(&output.stdout).contains("verdict: valid"), "{}", printed(&output));
    assert!(!text(&output.stdout).contains('\u{1b}'), "no colour in a pipe");

    let results = results(&folder);
    assert_eq!(results["verdict"], "valid");
    let faults = results["faults"].as_array().expect("faults are a list");
    assert!(faults.iter().any(|fault| fault["error"].is_null() && fault["receipt"].is_object()), "{faults:?}");

    for file in ["test.toml", "history.csv", "schedule.toml", "report.html", "junit.xml", "grudge.log", "nodes/n5/log"]
    {
        let length = std::fs::metadata(folder.join(file)).map(|meta| meta.len()).unwrap_or_default();
        assert!(length > 0, "{file} is missing or empty");
    }

    let page = std::fs::read_to_string(folder.join("report.html")).expect("the report is text");
    let fetched = ["src=\"http", "href=\"http", "url(http", "@import"];
    assert!(fetched.iter().all(|link| !page.contains(link)), "the report needs no network");

    let folder = folder.to_str().expect("temporary paths are text");
    let again = grudge(&["report", folder]);
    assert_eq!(again.status.code(), Some(0), "{}", printed(&again));
    assert!(text(&again.stdout).contains("verdict: valid"), "{}", printed(&again));

    let judged = grudge(&["check", &format!("{folder}/history.csv")]);
    assert_eq!(judged.status.code(), Some(0), "{}", printed(&judged));
}

#[test]
fn zab_is_valid_under_client_faults() {
    let Some(_turn) = turn("client") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let faults = ["--faults", "client:one", "--nodes", "3", "--time", "15s", "--seed", "4"];
    let (output, folder) = test(&store, &[&["zab", "--workload", "register"], &faults[..]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));

    let results = results(&folder);
    let faults = results["faults"].as_array().expect("faults are a list");
    let about_clients = |fault: &serde_json::Value| {
        fault["receipt"]["nodes"][0].as_str().is_some_and(|name| name.starts_with("client "))
    };

    assert!(faults.len() > 1 && faults.iter().all(about_clients), "{faults:?}");
    assert!(folder.join("clients/0.log").exists(), "the client's stderr is kept");
}

#[test]
fn raft_is_valid_and_its_stored_test_file_runs_again() {
    let Some(_turn) = turn("raft register") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let arguments = ["raft", "--workload", "register", "--time", "8s", "--seed", "12", "--nodes", "3"];
    let (output, folder) = test(&store, &arguments);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));

    let first = std::fs::read_to_string(folder.join("test.toml")).expect("test.toml was written");

    let file = store.path().join("again.toml");
    std::fs::write(&file, &first).expect("a temporary file");
    let file = file.to_str().expect("temporary paths are text");
    let store = store.path().to_str().expect("temporary paths are text");
    let output = grudge(&["test", file, "--time", "2s", "--faults", "none", "--store", store, "--json"]);

    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    let results: serde_json::Value = serde_json::from_slice(&output.stdout).expect("only JSON on standard output");
    assert_eq!(results["spec"]["seed"], 12);
    assert_eq!(results["spec"]["time"], "2s");
}

#[test]
fn a_described_system_is_stored_with_its_run() {
    let Some(_turn) = turn("a file") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let store_path = store.path().to_str().expect("temporary paths are text");
    let zab = Path::new(env!("CARGO_MANIFEST_DIR")).join("../nodes/systems/zab.toml");
    let text = std::fs::read_to_string(zab).expect("the path exists").replacen("\"zab\"", "\"mine\"", 1);
    let file = store.path().join("mine.toml");

    std::fs::write(&file, text).expect("a temporary file");
    let arguments = ["--nodes", "3", "--time", "3s", "--faults", "kill:one", "--seed", "2", "--store", store_path];
    let output = grudge(&[&["test", file.to_str().expect("temporary paths are text")], &arguments[..]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));

    std::fs::remove_file(&file).expect("it was written");
    let run = store.path().join("mine-register/latest");
    let output = grudge(&["replay", run.to_str().expect("temporary paths are text"), "--store", store_path]);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
}

/// Asserts that a third-party system is valid when its leader is killed. Skips the test if it is not installed.
fn assert_valid_under_leader_kills(system: &str, options: &[&str], nodes: &str, time: &str) {
    let Some(_turn) = turn(system) else { return };
    if !is_installed(system) {
        return;
    }

    let store = tempfile::tempdir().expect("a temporary folder");

    // On a busy machine the leader may answer too late for one kill, so there is time for another.
    let faults = ["--nodes", nodes, "--faults", "kill:leader", "--time", time, "--rate", "50", "--seed", "21"];
    let (output, folder) = test(&store, &[&[system], options, &faults[..]].concat());
    let results = results(&folder);
    let faults = results["faults"].as_array().expect("faults are a list");
    let kills = faults.iter().filter(|fault| fault["receipt"].is_object()).count();
    assert!(kills > 0, "its leader was found and killed: {}", printed(&output));
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
}

#[test]
fn etcd_is_valid_under_leader_kills() {
    assert_valid_under_leader_kills("etcd", &["--workload", "lock"], "3", "8s");
}

#[test]
fn zookeeper_is_valid_under_leader_kills() {
    // No release has repaired ZOOKEEPER-2846, in which a leader sends a log with a gap. With this setting it sends none.
    // Release 3.8.0 also loses writes if its leader dies while a follower catches up (ZOOKEEPER-4643 and its relatives),
    // so a killed node stays down until the end.
    let options = ["--workload", "register", "--set", "snapshot-size-factor=-1", "--fault-hold", "25s"];

    // On a busy machine, a JVM may serve no client before the first kill.
    assert_valid_under_leader_kills("zookeeper", &options, "3", "25s");
}

#[test]
fn redis_is_valid_under_leader_kills() {
    assert_valid_under_leader_kills("redis", &["--workload", "lock"], "1", "8s");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn zookeeper_reads_need_a_sync_to_be_linearizable() {
    let Some(_turn) = turn("plain reads") else { return };
    if !is_installed("zookeeper") {
        return;
    }

    let store = tempfile::tempdir().expect("a temporary folder");
    let store = store.path().to_str().expect("temporary paths are text");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/plain-reads.toml");
    let run = |options: &[&str]| grudge(&[&["test", script, "--store", store], options].concat());

    // On real processes the seed does not determine which reads meet the fault.
    let plain = ["1", "2", "3"].map(|seed| ["--fail-fast", "--seed", seed]);
    let found = plain.iter().any(|options| text(&run(options).stdout).contains("linearizable cas-register: invalid"));
    assert!(found, "none of three runs had a stale read");

    let synced = run(&["--workload", "register"]);
    assert_eq!(synced.status.code(), Some(0), "{}", printed(&synced));
}

#[test]
fn a_missing_system_is_named_before_the_start() {
    let store = tempfile::tempdir().expect("a temporary folder");
    let path = store.path().to_str().expect("temporary paths are text");
    for command in ["test", "up"] {
        let mut grudge = Command::new(env!("CARGO_BIN_EXE_grudge"));
        let output = grudge.args([command, "etcd", "--store", path]).env("PATH", path).output();
        let output = output.expect("the binary was built");
        assert_eq!(output.status.code(), Some(255), "{}", printed(&output));
        let sentence = "grudge: system `etcd` needs etcd, which is not installed; install it with: sudo apt-get install etcd-server\n";
        assert_eq!(text(&output.stderr), sentence);
    }

    assert_eq!(std::fs::read_dir(store.path()).expect("a folder").count(), 0, "no run has begun");
}

#[test]
fn a_planted_stale_read_is_found_with_a_witness() {
    let Some(_turn) = turn("raft-stale-read") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let arguments = ["raft", "--workload", "register", "--bug", "raft-stale-read", "--time", "150s", "--seed", "3"];

    // With so many workers, most leaders that are cut off answer a stale read, and the first one ends the run.
    let hard = ["--faults", "partition:leader,pause:leader", "--rate", "1000", "--concurrency", "20", "--fail-fast"];
    let (output, folder) = test(&store, &[&arguments[..], &hard].concat());
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let results = results(&folder);
    let judgements = results["judgements"].as_array().expect("judgements are a list");
    let broken = judgements.iter().find(|judged| judged["verdict"] == "invalid").expect("one is broken");
    assert!(broken["checker"].as_str().is_some_and(|name| name.starts_with("linearizable")), "{broken}");

    let events = broken["witness"]["events"].as_array().expect("a witness has events");
    assert!(
        !events.is_empty() && events.len() < 40,
        "a witness of {} events is empty or too long to read",
        events.len()
    );
}

#[test]
fn an_unwritable_store_is_a_harness_failure() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("file");
    std::fs::write(&file, "").expect("a temporary file");

    let file = file.to_str().expect("temporary paths are text");
    let output = grudge(&["test", "zab", "--time", "1s", "--store", file]);
    assert_eq!(output.status.code(), Some(255), "{}", printed(&output));
    assert!(text(&output.stderr).contains("choose another folder with --store DIR"), "{}", printed(&output));
}

#[test]
fn a_full_disk_is_a_harness_failure() {
    let Some(_turn) = turn("full disk") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let store_path = folder.path().to_str().expect("temporary paths are text");

    // A small tmpfs in a private mount namespace fills up without affecting anything else.
    let script = format!(
        "mount -t tmpfs -o size=256k tmpfs {store_path} && \
         exec {} test zab --nodes 3 --time 20s --rate max --store {store_path}",
        env!("CARGO_BIN_EXE_grudge")
    );

    let user: &[&str] = if Uid::effective().is_root() { &[] } else { &["--user", "--map-root-user"] };
    let output = Command::new("unshare").args(user).args(["--mount", "sh", "-c", &script]).output();
    let output = output.expect("unshare is part of util-linux");
    assert_eq!(output.status.code(), Some(255), "{}", printed(&output));
    assert!(text(&output.stderr).contains("--store DIR"), "{}", printed(&output));
}

#[test]
fn ctrl_c_leaves_a_readable_history_and_no_process() {
    let Some(_turn) = turn("Ctrl-C") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let mut running = Command::new(env!("CARGO_BIN_EXE_grudge"))
        .args(["test", "zab", "--time", "10m", "--seed", "5", "-v", "--store"])
        .arg(store.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary was built");

    let mut log = BufReader::new(running.stderr.take().expect("the stream is piped"));
    let mut line = String::new();
    while !line.contains(": injected") {
        line.clear();
        assert_ne!(log.read_line(&mut line).expect("the log is text"), 0, "it ended before the first fault");
    }

    let interrupted = Command::new("kill").args(["-INT", &running.id().to_string()]).status().expect("kill exists");
    assert!(interrupted.success());
    let mut rest = String::new();
    std::io::Read::read_to_string(&mut log, &mut rest).expect("the log is text");

    let output = running.wait_with_output().expect("the process exits");
    assert_eq!(output.status.code(), Some(2), "{}\n{rest}", text(&output.stdout));
    assert!(text(&output.stdout).contains("the run was interrupted"), "{}", text(&output.stdout));

    let history = store.path().join("zab-register/latest/history.csv");
    let judged = grudge(&["check", history.to_str().expect("temporary paths are text")]);
    assert_eq!(judged.status.code(), Some(0), "{}", printed(&judged));

    let store_path = store.path().to_str().expect("temporary paths are text");
    let left = std::fs::read_dir("/proc")
        .expect("/proc is there")
        .flatten()
        .filter(|entry| std::fs::read(entry.path().join("cmdline")).is_ok_and(|line| text(&line).contains(store_path)));
    assert_eq!(left.count(), 0, "no replica outlives the harness");
}
