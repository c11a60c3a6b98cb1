//! Registers: read, write and compare-and-set over several keys.
//!
//! Every written value is written once in a run, so a read tells which write it saw. A compare-and-set starts from a
//! value that was lately seen, so that a good share succeeds.
//!
//! # Which keys
//!
//! Some keys are shared, and few at a time: on them clients meet, and a node that serves old values is caught at the
//! next write. Besides, each worker has a key that only it writes: a write that one node kept and the others never
//! had would be overwritten at once on a shared key, and here it is not. A key is closed after its share of
//! operations, or when the outcome of an update of it is unknown; a fresh one takes its place. Where a system has no
//! compare-and-set, own keys are also closed when a fault begins or ends. Closed keys are still read, now and then in the
//! main phase and at every node after the last fault was healed. This keeps each key's history short as well, which is
//! what judging it costs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::gate::Scope;
use grudge_checkers::history::{Event, History, Kind};
use grudge_checkers::integrity::Shape;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::{CasRegister, Meaning, Model, Named, RegisterRules, Retold};
use grudge_checkers::online::{self, Watch};
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::check::{Check, INFORMATIONAL};
use crate::client::single_row::SingleRow;
use crate::client::{Program, Reads};
use crate::generator::{Build, FaultChange, Generator, Next, SharedReads, Worker};
use crate::integrity::Freshness;
use crate::keys::{KeyPool, OpenKey};
use crate::operation::{Declaration, Invocation, STRANGE_VALUE};
use crate::workload::{Behaviour, Options, RETRY_PAUSE, Setup, WorkloadInfo};

/// The operations of all workloads of registers.
pub(crate) const OPERATIONS: &[Declaration] =
    &[Declaration::reads("read"), Declaration::writes("write"), Declaration::reads_and_writes("cas")];

pub(crate) const REGISTER: WorkloadInfo = WorkloadInfo {
    name: "register",
    summary: "read, write and compare-and-set on several keys; checked for linearizability",
    like: None,
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::Transactions(&SingleRow),
    build: |setup| {
        let reads = if setup.options.clients.local_reads { Reads::Local } else { setup.reads };
        behaviour(setup, reads, reads == Reads::Local)
    },
};

pub(crate) const SYNCED: WorkloadInfo = WorkloadInfo {
    name: "register-synced",
    summary: "like register, but with reads after `sync`, which a replaced leader may answer; only the updates are checked",
    like: None,
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| behaviour(setup, Reads::Local, true),
};

pub(crate) const LOCAL: WorkloadInfo = WorkloadInfo {
    name: "register-local",
    summary: "like register, but with local reads, served by any node; only the updates are checked",
    like: Some("register"),
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| behaviour(setup, Reads::Local, true),
};

/// Checks local reads as if they were linearizable, which users often assume.
pub(crate) const UNSYNCED: WorkloadInfo = WorkloadInfo {
    name: "register-unsynced",
    summary: "like register-local, but local reads are checked for linearizability, too; expected to be invalid",
    like: Some("register"),
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| behaviour(setup, Reads::Linearizable, true),
};

/// Builds registers with reads that are checked for this consistency.
pub(crate) fn behaviour(setup: &Setup<'_>, reads: Reads, may_be_stale: bool) -> Behaviour {
    let options = setup.options;
    // Few keys at a time, so that workers meet on them.
    let keys = options.keys.unwrap_or_else(|| (options.workers / 4).max(1));

    let (main, liveness) = phases(options, keys);
    let main = main.changed_by(if setup.clients.can("cas") { UpdateKind::Both } else { UpdateKind::Writes });
    let main = options.timed(main.boxed());
    let liveness = liveness.patient(RETRY_PAUSE).boxed();

    let all = |limits| Check::linearizable_as(Named::CasRegister, limits);
    let checks = match reads {
        Reads::Linearizable => {
            vec![
                all(Limits::default())
                    .unknown_if(unreadable_answers)
                    .watched_by(Watch::registers(online::Reads::Judged)),
            ]
        }

        // Such reads may be stale, so only the updates decide the verdict.
        Reads::Synced | Reads::Local => vec![
            Check::of_linearizability(UPDATES.name, Scope::Data(Shape::Registers), UPDATES.begin(&Limits::default()))
                .watched_by(Watch::registers(online::Reads::Ignored)),
            all(INFORMATIONAL).informational(),
        ],
    };
    let freshness = if may_be_stale { Freshness::MayBeStale } else { Freshness::Recent };
    Behaviour { main, liveness, checks }.with_integrity(setup, Shape::Registers, freshness)
}

/// Reports reads answered by neither a value nor nothing: a lost write may hide behind them.
fn unreadable_answers(history: &History) -> Option<String> {
    let unreadable = |event: &&Event| event.kind == Kind::Fail && event.error.as_deref() == Some(STRANGE_VALUE);
    let mut unreadable = history.events.iter().filter(unreadable);
    let first = unreadable.next()?;
    Some(format!(
        "{} reads got an answer that is neither a value nor nothing, the first at event {}: in the system's `read`, \
         `value = \"/field\"` takes the value out of JSON, and a list `absent` or `failed` says what other answers mean",
        1 + unreadable.count(),
        first.index
    ))
}

/// A compare-and-set register without its reads.
const UPDATES: Retold<CasRegister> = Retold {
    name: "cas-register (updates only)",
    model: CasRegister { rules: RegisterRules::usual() },
    read: |model, operation, data| {
        if operation.f() == "read" { Ok(Meaning::Never) } else { model.read(operation, data) }
    },
};

/// Share of reads, of twenty operations.
const READS: u32 = 7;
const WRITES: u32 = 7;

/// Share of updates that go to the worker's own key, of ten; the rest go to shared ones.
const OWN_UPDATES: u32 = 6;

/// Share of reads of any key ever opened, of ten; then of some worker's own key. The rest go to shared ones.
const READS_OF_ANY: u32 = 2;
const READS_OF_OWN: u32 = 2;

/// Share of compare-and-sets that expect the last value seen, of ten. The others expect an older one, and should fail.
const CAS_FROM_LAST_SEEN: u32 = 9;

/// Operations that a key gets while it is open.
const OPERATIONS_PER_KEY: usize = 200;

/// Keys that are read at a node in the end, for each of its workers: those in doubt first, then an even choice of the others.
const MAX_FINAL_READS: usize = 200;

/// Values of the liveness phase begin here, far from those of the main phase.
const LIVENESS_VALUES: u64 = 1_000_000_000;

/// Creates the main and the liveness phase, with so many shared keys open at a time.
fn phases(options: &Options, keys: usize) -> (RegisterGenerator, RegisterRecovery) {
    let pool = KeyPool::default();
    let main = RegisterGenerator {
        rng: ChaCha8Rng::seed_from_u64(options.seed),
        shared: (0..keys).map(|_| OpenKey::fresh(&pool)).collect(),
        own: (0..options.workers).map(|worker| (Worker(worker), OpenKey::fresh(&pool))).collect(),
        pool: pool.clone(),
        updates: UpdateKind::Both,
        written: 0,
        seen: BTreeMap::new(),
    };
    let liveness = RegisterRecovery {
        pool,
        reads: options.shared_reads(),
        max_reads: MAX_FINAL_READS * options.workers_per_node(),
        written: LIVENESS_VALUES,
        finished: BTreeSet::new(),
    };
    (main, liveness)
}

/// Operations that change registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// Writes and compare-and-sets.
    Both,
    /// Writes alone: the system has no compare-and-set.
    Writes,
}

/// The main phase: reads, writes and compare-and-sets, for ever.
pub(crate) struct RegisterGenerator {
    rng: ChaCha8Rng,
    updates: UpdateKind,
    shared: Vec<OpenKey>,
    own: BTreeMap<Worker, OpenKey>,
    pool: KeyPool,
    written: u64,
    /// The value last seen of each open key, and of some that are closed.
    seen: BTreeMap<String, Value>,
}

impl RegisterGenerator {
    /// Sets the kinds of updates that it generates.
    pub(crate) fn changed_by(self, updates: UpdateKind) -> RegisterGenerator {
        RegisterGenerator { updates, ..self }
    }

    fn shared_key(&mut self) -> String {
        let slot = self.rng.random_range(0..self.shared.len());
        self.shared[slot].use_once(&self.pool, OPERATIONS_PER_KEY)
    }

    fn key_to_read(&mut self) -> String {
        let drawn = self.rng.random_range(0..10);
        if drawn < READS_OF_ANY {
            return self.rng.random_range(0..self.pool.opened()).to_string();
        }

        match self.own.values().choose(&mut self.rng) {
            Some(open) if drawn < READS_OF_ANY + READS_OF_OWN => open.key.to_string(),
            _ => self.shared_key(),
        }
    }

    fn key_to_update(&mut self, worker: Worker) -> String {
        if self.rng.random_ratio(OWN_UPDATES, 10) {
            let pool = &self.pool;
            return self.own.entry(worker).or_insert_with(|| OpenKey::fresh(pool)).use_once(pool, OPERATIONS_PER_KEY);
        }
        self.shared_key()
    }

    fn new_value(&mut self) -> u64 {
        self.written += 1;
        self.written
    }

    fn old_value(&mut self, key: &str) -> Value {
        let from_last_seen = self.rng.random_ratio(CAS_FROM_LAST_SEEN, 10);
        let last = self.seen.get(key).cloned().unwrap_or(Value::Null);
        if from_last_seen || self.written == 0 { last } else { json!(self.rng.random_range(1..=self.written)) }
    }

    /// Ends the writes of this key.
    fn close(&mut self, key: usize) {
        for open in self.shared.iter_mut().chain(self.own.values_mut()).filter(|open| open.key == key) {
            *open = OpenKey::fresh(&self.pool);
        }
        self.pool.doubt(key);
    }

    /// Ends the writes of the workers' own keys, so that their last values are there to be missed in the end.
    fn close_own_keys(&mut self) {
        let written: Vec<usize> = self.own.values().filter(|open| open.is_used()).map(|open| open.key).collect();
        for key in written {
            self.close(key);
        }
    }

    /// Forgets the values seen of closed keys once they are most of it: no write replaces them any more, and keys are
    /// opened for as long as the run lasts.
    fn forget_closed(&mut self) {
        let open = self.shared.len() + self.own.len();
        if self.seen.len() > 4 * open {
            let open: BTreeSet<String> =
                self.shared.iter().chain(self.own.values()).map(|open| open.key.to_string()).collect();
            self.seen.retain(|key, _| open.contains(key));
        }
    }
}

impl Generator<Invocation> for RegisterGenerator {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        let drawn = self.rng.random_range(0..20);
        if drawn < READS {
            return Next::Op(Invocation::new("read").on(self.key_to_read()));
        }

        let key = self.key_to_update(worker);
        let invocation = if drawn < READS + WRITES || self.updates == UpdateKind::Writes {
            Invocation::new("write").with(self.new_value())
        } else {
            let old = self.old_value(&key);
            Invocation::new("cas").with(json!([old, self.new_value()]))
        };
        Next::Op(invocation.on(key))
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        // A compare-and-set notices that a fault has lost the write before it, but a plain write would hide that.
        if self.updates == UpdateKind::Writes && FaultChange::of(event).is_some() {
            self.close_own_keys();
        }

        let Some(key) = event.key.as_ref().filter(|_| worker.is_some()) else { return };
        let value = match (event.kind, event.f.as_str()) {
            (Kind::Ok, "read" | "write") => event.value.clone(),
            (Kind::Ok, "cas") => event.value.get(1).cloned().unwrap_or(Value::Null),
            (Kind::Info, _) => {
                // The operation may take effect at any later time, so its key gets no further updates.
                if let Ok(key) = key.parse() {
                    self.close(key);
                }
                return;
            }
            _ => return,
        };

        self.seen.insert(key.clone(), value);
        self.forget_closed();
    }
}

/// The liveness phase: the workers of each node read what was written in the whole run. Then each writes a key of its
/// own. Every operation is repeated until it has succeeded.
pub(crate) struct RegisterRecovery {
    pool: KeyPool,
    reads: SharedReads<usize>,
    /// The most keys that are read at one node.
    max_reads: usize,
    written: u64,
    /// The workers whose write has succeeded.
    finished: BTreeSet<Worker>,
}

impl Generator<Invocation> for RegisterRecovery {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if self.finished.contains(&worker) {
            return Next::Done;
        }
        if let Some(key) = self.reads.next(now, worker, || self.pool.keys_by_urgency(self.max_reads)) {
            return Next::Op(Invocation::new("read").on(key.to_string()));
        }

        self.written += 1;
        let own_key = self.pool.opened() + worker.0;
        Next::Op(Invocation::new("write").on(own_key.to_string()).with(self.written))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind == Kind::Ok) else { return };
        match event.f.as_str() {
            "read" => {
                self.reads.finish(now, worker);
            }
            _ => {
                self.finished.insert(worker);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use grudge_checkers::history::{History, Process};

    use super::*;
    use crate::generator::Build;
    use crate::generator::simulate::{Answer, simulate};
    use crate::operation::Outcome;

    /// Creates the phases for two nodes.
    fn phases(seed: u64, workers: usize, keys: usize) -> (RegisterGenerator, RegisterRecovery) {
        super::phases(&Options { seed, workers, nodes: Some(2), ..Options::default() }, keys)
    }

    /// Registers in memory. The outcome of every `lose`-th operation is lost.
    struct RegisterStore {
        registers: BTreeMap<String, Value>,
        calls: u64,
        lose: u64,
    }

    impl RegisterStore {
        fn answer(&mut self, invocation: &Invocation) -> Answer {
            self.calls += 1;
            let register = self.registers.entry(invocation.key.clone().unwrap_or_default()).or_default();
            let outcome = match invocation.f {
                "read" => Outcome::ok(register.clone(), None),
                "cas" if *register != invocation.value[0] => Outcome::fail("mismatch"),
                "cas" => {
                    *register = invocation.value[1].clone();
                    Outcome::ok(invocation.value.clone(), None)
                }
                _ => {
                    *register = invocation.value.clone();
                    Outcome::ok(invocation.value.clone(), None)
                }
            };

            let outcome = if self.calls.is_multiple_of(self.lose) { Outcome::info("timeout") } else { outcome };
            (Duration::from_millis(1 + self.calls % 3), outcome)
        }
    }

    fn run(generator: &mut dyn Generator<Invocation>, workers: usize) -> History {
        run_losing(10, generator, workers)
    }

    fn run_losing(lose: u64, generator: &mut dyn Generator<Invocation>, workers: usize) -> History {
        let mut memory = RegisterStore { registers: BTreeMap::new(), calls: 0, lose };
        simulate(generator, workers, |_, _, invocation| memory.answer(invocation))
    }

    fn count(history: &History, f: &str, kind: Kind) -> usize {
        history.events.iter().filter(|event| event.f == f && event.kind == kind).count()
    }

    #[test]
    fn written_values_are_unique() {
        let history = run(&mut phases(3, 5, 3).0.limit(1000), 5);
        let mut written = BTreeSet::new();
        for event in history.events.iter().filter(|event| event.kind == Kind::Invoke) {
            let value = match event.f.as_str() {
                "write" => &event.value,
                "cas" => &event.value[1],
                _ => continue,
            };
            assert!(written.insert(value.as_u64().expect("a number is written")), "{value} is written twice");
        }

        assert!(written.len() > 400);
    }

    #[test]
    fn a_good_share_of_compare_and_sets_succeeds_and_some_fail() {
        let history = run(&mut phases(3, 5, 3).0.limit(2000), 3);
        let ok = count(&history, "cas", Kind::Ok);
        let fail = count(&history, "cas", Kind::Fail);
        assert!(ok * 2 > fail, "{ok} ok, {fail} fail");
        assert!(fail > 20, "{ok} ok, {fail} fail");
    }

    #[test]
    fn a_system_without_compare_and_set_is_written_to_instead() {
        let history = run(&mut phases(3, 5, 3).0.changed_by(UpdateKind::Writes).limit(500), 3);
        assert_eq!(history.events.iter().filter(|event| event.f == "cas").count(), 0);
        let writes = count(&history, "write", Kind::Ok);
        let reads = count(&history, "read", Kind::Ok);
        assert!(writes > reads, "{writes} writes, {reads} reads");
    }

    #[test]
    fn without_compare_and_set_no_write_hides_what_a_fault_has_lost_of_an_own_key() {
        let mut main = phases(3, 1, 1).0.changed_by(UpdateKind::Writes);
        let written_keys = |main: &mut RegisterGenerator| {
            let keys = (0..50).map(|_| main.key_to_update(Worker(0)));
            keys.collect::<BTreeSet<String>>()
        };
        let crash = Event {
            process: Process::Nemesis,
            kind: Kind::Ok,
            f: "start-kill".to_owned(),
            value: json!({ "fault": 1 }),
            ..Event::empty()
        };

        let before = written_keys(&mut main);
        main.update(Duration::ZERO, None, &crash);
        let after = written_keys(&mut main);

        // Key 0 is the shared one.
        assert_eq!(Vec::from_iter(before.intersection(&after)), ["0"]);
        assert_eq!(main.pool.doubtful(), BTreeSet::from([1]));
    }

    #[test]
    fn one_seed_gives_one_history() {
        assert_eq!(run(&mut phases(8, 4, 2).0.limit(300), 4), run(&mut phases(8, 4, 2).0.limit(300), 4));
        assert_ne!(run(&mut phases(8, 4, 2).0.limit(300), 4), run(&mut phases(9, 4, 2).0.limit(300), 4));
    }

    #[test]
    fn remembered_values_do_not_grow_with_the_run() {
        let mut main = phases(5, 3, 2).0;
        for operation in 0..20_000 {
            let worker = Worker(operation % 3);
            let Next::Op(Invocation { f, key, value }) = main.next(Duration::ZERO, worker) else {
                panic!("registers have no end")
            };
            let event = Event { kind: Kind::Ok, f: f.to_owned(), key, value, ..Event::empty() };

            main.update(Duration::ZERO, Some(worker), &event);
            assert!(main.seen.len() <= 4 * 5, "{} values after {operation} operations", main.seen.len());
        }

        let opened = main.pool.opened();
        assert!(opened > 40, "only {opened} keys were opened");
        let seen = |open: &OpenKey| main.seen.contains_key(&open.key.to_string());
        assert!(main.shared.iter().chain(main.own.values()).any(seen), "open keys are remembered");
    }

    #[test]
    fn keys_are_closed_and_still_read() {
        let history = run_losing(u64::MAX, &mut phases(4, 3, 2).0.limit(6000), 3);
        let mut writes: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        let mut last_read = BTreeMap::new();
        for (position, event) in history.events.iter().enumerate().filter(|(_, event)| event.kind == Kind::Invoke) {
            let key = event.key.clone().expect("every call has a key");
            match event.f.as_str() {
                "read" => {
                    last_read.insert(key, position);
                }
                _ => writes.entry(key).or_default().push(position),
            }
        }

        assert!((15..=35).contains(&writes.len()), "6000 operations at 200 a key open {} keys", writes.len());
        let read_on = writes.iter().filter(|(key, writes)| last_read.get(*key) > writes.last()).count();
        assert!(read_on + 6 >= writes.len(), "{read_on} of {} keys are read after their last write", writes.len());
    }

    #[test]
    fn only_its_worker_writes_an_own_key_and_nobody_a_key_in_doubt() {
        let mut writers: BTreeMap<String, BTreeSet<u64>> = BTreeMap::new();
        let mut doubtful = BTreeSet::new();
        let history = run(&mut phases(4, 3, 1).0.limit(3000), 3);
        let updates = history.events.iter().filter(|event| event.f != "read");
        let mut late = 0;

        for event in updates {
            let key = event.key.clone().expect("every call has a key");
            match (event.kind, event.process) {
                (Kind::Info, _) => {
                    doubtful.insert(key);
                }
                (Kind::Invoke, Process::Client(process)) => {
                    late += usize::from(doubtful.contains(&key));
                    writers.entry(key).or_default().insert(process % 3);
                }
                _ => {}
            }
        }

        assert_eq!(late, 0, "updates of keys in doubt");
        let own = writers.values().filter(|workers| workers.len() == 1).count();
        assert!(own * 2 > writers.len(), "{own} of {} keys have one writer", writers.len());
    }

    #[test]
    fn each_node_reads_the_keys_in_doubt_once_at_the_end_and_each_worker_writes() {
        for (workers, keys, operations) in [(1, 1, 50), (5, 2, 400), (2, 5, 300), (3, 3, 20_000)] {
            let (main, mut liveness) = phases(6, workers, keys);
            run(&mut main.limit(operations), workers);
            let doubtful = liveness.pool.doubtful();
            assert!(!doubtful.is_empty(), "every tenth outcome is lost");

            let history = run(&mut liveness, workers);
            let mut done: BTreeMap<(&str, &str), usize> = BTreeMap::new();
            for event in history.events.iter().filter(|event| event.kind == Kind::Ok) {
                let key = event.key.as_deref().expect("every call has a key");
                *done.entry((event.f.as_str(), key)).or_default() += 1;
            }

            for key in doubtful.iter().take(MAX_FINAL_READS).map(usize::to_string) {
                assert_eq!(done.get(&("read", key.as_str())), Some(&workers.min(2)), "key {key}");
            }

            assert!(count(&history, "read", Kind::Ok) <= workers * 2 * MAX_FINAL_READS);
            assert_eq!(count(&history, "write", Kind::Ok), workers);
        }
    }
}
