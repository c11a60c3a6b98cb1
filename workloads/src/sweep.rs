//! Containers, and nodes with a time to live: clients create them, give them children, take those away again, and look
//! whether the system has swept them.
//!
//! A few nodes are in use at a time. Each has a random pause before its next update, so that sweeps meet it in every
//! state: new, with children, just emptied, and just renewed.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::check::Check;
use crate::client::Program;
use crate::generator::{Build, Generator, Next, Worker};
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

/// The operations of both workloads.
const OPERATIONS: &[Declaration] = &[
    Declaration::writes("create"),
    Declaration::writes("touch"),
    Declaration::writes("add-child"),
    Declaration::writes("remove-child"),
    Declaration::reads("exists"),
];

pub(crate) const CONTAINERS: WorkloadInfo = WorkloadInfo {
    name: "container",
    summary: "fill and empty containers; one must be swept after its last child, and never before",
    like: None,
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| build(setup, None),
};

pub(crate) const TIMES_TO_LIVE: WorkloadInfo = WorkloadInfo {
    name: "ttl",
    summary: "create and renew nodes with a time to live; one must be swept when that is over, and never before",
    like: None,
    declared: OPERATIONS,
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| build(setup, Some(400..1500)),
};

/// The milliseconds between two updates of a node. The system is expected to sweep about twice a second.
const PAUSE_MS: Range<u64> = 0..900;
/// The number of finished nodes that are still looked at.
const REMEMBERED: usize = 32;
/// The time for which the liveness phase waits for sweeps: more than the checker allows for an election, the longest
/// time to live and the sweep together.
const FINAL_WAIT: Duration = Duration::from_secs(11);
const FINAL_PAUSE: Duration = Duration::from_millis(250);

fn build(Setup { options, .. }: &Setup<'_>, ttl_ms: Option<Range<u64>>) -> Behaviour {
    let nodes = Arc::new(Mutex::new(Nodes {
        rng: ChaCha8Rng::seed_from_u64(options.seed),
        ttl_ms,
        most_in_use: options.keys.unwrap_or(8),
        in_use: Vec::new(),
        finished: VecDeque::new(),
        swept: VecDeque::new(),
        created: 0,
    }));

    let wait = FINAL_WAIT.min(options.settling_time());
    let liveness = Recovery { nodes: Arc::clone(&nodes), wait, waiting: None, recovered: BTreeSet::new() };
    Behaviour {
        main: options.timed(MainPhase(nodes).boxed()),
        liveness: liveness.patient(RETRY_PAUSE).boxed(),
        checks: vec![Check::named("sweep")],
    }
}

/// A node that is in use.
struct NodeInUse {
    key: String,
    /// The time of its next update; none while one is pending.
    due: Option<Duration>,
    children: VecDeque<u64>,
    children_added: u64,
}

/// The state that both phases share.
struct Nodes {
    rng: ChaCha8Rng,
    /// The times to live; none for containers.
    ttl_ms: Option<Range<u64>>,
    most_in_use: usize,
    in_use: Vec<NodeInUse>,
    /// The latest nodes that have to be swept, and have not been seen to be.
    finished: VecDeque<String>,
    /// The latest nodes that have been seen to be swept, and must not come back.
    swept: VecDeque<String>,
    created: u64,
}

impl Nodes {
    fn create(&mut self) -> Invocation {
        self.created += 1;
        let ttl = self.ttl_ms.clone().map(|range| self.rng.random_range(range));
        Invocation::new("create").on(self.created.to_string()).with(ttl)
    }

    fn draw(&mut self, now: Duration) -> Invocation {
        if self.in_use.len() < self.most_in_use {
            let create = self.create();
            let key = self.created.to_string();
            self.in_use.push(NodeInUse { key, due: None, children: VecDeque::new(), children_added: 0 });
            return create;
        }

        let at = self.rng.random_range(0..self.in_use.len());
        let node = &mut self.in_use[at];
        if node.due.take_if(|due| *due <= now).is_none() {
            let recent = self.finished.make_contiguous().choose(&mut self.rng).filter(|_| self.rng.random());
            return exists(recent.unwrap_or(&node.key));
        }

        let update = if self.ttl_ms.is_some() && self.rng.random() {
            Invocation::new("touch")
        } else if !node.children.is_empty() && self.rng.random_ratio(3, 4) {
            Invocation::new("remove-child").with(node.children.pop_front())
        } else {
            node.children_added += 1;
            node.children.push_back(node.children_added);
            Invocation::new("add-child").with(node.children_added)
        };
        update.on(node.key.clone())
    }

    /// Handles the completion of an operation.
    fn completed(&mut self, now: Duration, event: &Event) {
        let Some(key) = &event.key else { return };
        if event.f == "exists" {
            let at = self.finished.iter().position(|other| other == key && event.value == Value::Bool(false));
            self.swept.extend(at.and_then(|at| self.finished.remove(at)));
            self.swept.drain(..self.swept.len().saturating_sub(REMEMBERED));
            return;
        }

        let Some(at) = self.in_use.iter().position(|node| node.key == *key) else { return };
        let node = &mut self.in_use[at];
        let is_emptied = event.f == "remove-child" && node.children.is_empty();

        // Half of the emptied nodes get another child, which races with their sweep.
        if event.kind == Kind::Ok && (!is_emptied || self.rng.random()) {
            node.due = Some(now + Duration::from_millis(self.rng.random_range(PAUSE_MS)));
            return;
        }

        self.in_use.swap_remove(at);
        if event.kind == Kind::Ok {
            self.finished.push_back(key.clone());
            self.finished.drain(..self.finished.len().saturating_sub(REMEMBERED));
        }
    }
}

fn exists(key: &str) -> Invocation {
    Invocation::new("exists").on(key)
}

fn lock(nodes: &Mutex<Nodes>) -> MutexGuard<'_, Nodes> {
    nodes.lock().unwrap_or_else(PoisonError::into_inner)
}

struct MainPhase(Arc<Mutex<Nodes>>);

impl Generator<Invocation> for MainPhase {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        Next::Op(lock(&self.0).draw(now))
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if worker.is_some() && event.kind != Kind::Invoke {
            lock(&self.0).completed(now, event);
        }
    }
}

/// The liveness phase: each worker creates a node, and the first one waits until the finished nodes are swept. It
/// then looks once more at those that were.
struct Recovery {
    nodes: Arc<Mutex<Nodes>>,
    wait: Duration,
    /// It begins with the first success.
    waiting: Option<Waiting>,
    recovered: BTreeSet<Worker>,
}

#[derive(Clone, Copy)]
struct Waiting {
    until: Duration,
    next_look: Duration,
}

impl Generator<Invocation> for Recovery {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let mut nodes = lock(&self.nodes);
        if !self.recovered.contains(&worker) {
            return Next::Op(nodes.create());
        }

        let waiting = self.waiting.get_or_insert(Waiting { until: now + self.wait, next_look: now });
        match nodes.finished.front() {
            _ if worker != Worker(0) || now > waiting.until => Next::Done,
            Some(_) if now < waiting.next_look => Next::At(waiting.next_look),
            Some(key) => Next::Op(exists(key)),
            None => nodes.swept.pop_back().map_or(Next::Done, |key| Next::Op(exists(&key))),
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker.filter(|_| event.kind == Kind::Ok) else { return };
        self.recovered.insert(worker);
        lock(&self.nodes).completed(now, event);

        if let Some(waiting) = self.waiting.as_mut().filter(|_| event.value == Value::Bool(true)) {
            waiting.next_look = now + FINAL_PAUSE;
        }
    }
}
