//! Load that begins only when the first fault is over.

use std::time::Duration;

use grudge_checkers::history::{Event, Kind, Process};

use super::{FaultChange, Generator, Next, Worker};

/// Holds all operations back until the first fault has ended, or has been refused.
pub struct AfterFault<G> {
    is_over: bool,
    inner: G,
}

impl<G> AfterFault<G> {
    /// Lets `inner` wait.
    pub fn new(inner: G) -> Self {
        AfterFault { is_over: false, inner }
    }
}

impl<T, G: Generator<T>> Generator<T> for AfterFault<G> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T> {
        if self.is_over { self.inner.next(now, worker) } else { Next::Wait }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let is_completion = event.process == Process::Nemesis && event.kind != Kind::Invoke;
        self.is_over |= is_completion && !matches!(FaultChange::of(event), Some(FaultChange::Began(_)));

        self.inner.update(now, worker, event);
    }
}
