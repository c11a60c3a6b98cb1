//! Tests of the binary when it is copied outside of any checkout: it must need no other file.

use std::fs;
use std::process::{Command, Output};

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, printed, text};

/// A copy of the binary in a temporary folder, which is also its working directory.
struct Installed {
    folder: TempDir,
}

impl Installed {
    fn new() -> Installed {
        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::copy(env!("CARGO_BIN_EXE_grudge"), folder.path().join("grudge")).expect("the binary was built");
        Installed { folder }
    }

    fn grudge(&self, line: &str) -> Output {
        let mut command = Command::new(self.folder.path().join("grudge"));
        command.args(line.split(' ')).current_dir(self.folder.path()).output().expect("the copied binary runs")
    }

    /// Runs a command, expects its exit code, and returns its standard output.
    fn run(&self, line: &str, code: i32) -> String {
        let output = self.grudge(line);
        assert_eq!(output.status.code(), Some(code), "grudge {line}: {}", printed(&output));
        text(&output.stdout)
    }
}

#[test]
fn every_listed_file_can_be_shown() {
    let installed = Installed::new();
    let all: Value = serde_json::from_str(&installed.run("list --json", 0)).expect("JSON");
    for kind in ["system", "script", "suite"] {
        let items = all.as_array().expect("a list").iter().filter(|item| item["kind"] == kind);
        let names: Vec<&str> = items.filter_map(|item| item["name"].as_str()).collect();
        assert!(names.len() > 2, "{kind}: {names:?}");

        for name in names {
            let file = installed.run(&format!("show {name}"), 0);
            assert!(file.parse::<toml::Table>().is_ok(), "{name}: {file}");
        }
    }
}

#[test]
fn shown_scripts_and_systems_run_as_files() {
    let installed = Installed::new();
    for (name, file) in [("plain-reads", "mine.toml"), ("zab", "my-zab.toml")] {
        fs::write(installed.folder.path().join(file), installed.run(&format!("show {name}"), 0))
            .expect("a temporary file");
    }
    installed.run("sim mine.toml --system my-zab.toml --workload register --faults none --time 1s", 0);
}

#[test]
fn scripts_are_found_by_name_and_path() {
    let installed = Installed::new();
    for script in ["plain-reads", "harness/scripts/plain-reads.toml"] {
        let stdout = installed.run(&format!("sim {script} --system zab"), 1);
        assert!(stdout.contains("linearizable cas-register: invalid"), "{stdout}");
    }
}

#[test]
fn a_suite_finds_its_scripts_without_their_files() {
    let installed = Installed::new();
    for suite in ["locks", "harness/suites/locks.toml"] {
        let tests = installed.run(&format!("suite {suite} --list"), 0);
        let line =
            "raft-lock-unfenced-paused-holder-1: grudge test paused-holder --system raft --workload lock-unfenced ";
        assert!(tests.contains(line), "{tests}");
    }
}

#[test]
fn bash_loads_the_completions_and_completes_with_them() {
    let installed = Installed::new();
    fs::write(installed.folder.path().join("completions"), installed.run("completions bash", 0))
        .expect("a temporary file");
    let table = [("grudge sh", 1, "show shrink"), ("grudge test --workl", 2, "--workload")];
    for (line, word, wanted) in table {
        let script = format!(
            "set -eu; . ./completions; COMP_WORDS=({line}) COMP_CWORD={word}
             _grudge grudge \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[*]}}\""
        );

        let output =
            Command::new("bash").args(["-c", &script]).current_dir(installed.folder.path()).output().expect("bash");
        assert!(output.status.success(), "{line}: {}", printed(&output));
        assert_eq!(text(&output.stdout).trim(), wanted, "{line}: {}", printed(&output));
    }
}

#[test]
fn every_command_has_a_manual_page() {
    let installed = Installed::new();
    installed.run("man pages", 0);

    for name in grudge::cli::help::GROUPS.iter().flat_map(|group| group.commands) {
        let page = fs::read_to_string(installed.folder.path().join(format!("pages/grudge-{name}.1"))).expect(name);
        assert!(page.contains(".SH SYNOPSIS"), "{page}");
    }
}

#[test]
fn a_misspelt_name_gets_a_suggestion() {
    let installed = Installed::new();
    let table = [
        ("test paused-holdr", "unknown system or script `paused-holdr` (did you mean `paused-holder`?)"),
        ("test redsi", "unknown system `redsi` (did you mean `redis`?)"),
        ("suite lock", "there is no such suite (did you mean `locks`?)"),
        ("show etdc", "'etcd'"),
    ];

    for (line, sentence) in table {
        let output = installed.grudge(line);
        assert_eq!(output.status.code(), Some(254), "{line}: {}", printed(&output));
        assert!(text(&output.stderr).contains(sentence), "{line}: {}", printed(&output));
    }
}

#[test]
fn a_script_runs_on_real_processes_by_its_name() {
    let Some(_turn) = binary::turn("installed") else { return };
    let installed = Installed::new();
    // The verdict depends on whether the holder was about to release, which is chance. The second pause is due after
    // about 8 s, and must begin before the run ends.
    let output = installed.grudge("test paused-holder --time 13s");
    assert!(matches!(output.status.code(), Some(0 | 1)), "{}", printed(&output));
    assert!(text(&output.stdout).contains("client holder paused"), "{}", printed(&output));
}
