//! Unmodified programs in simulation, most of them the server in `server.py`.

mod command;
mod explain;
mod files;
mod search;
mod snapshots;
mod suites;

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::binary::{command, is_installed, printed, turn};
use crate::maelstrom::bare::refuse_namespaces;

const SYSTEM: &str = r#"
name = "mine"
command = ["python3", "{here}/server.py", "{ip}", "{data}"]
client-port = 8000
nodes = { usual = 1 }
http.read = { request = "GET /{key}", absent = [{ status = 404 }] }
http.write = { request = "PUT /{key}", body = "{value}" }
"#;

const RUN: &str = "store/sim-mine-register/latest";

/// A test that the server fails if it keeps writes in its buffer.
const KILLS: &str = "sim mine.toml --faults kill --time 10s --concurrency 2 --seed 1";

/// A folder with the server and its file.
struct Checkout {
    folder: tempfile::TempDir,
    _turn: std::sync::MutexGuard<'static, ()>,
}

impl Checkout {
    /// Returns none if no cluster runs here.
    fn new(mode: &str) -> Option<Checkout> {
        let checkout = Checkout { _turn: turn("simulated programs")?, folder: tempfile::tempdir().expect("a folder") };
        for (file, text) in [("server.py", include_str!("server.py")), ("mine.toml", SYSTEM), ("mode", mode)] {
            checkout.write(file, text);
        }
        Some(checkout)
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).expect("a temporary file");
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect(file)
    }

    /// Runs a command, expects its exit code, and returns what it has printed.
    fn run(&self, line: &str, code: i32) -> String {
        let output = command(self.folder.path(), line).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "grudge {line}\n{}", printed(&output));
        printed(&output)
    }

    /// Runs a valid test twice, and checks that both runs are the same. Returns their history.
    fn run_twice(&self, name: &str, line: &str) -> String {
        let [first, second] = ["one", "a-longer-name"].map(|store| {
            self.run(&format!("{line} --store {store}"), 0);
            let file = |file| self.read(&format!("{store}/sim-{name}/latest/{file}"));
            let results: Value = serde_json::from_str(&file("results.json")).expect("it is JSON");
            (results["environment"]["world"]["digest"].as_str().expect("a digest").to_owned(), file("history.csv"))
        });

        assert!(first == second, "two runs of `{line}` differ");
        first.1
    }
}

fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in:\n{text}");
}

#[test]
fn a_correct_server_survives_each_fault_and_repeats() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let faults = [
        ("kill", "'all'"),
        ("power", "'all'"),
        ("pause", "'all'"),
        ("stop", "'all'"),
        ("thread", "'all'"),
        ("stall", "'all'"),
        ("preempt", "'all'"),
        ("cpu", "{ targets = 'all', percent = 30 }"),
        ("clock", "{ targets = 'all', change = { jump = '-1h' } }"),
        ("disk", "{ targets = 'all', trouble = { slow = '100ms' } }"),
    ];
    let step =
        |(kind, fault)| format!("[[script]]\nwhen = {{ previous = '3s' }}\nfault.{kind} = {fault}\nhold = '1s'\n");
    let script = faults.map(step).concat();
    checkout.write("test.toml", &format!("system = 'mine.toml'\ntime = '37s'\nrate = 10.0\nconcurrency = 2\n{script}"));

    let history = checkout.run_twice("mine-register", "sim test.toml --seed 1");
    for (kind, _) in faults {
        assert_has(&history, &format!("nemesis,ok,start-{kind}"));
    }
}

#[test]
fn a_program_finds_the_folders_of_run_without_their_contents() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let folder = match tempfile::tempdir_in("/run") {
        Ok(folder) => folder,
        Err(error) => return grudge_testing::skip("root", format!("/run is not writable: {error}")),
    };
    fs::write(folder.path().join("socket"), "").expect("a temporary file");

    let start = format!(r#"["sh", "-c", "rmdir {} && exec $0 $@", "python3","#, folder.path().display());
    checkout.write("mine.toml", &SYSTEM.replace(r#"["python3","#, &start));
    checkout.run("sim mine.toml --faults none --time 2s --seed 1", 0);
}

#[test]
fn a_race_between_two_threads_shows_when_they_are_preempted() {
    let Some(checkout) = Checkout::new("racy") else { return };
    let line = "sim mine.toml --time 30s --rate 20 --keys 1 --concurrency 3 --fault-gap 100ms --seed 1";

    assert_has(&checkout.run(&format!("{line} --faults preempt"), 1), "the same in a second run");
}

#[test]
fn a_step_can_wait_for_an_operation_in_both_worlds() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let step = "[[script]]\nwhen = { ok = 'write', nth = 5 }\nfault.pause = 'here'\nhold = '200ms'\n";
    checkout.write("test.toml", &format!("system = 'mine.toml'\ntime = '3s'\nrate = 20.0\nconcurrency = 2\n{step}"));

    for (command, folder) in [("sim", "sim-mine-register"), ("test", "mine-register")] {
        checkout.run(&format!("{command} test.toml --seed 1"), 0);

        let history = checkout.read(&format!("store/{folder}/latest/history.csv"));
        let (before, _) = history.split_once("start-pause").expect("the fault has begun");
        assert!(before.matches(",ok,write,").count() >= 5, "{history}");
    }
}

#[test]
fn a_server_that_gives_up_after_a_refused_call_is_not_accused() {
    let Some(checkout) = Checkout::new("ringed") else { return };
    assert_has(&checkout.run(KILLS, 2), "the simulation has refused `io_uring_setup` to thread");
}

#[test]
fn a_refusal_that_a_server_has_survived_is_named_and_excuses_no_crash() {
    let Some(checkout) = Checkout::new("ringed") else { return };
    let probe = "ctypes.CDLL(None).syscall(IO_URING_SETUP, 1, None)\nif mode ==";
    checkout.write("server.py", &checkout.read("server.py").replacen("if mode ==", probe, 1));

    assert_has(&checkout.run(KILLS, 1), "the simulation has refused `io_uring_setup`");
}

#[test]
fn a_search_in_which_such_a_server_gives_up_does_not_pass() {
    let Some(checkout) = Checkout::new("ringed") else { return };
    let line = "explore mine.toml --programs --workload register --faults kill --rate 10 --seed 1 --runs 1 --time 4s";
    assert_has(&checkout.run(line, 2), "verdict: unknown: a node has given up after the simulation had refused");
}

#[test]
fn a_server_that_is_slowed_down_in_a_long_recovery_is_not_accused() {
    assert_slow_recovery_is_excused("os.fstat(log)");
}

#[test]
fn a_server_that_yields_after_each_record_of_a_long_recovery_is_not_accused() {
    assert_slow_recovery_is_excused("os.sched_yield()");
}

#[test]
fn a_server_that_sleeps_between_the_batches_of_a_long_recovery_is_not_accused() {
    assert_slow_recovery_is_excused("os.fstat(log) if record % 50_000 else time.sleep(0.001)");
}

/// Kills a server that makes a call a million times when it restarts.
fn assert_slow_recovery_is_excused(call: &str) {
    let Some(checkout) = Checkout::new("synced") else { return };
    let replay = format!(
        "import os, time\nif os.path.exists('data/log'):\n    log = os.open('data/log', os.O_RDONLY)\n    \
                  for record in range(1_000_000): {call}\n"
    );
    checkout.write("server.py", &format!("{replay}{}", checkout.read("server.py")));
    checkout.write("mine.toml", &format!("{SYSTEM}patience = '3s'"));

    let line =
        "sim mine.toml --faults kill --fault-gap 1s --fault-hold 1s --time 3s --recovery 2s --concurrency 2 --seed 1";
    assert_has(&checkout.run(line, 2), "the simulation has slowed down thread");
}

#[test]
fn a_name_that_the_disk_keeps_for_a_loss_of_power_is_no_link() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let check = "import os\nfile = os.open('data/old', os.O_CREAT)\nos.unlink('data/old')\n\
                 assert os.fstat(file).st_nlink == 0\n";
    checkout.write("server.py", &format!("{check}{}", checkout.read("server.py")));

    checkout.run("sim mine.toml --faults power --time 5s --concurrency 2 --seed 1", 0);
}

#[test]
fn a_node_can_be_started_while_a_thread_of_it_is_to_be_stalled() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let script = "[[script]]\nwhen = { at = '1s' }\nfault.thread = 'all'\nhold = '2s'\n\
                  [[script]]\nwhen = { at = '1s' }\nfault.kill = 'all'\nhold = '700ms'\n";
    checkout.write("test.toml", &format!("system = 'mine.toml'\ntime = '5s'\nrate = 1.0\nconcurrency = 1\n{script}"));

    let output = command(checkout.folder.path(), "sim test.toml --seed 1").output().expect("the binary was built");
    assert_has(&printed(&output), "processes: valid");
}

#[test]
fn writes_without_an_fsync_are_lost_with_the_power_and_not_by_a_kill() {
    let Some(checkout) = Checkout::new("cached") else { return };
    checkout.run(KILLS, 0);
    assert_has(&checkout.run(&KILLS.replace("kill", "power"), 1), "the same in a second run");
}

#[test]
fn a_stall_holds_the_call_of_its_trigger_in_both_worlds() {
    let Some(checkout) = Checkout::new("synced") else { return };
    let step = "[[script]]\nwhen = { before = 'fsync', file = 'log', nth = 3 }\nfault.stall = 'here'\nhold = '700ms'\n";
    checkout
        .write("test.toml", &format!("system = 'mine.toml'\ntime = '3s'\nrate = 30.0\nconcurrency = 2\n{step}{step}"));

    for command in ["sim", "test"] {
        let printed = checkout.run(&format!("{command} test.toml --seed 1 --store {command} --json"), 0);
        assert_eq!(printed.matches("a call on data/log is held").count(), 2, "{printed}");

        let results: Value = serde_json::Deserializer::from_str(&printed).into_iter().flatten().next().expect("JSON");
        let longest = &results["operations"]["write"]["latency"]["max"];
        assert!(longest.as_f64() >= Some(600.0), "{}", results["operations"]);
    }
}

#[test]
fn a_random_stall_that_meets_no_call_is_passed_over() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    let output = command(checkout.folder.path(), "sim mine.toml --faults stall --time 8s --rate 2 --seed 1").output();

    let text = printed(&output.expect("the binary was built"));
    assert_has(&text, "has made no fsync or write");
    assert!(!text.contains("a fault was not injected"), "{text}");
}

#[test]
fn a_failure_is_replayed_exactly_and_its_report_has_the_last_calls() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    checkout.run(KILLS, 1);
    let history = checkout.read(&format!("{RUN}/history.csv"));
    assert_has(&checkout.read(&format!("{RUN}/report.html")), "sendto(");

    checkout.run(&format!("replay {RUN} --store again"), 1);
    assert_eq!(checkout.read("again/sim-mine-register/latest/history.csv"), history);
}

#[test]
fn a_replay_that_differs_names_the_first_call_and_the_file_that_has_changed() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    checkout.run(KILLS, 1);
    checkout.write("mode", "synced");

    let text = checkout.run(&format!("replay {RUN}"), 0);
    assert_has(&text, "first differ at system call");

    // Another test may have added Python's caches to a folder that the server reads, too.
    let changed = text.lines().find_map(|line| line.split_once("changed since the first: "));
    assert_has(changed.expect(&text).1, &checkout.path("mode").display().to_string());
}

#[test]
fn a_shell_sees_the_files_of_a_node_at_a_moment() {
    let Some(checkout) = Checkout::new("synced") else { return };
    checkout.run("sim mine.toml --faults none --time 4s --seed 1", 0);

    let length_at = |time| checkout.run(&format!("debug {RUN} --at {time} --shell -- cat data/log"), 0).lines().count();
    let (early, late) = (length_at("1s"), length_at("3s"));
    assert!(5 < early && early < late, "{early} and {late} lines");
}

#[test]
fn an_unknown_call_gives_no_verdict_and_is_named() {
    let Some(checkout) = Checkout::new("queued") else { return };
    assert_has(&checkout.run(KILLS, 2), "uses the system call `msgget`");
}

#[test]
fn a_run_that_has_halted_keeps_its_operations() {
    let Some(checkout) = Checkout::new("queued") else { return };
    checkout.run(KILLS, 2);

    let results: Value = serde_json::from_str(&checkout.read(&format!("{RUN}/results.json"))).expect("it is JSON");
    assert!(results["operations"].to_string().contains("write"), "{}", results["operations"]);
}

#[test]
fn a_suite_with_a_program_is_simulated() {
    let Some(checkout) = Checkout::new("buffered") else { return };
    let test =
        "[[test]]\nsystem = 'mine.toml'\nfaults = 'kill'\nseeds = [1]\nexpect = 'invalid'\nset = { time = '10s' }";
    checkout.write("night.toml", test);
    checkout.run("suite night.toml --sim", 0);
}

#[test]
fn etcd_repeats_under_partitions_and_kills() {
    let Some(checkout) = Checkout::new("").filter(|_| is_installed("etcd")) else { return };
    checkout.run_twice("etcd-register", "sim etcd --nodes 3 --faults partition,kill --time 10s --seed 1");
}

#[test]
fn a_node_of_maelstrom_repeats() {
    let Some(checkout) = Checkout::new("") else { return };
    checkout.write("node.py", include_str!("../maelstrom/node.py"));
    checkout.write("node.toml", MAELSTROM);
    checkout.run_twice("node-lin-kv", "sim node.toml --nodes 2 --faults partition --time 8s --seed 1");
}

#[test]
fn a_node_of_maelstrom_is_partitioned_and_repeats_without_namespaces() {
    let Some(checkout) = Checkout::new("") else { return };
    checkout.write("node.py", include_str!("../maelstrom/node.py"));
    checkout.write("node.toml", &MAELSTROM.replace("shared", "gossip").replace("lin-kv", "broadcast"));

    let line = "sim node.toml --nodes 3 --faults partition:halves --time 8s --recovery 3s --seed 1";
    for prepare in [refuse_namespaces, |_: &mut _| {}] {
        let mut sim = command(checkout.folder.path(), line);
        prepare(&mut sim);

        let text = printed(&sim.output().expect("the binary was built"));
        assert_has(&text, "verdict: invalid");
        assert_has(&text, "the same in a second run");
    }
}

const MAELSTROM: &str = r#"
name = "node"
command = ["python3", "{here}/node.py", "shared", "lin-kv"]
protocol = "maelstrom"
workload = "lin-kv"
client-port = 7000
"#;
