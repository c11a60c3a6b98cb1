//! The current owners of locks, as clients have seen them: a fault can target the owner of a lock.

use crate::operation::{Invocation, Outcome};
use crate::worker::Worker;

/// The workers that have acquired a lock and have not begun to release it.
#[derive(Debug, Default)]
pub struct Holders {
    /// In the order in which they were acquired.
    held: Vec<OwnedLock>,
}

#[derive(Debug)]
struct OwnedLock {
    worker: Worker,
    lock: Option<String>,
    /// The owner has begun to use it.
    used: bool,
}

impl Holders {
    /// Records that a call begins.
    pub fn called(&mut self, worker: Worker, invocation: &Invocation) {
        if invocation.f == "release" {
            return self.forget(worker, invocation);
        }

        let own = |held: &&mut OwnedLock| held.worker == worker && held.lock == invocation.key;
        if let Some(held) = self.held.iter_mut().find(own) {
            held.used = true;
        }
    }

    /// Records that a call has ended.
    pub fn ended(&mut self, worker: Worker, invocation: &Invocation, outcome: &Outcome) {
        match (invocation.f, outcome) {
            ("acquire", Outcome::Ok { .. }) => {
                self.held.push(OwnedLock { worker, lock: invocation.key.clone(), used: false });
            }
            ("acquire", _) | (_, Outcome::Ok { .. }) => {}
            // The worker has lost the lock, or cannot know whether it still holds it.
            (_, Outcome::Fail { .. } | Outcome::Info { .. }) => self.forget(worker, invocation),
        }
    }

    /// Records that the worker's client has ended, and its locks will be free.
    pub fn gone(&mut self, worker: Worker) {
        self.held.retain(|held| held.worker != worker);
    }

    /// Returns the worker that acquired a lock last and still owns it.
    #[must_use]
    pub fn last(&self) -> Option<Worker> {
        self.held.last().map(|held| held.worker)
    }

    /// Returns the worker that acquired a lock last and has not used it yet: it will, before it releases.
    #[must_use]
    pub fn fresh(&self) -> Option<Worker> {
        self.held.iter().rfind(|held| !held.used).map(|held| held.worker)
    }

    fn forget(&mut self, worker: Worker, invocation: &Invocation) {
        self.held.retain(|held| held.worker != worker || held.lock != invocation.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_that_acquired_holds_until_it_releases_or_is_gone() {
        let mut holders = Holders::default();
        let acquire = |key: &str| Invocation::new("acquire").on(key);
        for (worker, key, outcome) in
            [(0, "a", Outcome::ok(1, None)), (1, "b", Outcome::ok(2, None)), (2, "b", Outcome::fail("taken"))]
        {
            holders.ended(Worker(worker), &acquire(key), &outcome);
        }

        assert_eq!((holders.last(), holders.fresh()), (Some(Worker(1)), Some(Worker(1))));
        holders.called(Worker(1), &Invocation::new("prove").on("b"));
        assert_eq!(holders.fresh(), Some(Worker(0)), "the other has begun to use its lock");

        holders.ended(Worker(1), &Invocation::new("prove").on("b"), &Outcome::ok(2, None));
        assert_eq!(holders.last(), Some(Worker(1)));
        holders.called(Worker(1), &Invocation::new("release").on("b"));
        assert_eq!(holders.last(), Some(Worker(0)), "it has begun to release");

        holders.ended(Worker(2), &acquire("b"), &Outcome::ok(3, None));
        holders.ended(Worker(2), &Invocation::new("prove").on("b"), &Outcome::info("timeout"));
        assert_eq!(holders.last(), Some(Worker(0)), "nobody knows of the other");

        holders.gone(Worker(0));
        assert_eq!(holders.last(), None);
    }
}
