//! Tests of third-party systems, which a file describes, and of client programs that speak the line protocol. They are
//! skipped without python3.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::MutexGuard;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, grudge, printed, text};

/// A system that keeps registers in the memory of one process. Each test appends a description of its clients.
const KV: &str = r#"
name = "kv"
about = "registers in memory"
client-port = 8000
command = ["python3", "{here}/kv.py", "{ip}", "8000"]
needs = [{ file = "python3", install = "sudo apt-get install python3" }]
"#;

/// Describes the HTTP interface of [`KV`] for the built-in client.
const OVER_HTTP: &str = r#"
[http]
read = { request = "GET /{key}", absent = [{ status = 404 }] }
write = { request = "PUT /{key}", body = "{value}" }
"#;

/// A client whose workers misbehave: one prints garbage, one exits, one hangs, and the others always fail.
const MISBEHAVING: &str = r#"
import json, sys, time

for line in sys.stdin:
    told, said = json.loads(line), json.dumps({"type": "ok"})
    if told["type"] == "start":
        worker = told["worker"]
    elif told["type"] == "invoke" and worker == 0:
        said = "hello"
    elif told["type"] == "invoke" and worker == 1:
        sys.exit("enough")
    elif told["type"] == "invoke" and worker == 2:
        time.sleep(1000)
    elif told["type"] == "invoke":
        said = json.dumps({"type": "fail", "error": "taken"})
    print(said, flush=True)
"#;

/// A client that never asks its node.
const OFFLINE: &str = r#"
import json, sys

values = {}
for line in sys.stdin:
    told, said = json.loads(line), {"type": "ok"}
    if told.get("f") == "read":
        said["value"] = values.get(told["key"])
    elif told.get("f") == "write":
        values[told["key"]] = told["value"]
    elif told.get("f") == "cas":
        said = {"type": "fail", "error": "unsupported"}
    print(json.dumps(said), flush=True)
"#;

/// A node that reports a failed assertion in the format of the Antithesis SDK, and then serves.
const ASSERTING: &str = r#"
cat > "$ANTITHESIS_SDK_LOCAL_OUTPUT" <<END
{"antithesis_setup": {"status": "complete", "details": null}}
{"antithesis_assert": {"condition": false, "must_hit": true, "hit": true, "id": "log is whole", "message": "log is whole", "display_type": "Always", "assert_type": "always", "location": {"file": "log.py", "function": "open", "class": "", "begin_line": 6, "begin_column": 0}, "details": {"lost": 2}}}
END
exec python3 "$@"
"#;

/// Waits for the test's turn. Returns `None`, and skips the test, if this machine cannot run it.
fn turn(test: &str) -> Option<MutexGuard<'static, ()>> {
    if Command::new("python3").arg("--version").output().is_err() {
        grudge_testing::skip("python3", format!("{test}: it is not installed (apt-get install python3)"));
        return None;
    }
    binary::turn(test)
}

/// Writes the [`KV`] system, extended by `lines`, to a fresh folder.
fn system_folder(lines: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("kv.toml"), KV.to_owned() + lines).expect("a temporary file");
    fs::write(folder.path().join("kv.py"), include_str!("kv.py")).expect("a temporary file");
    folder
}

/// Runs `grudge test` on the system in `folder`.
fn test(folder: &TempDir, arguments: &[&str]) -> Output {
    let path = |name: &str| folder.path().join(name).to_str().expect("temporary paths are text").to_owned();
    let file = path("kv.toml");
    let store = path("store");
    grudge(&[&["test", &file, "--store", &store, "--seed", "3"], arguments].concat())
}

fn results(folder: &TempDir, workload: &str) -> Value {
    let file = folder.path().join(format!("store/kv-{workload}/latest/results.json"));
    serde_json::from_str(&fs::read_to_string(file).expect("results.json was written")).expect("results.json is JSON")
}

/// Runs a script until its verdict is invalid, and returns that run's output. Skips the test if a program is missing.
fn reproduce(script: &str, needs: &[&str]) -> Option<String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = |program: &&str| std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
    if let Some(missing) = needs.iter().find(|program| !is_installed(program)) {
        grudge_testing::skip(missing, format!("{script}: it is not installed"));
        return None;
    }

    let _turn = turn(script)?;
    let store = tempfile::tempdir().expect("a temporary folder");
    let store = store.path().to_str().expect("temporary paths are text");
    let mut last = String::new();

    // On real processes the seed does not determine which client a fault hits, or during which operation.
    for seed in ["1", "2", "3"] {
        let output = grudge(&["test", script, "--store", store, "--seed", seed]);
        last = printed(&output);

        match output.status.code() {
            Some(1) => return Some(text(&output.stdout)),
            Some(0 | 2) => {}
            _ => panic!("{last}"),
        }
    }

    panic!("none of three runs was invalid: {last}");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn an_etcdctl_lock_has_two_holders_after_a_pause() {
    let Some(stdout) = reproduce("etcdctl-lock", &["etcd", "etcdctl"]) else { return };
    assert!(stdout.contains("linearizable mutex: invalid") && stdout.contains("acquired at"), "{stdout}");
}

#[test]
fn a_cut_off_rnacos_leader_acknowledges_writes() {
    let Some(stdout) = reproduce("rnacos-isolated-leader", &["rnacos", "curl"]) else { return };
    assert!(stdout.contains("linearizable cas-register: invalid") && stdout.contains("at n1"), "{stdout}");
}

/// Returns the example client from `docs/clients.md`.
fn example() -> String {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/clients.md");
    let page = fs::read_to_string(page).expect("the page is there");
    let (_, code) = page.split_once("```python file=client.py\n").expect("the page has an example");
    code.split_once("```").expect("the example has an end").0.to_owned()
}

/// Asserts that a single node stays linearizable under pauses, and loses its data when it is killed.
fn assert_survives_pauses_but_not_kills(folder: &TempDir) {
    let once = ["--nodes", "1", "--time", "6s", "--timeout", "1s"];
    let output = test(folder, &[&once[..], &["--faults", "pause"]].concat());
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));

    let results = results(folder, "register");
    assert!(results["faults"].as_array().is_some_and(|faults| !faults.is_empty()), "{results}");
    assert!(results["operations"].to_string().contains("write"), "{results}");

    let output = test(folder, &[&once[..], &["--faults", "kill"]].concat());
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));
    assert!(text(&output.stdout).contains("linearizable cas-register: invalid"), "{}", printed(&output));
}

#[test]
fn an_http_system_needs_only_a_file() {
    let Some(_turn) = turn("http") else { return };
    assert_survives_pauses_but_not_kills(&system_folder(OVER_HTTP));
}

#[test]
fn the_documented_example_client_works() {
    let Some(_turn) = turn("example") else { return };
    let folder = system_folder("client = ['python3', '{here}/client.py']\nworkloads = ['register']");
    fs::write(folder.path().join("client.py"), example()).expect("a temporary file");
    assert_survives_pauses_but_not_kills(&folder);
}

#[test]
fn client_faults_hit_http_clients() {
    let Some(_turn) = turn("http clients") else { return };
    let folder = system_folder(OVER_HTTP);
    let output = test(&folder, &["--nodes", "1", "--time", "8s", "--faults", "client:one"]);
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    assert!(text(&output.stdout).contains("client one"), "{}", printed(&output));
}

#[test]
fn misbehaving_clients_produce_error_outcomes() {
    let Some(_turn) = turn("unruly") else { return };
    let folder = system_folder("client = ['python3', '{here}/client.py']\nworkloads = ['lock-unfenced']");
    fs::write(folder.path().join("client.py"), MISBEHAVING).expect("a temporary file");

    let quiet = ["--nodes", "1", "--concurrency", "4", "--faults", "none", "--time", "3s", "--timeout", "200ms"];
    let output =
        test(&folder, &[&quiet[..], &["--recovery", "1s", "--workload", "lock-unfenced", "--rate", "50"]].concat());

    // No acquisition ever succeeds, so the system never counts as recovered.
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let run = folder.path().join("store/kv-lock-unfenced/latest");
    let history = fs::read_to_string(run.join("history.csv")).expect("a history");
    for token in ["client-garbage", "client-died", "client-stuck", "taken"] {
        assert!(history.contains(token), "{token}: {}", printed(&output));
    }

    let log = run.join("clients/1.log");
    assert!(fs::read_to_string(log).is_ok_and(|stdout| stdout.contains("enough")), "the client's stderr is kept");
}

#[test]
fn replies_from_a_paused_node_make_the_verdict_unknown() {
    let Some(_turn) = turn("self-sufficient") else { return };
    let folder = system_folder("client = ['python3', '{here}/client.py']\nworkloads = ['register']");
    fs::write(folder.path().join("client.py"), OFFLINE).expect("a temporary file");

    let once = ["--nodes", "1", "--concurrency", "1", "--keys", "1", "--time", "6s", "--rate", "50"];
    let output = test(&folder, &[&once[..], &["--faults", "pause"]].concat());
    assert_eq!(output.status.code(), Some(2), "{}", printed(&output));
    assert!(text(&output.stdout).contains("something outside of the node serves its clients"), "{}", printed(&output));
}

#[test]
fn a_failed_assertion_of_a_node_makes_the_run_invalid() {
    let Some(_turn) = turn("assertions") else { return };
    let folder = system_folder(OVER_HTTP);
    let file = folder.path().join("kv.toml");
    let asserting = fs::read_to_string(&file)
        .expect("it was written")
        .replace("\"python3\", \"{here}/kv.py\"", "\"sh\", \"{here}/assert.sh\", \"{here}/kv.py\"");

    fs::write(&file, asserting).expect("a temporary file");
    fs::write(folder.path().join("assert.sh"), ASSERTING).expect("a temporary file");
    let output = test(&folder, &["--nodes", "1", "--faults", "none", "--time", "2s"]);
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let results = results(&folder, "register");
    let broken = &results["witness"]["reason"];
    assert_eq!(
        broken,
        "Always `log is whole` does not hold at n1 (log.py:6), with {\"lost\":2}",
        "{}",
        printed(&output)
    );
}

#[test]
fn unsupported_requests_are_refused_early() {
    let folder = system_folder(OVER_HTTP);
    let table = [
        (["--faults", "kill:leader"], "`kill:leader` needs the leader, and grudge cannot ask `kv` for it"),
        (
            ["--workload", "lock"],
            "workload `lock` is not supported by a system described by `[http]`, which supports register",
        ),
    ];

    for (arguments, sentence) in table {
        let output = test(&folder, &arguments);
        assert_eq!(output.status.code(), Some(254), "{}", printed(&output));
        assert!(text(&output.stderr).contains(sentence), "{}", printed(&output));
    }

    assert!(!folder.path().join("store").exists(), "no run has begun");
}
