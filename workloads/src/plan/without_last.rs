//! The recovery of a plan that has no last phase: its workers go on with the main operations.
//!
//! Each of them needs one success. But a system may serve reads while its writes hang for good. So a worker also waits
//! for each other operation that has ever succeeded in the run, as long as there is a chance that it is drawn again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind};

use crate::check::Check;
use crate::generator::{Boxed, Generator, Next, Worker};
use crate::operation::Invocation;

/// The share of the time for recovery after which workers that are served give up. The runner must not end the phase
/// first.
const USED_SHARE: f64 = 0.8;
/// After so many successes without a timeout, a worker stops waiting for an operation. That may belong to an earlier phase
/// of the plan.
const ENOUGH_SUCCESSES: u32 = 100;

/// The main operations, which two phases use in turn.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<Main>>);

struct Main {
    generator: Boxed<Invocation>,
    /// The operations that have ever succeeded.
    served: BTreeSet<String>,
}

impl Shared {
    pub(super) fn new(generator: Boxed<Invocation>) -> Shared {
        Shared(Arc::new(Mutex::new(Main { generator, served: BTreeSet::new() })))
    }

    fn main(&self) -> MutexGuard<'_, Main> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Generator<Invocation> for Shared {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.main().generator.next(now, worker)
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        let mut main = self.main();
        if worker.is_some() && event.kind == Kind::Ok && !main.served.contains(&event.f) {
            main.served.insert(event.f.clone());
        }
        main.generator.update(now, worker, event);
    }
}

/// Ends for each worker once its node serves it again.
pub(super) struct UntilServed {
    inner: Shared,
    limit: Duration,
    began: Option<Duration>,
    workers: BTreeMap<Worker, Service>,
    /// The operation that still had no answer at the limit.
    hanging: Arc<OnceLock<String>>,
}

/// What one worker has got in this phase.
#[derive(Default)]
struct Service {
    /// The operations that have succeeded, or were refused once another had. A shop that is sold out is right to do that.
    answered: BTreeSet<String>,
    /// The operations that used to succeed, and whose last call has an unknown outcome.
    unanswered: BTreeSet<String>,
    /// The number of successes since the last such call.
    successes: u32,
}

impl UntilServed {
    pub(super) fn new(inner: Shared, recovery: Duration) -> UntilServed {
        let limit = recovery.mul_f64(USED_SHARE);
        UntilServed { inner, limit, began: None, workers: BTreeMap::new(), hanging: Arc::default() }
    }

    /// Creates the check that is reported only if an operation has had no answer until the end.
    pub(super) fn check(&self) -> Check {
        let hanging = Arc::clone(&self.hanging);
        Check::optional("last phase", move |_| {
            Some(Diagnosis::unknown(format!(
                "`{}` used to succeed, but in the end it got no answer, while other operations did: give the plan a last \
                 phase with this operation, which shows whether the system is slow or has not recovered",
                hanging.get()?
            )))
        })
    }

    /// Returns true if a worker has nothing left to find out.
    fn is_done(&self, service: &Service, is_late: bool) -> bool {
        if service.answered.is_empty() {
            return false;
        }

        let has_got_all = service.unanswered.is_empty() && service.answered.is_superset(&self.inner.main().served);
        if has_got_all || service.successes >= ENOUGH_SUCCESSES {
            return true;
        }

        if let Some(f) = service.unanswered.first().filter(|_| is_late) {
            self.hanging.get_or_init(|| f.clone());
        }
        is_late
    }
}

impl Generator<Invocation> for UntilServed {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let end = *self.began.get_or_insert(now) + self.limit;
        if self.workers.get(&worker).is_some_and(|service| self.is_done(service, now >= end)) {
            return Next::Done;
        }

        // A worker must not wait for the end of a phase that the finished ones will never reach.
        let has_succeeded = |service: &Service| !service.answered.is_empty();
        match self.inner.next(now, worker) {
            Next::Wait if self.workers.values().any(has_succeeded) => Next::Done,

            // Nor does one that is served wait for an operation that is due only after its time.
            Next::At(time) if time >= end && self.workers.get(&worker).is_some_and(has_succeeded) => Next::Done,
            next => next,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        self.inner.update(now, worker, event);

        let Some(worker) = worker else { return };
        let service = self.workers.entry(worker).or_default();

        match event.kind {
            Kind::Ok => {
                service.answered.insert(event.f.clone());
                service.unanswered.remove(&event.f);
                service.successes += 1;
            }
            Kind::Fail => {
                service.unanswered.remove(&event.f);
                if !service.answered.is_empty() {
                    service.answered.insert(event.f.clone());
                }
            }
            Kind::Info if self.inner.main().served.contains(&event.f) => {
                service.unanswered.insert(event.f.clone());
                service.successes = 0;
            }
            Kind::Info | Kind::Invoke => {}
        }
    }
}
