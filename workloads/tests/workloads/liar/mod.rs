//! Every workload against a store that lies, and against an honest one. The manual shows the results.

mod page;
mod run;
mod session;
mod store;

use grudge_checkers::verdict::Verdict;
use grudge_workloads::check::overall;
use grudge_workloads::registry;
use grudge_workloads::workload::WorkloadInfo;

use self::run::{RunResult, run};
use self::store::Lie::{self, Invent, Lose, Refuse, Reorder, Repeat, Reuse, Silent, Stale};

const SEED: u64 = 1;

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
    (&[Reuse], &["load-balancer", "rw-register", "long-fork", "adya-g2"]),
];

const LOCKS: &[&str] =
    &["lock-naive", "lock-fair", "lock-reentrant", "lock-read-write", "lock-multi", "semaphore", "election"];

/// Returns the workloads that a key-value store can run. `members` only asks nodes about each other, and the extensions
/// need features of ZooKeeper.
fn workloads() -> impl Iterator<Item = &'static WorkloadInfo> {
    registry::list().iter().filter(|info| !["members", "churn"].contains(&info.name) && !info.is_extension())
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
    for info in workloads() {
        let result = run(info, None, SEED);
        assert_eq!(overall(&result.records), Verdict::Valid, "{}, seed {SEED}", info.name);
        assert!(result.has_recovered, "{}, seed {SEED}", info.name);
    }
}

/// Returns the cell of the manual's table, and fails if a forbidden lie goes unnoticed.
fn cell(info: &'static WorkloadInfo, lie: Lie) -> String {
    let result = run(info, Some(lie), SEED);
    let is_permitted = PERMITTED.iter().any(|(lies, names)| names.contains(&info.name) && lies.contains(&lie));

    match anomalies(&result) {
        Some(anomalies) => anomalies,
        None if result.lies == 0 => "–".to_owned(),
        None if is_permitted => "*permitted*".to_owned(),
        None => panic!("`{}` has missed {lie:?}, seed {SEED}", info.name),
    }
}

/// Tells a lie to the workloads, and compares the results with the manual. The short tests tell each lie to every other
/// workload, so that each workload hears half of them.
fn is_noticed_as_the_manual_says(lie: Lie) {
    let cell_of = |info: &'static WorkloadInfo| page::Cell { workload: info.name.to_owned(), text: cell(info, lie) };
    if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
        page::write_column(lie, &workloads().map(cell_of).collect::<Vec<_>>());
    }

    let documented = page::column(lie);
    assert_eq!(documented.len(), workloads().count(), "INSTA_UPDATE=always writes the table");

    let step = grudge_testing::scaled(2, 1);
    for (info, documented) in workloads().zip(documented).skip(lie as usize % step).step_by(step) {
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
