//! Incremental monitor of sessions, with the rules of [`session`]. A session ends with an operation of
//! unknown outcome.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, Operation, Outcome, Process};
use grudge_checkers_invariants::session::{self, Session, SessionStep};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Monitor, ShownOperation};

/// Monitors of all sessions.
#[derive(Default)]
pub(super) struct SessionMonitors {
    sessions: FxHashMap<Process, Session<Option<Box<str>>, ShownOperation>>,
    /// True if any operation had a version.
    has_versions: bool,
    /// The keys whose deletion was called.
    deleted: FxHashSet<Option<Box<str>>>,
}

impl Monitor for SessionMonitors {
    fn called(&mut self, call: &Event, _: usize) {
        if session::deletes(&call.f, &call.value) {
            self.deleted.insert(call.key.as_deref().map(Box::from));
        }
    }

    fn ended(&mut self, operation: &Operation<'_>) -> Option<Witness> {
        match operation.outcome() {
            Outcome::Ok => {}
            Outcome::Fail => return None,

            // The operation may still take effect later, so nothing is known to follow it in its session.
            Outcome::Info => {
                self.sessions.remove(&operation.process());
                return None;
            }
        }

        let key = operation.key().map(Box::from);
        let step = SessionStep::of(operation, self.deleted.contains(&key))?;
        self.has_versions |= step.has_version();
        let session = self.sessions.entry(operation.process()).or_default();
        let shown = ShownOperation::of(operation);
        if let Some(violation) = session.check(&key, step, &shown) {
            return Some(violation.witness(ShownOperation::operation));
        }

        session.remember(key, step, shown);
        None
    }

    fn limitation(&self) -> Option<String> {
        (!self.has_versions).then(|| session::NO_VERSIONS.to_owned())
    }

    fn remembers(&self) -> usize {
        self.sessions.values().map(Session::remembers).sum()
    }
}
