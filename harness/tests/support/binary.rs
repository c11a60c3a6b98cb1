//! Runs the `grudge` binary for the tests of both test binaries.
#![allow(dead_code, reason = "neither test binary uses all of it")]

use std::path::Path;
use std::process::{Command, Output};
use std::sync::{Mutex, MutexGuard, PoisonError};

use grudge::system::System;

/// Clusters compete for the processors, and their timeouts are real. This lock runs the tests of one process one at a
/// time. Under nextest, where each test is a process, the group `clusters` limits them instead.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// Waits for the test's turn. Returns `None`, and skips the test, if this machine cannot start a cluster.
pub fn turn(test: &str) -> Option<MutexGuard<'static, ()>> {
    // Where the test may not be skipped, it fails without the doctor's word, too.
    if !grudge_testing::is_required("cluster") {
        let doctor = grudge(&["doctor"]);
        if !doctor.status.success() {
            let reason = format!("{test}: no cluster runs here; `grudge doctor`:\n{}", text(&doctor.stdout));
            grudge_testing::skip("cluster", reason);
            return None;
        }
    }

    Some(ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Returns true if this system is installed, and otherwise skips the test.
pub fn is_installed(system: &str) -> bool {
    let installed = System::named(system).expect("the system is built in").installation().check();
    if let Err(missing) = &installed {
        grudge_testing::skip(system, missing);
    }
    installed.is_ok()
}

/// The setting with which a summary has every check and fault. Most tests are about one of those.
pub const FULL_SUMMARY: (&str, &str) = ("GRUDGE_SUMMARY", "full");

/// Returns the binary, with full summaries.
pub fn program() -> Command {
    let mut program = Command::new(env!("CARGO_BIN_EXE_grudge"));
    program.envs([FULL_SUMMARY]);
    program
}

/// Runs the binary to its end.
pub fn grudge(arguments: &[&str]) -> Output {
    program().args(arguments).output().expect("the binary was built")
}

/// Decodes printed bytes.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Joins standard output and standard error, for the message of an assertion.
pub fn printed(output: &Output) -> String {
    format!("{}\n{}", text(&output.stdout), text(&output.stderr))
}

/// Builds a `grudge` command from space-separated arguments, to run in `folder`.
pub fn command(folder: &Path, line: &str) -> Command {
    let mut command = program();
    command.args(line.split(' ')).current_dir(folder);
    command
}

/// Runs a command in a fresh folder with this `test.toml`, and expects an exit code.
pub fn run(file: &str, line: &str, code: i32) -> (Output, tempfile::TempDir) {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("test.toml"), file).expect("a temporary file");
    let output = command(folder.path(), line).output().expect("the binary was built");
    assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
    (output, folder)
}
