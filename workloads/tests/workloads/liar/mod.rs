//! Every workload against a store that lies, and against an honest one. The manual shows the results.
//!
//! A run takes 15 s, and its store has three nodes and tells one kind of lie, in a fifth of its chances. Most workloads
//! meet a key-value store with etcd's interface. `container`, `ttl`, `persistent-watch` and `zookeeper-api` meet
//! znodes, `etcd-api` meets its own model, and Maelstrom's workloads meet nodes of its protocol. `members` and `churn`
//! meet a group whose writes are the news of joins, leaves and one kill; since these are few, it lies about all of
//! them. The silent stores of Maelstrom, znodes and groups also send one node no more writes.
//!
//! The test fails if a lie that is not permitted is not `invalid`, or if the honest store is not `valid`. It also fails
//! if a counterexample lacks an event, process, node or value that its sentence names, or has a row that differs from
//! the history. It writes the table of `README.md` in this folder.

mod etcd_api;
mod group;
mod lie;
mod maelstrom;
mod maelstrom_mistakes;
mod page;
mod replicas;
mod run;
mod session;
mod store;
mod witness;
mod znodes;
mod zookeeper_api;

use std::sync::{Arc, Mutex};

use grudge_checkers::verdict::Verdict;
use grudge_workloads::check::overall;
use grudge_workloads::client::{Protocol, etcd};
use grudge_workloads::registry;
use grudge_workloads::workload::WorkloadInfo;

use self::lie::Liar;
use self::lie::Lie::{self, Invent, Lose, Refuse, Reorder, Repeat, Reuse, Silent, Stale};
use self::run::{Client, RunResult};
use self::session::Session;
use self::store::Store;

const SEED: u64 = 1;

/// The most seeds for `churn`. It judges only the last request of each node, which need not have changed anything.
const CHURN_SEEDS: u64 = 20;

/// The lies that the promise of a workload permits. It has to notice every other that it is told.
const PERMITTED: &[(&[Lie], &[&str])] = &[
    // Their reads may be old, as long as they catch up in the end.
    (&[Stale, Reorder], &["register-eventual", "set-eventual", "multi", "long-fork", "queue-at-least-once"]),
    (&[Stale], &["log"]),
    // Their writes are idempotent, or may be delivered twice.
    (&[Repeat], &["set", "set-eventual", "multi", "lease", "long-fork", "adya-g2", "queue-at-least-once"]),
    (&[Repeat], &["barrier", "double-barrier", "ids", "config"]),
    // An event that never comes, or a barrier that nobody raised, only makes a client wait and give up.
    (&[Silent], LOCKS),
    (&[Silent], &["barrier", "double-barrier"]),
    (&[Invent], &["barrier", "lock-naive"]),
    // The node of a failed operation goes with its session or lease, and nobody has relied on it.
    (&[Refuse], LOCKS),
    (&[Refuse], &["double-barrier", "ids"]),
    // Their clients are told no revisions that have to differ.
    (&[Reuse], &["lock-naive", "lock-multi", "semaphore"]),
    (&[Reuse], &["barrier", "double-barrier", "queue", "queue-at-least-once", "service-registry", "group"]),
    (&[Reuse], &["load-balancer", "rw-register", "long-fork", "adya-g2", "ttl"]),
    // Their nodes have to agree only in the end.
    (&[Stale, Reorder], &["members", "churn", "broadcast", "g-set", "g-counter", "pn-counter"]),
    (&[Repeat], &["members", "broadcast", "g-set"]),
    // An id may be skipped.
    (&[Repeat, Refuse], &["unique-ids"]),
    // Maelstrom demands only that some node returns a message, at any time.
    (&[Stale, Silent], &["kafka"]),
];

const LOCKS: &[&str] =
    &["lock-naive", "lock-fair", "lock-reentrant", "lock-read-write", "lock-multi", "semaphore", "election"];

/// Runs a workload against the store that has its operations.
async fn run_against_store(info: &'static WorkloadInfo, liar: Liar, seed: u64) -> RunResult {
    match info.name {
        "etcd-api" => etcd_api::run(liar, seed).await,
        "members" | "churn" => group::run(info.name, liar, seed).await,
        "container" | "ttl" | "persistent-watch" => znodes::run(info, liar, seed).await,
        "zookeeper-api" => zookeeper_api::run(info, liar, seed).await,
        name if info.protocols().any(|protocol| protocol == Protocol::Maelstrom) => {
            maelstrom::run(name, maelstrom::Nodes::new(name, liar), Vec::new(), seed).await
        }
        _ => run_against_key_value_store(info, liar, seed).await,
    }
}

async fn run_against_key_value_store(info: &'static WorkloadInfo, liar: Liar, seed: u64) -> RunResult {
    let store = Arc::new(Mutex::new(Store::new(liar)));

    // A workload that etcd lacks has the operations of the one that it is like, or else those of registers.
    let connect = |node| {
        let like = registry::list().iter().find(|other| Some(other.name) == info.like);
        let operations = [info].into_iter().chain(like).find_map(|info| etcd::operations(info.name, info.program));
        let operations = operations.or_else(|| etcd::operations("register", info.program));
        Client { session: Session::new(Arc::clone(&store), node), operations: operations.expect("etcd has registers") }
    };

    let workload = run::workload(info.name, &[Protocol::Etcd, Protocol::ZooKeeper, Protocol::Redis], seed);
    run::run(workload, Vec::new(), &connect).await
}

/// A run, with the number of times that its store has lied.
struct Hearing {
    result: RunResult,
    lies: usize,
}

fn hear(info: &'static WorkloadInfo, lie: Option<Lie>, seed: u64) -> Hearing {
    run::in_paused_time(async {
        let liar = Liar::new(lie, seed);
        let lies = liar.counter();
        Hearing { result: run_against_store(info, liar, seed).await, lies: lies() }
    })
}

/// Lists the anomalies that were found. One that is known only by the operation that shows it has the name of its
/// check.
fn anomalies(result: &RunResult) -> Option<String> {
    let failed =
        result.records.iter().filter(|record| !record.finding && matches!(record.verdict, Verdict::Invalid { .. }));
    let mut names: Vec<String> = Vec::new();

    for record in failed {
        let name = record.anomaly.clone().filter(|name| !name.starts_with("at `"));
        let name = name.unwrap_or_else(|| {
            format!("`{}`", record.checker.replace(" cas-register", "").replace(" (updates only)", ""))
        });
        if !names.contains(&name) {
            names.push(name);
        }
    }

    let listed = (!names.is_empty()).then(|| names.join(", "));
    listed.or((!result.has_recovered).then(|| "no recovery".to_owned()))
}

#[test]
fn an_honest_store_is_valid() {
    for info in registry::all() {
        let result = hear(info, None, SEED).result;
        assert_eq!(overall(&result.records), Verdict::Valid, "{}, seed {SEED}", info.name);
        assert!(result.has_recovered, "{}, seed {SEED}", info.name);
    }
}

/// Returns the cell of the manual's table, and fails if a forbidden lie goes unnoticed, or if a counterexample does not
/// show what its sentence says.
fn cell(info: &'static WorkloadInfo, lie: Lie) -> String {
    let is_permitted = PERMITTED.iter().any(|(lies, names)| names.contains(&info.name) && lies.contains(&lie));
    let seeds = if info.name == "churn" && !is_permitted { CHURN_SEEDS } else { 1 };
    let mut hearings = (SEED..SEED + seeds).map(|seed| hear(info, Some(lie), seed));
    let first = hearings.next().expect("there is a seed");
    let is_noticed = |hearing: &Hearing| anomalies(&hearing.result).is_some();
    let Hearing { result, lies } = if is_noticed(&first) { first } else { hearings.find(is_noticed).unwrap_or(first) };

    let mismatches = witness::mismatches(&result);
    assert!(mismatches.is_empty(), "`{}` under {lie:?}, seed {SEED}: {mismatches:#?}", info.name);

    match anomalies(&result) {
        Some(anomalies) => anomalies,
        None if lies == 0 => "–".to_owned(),
        None if is_permitted => "*permitted*".to_owned(),
        None => panic!("`{}` has missed {lie:?}, seed {SEED}", info.name),
    }
}

/// Tells a lie to the workloads, and compares the results with the manual. The short tests tell each lie to every other
/// workload, so that each workload hears half of them.
fn is_noticed_as_the_manual_says(lie: Lie) {
    let cell_of = |info: &'static WorkloadInfo| page::Cell { workload: info.name.to_owned(), text: cell(info, lie) };
    if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
        page::write_column(lie, &registry::all().map(cell_of).collect::<Vec<_>>());
    }

    let documented = page::column(lie);
    assert_eq!(documented.len(), registry::all().count(), "INSTA_UPDATE=always writes the table");

    let step = grudge_testing::scaled(2, 1);
    for (info, documented) in registry::all().zip(documented).skip(lie as usize % step).step_by(step) {
        assert_eq!(documented, cell_of(info), "seed {SEED}; INSTA_UPDATE=always writes the table");
    }
}

/// Lists the lies in the order of the table, and gives each a test, so that they run side by side.
macro_rules! lies {
    ($($test:ident: $lie:ident),*) => {
        const LIES: &[Lie] = &[$($lie),*];

        $(#[test]
        fn $test() {
            is_noticed_as_the_manual_says($lie);
        })*
    };
}

lies! {
    lost_writes_are_noticed: Lose,
    invented_values_are_noticed: Invent,
    repeated_writes_are_noticed: Repeat,
    reordered_writes_are_noticed: Reorder,
    reused_revisions_are_noticed: Reuse,
    stale_reads_are_noticed: Stale,
    silent_watches_are_noticed: Silent,
    false_refusals_are_noticed: Refuse
}
