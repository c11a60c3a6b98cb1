//! Maelstrom's workload `kafka`: sends, polls, changes of the polled keys, and clients that crash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::{build, load};
use crate::check::Check;
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;
use crate::plan::{Gen, Plan};
use crate::transactions::zipf::{Write, ZipfKeys};
use crate::workload::{Behaviour, Setup};

/// The number of keys in use.
const KEYS: usize = 10;

/// The pause after a final poll that has brought nothing.
const POLL_PAUSE: Duration = Duration::from_millis(200);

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
    let last = Gen::custom(move |_| FinalPolls { ends: ends.clone(), time, deadline: None, step: FinalStep::Leave });

    build(Plan::new(load(main, setup)).finally(last).check(Check::named("kafka")), setup)
}

fn poll() -> Invocation {
    Invocation::new("poll").with(json!([["poll"]]))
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
            (Kind::Info, _) => drop(self.assigned.remove(&worker)),
            (Kind::Ok, "assign") => drop(self.assigned.insert(worker)),
            (Kind::Ok, "send") => {
                let step = &event.value[0];
                if let Some(end) = self.ends.lock().get_mut(step[1].as_str().unwrap_or_default()) {
                    *end = step[2][0].as_i64().unwrap_or(-1).max(*end);
                }
            }
            _ => {}
        }
    }
}

/// The last phase of one worker: it polls all logs from their beginning, until it has reached their ends or its time is
/// up.
struct FinalPolls {
    ends: LogEnds,
    time: Duration,
    deadline: Option<Duration>,
    step: FinalStep,
}

enum FinalStep {
    /// The client forgets its positions.
    Leave,
    Assign,
    /// It polls from this time on, for the ends that it has not seen.
    Poll {
        from: Duration,
        unseen: BTreeMap<String, i64>,
    },
    Done,
}

impl Generator<Invocation> for FinalPolls {
    fn next(&mut self, now: Duration, _: Worker) -> Next<Invocation> {
        let deadline = *self.deadline.get_or_insert(now + self.time);
        match &self.step {
            FinalStep::Leave => Next::Op(Invocation::new("assign").with(json!([]))),
            FinalStep::Assign => {
                Next::Op(Invocation::new("assign").with(Value::from_iter(self.ends.lock().keys().cloned())))
            }
            FinalStep::Poll { from, .. } if now < *from => Next::At(*from),
            FinalStep::Poll { .. } if now < deadline => Next::Op(poll()),
            FinalStep::Poll { .. } | FinalStep::Done => Next::Done,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        match (event.kind, &mut self.step) {
            _ if worker.is_none() => {}
            // A new client has no keys.
            (Kind::Info, _) => self.step = FinalStep::Leave,
            (Kind::Ok, FinalStep::Leave) if event.f == "assign" => self.step = FinalStep::Assign,
            (Kind::Ok, FinalStep::Assign) => {
                self.step = FinalStep::Poll { from: now, unseen: self.ends.lock().clone() }
            }

            (Kind::Ok, FinalStep::Poll { from, unseen }) => {
                let polled = &event.value[0][1];
                let highest =
                    |key: &str| polled[key].as_array().into_iter().flatten().flat_map(|it| it[0].as_i64()).max();
                unseen.retain(|key, end| highest(key).unwrap_or(-1) < *end);

                if unseen.is_empty() {
                    self.step = FinalStep::Done;
                } else if polled.as_object().is_none_or(serde_json::Map::is_empty) {
                    *from = now + POLL_PAUSE;
                }
            }
            _ => {}
        }
    }
}
