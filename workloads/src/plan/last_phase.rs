//! Keeps the mistakes of a plan from becoming verdicts on the system. A last phase without operations proves no recovery,
//! and one that is too long for its time is no failure to recover.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Kind, Process};

use crate::check::Check;
use crate::generator::{Boxed, Generator, Next, Progress, Worker};
use crate::operation::Invocation;

/// The share of the time without progress after which a worker whose operations succeed is given no further one.
const USED_SHARE: f64 = 0.9;

/// A longer wait is one that the plan asks for, and no pause between two attempts.
const MAX_RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct LastPhase {
    inner: Boxed<Invocation>,
    time: Duration,
    progress: Progress,
    /// The workers whose last operation has succeeded.
    served: BTreeSet<Worker>,
    facts: Arc<Facts>,
}

#[derive(Default)]
struct Facts {
    has_begun: AtomicBool,
    has_operations: AtomicBool,
    was_cut_short: AtomicBool,
}

impl LastPhase {
    pub(super) fn new(inner: Boxed<Invocation>, time: Duration) -> LastPhase {
        LastPhase { inner, time, progress: Progress::default(), served: BTreeSet::new(), facts: Arc::default() }
    }

    /// Creates the check that is reported only if the phase has not done its job.
    pub(super) fn check(&self) -> Check {
        let facts = Arc::clone(&self.facts);
        Check::optional("last phase", move |history| {
            let is_set = |flag: &AtomicBool| flag.load(Ordering::Relaxed);
            let has_faults = history.events().iter().any(|event| event.process == Process::Nemesis);

            let reason = if is_set(&facts.was_cut_short) {
                "the operations after the faults did not fit into their time: shorten them, or raise --recovery"
            } else if has_faults && is_set(&facts.has_begun) && !is_set(&facts.has_operations) {
                "the workload had no operation after the faults, so nothing shows that the system has recovered: give \
                 its plan a last phase with some (`last` in Python, `finally` in Rust)"
            } else {
                return None;
            };
            Some(Diagnosis::unknown(reason))
        })
    }
}

impl Generator<Invocation> for LastPhase {
    fn next(&mut self, now: Duration, worker: Worker) -> Next<Invocation> {
        self.facts.has_begun.store(true, Ordering::Relaxed);
        let deadline = self.progress.latest(now) + self.time.mul_f64(USED_SHARE);

        let next = self.inner.next(now, worker);
        let is_too_late = match &next {
            Next::Op(_) => now > deadline && self.served.contains(&worker),
            Next::At(time) => *time > deadline && (*time > now + MAX_RETRY_PAUSE || self.served.contains(&worker)),
            Next::Wait | Next::Done => false,
        };
        if is_too_late {
            self.facts.was_cut_short.store(true, Ordering::Relaxed);
            return Next::Done;
        }

        self.facts.has_operations.fetch_or(matches!(next, Next::Op(_)), Ordering::Relaxed);
        next
    }

    fn update(&mut self, now: Duration, worker: Option<Worker>, event: &Event) {
        match (worker, event.kind) {
            (Some(worker), Kind::Ok) => {
                self.served.insert(worker);
            }
            (Some(worker), Kind::Fail | Kind::Info) => {
                self.served.remove(&worker);
            }
            _ => {}
        }
        self.progress.update(now, worker, event);
        self.inner.update(now, worker, event);
    }
}
