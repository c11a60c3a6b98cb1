//! Each shipped program, with its real library, against a server that lies. The manual's table has the verdicts.
//!
//! A lie is `valid` if the program takes the refusal as `info`, or notices that the answer is old. Cells without a
//! verdict are not run. `rw-register` misses two lies in runs of a few hundred transactions: it shows an old snapshot
//! only if two transactions read and replace the same value.

use grudge::system::System;
use grudge_testbed::client_binding;

use super::{BEANSTALKD, MEILISEARCH, MONGODB, NATS, OVSDB, PATRONI, RABBITMQ, REDIS, Run, Shipped};
use crate::binary::turn;

const PAGE: &str = include_str!("README.md");

const OPTIONS: &str = "--nodes 2 --concurrency 4 --recovery 10s";
/// The length of a run on an idle machine, and the longest on a busy one.
const SECONDS: u32 = 3;
const MAX_SECONDS: u32 = 48;
/// After so many successes, a lie that went unnoticed counts as missed.
const ENOUGH_OPERATIONS: usize = 1000;
const VERDICTS: [&str; 3] = ["valid", "invalid", "unknown"];

/// A cell of the table, for one of the workloads of its row.
struct Cell {
    workload: &'static str,
    lie: String,
    verdict: &'static str,
}

/// Returns the cells of a system that have a verdict.
fn cells(shipped: Shipped) -> Vec<Cell> {
    let lines = PAGE.lines().skip_while(|line| !line.starts_with("| system | workloads | honest |"));
    let split = |line: &'static str| line.trim_matches('|').split('|').map(str::trim).collect();
    let rows: Vec<Vec<&str>> = lines.take_while(|line| line.starts_with('|')).map(split).collect();

    let mut cells = Vec::new();
    for row in rows.iter().filter(|row| row[0].trim_matches('`') == shipped.system) {
        for workload in row[1].split(", ").map(|name| name.trim_matches('`')) {
            let verdicts = rows[0].iter().zip(row).filter(|(_, text)| VERDICTS.contains(*text));
            cells.extend(verdicts.map(|(lie, verdict)| Cell { workload, lie: lie.replace(' ', "-"), verdict }));
        }
    }
    cells
}

/// Runs the test of a cell. The lies come with the requests, so a busy machine needs longer until enough were told.
fn run_cell(shipped: Shipped, cell: &Cell, seconds: u32) -> Run {
    let run = Run::of(&shipped.with_liar(&cell.lie), cell.workload, &format!("{OPTIONS} --time {seconds}s"));

    // An accusation is never put down to a run that was too short.
    let is_undecided = ![cell.verdict, "invalid"].contains(&run.verdict());
    let was_too_short = run.read("history.csv").matches(",ok,").count() < ENOUGH_OPERATIONS;

    if is_undecided && was_too_short && seconds < MAX_SECONDS { run_cell(shipped, cell, 4 * seconds) } else { run }
}

/// Returns what is wrong with the result of a cell's test.
fn mistake(shipped: Shipped, cell: &Cell) -> Option<String> {
    let Cell { workload, lie, verdict } = cell;
    let run = run_cell(shipped, cell, SECONDS);
    let checks = run.checks();

    let is_invalid = |check: &&serde_json::Value| check["verdict"] == "invalid" && check["finding"] != true;
    let is_about_data = |check: &serde_json::Value| check["checker"] != "liveness" && check["checker"] != "processes";

    let mistake = if run.verdict() != *verdict {
        format!("the manual says {verdict}")
    } else if *verdict == "invalid" && !checks.iter().filter(is_invalid).any(is_about_data) {
        "no check of the data has failed".to_owned()
    } else if run.printed().contains("the program of client") {
        "the program has failed".to_owned()
    } else {
        return None;
    };
    Some(format!("{} in `{workload}` against `{lie}`: {mistake}\n{}", shipped.system, run.printed()))
}

/// Runs the chosen cells of a system.
fn verdicts_are_those_of_the_manual(shipped: Shipped, is_chosen: impl Fn(&Cell) -> bool) {
    let Some(_turn) = turn(shipped.system).filter(|_| shipped.is_installed()) else { return };

    let cells: Vec<Cell> = cells(shipped).into_iter().filter(is_chosen).collect();
    assert!(!cells.is_empty(), "the table has no such cell");

    let mistakes: Vec<String> = cells.iter().filter_map(|cell| mistake(shipped, cell)).collect();
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
}

/// Gives each system a short test of one workload, and a long test of all its cells.
macro_rules! systems {
    ($($module:ident: $shipped:ident, $workload:literal, $lies:expr;)*) => {
        const ALL: &[Shipped] = &[$($shipped),*];

        $(mod $module {
            use super::*;

            #[test]
            fn wrong_answers_are_noticed() {
                let is_chosen = |cell: &Cell| cell.workload == $workload && $lies.contains(&cell.lie.as_str());
                verdicts_are_those_of_the_manual($shipped, is_chosen);
            }

            #[test]
            #[ignore = "a run for each workload and lie"]
            fn every_lie_has_the_verdict_of_the_manual() {
                verdicts_are_those_of_the_manual($shipped, |_| true);
            }
        })*
    };
}

systems! {
    beanstalkd: BEANSTALKD, "queue-at-least-once", ["garble"];
    meilisearch: MEILISEARCH, "set-eventual", ["garble"];
    mongodb: MONGODB, "bank", ["garble"];
    nats: NATS, "register", ["garble"];
    ovsdb: OVSDB, "set", ["garble"];
    patroni: PATRONI, "set", ["garble"];
    rabbitmq: RABBITMQ, "queue-at-least-once", ["garble"];
    redis: REDIS, "register", ["garble"];
}

#[test]
fn the_table_has_every_workload_of_every_program() {
    for name in grudge_nodes::systems::names() {
        let system = System::named(name).expect("the system is built in");
        let is_tested = |shipped: &&Shipped| System::named(shipped.system).is_ok_and(|it| it.client == system.client);

        // A plan brings its own operations, which the liar does not know.
        if system.client.is_empty() || system.workload.as_deref() == Some("plan") {
            continue;
        }

        let shipped = ALL.iter().find(is_tested).unwrap_or_else(|| panic!("the program of {name} meets no liar"));
        let cells = cells(*shipped);
        for workload in client_binding(&system).workloads() {
            assert!(cells.iter().any(|cell| cell.workload == workload), "{name} has no row for {workload}");
        }
    }
}

#[test]
fn a_local_read_asks_the_node_of_its_worker_or_is_unsupported() {
    let Some(_turn) = turn("read-local") else { return };

    for (shipped, outcome) in [(PATRONI, ",ok,"), (NATS, ",unsupported,")].into_iter().filter(|it| it.0.is_installed())
    {
        let run = Run::of(&shipped.with_liar("honest"), "set", "--nodes 2 --concurrency 2 --time 2s");
        assert_eq!(run.verdict(), "valid", "{}", run.printed());

        let history = run.read("history.csv");
        let is_answer = |line: &&str| line.contains(",read-local,") && !line.contains(",invoke,");
        let at_replica: Vec<&str> = history.lines().filter(is_answer).filter(|line| line.contains(",n2,")).collect();
        assert!(!at_replica.is_empty() && at_replica.iter().all(|line| line.contains(outcome)), "{history}");
    }
}

#[test]
fn mongodb_replaces_null_and_says_that_it_has_no_serializable_level() {
    let Some(_turn) = turn("mongodb").filter(|_| MONGODB.is_installed()) else { return };
    let system = MONGODB.with_liar("honest");

    let registers = Run::of(&system, "register", "--nodes 1 --concurrency 1 --keys 20 --time 2s");
    let history = registers.read("history.csv");
    assert_eq!(registers.verdict(), "valid", "{}", registers.printed());
    assert!(history.lines().any(|line| line.contains(",ok,cas,") && line.contains("[null,")), "{history}");

    let options = "--nodes 1 --concurrency 1 --time 1s --isolation serializable --value-size 10";
    let printed = Run::of(&system, "write-skew", options).printed();
    assert!(printed.contains("`isolation` has no effect") && !printed.contains("`value-size`"), "{printed}");
}

#[test]
fn the_words_of_a_refusal_are_kept() {
    let Some(_turn) = turn("words").filter(|_| REDIS.is_installed()) else { return };
    let errors = Run::of(&REDIS.with_liar("refuse"), "set", "--nodes 1 --concurrency 1 --time 1s").read("errors.json");
    assert!(errors.contains("SADD grudge:") && errors.contains("The cluster is down"), "{errors}");
}
