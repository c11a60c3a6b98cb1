//! Copies of a generator on independent keys, as in Jepsen's `independent/concurrent-generator`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use grudge_checkers::history::Event;

use super::generate::{Gen, RunState, Scope};
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

/// The keys on which some workers are, oldest first. A worker that has finished a key does not wait for the others.
struct Group {
    workers: usize,
    copies: VecDeque<KeyCopy>,
}

struct KeyCopy {
    key: String,
    generator: Boxed<Invocation>,
    /// The workers for which it has ended.
    done: BTreeSet<Worker>,
}

impl Group {
    fn new(workers: usize) -> Group {
        Group { workers, copies: VecDeque::new() }
    }

    fn open(&mut self, key: String, template: &Gen, scope: &mut Scope) {
        let generator = template.start(&mut scope.fork(self.workers));
        self.copies.push_back(KeyCopy { key, generator, done: BTreeSet::new() });
    }

    /// Asks the oldest copy that has not ended for the worker; returns none if all have.
    fn next(&mut self, now: Duration, worker: Worker) -> Option<Next<Invocation>> {
        self.copies.retain(|copy| copy.done.len() < self.workers);

        for copy in self.copies.iter_mut().filter(|copy| !copy.done.contains(&worker)) {
            match copy.generator.next(now, worker) {
                Next::Op(operation) => return Some(Next::Op(operation.on(copy.key.clone()))),
                Next::Done => {
                    copy.done.insert(worker);
                }
                later => return Some(later),
            }
        }
        None
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let concerned = self.copies.iter_mut().filter(|copy| worker.is_none() || event.key.as_ref() == Some(&copy.key));
        concerned.for_each(|copy| copy.generator.update(now, worker, event));
    }
}

pub(super) struct EachKey {
    template: Gen,
    scope: Scope,
    groups: Vec<Group>,
    /// The group of each worker that has asked.
    members: BTreeMap<Worker, usize>,
}

impl EachKey {
    pub(super) fn new(template: Gen, open: usize, scope: &mut Scope) -> EachKey {
        let workers = scope.workers;
        let count = open.clamp(1, workers.max(1));
        let size = |group: usize| (0..workers).filter(|place| place * count / workers == group).count();

        let groups = (0..count).map(|group| Group::new(size(group))).collect();
        EachKey { template, scope: scope.fork(workers), groups, members: BTreeMap::new() }
    }
}

impl Generator<Invocation> for EachKey {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        // Workers first ask in their order, and neighbours have different nodes: so a key is used at several nodes.
        let of_newcomer = (self.members.len() * self.groups.len() / self.scope.workers.max(1)) % self.groups.len();
        let group = &mut self.groups[*self.members.entry(worker).or_insert(of_newcomer)];
        if let Some(next) = group.next(now, worker) {
            return next;
        }

        // If even a fresh copy has nothing for the worker, no further one would.
        group.open(self.scope.run.fresh_key(), &self.template, &mut self.scope);
        group.next(now, worker).unwrap_or(Next::Done)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        match worker.map(|worker| self.members.get(&worker)) {
            Some(Some(group)) => self.groups[*group].update(now, worker, event),
            Some(None) => {}
            None => self.groups.iter_mut().for_each(|group| group.update(now, worker, event)),
        }
    }
}

pub(super) struct UsedKeys {
    template: Gen,
    scope: Scope,
    group: Group,
    /// The keys that have had no copy yet. They are chosen when the first worker asks.
    left: Option<BTreeSet<String>>,
}

impl UsedKeys {
    pub(super) fn new(template: Gen, scope: &mut Scope) -> UsedKeys {
        UsedKeys { template, scope: scope.fork(scope.workers), group: Group::new(scope.workers), left: None }
    }
}

impl Generator<Invocation> for UsedKeys {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let left = self.left.get_or_insert_with(|| self.scope.run.used_keys().clone());
        loop {
            if let Some(next) = self.group.next(now, worker) {
                return next;
            }

            let Some(key) = left.pop_first() else { return Next::Done };
            self.group.open(key, &self.template, &mut self.scope);
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.group.update(now, worker, event);
    }
}

/// Notes the keys of a generator's operations.
pub(super) struct NotingKeys {
    inner: Boxed<Invocation>,
    run: Arc<RunState>,
}

impl NotingKeys {
    pub(super) fn new(inner: Boxed<Invocation>, scope: &Scope) -> NotingKeys {
        NotingKeys { inner, run: Arc::clone(&scope.run) }
    }
}

impl Generator<Invocation> for NotingKeys {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let next = self.inner.next(now, worker);
        if let Next::Op(Invocation { key: Some(key), .. }) = &next {
            self.run.used_keys().insert(key.clone());
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);
    }
}
