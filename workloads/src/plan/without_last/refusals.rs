//! Ends the workers whose calls the application keeps refusing, be they main operations or last reads.
//!
//! A shop that is sold out refuses every order, and is right to. Only the test's author can tell that from a system that
//! has not recovered, so nothing but refusals is no verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use super::{OpenQuestion, Patience};
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

/// The workers whose operation the application has just refused. A read that gets no answer fails, too, and the history
/// does not tell the two apart.
#[derive(Clone, Default)]
pub struct Refusals(Arc<Mutex<BTreeSet<Worker>>>);

impl Refusals {
    /// Notes that an operation has failed while its connection has stayed usable.
    pub fn note(&self, worker: Worker) {
        self.workers().insert(worker);
    }

    pub(super) fn has(&self, worker: Worker) -> bool {
        self.workers().contains(&worker)
    }

    fn workers(&self) -> MutexGuard<'_, BTreeSet<Worker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(in crate::plan) struct UntilRefused {
    inner: Boxed<Invocation>,
    patience: Patience,
    refusals: Refusals,
    /// The error of each worker whose last operation was refused.
    refused: BTreeMap<Worker, String>,
}

impl UntilRefused {
    pub(in crate::plan) fn new(inner: Boxed<Invocation>, patience: Patience, refusals: Refusals) -> UntilRefused {
        UntilRefused { inner, patience, refusals, refused: BTreeMap::new() }
    }
}

impl Generator<Invocation> for UntilRefused {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if now >= self.patience.end(now)
            && let Some(error) = self.refused.get(&worker)
        {
            self.patience.give_up(OpenQuestion::Refused { error: error.clone() });
            return Next::Done;
        }

        let next = self.inner.next(now, worker);
        match next {
            // The note may be left from the main phase.
            Next::Op(_) => {
                self.refusals.workers().remove(&worker);
            }
            // A worker that has finished in time has nothing to give up.
            Next::Done => {
                self.refused.remove(&worker);
            }
            Next::At(_) | Next::Wait => {}
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);

        let Some(worker) = worker else { return };
        if event.kind == Kind::Fail && self.refusals.has(worker) {
            self.refused.insert(worker, event.error.clone().unwrap_or_default());
        } else {
            self.refused.remove(&worker);
        }
    }
}
