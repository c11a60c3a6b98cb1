//! Gives the operations of a workload other names, and all errors of its clients other words.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers::history::{Effect, Event};
use grudge_workloads::client::{Client, Connect, Role, Target};
use grudge_workloads::generator::{Boxed, Generator, Next, Worker};
use grudge_workloads::operation::{Declaration, Declarations, Invocation, Outcome};
use grudge_workloads::workload::Workload;
use rand::SeedableRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

/// The operations of the store.
const OPERATIONS: [&str; 8] = ["read", "read-local", "write", "cas", "add", "txn", "enqueue", "dequeue"];
/// Names that have a meaning in other workloads.
const NAMES: [&str; 10] = ["read", "write", "check", "work", "assign", "watch", "cached", "crash", "acquire", "get"];
/// Words that suggest a kind of error.
const ERRORS: [&str; 6] = ["timeout", "deadline exceeded", "not the leader", "http-503", "taken", "connection-refused"];

#[derive(Clone, Debug)]
pub(super) struct Disguise {
    /// The new name of each operation.
    names: BTreeMap<&'static str, &'static str>,
    error: &'static str,
}

impl Disguise {
    pub(super) fn draw(seed: u64) -> Disguise {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut names = NAMES;
        names.shuffle(&mut rng);

        let error = ERRORS.choose(&mut rng).expect("there are some");
        Disguise { names: OPERATIONS.into_iter().zip(names).collect(), error }
    }

    /// Returns the workload under the new names. It loses its checks, whose models know only the old ones.
    pub(super) fn of_workload(&self, workload: Workload) -> Workload {
        let wrap = |inner| -> Boxed<Invocation> { Box::new(Disguised { inner, disguise: self.clone() }) };
        let declarations = self.names.iter().map(|(old, new)| redeclared(&workload.declarations, old, new)).collect();
        let connect = Arc::new(Disguised { inner: workload.connect, disguise: self.clone() });

        Workload {
            main: wrap(workload.main),
            liveness: wrap(workload.liveness),
            connect,
            declarations,
            checks: Vec::new(),
            ..workload
        }
    }

    fn old_name(&self, new: &str) -> Option<&'static str> {
        self.names.iter().find(|(_, name)| **name == new).map(|(old, _)| *old)
    }
}

fn redeclared(declarations: &Declarations, old: &str, new: &'static str) -> Declaration {
    match declarations.effect(old) {
        Some(Effect::Reads) => Declaration::reads(new),
        Some(Effect::Writes) => Declaration::writes(new),
        Some(Effect::Both) => Declaration::reads_and_writes(new),
        None => Declaration::touches_no_data(new),
    }
}

/// A generator or a client that knows only the old names.
struct Disguised<T> {
    inner: T,
    disguise: Disguise,
}

impl Generator<Invocation> for Disguised<Boxed<Invocation>> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        match self.inner.next(now, worker) {
            Next::Op(call) => Next::Op(Invocation { f: self.disguise.names[call.f], ..call }),
            next => next,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let f = self.disguise.old_name(&event.f).unwrap_or(&event.f).to_owned();
        self.inner.update(now, worker, &Event { f, ..event.clone() });
    }
}

#[async_trait]
impl Connect for Disguised<Arc<dyn Connect>> {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        Ok(Box::new(Disguised { inner: self.inner.connect(target).await?, disguise: self.disguise.clone() }))
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        self.inner.role(target).await
    }
}

#[async_trait]
impl Client for Disguised<Box<dyn Client>> {
    async fn invoke(&mut self, call: &Invocation) -> Outcome {
        let f = self.disguise.old_name(call.f).expect("the generator has renamed it");
        match self.inner.invoke(&Invocation { f, ..call.clone() }).await {
            Outcome::Fail { .. } => Outcome::fail(self.disguise.error),
            Outcome::Info { .. } => Outcome::info(self.disguise.error),
            success @ Outcome::Ok { .. } => success,
        }
    }

    fn alive(&self) -> bool {
        self.inner.alive()
    }

    async fn close(&mut self) {
        self.inner.close().await;
    }
}
