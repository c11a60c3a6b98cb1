//! The zoo: one small server with the habits of ordinary programs, under every fault. No habit may change a verdict.

mod actions;
mod exits;
mod files;
mod matrix;
mod roles;
mod search;
mod surroundings;
mod timing;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::MutexGuard;

use serde_json::Value;
use tempfile::TempDir;

use crate::binary::{self, printed};

/// The shell command that starts the server. Its habits follow.
const SERVER: &str = "python3 {here}/server.py {ip} {data}";

/// Gives the server a second node, which passes its requests on to the first.
const TWO_NODES: [&str; 4] = ["--nodes", "2", "--concurrency", "6"];

/// Begins a step of a script when the server has something to lose.
const WHEN_BUSY: &str = "when = { acknowledged = 10 }";

/// A test of the server, in a folder of its own.
struct ZooTest {
    folder: TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl ZooTest {
    /// Writes a test of a node that a shell starts by `start`. `steps` is its script, and `system` has further lines
    /// for the system's table. Returns `None`, and skips the test, if this machine cannot run it.
    fn new(start: &str, steps: &[String], system: &str) -> Option<ZooTest> {
        if let Some(reason) = grudge_testing::missing_python_module("fcntl") {
            grudge_testing::skip("python3", reason);
            return None;
        }

        let turn = binary::turn("zoo")?;
        let script: Vec<String> = steps.iter().map(|step| format!("{{ {step} }}")).collect();
        let script = script.join(", ");
        let test = format!(
            r#"
            nodes = 1
            rate = 50.0
            seed = 1
            time = "6s"
            script = [{script}]

            [system]
            name = "zoo"
            command = ["sh", "-c", '''{start}''']
            client-port = 8000
            http.read = {{ request = "GET /{{key}}", absent = [{{ status = 404 }}] }}
            http.write = {{ request = "PUT /{{key}}", body = "{{value}}" }}
            {system}
            "#
        );

        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::write(folder.path().join("test.toml"), test).expect("a temporary file");
        fs::write(folder.path().join("server.py"), include_str!("server.py")).expect("a temporary file");
        Some(ZooTest { folder, _turn: turn })
    }

    fn command(&self) -> Command {
        let mut command = binary::command(self.folder.path(), "test test.toml --store store");
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs the test, and expects an exit code. Returns all that was printed.
    fn run(&self, code: i32) -> String {
        self.run_with(&[], code)
    }

    /// Runs the test with further arguments.
    fn run_with(&self, arguments: &[&str], code: i32) -> String {
        let output = self.command().args(arguments).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "{}", printed(&output));
        printed(&output)
    }

    /// Returns the path of a file in the run's folder.
    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join("store/zoo-register/latest").join(name)
    }

    fn results(&self) -> Value {
        let results = fs::read(self.file("results.json")).expect("results.json was written");
        serde_json::from_slice(&results).expect("results.json is JSON")
    }

    /// Returns the evidence of the beginning of the fault at this index.
    fn evidence(&self, fault: usize) -> Value {
        self.results()["faults"][fault]["receipt"]["evidence"].clone()
    }

    /// Returns a text file of the run.
    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).expect(name)
    }

    /// Returns the record of the check with this name.
    fn check(&self, name: &str) -> Value {
        let results = self.results();
        let checks = results["judgements"].as_array().expect("judgements are a list");
        checks.iter().find(|check| check["checker"] == name).expect(name).clone()
    }
}

/// Returns a step that injects a fault into the busy server.
fn step(fault: &str, hold: &str) -> String {
    format!("{WHEN_BUSY}, fault = {{ {fault} }}, hold = '{hold}'")
}

/// Returns a step that follows the one before it at once.
fn next_step(fault: &str, hold: &str) -> String {
    format!("when = {{ previous = '100ms' }}, fault = {{ {fault} }}, hold = '{hold}'")
}
