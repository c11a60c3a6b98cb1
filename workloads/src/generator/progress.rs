//! Progress in the liveness phase, which tells a slow system from one that has not recovered.
//!
//! A success is progress, with two exceptions. A worker that keeps getting the same answer waits for a change that does
//! not come, as for a lease that never ends. And a worker that starts over because a later step keeps failing gets no
//! further, however often its first step succeeds.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use grudge_checkers::history::{Event, Kind};

use super::Worker;

/// The number of times that the same call with the same result is progress. A session makes one read at several nodes.
const MAX_REPEATS: u32 = 5;

/// The time at which any worker has last made progress.
#[derive(Debug, Default)]
pub struct Progress {
    latest: Option<Duration>,
    workers: BTreeMap<Worker, WorkerProgress>,
}

#[derive(Debug, Default)]
struct WorkerProgress {
    /// The digest of the argument of its current call.
    argument: u64,
    /// The number of its successes, by the digest of call and result.
    answers: BTreeMap<u64, u32>,
    /// The index of the last success of each operation.
    succeeded: BTreeMap<String, u64>,
    /// The operations whose last attempt has not succeeded.
    failing: BTreeMap<String, FailedAttempt>,
}

#[derive(Debug, Default)]
struct FailedAttempt {
    index: u64,
    /// Set once the worker has repeated an earlier step because of it.
    has_caused_restart: bool,
}

impl Progress {
    /// Returns the time of the latest progress. Until there is any, that is the `now` of the first call.
    pub fn latest(&mut self, now: Duration) -> Duration {
        *self.latest.get_or_insert(now)
    }

    /// Records an event, with the arguments of [`Generator::update`](super::Generator::update).
    pub fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if let Some(worker) = worker {
            self.record(now, worker, event);
        }
    }

    /// Records an event of a worker, and returns true if it is progress.
    pub fn record(&mut self, now: Duration, worker: Worker, event: &Event) -> bool {
        let worker = self.workers.entry(worker).or_default();
        let is_progress = event.kind == Kind::Ok && worker.succeed(event);

        match event.kind {
            Kind::Invoke => worker.argument = digest(&event.value),
            Kind::Fail | Kind::Info => worker.failing.entry(event.f.clone()).or_default().index = event.index,
            Kind::Ok if is_progress => self.latest = Some(now),
            Kind::Ok => {}
        }
        is_progress
    }
}

impl WorkerProgress {
    /// Records a success, and returns true if it is progress.
    fn succeed(&mut self, event: &Event) -> bool {
        self.failing.remove(&event.f);
        if let Some(previous) = self.succeeded.insert(event.f.clone(), event.index) {
            self.failing.values_mut().for_each(|attempt| attempt.has_caused_restart |= attempt.index > previous);
        }

        let repeats = self.answers.entry(digest(&(&event.f, &event.key, self.argument, &event.value))).or_default();
        *repeats += 1;
        *repeats <= MAX_REPEATS && !self.failing.values().any(|attempt| attempt.has_caused_restart)
    }
}

fn digest(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second of the latest progress of a worker that completes an operation each second.
    fn latest(completions: impl IntoIterator<Item = (Kind, &'static str, u64)>) -> u64 {
        let mut progress = Progress::default();
        for (index, (kind, f, value)) in (1..).zip(completions) {
            let event = Event { index, kind, f: f.to_owned(), value: value.into(), ..Event::empty() };
            progress.update(Duration::from_secs(index), Some(Worker(0)), &event);
        }
        progress.latest(Duration::ZERO).as_secs()
    }

    #[test]
    fn new_answers_are_progress_despite_failures_between_them() {
        assert_eq!(latest((0..20).flat_map(|it| [(Kind::Fail, "dequeue", 0), (Kind::Ok, "dequeue", it)])), 40);
    }

    #[test]
    fn the_same_answer_for_ever_is_no_progress() {
        assert_eq!(latest([(Kind::Ok, "check", 1); 20]), 5);
    }

    #[test]
    fn starting_over_is_no_progress_until_the_failing_step_succeeds() {
        let rounds = || (0..10).flat_map(|it| [(Kind::Ok, "acquire", it), (Kind::Fail, "release", it)]);
        assert_eq!(latest(rounds()), 1);
        assert_eq!(latest(rounds().chain([(Kind::Ok, "acquire", 10), (Kind::Ok, "release", 10)])), 22);
    }
}
