//! The gaps that calls without an answer may explain in what a client has consumed, such as messages or events.

use std::hash::Hash;

use grudge_checkers_history::{Operation, Outcome, Process};
use rustc_hash::FxHashMap;

/// The calls of each client that may have consumed something unseen. Each may take effect at any later time, and so
/// explains one later gap for each key.
#[derive(Default)]
pub(crate) struct LostAnswers<K> {
    counts: FxHashMap<Process, usize>,
    gaps: FxHashMap<(Process, K), usize>,
}

impl<K: Eq + Hash> LostAnswers<K> {
    /// Counts a consuming call if its outcome is unknown.
    pub(crate) fn add(&mut self, operation: &Operation<'_>) {
        if operation.outcome() == Outcome::Info {
            *self.counts.entry(operation.session()).or_default() += 1;
        }
    }

    /// Counts a gap before the answer of an operation, and returns true if a lost answer is left to explain it.
    pub(crate) fn explain_gap(&mut self, operation: &Operation<'_>, key: K) -> bool {
        let gaps = self.gaps.entry((operation.session(), key)).or_default();
        *gaps += 1;
        self.counts.get(&operation.session()).is_some_and(|count| *gaps <= *count)
    }

    /// Returns true if a client has a lost answer that has not explained a gap for this key yet.
    pub(crate) fn has_unused(&self, session: Process, key: K) -> bool {
        let gaps = self.gaps.get(&(session, key)).copied().unwrap_or(0);
        self.counts.get(&session).is_some_and(|count| gaps < *count)
    }
}
