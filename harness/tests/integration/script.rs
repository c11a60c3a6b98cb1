//! Tests of scripts on real processes: triggers, failpoints and the replicas' events. They are skipped where `grudge
//! doctor` finds something missing.

use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, grudge, printed, turn};

/// Writes a test file for three ZAB nodes with this script, and returns its path.
fn write_test(store: &TempDir, bugs: &str, time: &str, script: &str) -> String {
    let path = store.path().join("script.toml");
    let file = format!(
        "system = \"zab\"\nworkload = \"register\"\nbugs = [{bugs}]\nnodes = 3\nconcurrency = 6\nrate = 100.0\n\
         seed = 3\ntime = \"{time}\"\ntimeout = \"2s\"\nttl = \"4s\"\nrecovery = \"30s\"\n{script}"
    );

    std::fs::write(&path, file).expect("a temporary file");
    path.to_str().expect("temporary paths are text").to_owned()
}

/// Writes the file of a ZAB whose nodes give each other up after 2.4 s instead of 0.6 s, and returns its path.
fn write_patient_zab(store: &TempDir) -> String {
    let usual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../nodes/systems/zab.toml");
    let usual = std::fs::read_to_string(usual).expect("the path exists");
    let patient = usual.replacen(r#""{peers}""#, r#""--tick", "2000", "{peers}""#, 1);

    let path = store.path().join("patient.toml");
    std::fs::write(&path, patient).expect("a temporary file");
    path.to_str().expect("temporary paths are text").to_owned()
}

/// Runs a test file on real processes. Returns the output and the run's folder.
fn play(store: &TempDir, file: &str, options: &[&str]) -> (Output, PathBuf) {
    let place = store.path().to_str().expect("temporary paths are text");
    let output = grudge(&[&["test", file, "--store", place], options].concat());
    (output, store.path().join("zab-register/latest"))
}

fn results(folder: &Path) -> Value {
    let text = std::fs::read_to_string(folder.join("results.json")).expect("results.json was written");
    serde_json::from_str(&text).expect("results.json is JSON")
}

fn schedule(folder: &Path) -> Vec<toml::Table> {
    let text = std::fs::read_to_string(folder.join("schedule.toml")).expect("schedule.toml was written");
    let file: toml::Table = text.parse().expect("schedule.toml is TOML");
    let faults = file["fault"].as_array().expect("faults are a list");
    faults.iter().map(|fault| fault.as_table().expect("a fault is a table").clone()).collect()
}

/// Returns the judgement of one checker.
fn judged<'a>(results: &'a Value, checker: &str) -> &'a Value {
    let judgements = results["judgements"].as_array().expect("judgements are a list");
    judgements.iter().find(|judged| judged["checker"] == checker).unwrap_or_else(|| panic!("no judgement by {checker}"))
}

/// Kills a majority, pauses the next leader at the failpoint where it is established, and partitions a node after the
/// next change of leader. The last trigger is never reached. Without a quorum, no leader can pass the failpoint before it
/// is armed.
const TRIGGERS: &str = r#"
[[script]]
when = { acknowledged = 50 }
fault = { kill = "majority" }
hold = "2s"

[[script]]
when = { point = "zab-established" }
within = "20s"
fault = { pause = "here" }
hold = "6s"

[[script]]
when = { leader = 1, then = "100ms" }
within = "20s"
fault = { partition = "one" }
hold = "1s"

[[script]]
when = { leader = 9 }
within = "500ms"
fault = { kill = "all" }
"#;

#[test]
fn a_script_runs_by_triggers_and_is_replayed() {
    let Some(_turn) = turn("script") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let file = write_test(&store, "", "20s", TRIGGERS);
    let (output, folder) = play(&store, &file, &[]);
    assert_eq!(output.status.code(), Some(2), "{}", printed(&output));

    let results = results(&folder);
    assert_eq!(judged(&results, "replicas")["verdict"], "valid", "{}", printed(&output));
    let missed = judged(&results, "faults")["reason"].as_str().expect("one fault did not come");
    assert!(missed.contains("kill all: trigger not reached within 500ms"), "{missed}");

    let faults = results["faults"].as_array().expect("faults are a list");
    let kinds: Vec<&str> = faults.iter().filter_map(|fault| fault["kind"].as_str()).collect();
    assert_eq!(kinds, ["kill", "pause", "partition", "kill"], "{faults:?}");
    assert!(faults[..3].iter().all(|fault| fault["error"].is_null() && fault["receipt"].is_object()), "{faults:?}");

    let held = &faults[1]["receipt"]["held"];
    assert_eq!(held["point"], "zab-established", "{faults:?}");
    assert!(held["process"]["threads"].as_u64() > Some(1), "every thread was seen stopped: {faults:?}");

    let schedule = schedule(&folder);
    assert!(schedule[0]["since"]["acknowledged"].as_integer() >= Some(50), "{schedule:?}");
    let here = schedule[1]["here"].as_str().expect("the schedule names the node at the failpoint");
    assert_eq!(schedule[1]["done"]["pause"]["nodes"][0].as_str(), Some(here));
    assert_eq!(held["process"]["node"].as_str(), Some(here));
    assert_eq!(schedule[2]["since"]["leaders"].as_integer(), Some(1), "{schedule:?}");

    let never = schedule[3]["error"].as_str().expect("nine changes of leader never came");
    assert!(never.starts_with("trigger not reached within 500ms"), "{never}");

    let place = store.path().to_str().expect("temporary paths are text");
    let again = grudge(&["replay", folder.to_str().expect("text"), "--store", place, "--json"]);
    let replayed: Value = serde_json::from_slice(&again.stdout).unwrap_or_else(|_| panic!("{}", printed(&again)));

    // The kill ends when both of its nodes accept clients again, but one of them is enough to elect the leader that is
    // paused. So these two faults may overlap in one run and not in the other, and the replay then has to say `unknown`.
    let reason = replayed["tries"][0]["reason"].as_str().unwrap_or_default();
    let overlap_differs = reason.contains("`kill majority` of") && reason.contains("and `pause here` of");
    assert_eq!(again.status.code(), Some(if overlap_differs { 2 } else { 0 }), "{}", printed(&again));

    assert_eq!((&replayed["recorded"], &replayed["came_back"]), (&"unknown (faults)".into(), &0.into()), "{replayed}");
    let second = self::schedule(Path::new(replayed["tries"][0]["run"].as_str().expect("a folder")));
    let drawn = |schedule: &[toml::Table]| -> Vec<toml::Value> {
        schedule.iter().filter(|fault| !fault.contains_key("error")).map(|fault| fault["drawn"].clone()).collect()
    };

    assert_eq!(drawn(&second), drawn(&schedule[..3]), "the same roles were hit again");
    assert_eq!(second[1]["when"]["point"].as_str(), Some("zab-established"));
}

/// Kills the leader, pauses the next leader, and cuts off the next node that becomes a follower. Roles are
/// polled, so the third node is left without a quorum for seconds, in which it is seen looking.
const ROLES: &str = r#"
[[script]]
when = { acknowledged = 50 }
fault = { kill = "leader" }
hold = "10s"

[[script]]
when = { role = "leader" }
within = "20s"
fault = { pause = "here" }
hold = "3s"

[[script]]
when = { role = "follower" }
within = "20s"
fault = { partition = "here" }
hold = "1s"
"#;

#[test]
fn faults_hit_the_node_that_met_the_condition() {
    let Some(_turn) = turn("roles") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let file = write_test(&store, "", "24s", ROLES);
    let (output, folder) = play(&store, &file, &[]);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));

    let results = results(&folder);
    let faults = results["faults"].as_array().expect("faults are a list");
    let kinds: Vec<&str> = faults.iter().filter_map(|fault| fault["kind"].as_str()).collect();
    assert_eq!(kinds, ["kill", "pause", "partition"], "{faults:?}");
    assert!(faults.iter().all(|fault| fault["error"].is_null() && fault["receipt"].is_object()), "{faults:?}");

    let schedule = schedule(&folder);
    let deposed = schedule[0]["done"]["kill"]["nodes"][0].as_str();
    let [leader, follower] = [1, 2].map(|place| schedule[place]["here"].as_str().expect("the schedule names the node"));
    assert_ne!(Some(leader), deposed, "a dead node does not lead");
    assert_eq!(schedule[1]["done"]["pause"]["nodes"][0].as_str(), Some(leader));
    assert_eq!(faults[2]["receipt"]["evidence"]["links"]["silent"].as_array().map(Vec::len), Some(4), "{faults:?}");

    let cut = schedule[2]["done"].to_string();
    assert!(cut.contains(follower), "{cut}");
}

/// Runs the script `paused-holder`, and checks that it paused only clients. Returns the output and the results.
fn paused_holder(store: &TempDir, system: &str, workload: &str) -> (Output, Value) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/paused-holder.toml");
    let [file, place] = [&file, store.path()].map(|path| path.to_str().expect("temporary paths are text"));
    let output = grudge(&["test", file, "--system", system, "--workload", workload, "--store", place]);
    let results = results(&store.path().join(format!("{system}-{workload}/latest")));
    let faults = results["faults"].as_array().expect("faults are a list");
    let paused = faults.iter().filter_map(|fault| fault["receipt"]["evidence"]["stopped"][0]["node"].as_str());
    assert!(paused.clone().count() > 0 && paused.clone().all(|who| who.starts_with("client ")), "{faults:?}");
    (output, results)
}

/// Asserts that a holder that is paused beyond its lease overlaps with the next one, and that fencing makes this safe.
fn assert_overlap_unless_fenced(system: &str) {
    let Some(_turn) = turn(system) else { return };
    if !binary::is_installed(system) {
        return;
    }

    let store = tempfile::tempdir().expect("a temporary folder");
    let (output, results) = paused_holder(&store, system, "lock-unfenced");
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let broken = judged(&results, "linearizable mutex");
    let witness = broken["witness"]["events"].as_array().expect("a witness has events");
    assert!(witness.len() >= 4 && witness.iter().all(|event| event["f"] == "acquire"), "{broken}");

    let holders =
        |results: &Value| judged(results, "holders")["witness"]["reason"].as_str().unwrap_or_default().to_owned();
    assert!(holders(&results).starts_with("two holders at once: "), "{}", printed(&output));

    for harness in ["faults", "processes", "liveness"] {
        assert_eq!(judged(&results, harness)["verdict"], "valid", "{}", printed(&output));
    }

    let (output, results) = paused_holder(&store, system, "lock");
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    assert_eq!(judged(&results, "linearizable fenced-mutex")["verdict"], "valid");

    // A server that has closed the connection of an expired session sends no refusal.
    let ends = ["an expired holder was fenced off: ", "an expired holder came back and got no answer: "];
    assert!(ends.iter().any(|end| holders(&results).starts_with(end)), "{}", printed(&output));
}

#[test]
fn paused_lease_owners_overlap_unless_fenced() {
    assert_overlap_unless_fenced("raft");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn paused_redis_owners_overlap_unless_fenced() {
    assert_overlap_unless_fenced("redis");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn paused_session_owners_overlap_unless_fenced() {
    assert_overlap_unless_fenced("zab");
}

/// A sentinel failover loses the writes that the old master acknowledged meanwhile.
#[test]
fn a_write_lost_in_a_failover_is_found() {
    let Some(_turn) = turn("redis-sentinel") else { return };
    if !binary::is_installed("redis-sentinel") {
        return;
    }

    let store = tempfile::tempdir().expect("a temporary folder");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/lost-write.toml");
    let [file, place] = [&script, store.path()].map(|path| path.to_str().expect("temporary paths are text"));
    let output = grudge(&["test", file, "--store", place]);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let results = results(&store.path().join("redis-sentinel-register/latest"));
    assert_eq!(judged(&results, "linearizable cas-register")["verdict"], "invalid", "{}", printed(&output));

    for harness in ["faults", "processes"] {
        assert_eq!(judged(&results, harness)["verdict"], "valid", "{}", printed(&output));
    }
}

/// Kills the leader of a new epoch as soon as it is established, before the epoch has a transaction. Its follower
/// restarts meanwhile and, with the bug, forgets that it accepted the epoch.
const SAME_EPOCH: &str = r#"
[[script]]
when = { acknowledged = 50 }
fault = { kill = "leader" }
hold = "8s"

[[script]]
when = { point = "zab-established" }
within = "20s"
fault = { kill = "here" }
hold = "12s"

[[script]]
when = { previous = "0s" }
fault = { kill = "all" }
hold = "100ms"
"#;

#[test]
fn two_leaders_of_one_epoch_are_detected() {
    let Some(_turn) = turn("replicas") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");

    // An election that times out on a busy machine uses up the epoch that is to be led twice.
    let system = write_patient_zab(&store);
    let file = write_test(&store, "\"zab-forget-accepted\"", "18s", SAME_EPOCH);
    let (output, folder) = play(&store, &file, &["--system", &system]);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let results = results(&folder);
    let replicas = judged(&results, "replicas");
    assert_eq!(replicas["verdict"], "invalid", "{}", printed(&output));

    let reason = replicas["witness"]["reason"].as_str().unwrap_or_default();
    assert!(reason.starts_with("leader uniqueness: "), "{reason}");

    let file = write_test(&store, "", "18s", SAME_EPOCH);
    let (output, folder) = play(&store, &file, &["--system", &system]);
    assert_eq!(output.status.code(), Some(0), "without the bug: {}", printed(&output));
    assert_eq!(judged(&self::results(&folder), "replicas")["verdict"], "valid");
}
