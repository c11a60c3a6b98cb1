//! A correct store in memory whose calls take a given time, for tests of the real workloads under a simulated clock.

mod disguise;
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::mutex;
use grudge_testbed::cluster::Crash;
use grudge_testbed::fault::{Evidence, Fault, FaultError, FaultKind, InjectedFault, NamedLink, Receipt};
use grudge_testbed::nemesis::Backend;
use grudge_workloads::client::{Client, Connect, Role, Target};
use grudge_workloads::operation::{Invocation, Outcome};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

/// The time between two looks of a node for a client that waits.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(50);

/// What stays wrong with the store after its first fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    SecondNodeHangs,
    SecondNodeRefuses,
    OneKeyHangs,
    WritesHang,
    WritesAreRefused,
    AllHangs,
    /// It has lost its sets.
    Forgets,
    /// Each call takes this many seconds.
    SlowedTo(u64),
    /// All calls are refused, with these words. `{}` stands for a number that falls each second.
    RefusesWith(&'static str),
    /// All calls hang, once a hundred have been answered, and without any fault.
    Deadlock,
}

/// The way in which the store serves calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Service {
    AllAtOnce,
    /// All calls at once, but each step of a transaction takes the time of a call.
    StepByStep,
    /// One call after the other, also those that their clients have given up.
    OneCallAtATime,
    /// All calls at once, but a read takes the time of a call for each element of all sets.
    SlowerWithSize,
    /// One call after the other, and each of the first hundred takes only a millisecond.
    FastAtFirst,
    /// Only one client of each node, for as long as that is connected.
    OneConnection,
}

#[derive(Clone)]
struct SlowStore {
    latency: Duration,
    service: Service,
    damage: Option<Damage>,
    start: Instant,
    state: Arc<Mutex<StoreState>>,
}

#[derive(Default)]
struct StoreState {
    fault: Option<FaultKind>,
    was_hit: bool,
    answered: usize,
    /// The nodes at which a client is served.
    connected: BTreeSet<String>,
    busy_until: Option<Instant>,
    registers: BTreeMap<String, Value>,
    lists: BTreeMap<String, Vec<Value>>,
    queue: VecDeque<Value>,
}

/// What becomes of a call.
enum Fate {
    AnsweredAt(Instant),
    Refused,
    Hangs,
}

impl SlowStore {
    fn new(latency: Duration, service: Service, damage: Option<Damage>) -> SlowStore {
        SlowStore { latency, service, damage, start: Instant::now(), state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, StoreState> {
        mutex::lock(&self.state)
    }
}

impl StoreState {
    fn apply(&mut self, call: &Invocation, has_sets: bool) -> Outcome {
        self.answered += 1;

        let key = call.key.clone().unwrap_or_default();
        let value = call.value.clone();
        let result = match call.f {
            "read" | "read-local" if has_sets => json!(self.lists.entry(key).or_default()),
            "read" => self.registers.entry(key).or_default().clone(),
            "cas" if *self.registers.entry(key.clone()).or_default() != value[0] => return Outcome::fail("mismatch"),
            "dequeue" => self.queue.pop_front().unwrap_or_default(),
            "txn" => value.as_array().into_iter().flatten().map(|step| self.apply_step(step)).collect(),
            update => {
                match update {
                    "write" => {
                        self.registers.insert(key, value.clone());
                    }
                    "cas" => {
                        self.registers.insert(key, value[1].clone());
                    }
                    "add" => self.lists.entry(key).or_default().push(value.clone()),
                    _ => self.queue.push_back(value.clone()),
                }
                value
            }
        };
        Outcome::ok(result, None)
    }

    fn apply_step(&mut self, step: &Value) -> Value {
        let list = self.lists.entry(step[1].to_string()).or_default();
        if step[0] == "r" {
            return json!(["r", step[1], list]);
        }

        list.push(step[2].clone());
        step.clone()
    }
}

/// The clients of a workload.
struct SlowClients {
    store: SlowStore,
    has_sets: bool,
}

struct SlowClient {
    store: SlowStore,
    has_sets: bool,
    target: Target,
    /// Set if it has the only connection of its node.
    is_accepted: bool,
}

impl Drop for SlowClient {
    fn drop(&mut self) {
        if self.is_accepted {
            self.store.state().connected.remove(&self.target.node);
        }
    }
}

impl SlowClient {
    /// Waits until its node serves it, and returns false if that takes longer than its timeout.
    async fn is_accepted_in_time(&mut self) -> bool {
        let deadline = Instant::now() + self.target.timeout;
        while self.store.service == Service::OneConnection && !self.is_accepted {
            if Instant::now() >= deadline {
                return false;
            }

            sleep(ACCEPT_INTERVAL).await;
            self.is_accepted = self.store.state().connected.insert(self.target.node.clone());
        }
        true
    }

    fn fate(&self, call: &Invocation) -> Fate {
        let mut state = self.store.state();
        let is_write = !call.f.starts_with("read");
        let is_second_node = self.target.node == "n2";

        match self.store.damage.filter(|_| state.was_hit) {
            _ if state.fault == Some(FaultKind::Kill) => return Fate::Refused,
            _ if self.store.damage == Some(Damage::Deadlock) && state.answered >= 100 => return Fate::Hangs,
            Some(Damage::SecondNodeRefuses) if is_second_node => return Fate::Refused,
            Some(Damage::WritesAreRefused) if is_write => return Fate::Refused,
            Some(Damage::SecondNodeHangs) if is_second_node => return Fate::Hangs,
            Some(Damage::OneKeyHangs) if call.key.as_deref() == Some("0") => return Fate::Hangs,
            Some(Damage::WritesHang) if is_write => return Fate::Hangs,
            Some(Damage::AllHangs) => return Fate::Hangs,
            Some(Damage::RefusesWith(_)) => return Fate::Refused,
            _ => {}
        }

        let queued_until =
            state.busy_until.filter(|_| matches!(self.store.service, Service::OneCallAtATime | Service::FastAtFirst));
        let steps = match self.store.service {
            Service::StepByStep => call.value.as_array().map_or(1, Vec::len),
            Service::SlowerWithSize if !is_write => 1 + state.lists.values().map(Vec::len).sum::<usize>(),
            _ => 1,
        };
        let is_fast = self.store.service == Service::FastAtFirst && state.answered < 100;
        let latency = match self.store.damage {
            Some(Damage::SlowedTo(seconds)) if state.was_hit => Duration::from_secs(seconds),
            _ if is_fast => Duration::from_millis(1),
            _ => self.store.latency,
        };

        let done = queued_until.into_iter().fold(Instant::now(), Instant::max) + latency * steps as u32;
        state.busy_until = Some(done);
        if state.fault.is_some() { Fate::Hangs } else { Fate::AnsweredAt(done) }
    }
}

#[async_trait]
impl Client for SlowClient {
    async fn invoke(&mut self, call: &Invocation) -> Outcome {
        if !self.is_accepted_in_time().await {
            return Outcome::fail("timeout");
        }

        match self.fate(call) {
            Fate::AnsweredAt(time) if time < Instant::now() + self.target.timeout => {
                sleep_until(time).await;
                self.store.state().apply(call, self.has_sets)
            }
            Fate::Refused => {
                sleep(Duration::from_millis(200)).await;

                // The name of an error does not make it a timeout.
                let Some(Damage::RefusesWith(words)) = self.store.damage else { return Outcome::fail("lock-timeout") };
                Outcome::fail(words.replace("{}", &(3600 - self.store.start.elapsed().as_secs()).to_string()))
            }
            Fate::AnsweredAt(_) | Fate::Hangs => {
                sleep(self.target.timeout).await;
                if call.f.starts_with("read") { Outcome::fail("timeout") } else { Outcome::info("timeout") }
            }
        }
    }

    fn alive(&self) -> bool {
        true
    }

    async fn close(&mut self) {}
}

#[async_trait]
impl Connect for SlowClients {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        Ok(Box::new(SlowClient {
            store: self.store.clone(),
            has_sets: self.has_sets,
            target: target.clone(),
            is_accepted: false,
        }))
    }

    async fn role(&self, _: &Target) -> Result<Role, String> {
        Ok(Role::Leader)
    }
}

#[async_trait]
impl Backend for SlowStore {
    async fn start(&self, fault: &Fault, _: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        let mut state = self.state();
        state.fault = Some(fault.kind());
        state.was_hit = true;
        state.lists.retain(|_, _| self.damage != Some(Damage::Forgets));
        state.busy_until.take_if(|_| fault.kind() == FaultKind::Kill);
        Ok(InjectedFault { id: 1, fault: fault.clone(), receipt: receipt() })
    }

    async fn stop(&self, _: InjectedFault) -> Result<Receipt, FaultError> {
        self.state().fault = None;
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
    let evidence = Evidence::Links { silent: vec![NamedLink::new("n1", "n2")], passing: 0 };
    Receipt { nodes: vec!["n1".to_owned()], evidence, took: Duration::ZERO }
}
