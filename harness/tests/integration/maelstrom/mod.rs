//! Programs for Maelstrom, here the one in `node.py`.

pub(crate) mod bare;
mod primary;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;

use crate::binary::{command, printed, turn};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/integration/maelstrom/node.py");

struct MaelstromRun {
    results: Value,
    /// All that it has printed.
    printed: String,
    folder: PathBuf,
    _store: tempfile::TempDir,
}

impl MaelstromRun {
    /// Runs the node in a mode, and expects an exit code. Returns none if no cluster runs here.
    fn of(workload: &str, mode: &str, options: &str, code: i32) -> Option<MaelstromRun> {
        MaelstromRun::prepared(workload, mode, options, code, |_| {})
    }

    /// Does the same with a command that `prepare` has changed.
    fn prepared(
        workload: &str,
        mode: &str,
        options: &str,
        code: i32,
        prepare: fn(&mut Command),
    ) -> Option<MaelstromRun> {
        let _turn = turn("a Maelstrom node")?;
        let store = tempfile::tempdir().expect("a temporary folder");
        let line =
            format!("maelstrom test -w {workload} --node-count 2 --time-limit 1 --rate 100 --recovery 3s --seed 1");

        let mut test = command(store.path(), format!("{line} --json {options}").trim_end());
        prepare(&mut test);
        let output = test.args(["--bin", NODE, mode, workload]).output().expect("the binary was built");
        assert_eq!(output.status.code(), Some(code), "{line} {options}\n{}", printed(&output));

        let results = serde_json::from_slice(&output.stdout).expect("it prints its results");
        Some(MaelstromRun {
            results,
            printed: printed(&output),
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

#[test]
#[ignore = "runs in `make test-long`"]
fn a_search_finds_the_type_of_messages_that_must_not_be_lost() {
    let Some(_turn) = turn("a Maelstrom node") else { return };
    let store = tempfile::tempdir().expect("a temporary folder");
    let line = "maelstrom explore -w broadcast --node-count 2 --rate 10 --nemesis messages:drop --seed 1 --until-failure \
                --sources messages --budget 2m --json";

    let output =
        command(store.path(), line).args(["--bin", NODE, "gossip", "broadcast"]).output().expect("it was built");
    assert_eq!(output.status.code(), Some(1), "{}", printed(&output));

    let report: Value = serde_json::from_slice(&output.stdout).expect("it prints its report");
    assert_eq!(report["message-faults"]["tried"], serde_json::json!(["`gossip` is lost"]));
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
    let report = run.file("report.html");
    assert!(report.contains("lost in a partition"), "the diagram shows the message");
    assert!(report.contains("fault 1 begins"), "the diagram marks the partition");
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
fn a_message_that_is_still_late_at_the_end_is_not_taken_for_lost() {
    let Some(_turn) = turn("a Maelstrom node") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let system = format!(
        "name = 'once'\nprotocol = 'maelstrom'\nworkload = 'broadcast'\nclient-port = 7000\n\
         command = ['{NODE}', 'gossip', 'broadcast']"
    );
    let test = "system = 'once.toml'\nnodes = 2\nrate = 20.0\ntime = '2s'\nrecovery = '3s'\nseed = 1\n[[script]]\n\
                when = { at = '0s' }\nfault.messages = { effect = 'delay', type = 'gossip', by = '50s' }\nhold = '1500ms'";
    fs::write(folder.path().join("once.toml"), system).expect("it is written");
    fs::write(folder.path().join("late.toml"), test).expect("it is written");

    let output = command(folder.path(), "test late.toml").output().expect("the binary was built");
    assert!(output.status.success(), "{}", printed(&output));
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

#[test]
fn the_diagram_follows_the_operations_of_the_counterexample() {
    let Some(run) = MaelstromRun::of("unique-ids", "local", "--concurrency 4n --rate 1000", 1) else { return };
    let id = &run.results["witness"]["events"].as_array().and_then(|events| events.last()).expect("an event")["value"];

    let report = run.file("report.html");
    let bold: Vec<&str> =
        report.split(r#"<g class="delivered own">"#).skip(1).flat_map(|it| it.split("</g>").next()).collect();
    let replies = bold.iter().filter(|message| message.contains(&format!("generate_ok id={id} "))).count();
    assert_eq!((bold.len(), replies), (4, 2), "two requests, and their replies with the id {id}: {bold:#?}");
}

#[test]
fn a_valid_run_draws_all_its_messages() {
    let Some(run) = MaelstromRun::of("echo", "shared", "", 0) else { return };
    assert!(run.file("report.html").contains(r#"href="messages/1.html""#));
    assert_eq!(run.file("messages/1.html").matches("<circle").count(), run.results["messages"]["all"]["received"]);
}

#[test]
fn a_store_that_stops_for_good_counts_if_the_test_says_so() {
    let Some(run) = MaelstromRun::of("lin-kv", "stuck", "--recovery 1s --require-recovery", 1) else { return };
    assert_eq!(run.failed_check(), "liveness");
}

#[test]
fn figures_beyond_their_limits_are_violations() {
    let options = "--latency 200 --max-msgs-per-op 0.1 --max-median-latency 60000 --max-latency 10";
    let Some(run) = MaelstromRun::of("broadcast", "gossip", options, 1) else { return };
    assert!(run.results["messages"]["stable_latency"]["max"].as_f64() > Some(10.0));

    let reason = run.results["witness"]["reason"].as_str().expect("a reason");
    assert!(
        reason.contains("allows 0.1;") && reason.ends_with("allows 10 ms") && !reason.contains("median"),
        "{reason}"
    );
}

#[test]
fn arguments_without_an_effect_are_named() {
    let options = "--node-count 1 --nemesis partition --no-ssh --consistency-models prefix";
    let dashed = |test: &mut Command| {
        test.args(["shared", "txn", "\u{2013}-latency"]);
    };
    let Some(run) = MaelstromRun::prepared("txn-rw-register", "shared", options, 0, dashed) else { return };
    for warning in ["cannot be partitioned", "`prefix` is checked as `read-atomic`", "type `--latency`"] {
        assert!(run.printed.contains(warning), "{warning}: {}", run.printed);
    }
}

#[test]
fn two_nodes_get_only_partitions_that_fit() {
    let options = "--nemesis partition --nemesis-interval 0.05 --time-limit 3 --seed 8";
    let Some(run) = MaelstromRun::of("unique-ids", "shared", options, 0) else { return };
    let faults = run.results["faults"].as_array().expect("a list");
    assert!(faults.iter().all(|fault| fault["error"].is_null()), "seed 8: {faults:#?}");
}
