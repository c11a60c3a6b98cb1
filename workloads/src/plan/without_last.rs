//! The recovery of a plan that has no last phase: its workers go on with the main operations.
//!
//! Each of them needs one success. But a system may serve reads while its writes hang for good. So they also go on while
//! an operation that used to succeed has had no answer to its last call.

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
/// The successes after which a worker stops waiting for an operation to be drawn again. It may belong to an earlier phase.
const MAX_SUCCESSES: u32 = 20;

/// The main operations, which two phases use in turn.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<Main>>);

struct Main {
    generator: Boxed<Invocation>,
    /// The operations that have ever succeeded.
    served: BTreeSet<String>,
    /// Those of them whose last call has an unknown outcome.
    unanswered: BTreeSet<String>,
}

impl Shared {
    pub(super) fn new(generator: Boxed<Invocation>) -> Shared {
        Shared(Arc::new(Mutex::new(Main { generator, served: BTreeSet::new(), unanswered: BTreeSet::new() })))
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
        let was_served = main.served.contains(&event.f);

        match event.kind {
            _ if worker.is_none() => {}
            Kind::Ok if !was_served => _ = main.served.insert(event.f.clone()),
            Kind::Info if was_served => _ = main.unanswered.insert(event.f.clone()),
            Kind::Ok | Kind::Fail => _ = main.unanswered.remove(&event.f),
            Kind::Invoke | Kind::Info => {}
        }
        main.generator.update(now, worker, event);
    }
}

/// Ends for each worker once it is served, and no operation is known to hang.
pub(super) struct UntilServed {
    inner: Shared,
    limit: Duration,
    began: Option<Duration>,
    successes: BTreeMap<Worker, u32>,
    /// The operations of which a call has had no answer in this phase.
    timed_out: BTreeSet<String>,
    /// The operation that still had no answer at the limit.
    hanging: Arc<OnceLock<String>>,
}

impl UntilServed {
    pub(super) fn new(inner: Shared, recovery: Duration) -> UntilServed {
        let limit = recovery.mul_f64(USED_SHARE);
        UntilServed {
            inner,
            limit,
            began: None,
            successes: BTreeMap::new(),
            timed_out: BTreeSet::new(),
            hanging: Arc::default(),
        }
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

    /// Returns true if a worker with so many successes has nothing left to find out.
    fn is_done(&self, successes: u32, is_late: bool) -> bool {
        let main = self.inner.main();
        let Some(f) = main.unanswered.intersection(&self.timed_out).next() else {
            return main.unanswered.is_empty() || successes >= MAX_SUCCESSES || is_late;
        };

        if is_late {
            self.hanging.get_or_init(|| f.clone());
        }
        is_late
    }
}

impl Generator<Invocation> for UntilServed {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let is_late = now >= *self.began.get_or_insert(now) + self.limit;
        if self.successes.get(&worker).is_some_and(|successes| self.is_done(*successes, is_late)) {
            return Next::Done;
        }

        // A worker must not wait for the end of a phase that the finished ones will never reach.
        match self.inner.next(now, worker) {
            Next::Wait if !self.successes.is_empty() => Next::Done,
            next => next,
        }
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        match (worker, event.kind) {
            (Some(worker), Kind::Ok) => *self.successes.entry(worker).or_default() += 1,
            (Some(_), Kind::Info) => _ = self.timed_out.insert(event.f.clone()),
            _ => {}
        }
        self.inner.update(now, worker, event);
    }
}
