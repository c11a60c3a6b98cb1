//! Recipes, watches and transactions through the binary: in simulation, and on real servers.

use std::fs;

use crate::binary::{command, is_installed, printed, run, text, turn};

/// Runs a command, and expects an exit code and words in its output.
#[track_caller]
fn expect(line: &str, code: i32, words: &str) {
    let printed = text(&run("", line, code).0.stdout);
    assert!(printed.contains(words), "grudge {line}\n{printed}");
}

/// Like [`expect`], for a simulation of both Raft and ZAB.
#[track_caller]
fn simulate(options: &str, code: i32, words: &str) {
    for system in ["raft", "zab"] {
        expect(&format!("sim {system} --nodes 3 --seed 1 --workload {options}"), code, words);
    }
}

/// Like [`expect`], for a short run on real processes.
#[track_caller]
fn on_cluster(system: &str, options: &str, code: i32, words: &str) {
    let Some(_turn) = is_installed(system).then(|| turn(system)).flatten() else { return };
    expect(&format!("test {system} --faults none --time 2s --seed 1 --workload {options}"), code, words);
}

macro_rules! recipes {
    ($($module:ident: $name:literal, $violation:literal;)+) => {$(
        mod $module {
            #[test]
            fn is_valid_under_faults() {
                super::simulate(concat!($name, " --time 10s"), 0, "verdict: valid");
            }

            #[test]
            fn its_misuse_is_found() {
                super::simulate(concat!($name, " --misuse --faults none --time 10s"), 1, $violation);
            }
        }
    )+};
}

recipes! {
    naive_lock: "lock-naive", "while it was held";
    fair_lock: "lock-fair", "exclusion and fairness: invalid";
    reentrant_lock: "lock-reentrant", "while it was held";
    read_write_lock: "lock-read-write", "exclusion and fairness: invalid";
    multi_lock: "lock-multi", "while it was held";
    semaphore: "semaphore", "while it was held";
    election: "election", "exclusion and fairness: invalid";
    barrier: "barrier", "passed the barrier";
    double_barrier: "double-barrier", "had left before";
    queue: "queue", "linearizable queue: invalid";
    ids: "ids", "generated twice";
    config: "config", "still has version";
    service_registry: "service-registry", "still got provider";
    group: "group", "providers: invalid";
    load_balancer: "load-balancer", "still got provider";
}

#[test]
fn the_naive_lock_wakes_a_herd() {
    let [naive, fair] = ["naive", "fair"].map(|kind| {
        let line = format!("sim zab --workload lock-{kind} --faults none --time 5s --seed 1");
        let printed = text(&run("", &line, 0).0.stdout);
        let each =
            printed.split_once(" acquisitions: ").and_then(|(_, rest)| rest.split(' ').next()?.parse::<f64>().ok());
        each.expect(&printed)
    });
    assert!(naive > 3.0 && fair < 1.5, "seed 1: {naive} and {fair} wake-ups for each acquisition");
}

#[test]
fn watches_hold_under_faults() {
    simulate("watch", 0, "watch guarantees: valid");
}

/// The workloads that use what ZooKeeper has gained since version 3.5.
const EXTENSIONS: [&str; 4] = ["container", "ttl", "persistent-watch", "reconfig"];

#[test]
fn zookeepers_extensions_hold_with_observers_and_changing_members() {
    for workload in EXTENSIONS {
        let test = "sim zab --set voters=3 --faults all,member --time 15s --seeds 0..3";
        expect(&format!("{test} --workload {workload}"), 0, "3 valid");
    }
}

#[test]
fn the_link_of_a_removed_process_makes_no_quorum() {
    let test = "sim zab --faults member --fault-hold 200ms --fault-gap 200ms --time 5s --seeds 0..10";
    for cluster in ["--nodes 2", "--nodes 3 --workload reconfig"] {
        expect(&format!("{test} {cluster}"), 0, "0 invalid");
    }
}

#[test]
fn zookeepers_extensions_work_over_sockets() {
    for workload in EXTENSIONS {
        on_cluster("zab", &format!("{workload} --nodes 4 --set voters=3"), 0, "verdict: valid");
    }
}

#[test]
#[ignore = "runs in `make test-long`"]
fn zookeepers_extensions_work_on_apache_zookeeper() {
    for workload in EXTENSIONS {
        on_cluster("zookeeper-dynamic", &format!("{workload} --nodes 4 --set voters=3"), 0, "verdict: valid");
    }
}

#[test]
fn zookeepers_whole_api_holds_under_faults() {
    let seeds = grudge_testing::scaled(6, 200);
    for cluster in ["--nodes 3 --faults all", "--set voters=3 --set snapshot-after=20 --faults all,member"] {
        let line = format!("sim zab --workload zookeeper-api {cluster} --time 12s --seeds 0..{seeds}");
        expect(&line, 0, &format!("{seeds} valid"));
    }
}

#[test]
fn the_workload_of_zookeepers_whole_api_sends_every_request() {
    let line = "sim zab --workload zookeeper-api --faults none --time 20s --seed 1";
    let printed = text(&run("", line, 0).0.stdout);
    for name in grudge_checkers::recipes::znodes::OPERATIONS {
        assert!(printed.contains(&format!("\n {name} ")), "no `{name}` in grudge {line}\n{printed}");
    }
}

#[test]
fn the_model_of_znodes_finds_a_container_that_is_swept_early() {
    let line = "sim zab --workload zookeeper-api --bug zab-container-early --faults none --time 10s --seed 1";
    expect(line, 1, "znode model: invalid");
}

#[test]
fn zookeepers_whole_api_works_over_sockets() {
    on_cluster("zab", "zookeeper-api --nodes 3", 0, "znode model: valid");
}

#[test]
fn zookeepers_whole_api_works_on_apache_zookeeper() {
    on_cluster("zookeeper", "zookeeper-api --nodes 1", 0, "znode model: valid");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn zookeepers_whole_api_works_on_an_ensemble_of_apache_zookeeper() {
    on_cluster("zookeeper", "zookeeper-api --nodes 3", 0, "znode model: valid");
}

/// Replaces the leader by a new member while clients work. Of two, the new quorum needs it.
fn replace_a_member(system: &str, options: &str) {
    let Some(_turn) = is_installed(system).then(|| turn(system)).flatten() else { return };
    let script = "script = [{ when = { acknowledged = 10 }, fault = { member = 'leader' }, hold = '1s' }]";
    run(
        &format!("system = '{system}'\nnodes = 2\ntime = '6s'\nseed = 1\n{script}"),
        &format!("test test.toml {options}"),
        0,
    );
}

#[test]
fn a_member_of_zab_is_replaced() {
    replace_a_member("zab", "--set voters=1");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_member_of_apache_zookeeper_is_replaced() {
    replace_a_member("zookeeper-dynamic", "--set standalone=false");
}

#[test]
fn serializable_transactions_hold_under_faults() {
    for workload in ["list-append", "rw-register", "lost-update", "write-skew", "long-fork", "monotonic", "bank"] {
        simulate(&format!("{workload} --time 6s"), 0, "verdict: valid");
    }
}

#[test]
fn write_skew_is_named_below_serializable() {
    let test = "write-skew --isolation repeatable-read --faults none --time 2s --rate 500";
    simulate(test, 0, "held: strict-snapshot-isolation\n  serializable is broken by G2-item");
    simulate(&format!("{test} --consistency serializable"), 1, "serializable transactions: invalid");
}

#[test]
fn read_committed_is_no_snapshot_isolation() {
    for (workload, words) in [("lost-update", "held: read-"), ("bank", "bank: invalid\n")] {
        let test = format!("{workload} --isolation read-committed --faults none --time 1s --rate 500");
        simulate(&test, 0, "durability: valid");
        simulate(&format!("{test} --consistency snapshot-isolation"), 1, words);
    }
}

#[test]
fn logs_hold_under_faults_and_a_dropped_message_is_found() {
    simulate("log --time 6s", 0, "durability: valid");
    simulate("log --misuse --faults none --time 6s", 1, "log: invalid");
}

#[test]
fn only_serializable_prevents_a_write_skew_on_a_predicate() {
    simulate("adya-g2 --faults none --time 2s", 0, "serializable predicates: valid");
    simulate(
        "adya-g2 --faults none --time 2s --isolation snapshot --consistency serializable",
        1,
        "predicates: invalid",
    );
}

#[test]
fn a_resumed_session_keeps_its_lock_at_another_node() {
    let (_, folder) = run("", "sim zab --workload lock-fair --resume --faults kill:one --time 10s --seed 1", 0);
    let history =
        fs::read_to_string(folder.path().join("store/sim-zab-lock-fair/latest/history.csv")).expect("a history");

    // The first worker is bound to n1, and the second to n2.
    let has_moved = |row: &str| {
        let cells: Vec<&str> = row.split(',').collect();
        let home = cells[2].parse::<u64>().ok().map(|process| format!("n{}", process % 5 + 1));
        cells[3..5] == ["ok", "prove"] && home.is_some_and(|home| !cells.contains(&home.as_str()))
    };
    assert!(history.lines().any(has_moved), "seed 1");
}

#[test]
fn options_that_press_harder_leave_a_correct_store_valid() {
    simulate("set --value-size 5000 --burst 1s --lull 1s --time 4s", 0, "durability: valid");
}

#[test]
fn an_option_that_would_have_no_effect_is_refused() {
    for options in ["--resume", "--local-reads", "--no-compaction", "--workload lock --max-loss 1s", "--burst 1s"] {
        run("", &format!("sim raft {options}"), 254);
    }
}

#[test]
fn logs_work_on_redis_and_nats() {
    on_cluster("redis", "log", 0, "durability: valid");
    on_cluster("nats", "log", 0, "durability: valid");
}

#[test]
fn a_standby_is_named_only_if_it_has_answered() {
    let Some(_turn) = is_installed("postgres").then(|| turn("postgres")).flatten() else { return };
    for (options, reads_at_standby) in [("register", false), ("register-local", true)] {
        let (_, folder) = run("", &format!("test postgres --nodes 2 --faults none --time 2s --workload {options}"), 0);
        let history = folder.path().join(format!("store/postgres-{options}/latest/history.csv"));
        let history = fs::read_to_string(history).expect("a history");

        let at_standby =
            |f: &str| history.lines().any(|row| row.contains(&format!(",ok,{f},")) && row.contains(",n2,"));
        assert_eq!((at_standby("read"), at_standby("write")), (reads_at_standby, false), "{options}");
    }
}

#[test]
fn watches_work_over_sockets() {
    for system in ["raft", "zab"] {
        on_cluster(system, "watch --nodes 3", 0, "watch guarantees: valid");
    }
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_recipe_works_on_etcd() {
    on_cluster("etcd", "lock-read-write --nodes 1", 0, "exclusion and fairness: valid");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn transactions_work_on_zookeeper() {
    on_cluster("zookeeper", "list-append --nodes 1", 0, "held: strict-serializable");
}

#[test]
#[ignore = "runs in `make test-long`"]
fn a_queue_works_on_redis() {
    on_cluster("redis", "queue", 0, "linearizable queue: valid");
}

#[test]
fn clients_of_a_standby_find_the_primary() {
    // On a busy machine, PostgreSQL itself can commit a cycle of three transactions: see `docs/transactions.md`.
    let options = "list-append --nodes 2 --consistency snapshot-isolation";
    on_cluster("postgres", options, 0, "snapshot-isolation transactions: valid");
}

#[test]
fn clients_of_a_standby_are_serializable_at_the_primary() {
    on_cluster("postgres", "adya-g2 --nodes 2", 0, "serializable predicates: valid");
}

#[test]
fn mariadb_keeps_conditional_updates_at_read_committed() {
    on_cluster("mariadb", "monotonic --isolation read-committed --rate max", 0, "durability: valid");
}

/// A client of sets that keeps them in files, says that n2 has answered, and drops each element from `limit` on.
fn file_client(limit: u32) -> String {
    format!(
        "import json, os, sys
for line in sys.stdin:
    request, answer = json.loads(line), {{'type': 'ok', 'node': 'n2'}}
    if request['type'] == 'invoke':
        os.makedirs(folder := 'set' + request['key'], exist_ok=True)
        if request['f'] != 'add':
            answer['value'] = [int(name) for name in os.listdir(folder)]
        elif request['value'] < {limit}:
            open(f\"{{folder}}/{{request['value']}}\", 'w').close()
    print(json.dumps(answer), flush=True)"
    )
}

#[test]
fn a_client_program_is_tried_by_itself() {
    for (limit, code, words) in [(u32::MAX, 0, "durability: valid"), (1, 1, "durability: invalid")] {
        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::write(folder.path().join("client.py"), file_client(limit)).expect("a temporary file");

        let mut trial = command(folder.path(), "try --address 127.0.0.1:1 --workload set --client");
        let output = trial.arg("python3 client.py").output().expect("the binary was built");
        let printed = printed(&output);
        assert!(output.status.code() == Some(code) && printed.contains(words) && printed.contains(" n2"), "{printed}");
    }
}
