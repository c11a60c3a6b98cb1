//! The recovery of a plan that has no last phase, in which each worker goes on until an operation succeeds.
//!
//! A shop that is sold out refuses every order, and is right to. Only the test's author can tell that from a system that
//! has not recovered, so nothing but refusals is no verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind};

use crate::check::Check;
use crate::generator::{Boxed, Build, Generator, Next, Worker};
use crate::operation::Invocation;
use crate::workload::Behaviour;

/// The share of the time for recovery after which a worker gives up. The runner must not end the phase first.
const USED_SHARE: f64 = 0.8;

/// The workers whose operation the application has just refused. A read that gets no answer fails, too, and the history
/// does not tell the two apart.
#[derive(Clone, Default)]
pub struct Refusals(Arc<Mutex<BTreeSet<Worker>>>);

impl Refusals {
    /// Notes that an operation has failed while its connection has stayed usable.
    pub fn note(&self, worker: Worker) {
        self.workers().insert(worker);
    }

    fn workers(&self) -> MutexGuard<'_, BTreeSet<Worker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct UntilRefused {
    refusals: Refusals,
    inner: Boxed<Invocation>,
    limit: Duration,
    began: Option<Duration>,
    /// The error of each worker whose last operation was refused.
    refused: BTreeMap<Worker, String>,
    /// That of the first worker that has given up.
    given_up: Arc<OnceLock<String>>,
}

pub(super) fn tolerate(
    Behaviour { main, liveness, mut checks }: Behaviour,
    refusals: Refusals,
    recovery: Duration,
) -> Behaviour {
    let given_up = Arc::new(OnceLock::new());
    let liveness = UntilRefused {
        refusals,
        inner: liveness,
        limit: recovery.mul_f64(USED_SHARE),
        began: None,
        refused: BTreeMap::new(),
        given_up: Arc::clone(&given_up),
    };

    checks.push(Check::optional("last phase", move |_| {
        Some(Diagnosis::unknown(format!(
            "in the end, every operation of a worker failed with `{}`, which may be the right answer: give the plan a \
             `last` with an operation that must succeed",
            given_up.get()?
        )))
    }));
    Behaviour { main, liveness: liveness.boxed(), checks }
}

impl Generator<Invocation> for UntilRefused {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        let is_late = now >= *self.began.get_or_insert(now) + self.limit;
        let Some(error) = self.refused.get(&worker).filter(|_| is_late) else { return self.inner.next(now, worker) };

        self.given_up.get_or_init(|| error.clone());
        Next::Done
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        if let Some(worker) = worker.filter(|_| event.kind != Kind::Invoke) {
            let is_refused = self.refusals.workers().remove(&worker) && event.kind == Kind::Fail;
            match is_refused {
                true => self.refused.insert(worker, event.error.clone().unwrap_or_default()),
                false => self.refused.remove(&worker),
            };
        }
        self.inner.update(now, worker, event);
    }
}
