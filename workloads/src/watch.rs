//! Watches: half of the workers write a few keys, and the others follow their changes, so that a watch outlives the
//! timeouts of writes. Now and then a writer compacts the history, and a watcher begins anew at another revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use crate::check::Check;
use crate::client::Program;
use crate::client::watch::COMPACTED;
use crate::generator::{Build, Generator, Next, Worker};
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const WATCH: WorkloadInfo = WorkloadInfo {
    name: "watch",
    summary: "write keys and watch them; events must be ordered, unique, reliable, atomic and resumable",
    like: None,
    declared: &[Declaration::writes("write"), Declaration::reads("watch").local(), Declaration::writes("compact")],
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

/// A client of ZooKeeper reads every key in each `watch`.
const MAX_KEYS: usize = 64;

fn build(Setup { options, .. }: &Setup<'_>) -> Behaviour {
    let state = Arc::new(Mutex::new(WatchState {
        rng: ChaCha8Rng::seed_from_u64(options.seed),
        keys: options.keys.unwrap_or(6).min(MAX_KEYS) as u64,
        watchers: options.workers / 2,
        writes: 0,
        latest: 1,
        compacted: (!options.no_compaction).then_some(1),
        positions: BTreeMap::new(),
        silent: BTreeSet::new(),
    }));

    let last = WatchGenerator { state: Arc::clone(&state), goals: Some(BTreeMap::new()) };
    let main = options.timed(WatchGenerator { state, goals: None }.boxed());
    Behaviour { main, liveness: last.patient(RETRY_PAUSE).boxed(), checks: vec![Check::named("watch")] }
}

/// The state that both phases share.
struct WatchState {
    rng: ChaCha8Rng,
    keys: u64,
    watchers: usize,
    writes: u64,
    /// The highest revision that was acknowledged.
    latest: i64,
    /// The highest revision that may be compacted; none if clients do not compact.
    compacted: Option<i64>,
    /// The next revision that each worker wants.
    positions: BTreeMap<Worker, i64>,
    /// The workers whose last `watch` got nothing, although a write was acknowledged that it should get.
    silent: BTreeSet<Worker>,
}

impl WatchState {
    fn write(&mut self) -> Invocation {
        self.writes += 1;
        let first = self.rng.random_range(0..self.keys);
        let count = self.rng.random_range(1..=self.keys.min(3));
        let change = |key| json!([key % self.keys, self.rng.random_ratio(4, 5).then_some(self.writes)]);
        Invocation::new("write").with((first..first + count).map(change).collect::<Value>())
    }

    fn watch(&mut self, worker: Worker) -> Invocation {
        let from = *self.positions.entry(worker).or_insert(self.latest);
        Invocation::new("watch")
            .with(json!({ "from": from, "keys": self.keys, "progress": self.rng.random_ratio(1, 8) }))
    }

    fn draw(&mut self, worker: Worker) -> Invocation {
        if worker.0 < self.watchers {
            // In 3 of 120 draws a watcher starts anew: at the edge of the compaction, behind it, or ahead of a node
            // that lags.
            let edge = self.compacted.unwrap_or(self.latest);
            let starts = [edge, (edge - 5).max(1), self.latest + 1];
            let start = starts.get(self.rng.random_range(0..120));

            // A new watch would hide that the old one has fallen silent for good.
            self.positions.extend(start.filter(|_| !self.silent.contains(&worker)).map(|start| (worker, *start)));
            return self.watch(worker);
        }

        match self.compacted.filter(|compacted| *compacted < self.latest && self.rng.random_ratio(1, 150)) {
            Some(compacted) => {
                let revision = self.rng.random_range(compacted + 1..=self.latest);
                self.compacted = Some(revision);
                Invocation::new("compact").with(revision)
            }
            None => self.write(),
        }
    }
}

struct WatchGenerator {
    state: Arc<Mutex<WatchState>>,
    /// In the last phase each worker writes once, and watches until it has seen that revision.
    goals: Option<BTreeMap<Worker, i64>>,
}

fn lock(state: &Mutex<WatchState>) -> MutexGuard<'_, WatchState> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Generator<Invocation> for WatchGenerator {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        let mut state = lock(&self.state);
        match self.goals.as_ref().map(|goals| goals.get(&worker)) {
            None => Next::Op(state.draw(worker)),
            Some(None) => Next::Op(state.write()),
            Some(goal) if state.positions.get(&worker) > goal => Next::Done,
            Some(_) => Next::Op(state.watch(worker)),
        }
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker else { return };
        let state = &mut *lock(&self.state);

        let revision = event.version.filter(|revision| event.kind == Kind::Ok && *revision < i64::MAX);
        match (event.f.as_str(), revision, event.error.as_deref()) {
            ("write", Some(revision), _) => {
                state.latest = state.latest.max(revision);
                self.goals.iter_mut().for_each(|goals| goals.extend([(worker, revision)]));
            }
            ("watch", Some(revision), _) => {
                let wanted = state.positions.insert(worker, revision + 1);
                match wanted == Some(revision + 1) && revision < state.latest {
                    true => state.silent.insert(worker),
                    false => state.silent.remove(&worker),
                };
            }
            // A watcher that is behind the compaction starts again at its edge. If the system has compacted further by
            // itself, only the latest revision is left.
            ("watch", _, Some(COMPACTED)) => {
                let edge = state.compacted.filter(|edge| state.positions.get(&worker) != Some(edge));
                state.positions.insert(worker, edge.unwrap_or(state.latest));
            }
            ("compact", _, Some("unsupported")) => state.compacted = None,
            _ => {}
        }
    }
}
