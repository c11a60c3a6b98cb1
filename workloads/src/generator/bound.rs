//! Limits of work: by count or time.

use std::time::Duration;

use grudge_checkers::history::Event;

use super::{Generator, Length, Next, Worker};

/// Limits the number of operations, over all workers together.
#[derive(Clone, Debug)]
pub struct Limit<G> {
    remaining: usize,
    inner: G,
}

impl<G> Limit<G> {
    /// Limits `inner` to its first `count` operations.
    pub fn new(count: usize, inner: G) -> Self {
        Limit { remaining: count, inner }
    }
}

impl<T, G: Generator<T>> Generator<T> for Limit<G> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T> {
        if self.remaining == 0 {
            return Next::Done;
        }

        let next = self.inner.next(now, worker);
        if matches!(next, Next::Op(_)) {
            self.remaining -= 1;
        }
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);
    }
}

/// Ends a generator after a time, counted from the first request.
#[derive(Clone, Debug)]
pub struct TimeLimit<G> {
    length: Length,
    start: Option<Duration>,
    inner: G,
}

impl<G> TimeLimit<G> {
    /// Limits `inner` to `length`.
    pub fn new(length: Duration, inner: G) -> Self {
        TimeLimit::of(length.into(), inner)
    }

    /// Does the same with a length that may grow.
    pub(crate) fn of(length: Length, inner: G) -> Self {
        TimeLimit { length, start: None, inner }
    }
}

impl<T, G: Generator<T>> Generator<T> for TimeLimit<G> {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<T> {
        let end = *self.start.get_or_insert(now) + self.length.get();
        if now >= end {
            return Next::Done;
        }

        match self.inner.next(now, worker) {
            // A worker that waits is woken when time is up, so that it hears of the end.
            Next::At(at) => Next::At(at.min(end)),
            Next::Wait => Next::At(end),
            next => next,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);
    }
}
