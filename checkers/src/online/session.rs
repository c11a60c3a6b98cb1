//! Incremental monitor of sessions, with the rules of [`session`]. A session ends with an operation of
//! unknown outcome.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, Operation, Outcome, Process};
use grudge_checkers_invariants::session::{self, Deletions, Session, SessionStep};
use rustc_hash::FxHashMap;

use super::{Monitor, ShownOperation};

/// Monitors of all sessions.
#[derive(Default)]
pub(super) struct SessionMonitors {
    sessions: FxHashMap<Process, Session<Option<Box<str>>, ShownOperation>>,
    /// True if any operation had a version.
    has_versions: bool,
    deletions: Deletions<Option<Box<str>>>,
}

impl Monitor for SessionMonitors {
    fn called(&mut self, call: &Event, at: usize) {
        self.deletions.called(call, at, || call.key.as_deref().map(Box::from));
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
        self.deletions.ended(&key, operation);

        let step = SessionStep::of(operation, &key, &self.deletions)?;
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
        self.sessions.values().map(Session::remembers).sum::<usize>() + self.deletions.remembers()
    }
}
