//! Tests of the commands for finished runs: reports, exports, the pages of `grudge serve`, and pruning.

mod bug_report;
mod data;
mod page;
mod prune;
mod screen;
mod search;
mod serve;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{command, printed, text};

/// A temporary folder with a store of simulated runs.
struct Store {
    folder: tempfile::TempDir,
}

impl Store {
    fn new() -> Store {
        Store { folder: tempfile::tempdir().expect("a temporary folder") }
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    /// Runs a command, expects its exit code, and returns what it has printed.
    fn run(&self, line: &str, code: i32) -> String {
        let output = command(self.folder.path(), line).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
        text(&output.stdout)
    }

    /// Runs a command as a user with a terminal of so many columns does, and returns all that the terminal shows.
    fn run_on_terminal(&self, line: &str, code: i32, columns: usize) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("\"$0\" {line} 2>&1"), env!("CARGO_BIN_EXE_grudge")]).current_dir(&self.folder);

        let output = shell.env("COLUMNS", columns.to_string()).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
        text(&output.stdout)
    }

    /// Adds a run with a stale read, and returns its folder. Runs differ by their `--recovery`.
    fn add_invalid(&self, recovery: u32) -> String {
        self.add(&format!("--faults partition:leader --bug raft-stale-read --recovery {recovery}s"), 1)
    }

    fn add_valid(&self) -> String {
        self.add("--faults none --time 1s", 0)
    }

    fn add(&self, options: &str, code: i32) -> String {
        self.run(&format!("sim raft --nodes 3 --seed 3 {options}"), code);
        let name = self.path("store/sim-raft-register/latest").read_link().expect("the run is kept");
        format!("store/sim-raft-register/{}", name.display())
    }

    fn write(&self, path: &str, contents: &str) {
        let path = self.path(path);
        std::fs::create_dir_all(path.parent().expect("it is in the folder")).expect("a temporary folder");
        std::fs::write(path, contents).expect("a temporary file");
    }

    fn read(&self, path: &str) -> String {
        text(&std::fs::read(self.path(path)).unwrap_or_else(|error| panic!("{path}: {error}")))
    }

    /// Changes the results of a run.
    fn edit_results(&self, run: &str, change: impl FnOnce(&mut serde_json::Value)) {
        let file = format!("{run}/results.json");
        let mut results = serde_json::from_str(&self.read(&file)).expect("the results are JSON");
        change(&mut results);
        self.write(&file, &results.to_string());
    }

    /// Runs a script of this folder, which must succeed. Without the module that it needs, the test is skipped.
    fn python(&self, module: &str, script: &str, arguments: &[&str]) {
        if let Some(reason) = grudge_testing::missing_python_module(module) {
            return grudge_testing::skip("python", reason);
        }

        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/reports").join(script);
        let output = Command::new("python3").arg(script).args(arguments).current_dir(&self.folder).output();
        let output = output.expect("python3 is installed");
        assert!(output.status.success(), "{}", printed(&output));
    }

    /// Runs a scenario of `browser.py`.
    fn browse(&self, scenario: &str, address: &str) {
        match Command::new("chromium").arg("--version").output() {
            Ok(_) => self.python("axe_playwright_python", "browser.py", &[scenario, address]),
            Err(error) => grudge_testing::skip("chromium", error),
        }
    }
}
