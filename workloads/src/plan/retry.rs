//! The generator that goes on until an operation has succeeded.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

/// Repeats each operation until it succeeds.
pub(super) struct UntilOk {
    inner: Boxed<Invocation>,
    unfinished: BTreeMap<Worker, Attempt>,
}

struct Attempt {
    operation: Invocation,
    /// Set while the worker performs it. At other times the worker's events belong to another generator.
    is_running: bool,
}

impl UntilOk {
    pub(super) fn new(inner: Boxed<Invocation>) -> UntilOk {
        UntilOk { inner, unfinished: BTreeMap::new() }
    }
}

impl Generator<Invocation> for UntilOk {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let repeated = self.unfinished.remove(&worker).map(|attempt| Next::Op(attempt.operation));
        let next = repeated.unwrap_or_else(|| self.inner.next(now, worker));

        if let Next::Op(operation) = &next {
            self.unfinished.insert(worker, Attempt { operation: operation.clone(), is_running: true });
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if let Some(worker) = worker
            && let Some(attempt) = self.unfinished.get_mut(&worker).filter(|attempt| attempt.is_running)
        {
            match event.kind {
                Kind::Invoke => {}
                Kind::Ok => {
                    self.unfinished.remove(&worker);
                }
                Kind::Fail | Kind::Info => attempt.is_running = false,
            }
        }
        self.inner.update(now, worker, event);
    }
}
