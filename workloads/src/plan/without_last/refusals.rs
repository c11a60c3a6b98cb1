//! The calls that an application refuses.
//!
//! A shop that is sold out refuses every order, and is right to. Only the test's author can tell that from a system that
//! has not recovered, so nothing but refusals is no verdict.

use std::collections::BTreeSet;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use super::{OpenQuestion, Patience, Refusals};
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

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
            self.refusals.forget(worker);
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
