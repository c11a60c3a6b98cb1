//! Incremental monitor of sessions, with the rules of [`session`](grudge_checkers_invariants::session). A session ends with an operation of
//! unknown outcome.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, Operation, Outcome, Process};
use grudge_checkers_invariants::session::{Session, SessionStep};
use rustc_hash::FxHashMap;

use super::{Monitor, ShownOperation};

/// Monitors of all sessions.
#[derive(Default)]
pub(super) struct SessionMonitors {
    sessions: FxHashMap<Process, Session<Option<Box<str>>, ShownOperation>>,
    /// True if any operation had a version.
    has_versions: bool,
}

impl Monitor for SessionMonitors {
    fn called(&mut self, _: &Event, _: usize) {}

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

        let step = SessionStep::of(operation)?;
        self.has_versions |= step.has_version();
        let session = self.sessions.entry(operation.process()).or_default();
        let key = operation.key().map(Box::from);
        let shown = ShownOperation::of(operation);
        if let Some(violation) = session.check(&key, step, &shown) {
            return Some(violation.witness(ShownOperation::operation));
        }

        session.remember(key, step, shown);
        None
    }

    fn limitation(&self) -> Option<String> {
        (!self.has_versions).then(|| grudge_checkers_invariants::session::NO_VERSIONS.to_owned())
    }

    fn remembers(&self) -> usize {
        self.sessions.values().map(Session::remembers).sum()
    }
}
