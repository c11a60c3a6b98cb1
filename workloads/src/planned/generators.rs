//! Generators whose code runs in the planner.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Session;
use super::description::OperationDescription;
use crate::check::FailedAssertion;
use crate::generator::{Generator, Next, Worker};
use crate::operation::Invocation;
use crate::plan::Gen;

/// Seeds stay below this, since many languages read numbers of JSON as doubles.
const SEED_LIMIT: u64 = 1 << 53;

/// A piece of the planner's code that makes operations.
#[derive(Clone)]
pub(super) struct Source {
    pub session: Arc<Session>,
    pub number: u64,
}

#[derive(Deserialize)]
struct Answer {
    operations: Vec<OperationDescription>,
    /// Set if a script has found an outcome wrong.
    violation: Option<FailedAssertion>,
}

impl Source {
    /// Asks for operations. There are none if the source has ended, or once any has failed.
    fn next(&self, kind: &str, seed: u64, outcome: Value) -> VecDeque<Invocation> {
        if self.session.failure.get().is_some() {
            return VecDeque::new();
        }

        let request = json!({ "type": kind, "source": self.number, "seed": seed % SEED_LIMIT, "outcome": outcome });
        match self.session.ask(&request) {
            Ok(Answer { operations, violation }) => {
                if let Some(assertion) = violation {
                    self.session.violation.get_or_init(|| assertion);
                }
                operations.into_iter().map(Invocation::from).collect()
            }
            Err(why) => {
                self.session.failure.get_or_init(|| format!("a generator of your test has failed: {why}"));
                VecDeque::new()
            }
        }
    }
}

/// Operations that depend on nothing but a seed, so that many can be fetched at once.
pub(super) struct Drawn {
    source: Source,
    rng: ChaCha8Rng,
    fetched: VecDeque<Invocation>,
}

impl Drawn {
    pub(super) fn generator(source: Source) -> Gen {
        Gen::custom(move |seed| Drawn {
            source: source.clone(),
            rng: ChaCha8Rng::seed_from_u64(seed),
            fetched: VecDeque::new(),
        })
    }
}

impl Generator<Invocation> for Drawn {
    fn next(&mut self, _: Duration, _: Worker) -> Next<Invocation> {
        if self.fetched.is_empty() {
            self.fetched = self.source.next("draw", self.rng.random(), Value::Null);
        }
        self.fetched.pop_front().map_or(Next::Done, Next::Op)
    }

    fn update(&mut self, _: Duration, _: Option<Worker>, _: &Event) {}
}

/// The operations of one worker, each of which may depend on the outcome of the one before it.
pub(super) struct Scripted {
    source: Source,
    /// It also tells this copy of the script from the others.
    seed: u64,
    /// The last operation, until it has succeeded. A generator around this one may repeat it.
    unfinished: Option<Invocation>,
    /// Set while the worker performs that, and not an operation of another generator.
    is_running: bool,
    outcome: Value,
    has_ended: bool,
}

impl Scripted {
    pub(super) fn generator(source: Source) -> Gen {
        let start = move |seed| Scripted {
            source: source.clone(),
            seed,
            unfinished: None,
            is_running: false,
            outcome: Value::Null,
            has_ended: false,
        };
        Gen::custom(start).each_client()
    }
}

impl Generator<Invocation> for Scripted {
    fn next(&mut self, _: Duration, _: Worker) -> Next<Invocation> {
        if !self.has_ended {
            // An operation is dropped if its phase ends just then.
            let outcome = std::mem::replace(&mut self.outcome, json!({ "type": "fail", "error": "not-invoked" }));
            self.unfinished = self.source.next("script", self.seed, outcome).pop_front();
            self.has_ended = self.unfinished.is_none();
        }
        self.unfinished.clone().map_or(Next::Done, Next::Op)
    }

    fn update(&mut self, _: Duration, worker: Option<Worker>, event: &Event) {
        let Some(Invocation { f, key, value }) = self.unfinished.as_ref().filter(|_| worker.is_some()) else { return };

        if event.kind == Kind::Invoke {
            self.is_running = event.f == *f && event.value == *value && (key.is_none() || event.key == *key);
        } else if self.is_running {
            self.outcome = json!({ "type": event.kind, "value": event.value, "error": event.error });
            self.unfinished.take_if(|_| event.kind == Kind::Ok);
        }
    }
}
