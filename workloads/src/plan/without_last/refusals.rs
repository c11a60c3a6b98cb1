//! The calls that an application refuses.
//!
//! A shop that is sold out refuses every order, and is right to. Only the test's author can tell that from a system that
//! has not recovered, so nothing but refusals is no verdict.

use std::collections::BTreeSet;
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

    /// Returns the error of a worker's latest event, if that is a refusal.
    pub(super) fn error_in(&self, worker: Worker, event: &Event) -> Option<String> {
        let is_refusal = event.kind == Kind::Fail && self.workers().contains(&worker);
        is_refusal.then(|| event.error.clone().unwrap_or_default())
    }

    fn workers(&self) -> MutexGuard<'_, BTreeSet<Worker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Ends a worker whose last reads are refused, too. It gets to try them even if its main operations took all the time.
pub(in crate::plan) struct UntilRefused {
    inner: Boxed<Invocation>,
    patience: Patience,
    refusals: Refusals,
    /// The workers whose latest call began after the time to give up.
    late: BTreeSet<Worker>,
    ended: BTreeSet<Worker>,
}

impl UntilRefused {
    pub(in crate::plan) fn new(inner: Boxed<Invocation>, patience: Patience, refusals: Refusals) -> UntilRefused {
        UntilRefused { inner, patience, refusals, late: BTreeSet::new(), ended: BTreeSet::new() }
    }
}

impl Generator<Invocation> for UntilRefused {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        if self.ended.contains(&worker) { Next::Done } else { self.inner.next(now, worker) }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);
        let Some(worker) = worker else { return };

        if event.kind == Kind::Invoke {
            // The note is that of an earlier call.
            self.refusals.workers().remove(&worker);
            if now >= self.patience.end(now) {
                self.late.insert(worker);
            }
        } else if self.late.contains(&worker)
            && let Some(error) = self.refusals.error_in(worker, event)
        {
            self.patience.give_up(OpenQuestion::Refused { error });
            self.ended.insert(worker);
        }
    }
}
