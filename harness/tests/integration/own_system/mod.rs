//! A user's own server, from its first file over a red night to the replay in another checkout.

mod exchanges;
mod mistakes;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binary::{command, printed, turn};

const SYSTEM: &str = r#"
name = "mine"
command = ["python3", "{here}/server.py", "{ip}"]
client-port = 8000
nodes = { usual = 1 }
http.read = { request = "GET /{key}", absent = [{ status = 404 }] }
http.write = { request = "PUT /{key}", body = "{value}" }
"#;

const SUITE: &str = "[[test]]\nsystem = 'mine.toml'\nfaults = 'none'\nset = { time = '2s', concurrency = 2 }";

const TEST: &str = "test mine.toml --faults none --time 1s --concurrency 2";

/// A folder with the server, its file and a suite.
struct Checkout {
    folder: tempfile::TempDir,
}

impl Checkout {
    fn new(mood: &str) -> Checkout {
        let checkout = Checkout { folder: tempfile::tempdir().expect("a temporary folder") };
        let server = include_str!("server.py");
        for (file, text) in [("server.py", server), ("mine.toml", SYSTEM), ("night.toml", SUITE), ("mood", mood)] {
            checkout.write(file, text);
        }
        checkout
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).expect("a temporary file");
    }

    /// Runs a command, expects its exit code, and returns what it has printed.
    fn run(&self, line: &str, code: i32) -> String {
        let output = command(self.folder.path(), line).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
        printed(&output)
    }

    /// Makes a run in which the server crashes, and moves its folder to `download` in another checkout.
    fn send_crash_to(&self, other: &Checkout) {
        self.run(TEST, 1);
        let run = self.path("store/mine-register/latest").canonicalize().expect("the run is kept");
        fs::rename(run, other.path("download")).expect("both are temporary folders");
    }

    /// Runs the script of the GitHub action as that night, and returns its exit code and its summary.
    fn run_night(&self, number: u32) -> (Option<i32>, String) {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.github/actions/grudge/run.sh");
        let programs = Path::new(env!("CARGO_BIN_EXE_grudge")).with_file_name("");
        let summary = format!("summary-{number}.md");

        let output = Command::new(script)
            .current_dir(&self.folder)
            .env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default()))
            .envs([("SUITE", "night.toml"), ("SHARD", ""), ("MERGE", ""), ("EXPLORE", "")])
            .envs([("GITHUB_RUN_NUMBER", &number.to_string()), ("GITHUB_STEP_SUMMARY", &summary)])
            .output()
            .expect("the script can be run");
        (output.status.code(), fs::read_to_string(self.path(&summary)).unwrap_or_else(|_| printed(&output)))
    }
}

#[test]
fn init_without_arguments_writes_a_file_that_runs() {
    let Some(_turn) = turn("init") else { return };
    assert!(Checkout::new("").run("init", 0).contains("grudge test my-system.toml"));
}

#[test]
fn init_names_a_refused_request_in_the_words_of_the_server() {
    let Some(_turn) = turn("init") else { return };
    let output = Checkout::new("read-only").run("init new.toml -- python3 server.py {ip}", 2);
    assert!(output.contains("n1 refuses every write: http-423 stale lock file"), "{output}");
}

#[test]
fn init_knows_the_port_of_a_protocol_and_the_version_of_a_program() {
    let Some(_turn) = turn("init").filter(|_| crate::binary::is_installed("redis")) else { return };
    let checkout = Checkout::new("");
    checkout.run("init r.toml --protocol redis -- redis-server --protected-mode no", 0);

    let file = fs::read_to_string(checkout.path("r.toml")).expect("it was written");
    assert!(file.contains("\nversion = [\"redis-server\", \"--version\"]\n"), "{file}");
}

#[test]
fn a_node_on_another_port_is_told_where_it_listens() {
    let Some(_turn) = turn("init") else { return };
    let checkout = Checkout::new("");
    checkout.write("mine.toml", &SYSTEM.replace("client-port = 8000", "client-port = 9000\npatience = '8s'"));

    let output = checkout.run(TEST, 255);
    assert!(output.contains("; n1 listens on ") && output.contains(":8000)"), "{output}");
}

#[test]
fn a_file_without_its_folder_is_named_with_that() {
    let Some(_turn) = turn("init") else { return };
    let checkout = Checkout::new("");
    checkout.write("mine.toml", &SYSTEM.replace("{here}/", ""));
    assert!(checkout.run(TEST, 255).contains("Write \"{here}/server.py\""));
}

#[test]
fn init_takes_the_compose_file_of_its_folder_and_the_service_that_publishes_a_port() {
    let checkout = Checkout::new("");
    let services = "{ db: { command: ['false'], expose: [5432] }, shop: { command: ['false'], ports: ['80:8080'] } }";
    checkout.write("compose.yaml", &format!("services: {services}"));

    let output = command(checkout.folder.path(), "init").output().expect("the binary was built");
    let written = fs::read_to_string(checkout.path("compose.grudge.yaml")).unwrap_or_else(|_| printed(&output));
    assert!(written.contains("clients: [\"shop\"]\n  client-port: 8080\n"), "{written}");
}

#[test]
fn init_does_not_replace_a_file() {
    let checkout = Checkout::new("");
    checkout.run("init mine.toml -- true", 254);
    assert_eq!(fs::read_to_string(checkout.path("mine.toml")).ok().as_deref(), Some(SYSTEM));
}

#[test]
fn a_replay_uses_the_programs_of_the_current_checkout() {
    let Some(_turn) = turn("replay") else { return };
    let broken = Checkout::new("FATAL: bad checksum");
    let fixed = Checkout::new("");
    broken.send_crash_to(&fixed);

    fixed.run("replay download --bisect", 0);
    fixed.write("mood", "FATAL: bad checksum");
    fixed.run("replay download --bisect", 1);

    fixed.write("mood", "FATAL: another crash");
    fixed.run("replay download --bisect", 125);

    fixed.write("server.py", "this does not start");
    fixed.run("replay download --bisect", 125);
}

#[test]
fn a_green_replay_does_not_become_the_latest_run() {
    let Some(_turn) = turn("replay") else { return };
    let checkout = Checkout::new("FATAL: bad checksum");
    checkout.run(TEST, 1);
    let failed = checkout.path("store/mine-register/latest").canonicalize().ok();

    checkout.write("mood", "");
    checkout.run("replay store/mine-register/latest", 0);
    assert_eq!(checkout.path("store/mine-register/latest").canonicalize().ok(), failed);
}

#[test]
fn a_small_test_is_one_that_has_been_run() {
    let Some(_turn) = turn("shrink") else { return };
    let checkout = Checkout::new("");

    // The server keeps its values in memory, and is down until the last reads, so that no new write hides their loss. The
    // last step is missed, and there is no time to try the test without it.
    let kill = "[[script]]\nwhen = { acknowledged = 20 }\nfault = { kill = 'one' }\nhold = '2s'\n";
    let missed = "[[script]]\nwhen = { acknowledged = 1000000 }\nwithin = '100ms'\nfault = { kill = 'one' }\n";
    checkout.write("kills.toml", &format!("system = 'mine.toml'\nconcurrency = 2\ntime = '1s'\n{kill}{missed}"));
    checkout.run("test kills.toml", 1);

    let small = checkout.run("shrink store/mine-register/latest --budget 1s --output small.toml", 0);
    assert!(small.contains("# failed in 1 of 1 runs") && small.contains("# 2 faults"), "{small}");
    assert!(small.contains("a run with 2 faults, 1 node, 2 clients, 1s failed in the same way\n"), "{small}");
}

#[test]
fn a_bisection_refuses_a_run_that_was_valid() {
    let checkout = Checkout::new("");
    checkout.run("sim raft --time 1s --faults none --seed 1", 0);
    checkout.run("replay store/sim-raft-register/latest --sim --bisect", 254);
}

#[test]
fn a_downloaded_run_shrinks_to_a_test_that_names_the_file_of_its_system() {
    let Some(_turn) = turn("shrink") else { return };
    let laptop = Checkout::new("FATAL: bad checksum");
    Checkout::new("FATAL: bad checksum").send_crash_to(&laptop);

    let small = laptop.run("shrink download --budget 1s --output small.toml", 0);
    assert!(small.contains("system = \"mine.toml\""), "{small}");
}

#[test]
fn the_action_reports_another_crash_as_new() {
    // The script would ask sudo for a password.
    let Some(_turn) = turn("action").filter(|_| nix::unistd::geteuid().is_root()) else { return };
    let checkout = Checkout::new("FATAL: assertion failed");
    assert_eq!(checkout.run_night(1).0, Some(1));

    checkout.write("mood", "FATAL: bad checksum");
    let (code, summary) = checkout.run_night(2);
    assert!(code == Some(1) && summary.contains("- new: mine-register-new1"), "{summary}");
}

#[test]
fn wrong_names_of_faults_and_extensions_are_shown_with_their_lines() {
    let checkout = Checkout::new("calm");
    checkout.write("base.toml", "like = 'raft'\nname = 'base'\ntolerates = [\n  'pause',\n  'kil',\n]\n");
    checkout.write("misspelt.toml", "like = 'base.toml'\nname = 'misspelt'\nextensions = ['tll']\n");

    let test = "sim misspelt.toml --time 1s --faults none";
    for line in ["list systems misspelt.toml", test] {
        let said = checkout.run(line, 0);
        assert!(said.contains("base.toml, line 5: `tolerates` has `kil` (did you mean `kill`?)"), "{said}");
        assert!(said.contains("misspelt.toml, line 3: `extensions` has `tll`"), "{said}");
    }
}
