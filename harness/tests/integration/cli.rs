//! Tests of the command line: error messages, exit codes and listings.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use tempfile::TempDir;

fn grudge(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_grudge")).args(arguments).output().expect("the binary was built")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn code(output: &Output) -> i32 {
    output.status.code().expect("the process was not killed by a signal")
}

fn write_file(folder: &TempDir, name: &str, content: &str) -> PathBuf {
    let path = folder.path().join(name);
    std::fs::write(&path, content).expect("a temporary file");
    path
}

fn path(path: &Path) -> &str {
    path.to_str().expect("temporary paths are text")
}

#[test]
fn a_result_that_cannot_be_written_is_a_failure() {
    let full = std::fs::File::options().write(true).open("/dev/full").expect("every Linux has it");
    let mut command = Command::new(env!("CARGO_BIN_EXE_grudge"));
    let output = command.args(["list", "faults"]).stdout(full).output().expect("the binary was built");
    assert_eq!(code(&output), 255);
    assert!(text(&output.stderr).contains("No space left on device"), "{}", text(&output.stderr));
}

/// SIGINT is sent twice, as `timeout` does.
#[test]
fn an_interrupted_sweep_reports_the_finished_seeds() {
    let store = tempfile::tempdir().expect("a temporary folder");
    let faults = ["--nodes", "3", "--faults", "partition:leader", "--bug", "raft-stale-read"];
    let sweep = ["sim", "raft", "--time", "20s", "--seeds", "0..1000000", "--store", path(store.path())];
    let mut command = Command::new(env!("CARGO_BIN_EXE_grudge"));
    command.args(sweep).args(faults).stdout(Stdio::piped()).stderr(Stdio::piped());

    let mut running = command.spawn().expect("the binary was built");
    let mut stdout = BufReader::new(running.stdout.take().expect("the stream is piped"));
    let mut text = String::new();
    stdout.read_line(&mut text).expect("the sweep prints a failing seed");

    let pid = running.id().to_string();
    let interrupted = Command::new("sh").args(["-c", &format!("kill -INT {pid}; kill -INT {pid}")]).status();
    assert!(interrupted.expect("a shell").success());

    stdout.read_to_string(&mut text).expect("text");
    let output = running.wait_with_output().expect("the process exits");
    assert_eq!(code(&output), 1, "{text}");
    assert!(text.contains(" seeds: ") && text.contains("checksum of all histories"), "{text}");

    let stderr = self::text(&output.stderr);
    assert!(stderr.contains("interrupted: ") && stderr.contains(" of 1000000 seeds were run"), "{stderr}");
}

/// Each command exits with 254 before it starts anything, and its message says what would be accepted.
#[test]
fn bad_arguments_are_refused_with_one_sentence() {
    let table: [(&[&str], &str); 23] = [
        (&["sim", "raft", "--programs", "--faults", "memory"], "simulation of programs"),
        (&["sim", "raft", "--nodes", "1", "--faults", "partition"], "one node cannot be partitioned"),
        (&["quake"], "unrecognized subcommand"),
        (&["test"], "SYSTEM|SCRIPT|FILE.toml"),
        (&["test", "chubby"], "unknown system `chubby`; the built-in systems are raft, zab, paxos"),
        (&["test", "zab", "--workload", "heap"], "unknown workload `heap`"),
        (&["test", "zab", "--bug", "gremlin"], "zab-skip-trunc"),
        (&["test", "zab", "--bug", "raft-stale-read"], "has no bug `raft-stale-read`"),
        (&["test", "zab", "--faults", "quake"], "the faults are partition, pause, kill"),
        (&["test", "zab", "--time", "soon"], "a duration such as 30s"),
        (&["test", "zab", "--time", "0s"], "above 0"),
        (&["test", "zab", "--nodes", "0"], "must be 1 to 64"),
        (&["test", "zab", "--concurrency", "0"], "must be 1 to 10000"),
        (&["test", "zab", "--rate", "-1"], "above 0"),
        (&["test", "zab", "--rate", "many"], "or `max`"),
        (&["test", "zab", "--seed", "-1"], "invalid value '-1' for '--seed"),
        (&["test", "no-such.toml"], "no-such.toml: No such file"),
        (&["test", "no/such"], "no/such: No such file"),
        (&["up", "no-such.toml"], "no-such.toml: No such file"),
        (&["test", "zab", "--system", "raft"], "`zab` is a system: name `raft` instead of it"),
        (&["test", "redis", "--nodes", "3"], "system `redis` has at most 1 node, not 3"),
        (&["up", "chubby"], "unknown system `chubby`"),
        (&["report", "/"], "is not a run's folder"),
    ];

    for (arguments, sentence) in table {
        let output = grudge(arguments);
        let stderr = text(&output.stderr);
        assert_eq!(code(&output), 254, "{arguments:?}: {stderr}");
        assert!(stderr.contains(sentence), "{arguments:?} said: {stderr}");
        assert!(output.stdout.is_empty(), "{arguments:?}: errors do not go to standard output");
    }
}

#[test]
fn a_test_file_with_an_unknown_word_is_refused_with_its_line() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = write_file(&folder, "test.toml", "system = \"zab\"\nworkloads = \"lock\"\n");
    let output = grudge(&["test", path(&file)]);
    let stderr = text(&output.stderr);
    assert_eq!(code(&output), 254, "{stderr}");
    assert!(stderr.contains("line 2") && stderr.contains("workloads"), "{stderr}");
}

#[test]
fn a_file_that_describes_no_system_is_refused_with_its_line() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = write_file(&folder, "mine.toml", "name = \"mine\"\nprotocol = \"telepathy\"\n");
    for command in ["test", "up", "sim"] {
        let output = grudge(&[command, path(&file)]);
        let stderr = text(&output.stderr);
        assert_eq!(code(&output), 254, "{command}: {stderr}");
        assert!(stderr.contains("mine.toml does not describe a system"), "{command}: {stderr}");
        assert!(stderr.contains("line 2") && stderr.contains("telepathy"), "{command}: {stderr}");
    }
}

#[test]
fn help_and_version_go_to_standard_output() {
    for arguments in [["--help"], ["--version"]] {
        let output = grudge(&arguments);
        assert_eq!(code(&output), 0);
        assert!(!output.stdout.is_empty() && output.stderr.is_empty());
    }
}

#[test]
fn a_missing_system_is_listed_with_its_install_command() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let lines = "like = \"etcd\"\nname = \"mine\"\nabout = \"of my own\"\n\
                 needs = [{ file = \"/no/such\", install = \"make it\" }]";
    let file = write_file(&folder, "mine.toml", lines);
    let all = text(&grudge(&["list", "systems", path(&file)]).stdout);
    let lines: Vec<Vec<&str>> = all.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines, [&["systems"][..], &["mine", "not", "installed:", "of", "my", "own"], &["make", "it"]]);

    let json = grudge(&["list", "systems", path(&file), "--json"]).stdout;
    let json: serde_json::Value = serde_json::from_slice(&json).expect("JSON");
    let named = |name: &str| json.as_array().and_then(|all| all.iter().find(|it| it["name"] == name)).expect(name);
    assert_eq!((&named("zab")["installed"], &named("mine")["installed"]), (&true.into(), &false.into()));
    assert_eq!(named("mine")["install"][0], "make it");
}

#[test]
fn lists_have_all_names_and_no_colour_in_a_pipe() {
    let all = text(&grudge(&["list"]).stdout);
    for name in ["raft", "zab", "register", "lock", "partition", "pause", "kill", "raft-stale-read"] {
        assert!(all.lines().any(|line| line.split_whitespace().next() == Some(name)), "no {name} in {all}");
    }

    assert!(all.contains("Those of `grudge maelstrom`: echo, "), "{all}");
    assert!(!all.contains('\u{1b}'), "no colour in a pipe");
    let json: serde_json::Value = serde_json::from_slice(&grudge(&["list", "bugs", "--json"]).stdout).expect("JSON");
    assert!(json.as_array().is_some_and(|bugs| bugs.iter().any(|bug| bug["name"] == "zab-skip-trunc")), "{json}");
}
