//! Programs for Maelstrom, here the one in `node.py`.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use crate::binary::{command, printed, turn};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/maelstrom/node.py");

struct MaelstromRun {
    results: Value,
    folder: PathBuf,
    _store: tempfile::TempDir,
}

impl MaelstromRun {
    /// Runs the node in a mode, and expects an exit code. Returns none if no cluster runs here.
    fn of(workload: &str, mode: &str, options: &str, code: i32) -> Option<MaelstromRun> {
        let _turn = turn("a Maelstrom node")?;
        let store = tempfile::tempdir().expect("a temporary folder");
        let line =
            format!("maelstrom test -w {workload} --node-count 2 --time-limit 1 --rate 100 --recovery 3s --seed 1");

        let mut test = command(store.path(), format!("{line} --json {options}").trim_end());
        let output = test.args(["--bin", NODE, mode, workload]).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "{line} {options}\n{}", printed(&output));

        let results = serde_json::from_slice(&output.stdout).expect("it prints its results");
        Some(MaelstromRun {
            results,
            folder: store.path().join(format!("store/maelstrom-{workload}/latest")),
            _store: store,
        })
    }

    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.folder.join(name)).expect(name)
    }

    /// Returns the name of the first check that has failed.
    fn failed_check(&self) -> &str {
        let mut checks = self.results["judgements"].as_array().into_iter().flatten();
        checks.find(|check| check["verdict"] == "invalid").and_then(|check| check["checker"].as_str()).unwrap_or("none")
    }
}

macro_rules! workloads {
    ($($test:ident: $workload:literal by $check:literal,)*) => {$(
        #[test]
        fn $test() {
            let Some(wrong) = MaelstromRun::of($workload, "local", "", 1) else { return };
            assert_eq!(wrong.failed_check(), $check);
            MaelstromRun::of($workload, "shared", "", 0);
        }
    )*};
}

workloads! {
    echo_tells_right_from_wrong: "echo" by "echo",
    unique_ids_tells_right_from_wrong: "unique-ids" by "unique ids",
    broadcast_tells_right_from_wrong: "broadcast" by "eventual set",
    g_set_tells_right_from_wrong: "g-set" by "eventual set",
    g_counter_tells_right_from_wrong: "g-counter" by "pn-counter",
    pn_counter_tells_right_from_wrong: "pn-counter" by "pn-counter",
    lin_kv_tells_right_from_wrong: "lin-kv" by "linearizable cas-register",
    list_append_tells_right_from_wrong: "txn-list-append" by "strict-serializable transactions",
    rw_register_tells_right_from_wrong: "txn-rw-register" by "strict-serializable transactions",
    kafka_tells_right_from_wrong: "kafka" by "log",
}

#[test]
fn messages_between_servers_are_counted_and_delayed() {
    let Some(run) = MaelstromRun::of("broadcast", "gossip", "--latency 50", 0) else { return };
    let messages: Vec<Value> = run.file("messages.jsonl").lines().flat_map(serde_json::from_str).collect();
    let of_type = |kind: &'static str| messages.iter().filter(move |message| message["type"] == kind);

    assert_eq!(run.results["messages"]["servers"]["sent"], of_type("broadcast").count());
    assert!(of_type("gossip").all(|it| it["ended"].as_f64() >= it["sent"].as_f64().map(|sent| sent + 0.0499)));
    assert!(run.file("nodes/n2/log").contains("I am n0 of ['n0', 'n1']"));
}

#[test]
fn a_partition_loses_messages_for_good() {
    let Some(run) = MaelstromRun::of("broadcast", "gossip", "--nemesis partition:halves --time-limit 2", 1) else {
        return;
    };
    assert!(run.file("report.html").contains("lost in a partition"), "the diagram shows the message");
}

#[test]
fn messages_are_dropped_by_their_type() {
    let Some(run) = MaelstromRun::of("broadcast", "gossip", "--nemesis messages:drop:gossip --time-limit 2", 1) else {
        return;
    };

    let journal = run.file("messages.jsonl");
    let mut dropped = journal.lines().filter(|line| line.contains(r#""fate":"dropped""#)).peekable();
    assert!(dropped.peek().is_some() && dropped.all(|line| line.contains(r#""type":"gossip""#)));
}

#[test]
fn a_node_that_was_killed_is_told_its_id_again() {
    let options = "--nemesis kill:n1 --nemesis-interval 0.5 --time-limit 2";
    let Some(run) = MaelstromRun::of("lin-kv", "shared", options, 0) else { return };
    assert!(run.file("nodes/n1/log").matches("I am n1").count() >= 2);
}

#[test]
fn output_that_is_no_message_is_quoted() {
    let Some(run) = MaelstromRun::of("echo", "noisy", "", 1) else { return };
    assert_eq!(run.failed_check(), "messages");
    assert!(run.results.to_string().contains("wrote `debugging` to its standard output"));
}
