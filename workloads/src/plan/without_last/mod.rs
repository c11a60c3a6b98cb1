//! The recovery of a plan that has no last phase: its workers go on with the main operations.
//!
//! Such a plan does not say which operations have to succeed. So a system that still answers is not accused. But if a
//! worker ends without having seen it recover, the run is `unknown`.

mod refusals;
mod served;

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_clients::planner::Refusals;
pub(super) use refusals::UntilRefused;
pub(super) use served::{Shared, UntilServed};

use crate::check::Check;

/// The share of the time for recovery after which workers give up. The runner must not end the phase first.
const USED_SHARE: f64 = 0.8;

/// The time for which the workers of a run wait for their nodes, and what the first to give up has left open.
#[derive(Clone)]
pub(super) struct Patience {
    limit: Duration,
    began: Arc<OnceLock<Duration>>,
    open_question: Arc<OnceLock<OpenQuestion>>,
    successes: Arc<Successes>,
}

/// The kinds of operations that have succeeded after the faults.
#[derive(Default)]
struct Successes {
    has_local: AtomicBool,
    has_remote: AtomicBool,
}

/// The reason why a worker has not seen its node recover.
enum OpenQuestion {
    /// The application has refused its calls, the last one with this error.
    Refused { error: String },
    /// This operation used to succeed, and its last call got no answer.
    Unanswered { operation: String },
    /// None of its calls has succeeded, and the plan has no more for it.
    OutOfOperations,
    /// Its last call to its node, of this operation, got no answer before the faults ended.
    NotRepeated { operation: String },
    /// All that has succeeded, for any worker, needs no node.
    OnlyLocal,
}

impl Patience {
    pub(super) fn new(recovery: Duration) -> Patience {
        let limit = recovery.mul_f64(USED_SHARE);
        Patience { limit, began: Arc::default(), open_question: Arc::default(), successes: Arc::default() }
    }

    /// Creates the check that is reported only if a worker has given up.
    pub(super) fn check(&self) -> Check {
        let patience = self.clone();
        Check::optional("last phase", move |_| Some(Diagnosis::unknown(patience.doubt()?.reason())))
    }

    fn doubt(&self) -> Option<&OpenQuestion> {
        let Successes { has_local, has_remote } = &*self.successes;
        if self.open_question.get().is_none() && has_local.load(Relaxed) && !has_remote.load(Relaxed) {
            return Some(&OpenQuestion::OnlyLocal);
        }
        self.open_question.get()
    }

    fn note_success(&self, is_local: bool) {
        let kind = if is_local { &self.successes.has_local } else { &self.successes.has_remote };
        kind.store(true, Relaxed);
    }

    /// Returns the time at which workers give up. It counts from the first call.
    fn end(&self, now: Duration) -> Duration {
        *self.began.get_or_init(|| now) + self.limit
    }

    fn give_up(&self, question: OpenQuestion) {
        self.open_question.get_or_init(|| question);
    }
}

impl OpenQuestion {
    fn reason(&self) -> String {
        match self {
            OpenQuestion::Refused { error } => format!(
                "in the end, every operation of a worker failed with `{error}`, which may be the right answer: give the \
                 plan a `last` with an operation that must succeed"
            ),
            OpenQuestion::Unanswered { operation } => format!(
                "`{operation}` used to succeed, but in the end it neither did nor was refused, unlike other operations: \
                 give the plan a last phase with this operation, which shows whether the system is slow or has not \
                 recovered"
            ),
            OpenQuestion::OutOfOperations => String::from(
                "in the end, a worker ran out of operations before one of them had succeeded: give the plan a last \
                 phase with an operation that must succeed",
            ),
            OpenQuestion::NotRepeated { operation } => format!(
                "a worker's last call to its node, `{operation}`, neither succeeded nor was refused, and none followed \
                 after the faults: give the plan a last phase with an operation that must succeed"
            ),
            OpenQuestion::OnlyLocal => String::from(
                "after the faults, only local operations succeeded, which need no node: give the plan a last phase with \
                 an operation that must succeed",
            ),
        }
    }
}
