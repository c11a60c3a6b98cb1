//! Collections that only grow: every value is put once, into one of a few collections that are open at a time, and
//! whole collections are read, the present ones and old ones.
//!
//! Two workloads are of this shape:
//!
//! - **set**: `add` puts an element into the set that is the key. `read` returns the whole set as a list in order, with
//!   everything that was acknowledged before it began. `read-local` returns the set of the node that is asked, which
//!   may be behind. No element that was acknowledged or read may be missing, and no other may appear.
//! - **multi**: `write` puts a value in two places by one transaction. `read` returns both places of all the key's
//!   values at one moment, from the node that is asked: `[[first halves], [second halves]]`. It must see both halves
//!   of a value or none.
//!
//! Values are never removed, so any later read shows one that a fault has lost. Reads happen now and then in the main
//! phase, and at every node after the last fault was healed. A collection is closed after its share of values, which
//! keeps reads short; closed ones are still read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::integrity::Shape;
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::set::LocalReads;
use grudge_checkers::verdict::Verdict;
use grudge_checkers::{pairs, set};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Build, Generator, Next, SharedReads, Worker};
use crate::integrity::Freshness;
use crate::keys::{KeyPool, OpenKey};
use crate::operation::{Declaration, Invocation};
use crate::second_reads::SecondReads;
use crate::workload::{Behaviour, Options, RETRY_PAUSE, Setup, WorkloadInfo};

/// The operations of all workloads of sets.
pub(crate) const SET_OPERATIONS: &[Declaration] =
    &[Declaration::writes("add"), Declaration::reads("read"), Declaration::reads("read-local")];

pub(crate) const SETS: WorkloadInfo = WorkloadInfo {
    name: "set",
    summary: "add unique elements and read whole sets; checked for lost and unexpected elements",
    like: None,
    declared: SET_OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| {
        let (checks, reads) = match setup.options.clients.local_reads {
            true => (check_sets().into_iter().map(Check::informational).collect(), Freshness::MayBeStale),
            false => (check_sets(), Freshness::Recent),
        };
        behaviour(setup, SET, checks).with_integrity(setup, Shape::Sets, reads)
    },
};

pub(crate) const PAIRS: WorkloadInfo = WorkloadInfo {
    name: "multi",
    summary: "write two keys in one transaction and read both; checked for partial (fractured) reads",
    like: None,
    declared: &[Declaration::writes("write"), Declaration::reads("read")],
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| behaviour(setup, MULTI, check_pairs()).with_integrity(setup, Shape::Pairs, Freshness::MayBeStale),
};

fn behaviour(setup: &Setup<'_>, spec: CollectionSpec, checks: Vec<Check>) -> Behaviour {
    let options = setup.options;
    let (main, liveness) = phases(spec, options);
    let liveness = liveness.patient(RETRY_PAUSE).boxed();
    Behaviour { main: options.timed(main.boxed()), liveness, checks }
}

/// Checks that no read sees one half of a pair without the other.
fn check_pairs() -> Vec<Check> {
    vec![Check::variant("read-atomic pairs", Checker::Pairs, pairs::diagnose)]
}

/// Checks that no element is lost; whether local reads showed all of them is reported for information.
fn check_sets() -> Vec<Check> {
    // Both checks need the strict diagnosis, which is computed only once.
    let once = Arc::new(OnceLock::new());
    let strict =
        move |history: &PairedHistory<'_>| once.get_or_init(|| set::diagnose(history, LocalReads::AreJudged)).clone();
    let local = Check::variant("set-full (local reads too)", Checker::Set, strict.clone()).informational();
    let required = Check::variant("set-full", Checker::Set, move |history| match strict(history).verdict {
        // A history that is valid with its local reads is valid without them, too.
        Verdict::Valid => Diagnosis::valid(),
        _ => set::diagnose(history, LocalReads::MayBeStale),
    });
    vec![required, local]
}

/// Share of operations that put something, of twenty; the others read.
const PUTS: u32 = 17;

/// Share of reads that are of any collection ever opened, of ten; the others are of an open one.
const READS_OF_ANY: u32 = 5;

/// The read that a node answers by itself.
const READ_LOCAL: &str = "read-local";
/// The time between two passes of local reads in the liveness phase.
const LOCAL_READS_PAUSE: Duration = Duration::from_secs(3);
/// Values of the liveness phase begin here, far from those of the main phase.
pub(crate) const LIVENESS_VALUES: u64 = 1_000_000_000;

/// A collection's operations and measures.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CollectionSpec {
    /// Puts a value.
    put: &'static str,
    /// Read the whole, each as often as the others. The first one is that of the liveness phase.
    reads: &'static [&'static str],
    /// Values that a collection gets while it is open.
    share: usize,
    /// Collections that are read at a node in the end, for each of its workers.
    max_final_reads: usize,
}

/// The collections of the workload `set`.
pub(crate) const SET: CollectionSpec =
    CollectionSpec { put: "add", reads: &["read", READ_LOCAL], share: 100, max_final_reads: 200 };

/// Sets of which each node may be behind for a while; see [`set_eventual`](crate::set_eventual).
pub(crate) const SPREAD: CollectionSpec = CollectionSpec { reads: &[READ_LOCAL], ..SET };

/// The collections of the workload `multi`.
pub(crate) const MULTI: CollectionSpec =
    CollectionSpec { put: "write", reads: &["read"], share: 40, max_final_reads: 200 };

/// Creates the main and the liveness phase.
pub(crate) fn phases(spec: CollectionSpec, options: &Options) -> (AppendOnlyGenerator, CollectionRecovery) {
    let pool = KeyPool::default();
    let open = (0..options.keys.unwrap_or(2)).map(|_| OpenKey::fresh(&pool)).collect();
    let rng = ChaCha8Rng::seed_from_u64(options.seed);
    let main = AppendOnlyGenerator { spec, rng, open, pool: pool.clone(), put: 0 };

    let liveness = CollectionRecovery {
        spec,
        pool,
        put: LIVENESS_VALUES,
        reads: options.shared_reads(),
        second_reads: SecondReads::new(options.nodes_with_workers(), options.settling_time() / 4),
        max_reads: spec.max_final_reads * options.workers_per_node(),
        open: BTreeMap::new(),
        local_after: options.settling_time(),
    };
    (main, liveness)
}

/// The main phase, for ever.
pub(crate) struct AppendOnlyGenerator {
    spec: CollectionSpec,
    rng: ChaCha8Rng,
    open: Vec<OpenKey>,
    pool: KeyPool,
    put: u64,
}

impl AppendOnlyGenerator {
    /// Returns the keys of all collections.
    pub(crate) fn pool(&self) -> KeyPool {
        self.pool.clone()
    }
}

impl Generator<Invocation> for AppendOnlyGenerator {
    fn next(&mut self, _: Duration, _: Worker) -> Next<Invocation> {
        let slot = self.rng.random_range(0..self.open.len());
        if self.rng.random_ratio(PUTS, 20) {
            self.put += 1;
            let key = self.open[slot].use_once(&self.pool, self.spec.share);
            return Next::Op(Invocation::new(self.spec.put).on(key).with(self.put));
        }

        let read = self.spec.reads[self.rng.random_range(0..self.spec.reads.len())];
        let key = match self.rng.random_ratio(READS_OF_ANY, 10) {
            true => self.rng.random_range(0..self.pool.opened()),
            false => self.open[slot].key,
        };
        Next::Op(Invocation::new(read).on(key.to_string()))
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        // A collection with an indeterminate operation is the most likely to show a loss in the final reads.
        if let (Some(_), Kind::Info, Some(Ok(key))) = (worker, event.kind, event.key.as_ref().map(|key| key.parse())) {
            self.pool.doubt(key);
        }
    }
}

/// The liveness phase: each worker puts one value into a collection of its own, and those of each node read what was put
/// in the whole run. Every operation is repeated until it has succeeded. A worker whose operations keep failing reads its
/// node directly, so that the history shows what that has lost.
pub(crate) struct CollectionRecovery {
    spec: CollectionSpec,
    pool: KeyPool,
    put: u64,
    reads: SharedReads<usize>,
    second_reads: SecondReads,
    /// The most collections that are read at one node.
    max_reads: usize,
    open: BTreeMap<Worker, PendingOperations>,
    /// The time after which a worker that fails turns to local reads.
    local_after: Duration,
}

/// Operations that a worker has still to do, beside the shared reads.
struct PendingOperations {
    put: Option<usize>,
    /// The sets that it reads locally before its next attempt.
    local_reads: BTreeSet<usize>,
    /// The time after which a failure leads to local reads.
    local_from: Duration,
}

impl Generator<Invocation> for CollectionRecovery {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let pending = self.open.entry(worker).or_insert_with(|| PendingOperations {
            put: Some(self.pool.opened() + worker.0),
            local_reads: BTreeSet::new(),
            local_from: now + self.local_after,
        });

        if let Some(key) = pending.local_reads.pop_first() {
            return Next::Op(Invocation::new(READ_LOCAL).on(key.to_string()));
        }
        if let Some(key) = pending.put {
            self.put += 1;
            return Next::Op(Invocation::new(self.spec.put).on(key.to_string()).with(self.put));
        }

        let key = match self.reads.next(now, worker, || self.pool.keys_by_urgency(self.max_reads)) {
            Some(key) => Next::Op(*key),
            None => self.second_reads.next(now, worker),
        };
        key.map(|key| Invocation::new(self.spec.reads[0]).on(key.to_string()))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker else { return };
        let Some(pending) = self.open.get_mut(&worker) else { return };

        match (event.kind, event.f == READ_LOCAL) {
            (Kind::Ok, false) if event.f == self.spec.put => pending.put = None,
            (Kind::Ok, false) => match self.reads.finish(now, worker) {
                Some(key) if self.spec.put == SET.put => {
                    let elements = event.value.as_array().into_iter().flatten().filter_map(Value::as_u64);
                    self.second_reads.record(worker, key, elements.collect());
                }
                Some(_) => {}
                None => self.second_reads.finish(worker),
            },
            (Kind::Fail | Kind::Info, true) => pending.local_reads.clear(),
            (Kind::Fail | Kind::Info, false) if now >= pending.local_from && self.spec.reads.contains(&READ_LOCAL) => {
                pending.local_from = now + LOCAL_READS_PAUSE;
                pending.local_reads = match pending.put {
                    Some(_) => self.pool.keys_to_read(self.spec.max_final_reads),
                    None => self.reads.unfinished(worker).copied().collect(),
                };
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::History;
    use grudge_checkers::verdict::Verdict;
    use serde_json::json;

    use super::*;
    use crate::check::check_all;
    use crate::generator::Build;
    use crate::generator::simulate::{Answer, simulate};
    use crate::operation::Outcome;

    /// Seeded bug of the store, from the given call on.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum StoreBug {
        None,
        /// It forgets the oldest value of each collection.
        Forgets,
        /// It serves plain reads without the newest value, if that is older than a second.
        Stale,
        /// The same, for local reads only.
        StaleLocally,
        /// It makes values up.
        Invents,
        /// It keeps one half of a transaction.
        Halves,
    }

    /// Collections in memory. The outcome of every `lose`-th call is lost; half of those took effect.
    struct CollectionStore {
        spec: CollectionSpec,
        collections: BTreeMap<String, Vec<(u64, Duration)>>,
        calls: u64,
        lose: u64,
        bug: StoreBug,
    }

    /// After this call the store is defective.
    const LAST_CORRECT_CALL: u64 = 600;

    impl CollectionStore {
        fn answer(&mut self, now: Duration, invocation: &Invocation) -> Answer {
            self.calls += 1;
            let lost = self.calls.is_multiple_of(self.lose);
            let outcome = match invocation.value.as_u64() {
                Some(value) => {
                    if !lost || self.calls.is_multiple_of(2) {
                        let key = invocation.key.clone().unwrap_or_default();
                        self.collections.entry(key).or_default().push((value, now));
                    }
                    Outcome::ok(value, None)
                }
                None => Outcome::ok(self.read(now, invocation), None),
            };

            let outcome = if lost { Outcome::info("timeout") } else { outcome };
            (Duration::from_millis(1 + self.calls % 3), outcome)
        }

        fn read(&self, now: Duration, invocation: &Invocation) -> Value {
            let all = self.collections.get(invocation.key.as_deref().unwrap_or_default()).cloned().unwrap_or_default();
            let mut values: Vec<u64> = all.iter().map(|(value, _)| *value).collect();
            let whole = values.clone();
            let faulty = self.calls > LAST_CORRECT_CALL;

            match self.bug {
                StoreBug::Forgets if faulty && !values.is_empty() => {
                    values.remove(0);
                }
                StoreBug::Stale if faulty && !self.calls.is_multiple_of(3) => {
                    values.pop();
                }
                StoreBug::StaleLocally if faulty && invocation.f == "read-local" => {
                    values.pop();
                }
                StoreBug::Invents if faulty => values.push(now.subsec_nanos().into()),
                StoreBug::Halves if faulty => {
                    values.pop();
                }
                _ => {}
            }

            match self.spec.put {
                "write" => json!([whole, values]),
                _ => json!(values),
            }
        }
    }

    fn run(spec: CollectionSpec, seed: u64, workers: usize, lose: u64, bug: StoreBug) -> History {
        let mut memory = CollectionStore { spec, collections: BTreeMap::new(), calls: 0, lose, bug };
        let (main, mut liveness) = phases(spec, &Options { seed, workers, nodes: Some(2), ..Options::default() });
        let mut history = simulate(&mut main.limit(1500), workers, |now, _, invocation| memory.answer(now, invocation));
        let rest = simulate(&mut liveness, workers, |now, _, invocation| memory.answer(now, invocation));

        append(&mut history, rest);
        history
    }

    /// Processes of the first part are not taken up again.
    fn append(history: &mut History, rest: History) {
        for mut event in rest.events {
            if let grudge_checkers::history::Process::Client(process) = &mut event.process {
                *process += 1_000_000;
            }
            history.events.push(event);
        }
    }

    fn verdicts(checks: fn() -> Vec<Check>, history: &History) -> Vec<Verdict> {
        check_all(checks(), history).into_iter().map(|record| record.verdict).collect()
    }

    #[test]
    fn a_store_that_keeps_everything_is_valid() {
        for seed in 0..20 {
            let set = verdicts(check_sets, &run(SET, seed, 5, 11, StoreBug::None));
            assert_eq!(set, [Verdict::Valid, Verdict::Valid], "seed {seed}");
            let multi = verdicts(check_pairs, &run(MULTI, seed, 5, 11, StoreBug::None));
            assert_eq!(multi, [Verdict::Valid], "seed {seed}");
        }
    }

    #[test]
    fn each_defect_is_found() {
        let cases = [
            (SET, StoreBug::Forgets, "lost"),
            (SET, StoreBug::Stale, "stale"),
            (SET, StoreBug::Invents, "phantom"),
            (MULTI, StoreBug::Halves, "fractured read"),
        ];

        for (spec, bug, word) in cases {
            for seed in 0..10 {
                let judge = if spec.put == "add" { check_sets } else { check_pairs };
                let verdict = verdicts(judge, &run(spec, seed, 5, 11, bug)).remove(0);
                let Verdict::Invalid { witness } = verdict else { panic!("{bug:?}, seed {seed}: {verdict}") };
                // An element that its last read misses counts as lost.
                assert!(witness.reason.contains(word), "{bug:?}, seed {seed}: {witness}");
                assert!(witness.events.len() <= 8, "{bug:?}, seed {seed}: {witness}");
            }
        }
    }

    #[test]
    fn an_unacknowledged_element_that_only_one_node_has_is_found() {
        let options = Options { workers: 2, nodes: Some(2), keys: Some(1), ..Options::default() };
        let (main, mut liveness) = phases(SET, &options);
        let latency = Duration::from_millis(1);

        let mut history = simulate(&mut main.limit(5), 1, |_, _, _| (latency, Outcome::info("timeout")));
        let rest = simulate(&mut liveness, 2, |_, worker, invocation| match (invocation.f, worker) {
            ("add", _) => (latency, Outcome::ok(invocation.value.clone(), None)),
            (_, Worker(0)) => (latency, Outcome::ok(json!([]), None)),
            _ => (5 * latency, Outcome::ok(json!([1]), None)),
        });
        append(&mut history, rest);

        let verdict = verdicts(check_sets, &history).remove(0);
        assert!(verdict.reason().is_some_and(|reason| reason.starts_with("lost: 1 ")), "{verdict}");
    }

    #[test]
    fn stale_local_reads_are_only_informational() {
        for seed in 0..10 {
            let verdicts = verdicts(check_sets, &run(SET, seed, 5, u64::MAX, StoreBug::StaleLocally));
            assert_eq!(verdicts[0], Verdict::Valid, "seed {seed}");
            assert!(matches!(verdicts[1], Verdict::Invalid { .. }), "seed {seed}: {}", verdicts[1]);
        }
    }

    #[test]
    fn values_are_unique_and_each_node_reads_everything_at_the_end() {
        let history = run(SET, 3, 4, 10, StoreBug::None);
        let mut added = BTreeSet::new();
        let mut final_reads: BTreeMap<&str, usize> = BTreeMap::new();
        for event in &history.events {
            let late = matches!(event.process, grudge_checkers::history::Process::Client(1_000_000..));
            match (event.f.as_str(), event.kind) {
                ("add", Kind::Invoke) => assert!(added.insert(event.value.to_string()), "{} twice", event.value),
                ("read", Kind::Ok) if late => *final_reads.entry(event.key.as_deref().unwrap_or("")).or_default() += 1,
                _ => {}
            }
        }

        assert!(final_reads.len() > 10, "{final_reads:?}");
        assert!(final_reads.values().all(|reads| *reads == 2), "{final_reads:?}");
    }

    #[test]
    fn one_seed_gives_one_history() {
        assert_eq!(run(SET, 8, 4, 9, StoreBug::None), run(SET, 8, 4, 9, StoreBug::None));
        assert_ne!(run(SET, 8, 4, 9, StoreBug::None), run(SET, 9, 4, 9, StoreBug::None));
    }
}
