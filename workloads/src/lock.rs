//! Locks: acquire, prove or work a few times, release, and again.
//!
//! A lock that rests on leases cannot exclude a holder that was paused or cut off. What is judged of holders that prove
//! is the fenced promise; strict exclusion, as the clients saw it, is a finding beside it. Holders that trust their
//! lock and only work need strict exclusion, and have no right to it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use grudge_checkers::checker::Checker;
use grudge_checkers::gate::Scope;
use grudge_checkers::history::{Event, Kind, Outcome};
use grudge_checkers::holders;
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::{Meaning, Model, Mutex as MutexModel, MutexOp, Named, Retold};
use grudge_checkers::online::Watch;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Boxed, Build, Generator, Length, Next, PerWorker, Worker};
use crate::keys::KeyPool;
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, Setup, WorkloadInfo};

pub(crate) const LOCK: WorkloadInfo = WorkloadInfo {
    name: "lock",
    summary: "acquire and release locks, and write with their fencing tokens; no write with an old token may succeed",
    like: None,
    declared: &[
        Declaration::reads_and_writes("acquire"),
        Declaration::reads_and_writes("prove"),
        Declaration::writes("release"),
    ],
    takes_locks: true,
    program: Program::PerProtocol,
    build: |setup| {
        let (main, liveness) = build(setup, FencingMode::Fenced);
        let fenced = Check::linearizable_as(Named::FencedMutex, Limits::default()).watched_by(Watch::fenced_mutexes());
        Behaviour { main, liveness, checks: vec![fenced, overlaps()] }
    },
};

pub(crate) const UNFENCED: WorkloadInfo = WorkloadInfo {
    name: "lock-unfenced",
    summary: "acquire and release locks without fencing; checked for mutual exclusion, which a lease-based lock cannot guarantee",
    like: None,
    declared: &[
        Declaration::reads_and_writes("acquire"),
        Declaration::reads("work").local(),
        Declaration::writes("release"),
    ],
    takes_locks: true,
    program: Program::PerProtocol,
    build: |setup| {
        let (main, liveness) = build(setup, FencingMode::Blind);
        let strict = Check::of_linearizability(
            STRICT.name,
            Scope::Checker(Checker::Holders),
            STRICT.begin_mutex(&Limits::default()),
        );
        Behaviour { main, liveness, checks: vec![strict, overlaps()] }
    },
};

fn build(setup: &Setup<'_>, mode: FencingMode) -> (Boxed<Invocation>, Boxed<Invocation>) {
    let options = setup.options;
    // Fewer locks than workers, so that they compete; not too few, or workers would mostly wait.
    let keys = options.keys.unwrap_or_else(|| (options.workers / 2).max(1));
    let (main, liveness) = phases(options.seed, options.workers, keys, options.length(), mode);
    let liveness = LockRecovery { time: options.settling_time(), ..liveness };
    (options.paced(main), liveness.boxed())
}

/// Reports times in which two clients believed to hold the same lock, and their consequences.
fn overlaps() -> Check {
    Check::variant("holders", Checker::Holders, |history| holders::diagnose(history, Duration::MAX)).informational()
}

/// A mutex as its clients see it. A holder that learns from a proof, in its critical section or from a release that it
/// has lost the lock, or that dies, may count as having released it then. What remains is two clients that both believe
/// to hold the lock.
const STRICT: Retold<MutexModel> = Retold {
    name: "mutex",
    model: MutexModel,
    read: |model, operation, data| match (operation.f(), operation.outcome()) {
        ("prove" | "work", Outcome::Ok) => Ok(Meaning::Never),
        ("prove" | "work", Outcome::Fail | Outcome::Info) | ("release", Outcome::Fail) => {
            Ok(Meaning::May(MutexOp::Release))
        }
        _ => model.read(operation, data),
    },
};

/// A holder proves or works at most so often before it releases.
const MAX_PROOFS: u32 = 5;

/// The longest pause of a worker that was refused or has released: the others shall have their chance, and a lock
/// that is taken is not asked for in a busy loop.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// In the liveness phase, a worker acquires at most so many locks, and all together about so many: with many workers or
/// locks, each acquiring each would take longer than a healthy cluster is given.
const MAX_TURNS_PER_WORKER: usize = 50;
const MAX_TOTAL_TURNS: usize = 500;

/// Creates the main and the liveness phase of so many workers. After `time`, counted from a worker's first request,
/// owners release their locks, and the phase ends. Locks that are still held when the main phase is cut off are
/// released first in the liveness phase: no lock is left behind.
fn phases(
    seed: u64,
    workers: usize,
    keys: usize,
    time: impl Into<Length>,
    mode: FencingMode,
) -> (Boxed<Invocation>, LockRecovery) {
    let held = LockOwners::default();
    let pool = KeyPool::of(keys);
    let time = time.into();
    let recovery = LockRecovery {
        workers,
        held: held.clone(),
        pool: pool.clone(),
        open: BTreeMap::new(),
        taken: BTreeSet::new(),
        time: Duration::MAX,
        deadline: None,
        unproven: BTreeSet::new(),
    };
    let for_worker = move |worker: Worker| {
        // Each worker draws from a stream of its own, so that one worker's luck does not change another's.
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(worker.0 as u64);

        let held = held.clone();
        let pool = pool.clone();
        LockGenerator {
            worker,
            rng,
            keys,
            mode,
            time: time.clone(),
            start: None,
            resume_at: Duration::ZERO,
            state: LockState::Free,
            held,
            pool,
        }
        .boxed()
    };
    (PerWorker::new(for_worker).boxed(), recovery)
}

/// Owners of locks at the end of the main phase.
#[derive(Clone, Default)]
struct LockOwners(Arc<Mutex<BTreeMap<Worker, LockState>>>);

impl LockOwners {
    fn note(&self, worker: Worker, state: &LockState) {
        let mut claims = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match state {
            LockState::Free => {
                claims.remove(&worker);
            }
            LockState::Holding { .. } => {
                claims.insert(worker, state.clone());
            }
        }
    }

    fn take(&self, worker: Worker) -> LockState {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&worker).unwrap_or(LockState::Free)
    }
}

/// Use that an owner makes of its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FencingMode {
    /// It proves to the system that it still holds.
    Fenced,
    /// Works in a critical section without fencing.
    Blind,
}

impl FencingMode {
    fn f(self) -> &'static str {
        match self {
            FencingMode::Fenced => "prove",
            FencingMode::Blind => "work",
        }
    }
}

struct LockGenerator {
    worker: Worker,
    rng: ChaCha8Rng,
    keys: usize,
    mode: FencingMode,
    time: Length,
    start: Option<Duration>,
    resume_at: Duration,
    state: LockState,
    held: LockOwners,
    pool: KeyPool,
}

/// A worker's own view of its lock.
#[derive(Clone, Debug, PartialEq, Eq)]
enum LockState {
    Free,
    Holding { key: String, token: i64, proofs: u32 },
}

impl Generator<Invocation> for LockGenerator {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        let end = *self.start.get_or_insert(now) + self.time.get();
        match &mut self.state {
            LockState::Free if now >= end => Next::Done,
            LockState::Free if now < self.resume_at => Next::At(self.resume_at.min(end)),
            LockState::Free => {
                let key = self.rng.random_range(0..self.keys);
                Next::Op(Invocation::new("acquire").on(key.to_string()))
            }
            LockState::Holding { key, token, proofs } if *proofs > 0 && now < end => {
                *proofs -= 1;
                Next::Op(Invocation::new(self.mode.f()).on(key.as_str()).with(*token))
            }
            LockState::Holding { key, token, .. } => Next::Op(Invocation::new("release").on(key.as_str()).with(*token)),
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if worker != Some(self.worker) || event.kind == Kind::Invoke {
            return;
        }

        if let (Kind::Info, Some(Ok(key))) = (event.kind, event.key.as_ref().map(|key| key.parse())) {
            self.pool.doubt(key);
        }

        self.state = match (event.kind, event.f.as_str(), event.value.as_i64(), &event.key) {
            (Kind::Ok, "acquire", Some(token), Some(key)) => {
                LockState::Holding { key: key.clone(), token, proofs: self.rng.random_range(1..=MAX_PROOFS) }
            }
            (Kind::Ok, "prove" | "work", ..) => return,
            // Released, refused, lost or unknown: in each case the worker has no claim any more.
            _ => LockState::Free,
        };

        self.held.note(self.worker, &self.state);
        if self.state == LockState::Free {
            self.resume_at = now + MAX_PAUSE.mul_f64(self.rng.random_range(0.0..1.0));
        }
    }
}

/// The liveness phase: each worker acquires and releases each lock once, as far as there is time for it. Each one,
/// since a lock may be stuck as seen from a single node only. Locks with an unknown owner come first.
pub(crate) struct LockRecovery {
    workers: usize,
    held: LockOwners,
    pool: KeyPool,
    open: BTreeMap<Worker, LockTurns>,
    /// Locks that a worker asks for or holds: the others wait for their turn.
    taken: BTreeSet<String>,
    /// The time from the first release until the deadline.
    time: Duration,
    /// The time after which a worker that has had a lock takes only those on which an attempt has failed.
    deadline: Option<Duration>,
    /// The locks whose last attempt has failed.
    unproven: BTreeSet<String>,
}

struct LockTurns {
    /// The locks left to acquire, in an order that differs from worker to worker.
    keys: VecDeque<usize>,
    has_released: bool,
    resume_at: Duration,
    state: LockState,
}

impl LockRecovery {
    /// Returns the pause between two attempts: many workers together ask no more often than a few.
    fn pause(&self) -> Duration {
        MAX_PAUSE / 2 * u32::try_from(self.workers / 20).unwrap_or(u32::MAX).max(1)
    }

    /// Plans the first round of a worker.
    fn round(&self, worker: Worker) -> LockTurns {
        let all: Vec<usize> = self.pool.keys_to_read(MAX_TURNS_PER_WORKER).into_iter().collect();
        let share = (MAX_TOTAL_TURNS / self.workers).clamp(1, all.len());
        // If every worker takes every lock, they start at different ones.
        let first = worker.0 * share.min(all.len() - 1);
        let keys = (first..first + share).map(|at| all[at % all.len()]).collect();
        LockTurns { keys, has_released: false, resume_at: Duration::ZERO, state: self.held.take(worker) }
    }
}

impl Generator<Invocation> for LockRecovery {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if !self.open.contains_key(&worker) {
            self.open.insert(worker, self.round(worker));
        }

        let round = self.open.get_mut(&worker).expect("it was just planned");
        if round.has_released && self.deadline.is_some_and(|deadline| now >= deadline) {
            round.keys.retain(|key| self.unproven.contains(&key.to_string()));
        }

        match &round.state {
            LockState::Holding { key, token, .. } => Next::Op(Invocation::new("release").on(key.as_str()).with(*token)),
            LockState::Free if round.keys.is_empty() => Next::Done,
            LockState::Free if now < round.resume_at => Next::At(round.resume_at),
            LockState::Free => {
                let free = round.keys.iter().map(usize::to_string).find(|key| !self.taken.contains(key));
                free.map_or(Next::Wait, |key| Next::Op(Invocation::new("acquire").on(key)))
            }
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let pause = self.pause();
        let Some(round) = worker.and_then(|worker| self.open.get_mut(&worker)) else { return };

        // A lock counts as taken from the invocation on, so that workers do not compete for it.
        if let Some(key) = &event.key {
            match (event.kind, event.f.as_str()) {
                (Kind::Invoke, _) | (Kind::Ok, "acquire") => {
                    self.taken.insert(key.clone());
                }
                _ => {
                    self.taken.remove(key);
                }
            }
        }

        round.state = match (event.kind, event.f.as_str(), event.value.as_i64(), &event.key) {
            (Kind::Invoke, ..) => return,
            (Kind::Ok, "acquire", Some(token), Some(key)) => LockState::Holding { key: key.clone(), token, proofs: 0 },
            (Kind::Ok, "release", _, Some(key)) => {
                round.keys.retain(|open| open.to_string() != *key);
                round.has_released = true;
                self.unproven.remove(key);
                self.deadline.get_or_insert(now.saturating_add(self.time));
                LockState::Free
            }
            _ => {
                self.unproven.extend(event.key.clone());

                // Another lock may be free meanwhile.
                round.keys.rotate_left(usize::from(!round.keys.is_empty()));
                round.resume_at = now + pause;
                LockState::Free
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::History;
    use serde_json::Value;

    use super::*;
    use crate::generator::simulate::{Answer, simulate};
    use crate::operation::Outcome;

    const MS: Duration = Duration::from_millis(1);

    /// Locks in memory. Every `lose`-th call loses its outcome, and the lock with it.
    struct LockStore {
        holders: BTreeMap<String, i64>,
        tokens: i64,
        calls: u64,
        lose: u64,
    }

    impl LockStore {
        fn new(lose: u64) -> Self {
            LockStore { holders: BTreeMap::new(), tokens: 0, calls: 0, lose }
        }

        fn answer(&mut self, invocation: &Invocation) -> Answer {
            self.calls += 1;
            let key = invocation.key.clone().expect("every call has a key");
            if self.calls.is_multiple_of(self.lose) {
                self.holders.remove(&key);
                return (5 * MS, Outcome::info("timeout"));
            }

            let outcome = match (invocation.f, self.holders.get(&key)) {
                ("acquire", Some(_)) => Outcome::fail("taken"),
                ("acquire", None) => {
                    self.tokens += 1;
                    self.holders.insert(key, self.tokens);
                    Outcome::ok(self.tokens, Some(self.tokens))
                }
                (_, holder) if holder.copied() != invocation.value.as_i64() => Outcome::fail("lost"),
                ("prove" | "work", _) => Outcome::ok(invocation.value.clone(), None),
                ("release", _) => {
                    self.holders.remove(&key);
                    Outcome::ok(invocation.value.clone(), None)
                }
                (f, _) => panic!("no locker calls {f}"),
            };
            (MS, outcome)
        }
    }

    fn run(generator: &mut dyn Generator<Invocation>, workers: usize, memory: &mut LockStore) -> History {
        simulate(generator, workers, |_, _, invocation| memory.answer(invocation))
    }

    fn completed(history: &History) -> impl Iterator<Item = &Event> + Clone {
        history.events.iter().filter(|event| event.kind != Kind::Invoke)
    }

    #[test]
    fn a_holder_proves_and_releases_with_its_own_token() {
        let history = run(&mut phases(1, 1, 1, 2000 * MS, FencingMode::Fenced).0, 1, &mut LockStore::new(u64::MAX));
        let mut token = Value::Null;
        let mut proofs = 0;
        for event in completed(&history) {
            assert_eq!(event.kind, Kind::Ok, "nobody disturbs one worker: {event:?}");
            match event.f.as_str() {
                "acquire" => (token, proofs) = (event.value.clone(), 0),
                "prove" => proofs += 1,
                _ => assert!((1..=MAX_PROOFS).contains(&proofs), "{proofs} proofs before the release"),
            }

            assert_eq!(event.value, token);
        }

        assert!(history.events.len() > 50);
    }

    #[test]
    fn a_holder_that_trusts_its_lock_works_and_never_proves() {
        let mut memory = LockStore::new(u64::MAX);
        let history = run(&mut phases(1, 3, 2, 2000 * MS, FencingMode::Blind).0, 3, &mut memory);
        let works = completed(&history).filter(|event| event.f == "work" && event.kind == Kind::Ok).count();
        assert!(works > 50 && history.events.iter().all(|event| event.f != "prove"), "{works} times");
        assert_eq!(memory.holders, BTreeMap::new());
    }

    #[test]
    fn nobody_holds_at_the_end_of_the_main_phase() {
        for seed in 0..20 {
            let mut memory = LockStore::new(u64::MAX);
            run(&mut phases(seed, 4, 2, 300 * MS, FencingMode::Fenced).0, 4, &mut memory);
            assert_eq!(memory.holders, BTreeMap::new(), "seed {seed}");
        }
    }

    #[test]
    fn after_a_loss_a_worker_starts_over() {
        let history = run(&mut phases(5, 4, 2, 3000 * MS, FencingMode::Fenced).0, 4, &mut LockStore::new(7));
        let lost =
            completed(&history).filter(|event| event.kind == Kind::Info || event.error.as_deref() == Some("lost"));
        assert!(lost.count() > 10);
        let acquired = completed(&history).filter(|event| event.f == "acquire" && event.kind == Kind::Ok).count();
        assert!(acquired > 40, "{acquired} acquisitions");
    }

    #[test]
    fn every_worker_gets_its_turn() {
        let mut turns = BTreeMap::new();
        let mut memory = LockStore::new(u64::MAX);
        let (mut generator, _) = phases(2, 5, 2, 5000 * MS, FencingMode::Fenced);
        simulate(&mut *generator, 5, |_, worker, invocation| {
            let answer = memory.answer(invocation);
            if invocation.f == "acquire" && matches!(answer.1, Outcome::Ok { .. }) {
                *turns.entry(worker).or_insert(0) += 1;
            }
            answer
        });

        assert_eq!(turns.len(), 5);
        assert!(turns.values().all(|turns| *turns > 20), "{turns:?}");
    }

    #[test]
    fn held_locks_are_released_after_a_cut() {
        let mut memory = LockStore::new(u64::MAX);
        let (main, mut last) = phases(1, 4, 2, 2000 * MS, FencingMode::Fenced);
        let mut main = main.limit(7);
        run(&mut main, 4, &mut memory);
        assert!(!memory.holders.is_empty(), "somebody holds");

        run(&mut last, 4, &mut memory);
        assert_eq!(memory.holders, BTreeMap::new());
    }

    #[test]
    fn many_workers_and_many_locks_leave_the_liveness_phase_short() {
        for (workers, keys) in [(300, 1), (300, 1000), (1, 1000), (6, 1000)] {
            let mut acquired = BTreeSet::new();
            let (_, mut last) = phases(1, workers, keys, MS, FencingMode::Fenced);
            let mut memory = LockStore::new(u64::MAX);
            let history = simulate(&mut last, workers, |_, worker, invocation| {
                acquired.insert(worker);
                memory.answer(invocation)
            });

            let end = history.events.last().map_or(0, |event| event.time / 1_000_000);
            assert!(end < 10_000 && acquired.len() == workers, "{workers} workers, {keys} locks: {end} ms");
        }
    }

    #[test]
    fn in_the_liveness_phase_every_worker_has_every_lock() {
        for (workers, keys, lose) in [(1, 1, u64::MAX), (5, 2, 9), (2, 5, 4), (3, 3, 5)] {
            let mut memory = LockStore::new(lose);
            let mut released = BTreeSet::new();
            let (_, mut last) = phases(1, workers, keys, MS, FencingMode::Fenced);
            simulate(&mut last, workers, |_, worker, invocation| {
                let answer = memory.answer(invocation);
                if invocation.f == "release" && matches!(answer.1, Outcome::Ok { .. }) {
                    released.insert((worker, invocation.key.clone()));
                }
                answer
            });
            assert_eq!(released.len(), workers * keys, "{workers} workers, {keys} keys");
        }
    }
}
