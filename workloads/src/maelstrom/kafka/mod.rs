//! Maelstrom's workload `kafka`: sends, polls, changes of the polled keys, and clients that crash.

mod committed;
mod final_polls;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind, Operation};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{build, load};
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;
use crate::plan::{Gen, Plan};
use crate::transactions::zipf::{Write, ZipfKeys};
use crate::workload::{Behaviour, Setup};
use final_polls::FinalPolls;

/// The number of keys in use.
const KEYS: usize = 10;

/// The highest acknowledged offset of each key to which a message was sent; -1 if there is none.
#[derive(Clone, Default)]
struct LogEnds(Arc<Mutex<BTreeMap<String, i64>>>);

impl LogEnds {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, i64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn workload(setup: &Setup<'_>) -> Behaviour {
    let options = setup.options;
    let key_count = options.keys.unwrap_or(KEYS);
    let writes_per_key = options.maelstrom.writes_per_key();
    let time = options.settling_time();

    let ends = LogEnds::default();
    let of_main = ends.clone();
    let main = Gen::custom(move |seed| Traffic {
        rng: ChaCha8Rng::seed_from_u64(seed),
        keys: ZipfKeys::new(key_count, writes_per_key),
        assigned: BTreeSet::new(),
        ends: of_main.clone(),
    });
    let last = Gen::custom(move |_| FinalPolls::new(ends.clone(), time));

    let checks = [final_polls::check_of_logs(time), final_polls::check(time), committed::check(time / 4)];
    build(checks.into_iter().fold(Plan::new(load(main, setup)).finally(last), Plan::check), setup)
}

fn poll() -> Invocation {
    Invocation::new("poll").with(json!([["poll"]]))
}

/// Returns the key of a send.
fn sent_key(send: &Event) -> &str {
    send.value[0][1].as_str().unwrap_or_default()
}

/// Returns the offset with which a send was acknowledged.
fn sent_offset(completion: &Event) -> Option<i64> {
    completion.value[0][2][0].as_i64()
}

/// Returns the operations of the last phase, which begins when a worker gives up all its keys.
fn last_phase<'a, 'h>(operations: &'a [Operation<'h>]) -> &'a [Operation<'h>] {
    let leaves = |it: &Operation<'_>| it.f() == "assign" && it.invoke.value.as_array().is_some_and(Vec::is_empty);
    &operations[operations.iter().position(leaves).unwrap_or(operations.len())..]
}

/// The main phase.
struct Traffic {
    rng: ChaCha8Rng,
    keys: ZipfKeys,
    /// The workers whose present client has keys to poll.
    assigned: BTreeSet<Worker>,
    ends: LogEnds,
}

impl Traffic {
    fn assign(&mut self) -> Invocation {
        let count = self.rng.random_range(1..=4);
        let keys: BTreeSet<String> = (0..count).map(|_| self.keys.read(&mut self.rng).to_string()).collect();
        Invocation::new("assign").with(Value::from_iter(keys))
    }
}

impl Generator<Invocation> for Traffic {
    fn next(&mut self, _: Duration, worker: Worker) -> Next<Invocation> {
        Next::Op(match self.rng.random_range(0..256) {
            0 => Invocation::new("crash"),
            1..32 => self.assign(),
            32..144 if !self.assigned.contains(&worker) => self.assign(),
            32..144 => poll(),
            _ => {
                let Write { key, number } = self.keys.write(&mut self.rng);
                self.ends.lock().entry(key.to_string()).or_insert(-1);
                Invocation::new("send").with(json!([["send", key.to_string(), number]]))
            }
        })
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        let Some(worker) = worker else { return };
        match (event.kind, event.f.as_str()) {
            (Kind::Info, _) => {
                self.assigned.remove(&worker);
            }
            (Kind::Ok, "assign") => {
                self.assigned.insert(worker);
            }
            (Kind::Ok, "send") => {
                if let Some(end) = self.ends.lock().get_mut(sent_key(event)) {
                    *end = sent_offset(event).unwrap_or(-1).max(*end);
                }
            }
            (Kind::Fail, "send") => sent_key(event).parse::<u64>().into_iter().for_each(|key| self.keys.refund(key)),
            _ => {}
        }
    }
}
