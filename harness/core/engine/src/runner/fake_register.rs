//! A fake system in memory: one register, and clients that return wrong values, hang or cannot connect. It replaces the
//! cluster in tests of the runner.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::Register;
use grudge_checkers::online::{Reads, Watch};
use grudge_linux::mutex;
use grudge_testbed::cluster::Crash;
use grudge_testbed::fault::{Evidence, Fault, FaultError, InjectedFault, NamedLink, Receipt};
use grudge_testbed::nemesis::Backend;
use grudge_workloads::check::Check;
use grudge_workloads::client::{Client, Connect, Role, Target};
use grudge_workloads::generator::{Build, Generator, Next, Overtime, Worker};
use grudge_workloads::operation::{Invocation, Outcome};
use grudge_workloads::workload::Workload;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// The behaviour of the register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegisterBehaviour {
    /// Linearizable.
    Correct,
    /// Every third read returns the previous value.
    Stale,
    /// Every third read returns nothing.
    Empty,
    /// The second operation never returns, and from then on reads return nothing.
    EmptyAndStuck,
    /// The second node can never be reached.
    Unreachable,
    /// Every fifth operation takes effect and ends in a timeout.
    Forgetful,
    /// No operation returns.
    Hanging,
    /// Nodes do not recover from a fault.
    Broken,
}

#[derive(Debug, Default)]
struct RegisterState {
    calls: u64,
    value: Value,
    before: Value,
    hurt: BTreeSet<&'static str>,
    clients: u64,
    /// Number of operations, including those that never return.
    came: u64,
}

/// A fake cluster with one register.
#[derive(Clone)]
pub(crate) struct FakeRegister {
    behaviour: RegisterBehaviour,
    state: Arc<Mutex<RegisterState>>,
}

impl FakeRegister {
    pub(crate) fn new(behaviour: RegisterBehaviour) -> FakeRegister {
        FakeRegister { behaviour, state: Arc::default() }
    }

    /// Number of clients that were ever created.
    pub(super) fn clients(&self) -> u64 {
        self.lock().clients
    }

    /// Counts an operation, and returns true for the second.
    fn is_second(&self) -> bool {
        let mut state = self.lock();
        state.came += 1;
        state.came == 2
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, RegisterState> {
        mutex::lock(&self.state)
    }

    /// A workload of unique writes, and reads.
    pub(crate) fn workload(&self, time: Duration) -> Workload {
        Workload {
            program: grudge_workloads::client::Program::PerProtocol,
            name: "memory",
            planner: None,
            declarations: grudge_workloads::registry::declarations("register"),
            connect: Arc::new(self.clone()),
            main: WriteAndRead { next: 0 }.time_limit(time).boxed(),
            overtime: Overtime::default(),
            liveness: Box::new(UntilOk { done: BTreeSet::new() }),
            checks: vec![
                Check::linearizable(Register::default(), Limits::default()).watched_by(Watch::registers(Reads::Judged)),
            ],
        }
    }
}

struct OneClient {
    register: FakeRegister,
}

#[async_trait]
impl Client for OneClient {
    async fn invoke(&mut self, invocation: &Invocation) -> Outcome {
        if self.register.behaviour == RegisterBehaviour::Hanging {
            std::future::pending::<()>().await;
        }

        tokio::time::sleep(Duration::from_millis(1)).await;
        if self.register.is_second() && self.register.behaviour == RegisterBehaviour::EmptyAndStuck {
            std::future::pending::<()>().await;
        }

        let mut state = self.register.lock();
        if self.register.behaviour == RegisterBehaviour::Broken && !state.hurt.is_empty() {
            return Outcome::fail("no-quorum");
        }

        state.calls += 1;
        let calls = state.calls;
        let outcome = if invocation.f == "write" {
            state.before = std::mem::replace(&mut state.value, invocation.value.clone());
            Outcome::ok(invocation.value.clone(), None)
        } else if self.register.behaviour == RegisterBehaviour::Stale && calls.is_multiple_of(3) {
            Outcome::ok(state.before.clone(), None)
        } else if self.register.behaviour == RegisterBehaviour::Empty && calls.is_multiple_of(3)
            || self.register.behaviour == RegisterBehaviour::EmptyAndStuck && state.came >= 2
        {
            Outcome::ok(Value::Null, None)
        } else {
            Outcome::ok(state.value.clone(), None)
        };

        if self.register.behaviour == RegisterBehaviour::Forgetful && calls.is_multiple_of(5) {
            return Outcome::info("timeout");
        }
        outcome
    }

    fn alive(&self) -> bool {
        true
    }

    async fn close(&mut self) {}
}

#[async_trait]
impl Connect for FakeRegister {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        if self.behaviour == RegisterBehaviour::Unreachable && target.node == "n2" {
            return Err("refused".to_owned());
        }
        self.lock().clients += 1;
        Ok(Box::new(OneClient { register: self.clone() }))
    }

    async fn role(&self, _: &Target) -> Result<Role, String> {
        Ok(Role::Leader)
    }
}

#[async_trait]
impl Backend for FakeRegister {
    async fn start(&self, fault: &Fault, _: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        self.lock().hurt.insert(fault.kind().name());
        let receipt = receipt();
        Ok(InjectedFault { id: 1, fault: fault.clone(), receipt })
    }

    async fn stop(&self, _: InjectedFault) -> Result<Receipt, FaultError> {
        Ok(receipt())
    }

    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        Ok(Vec::new())
    }

    fn crashes(&self) -> Vec<Crash> {
        Vec::new()
    }
}

fn receipt() -> Receipt {
    let evidence = Evidence::Links { silent: vec![NamedLink::new("n1", "n2")], passing: 5 };
    Receipt { nodes: vec!["n1".to_owned()], evidence, took: Duration::from_millis(1) }
}

/// Even workers write unique numbers, odd ones read.
struct WriteAndRead {
    next: i64,
}

impl Generator<Invocation> for WriteAndRead {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        if worker.0 % 2 == 1 {
            return Next::Op(Invocation::new("read"));
        }
        self.next += 1;
        Next::Op(Invocation::new("write").with(json!(self.next)))
    }

    fn update(&mut self, _: Duration, _: Option<Worker>, _: &Event) {}
}

/// Lets each worker read until it has succeeded.
struct UntilOk {
    done: BTreeSet<Worker>,
}

impl Generator<Invocation> for UntilOk {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        if self.done.contains(&worker) { Next::Done } else { Next::Op(Invocation::new("read")) }
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        if let (Some(worker), Kind::Ok) = (worker, event.kind) {
            self.done.insert(worker);
        }
    }
}
