//! The guarantees of watches, and the writes that they are about.

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::Operation;

use crate::recipes::outcome::{RecipeResult, named};

/// A key and its new value; none if it is deleted.
pub(super) type KeyChange = (u64, Option<u64>);

/// A write that has or may have happened.
pub(super) struct WatchedWrite<'h> {
    pub operation: Operation<'h>,
    pub revision: Option<i64>,
    /// In the order of their keys.
    pub changes: Vec<KeyChange>,
}

/// A guarantee. The verdict shows the first one that is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WatchGuarantee {
    /// An event belongs to a write.
    Truthful,
    /// Events come in the order of their writes.
    Ordered,
    /// None comes twice.
    Unique,
    /// None is left out.
    Reliable,
    /// Those of one write come together.
    Atomic,
    /// A new watch can begin where an earlier one has ended.
    Resumable,
    /// A progress notification comes after all events up to its revision.
    Bookmarkable,
    /// An open watch goes on delivering.
    Live,
}

impl WatchGuarantee {
    /// Returns the name of the anomaly that breaks it.
    fn anomaly(self) -> &'static str {
        match self {
            WatchGuarantee::Truthful => "not truthful",
            WatchGuarantee::Ordered => "not ordered",
            WatchGuarantee::Unique => "not unique",
            WatchGuarantee::Reliable => "not reliable",
            WatchGuarantee::Atomic => "not atomic",
            WatchGuarantee::Resumable => "not resumable",
            WatchGuarantee::Bookmarkable => "not bookmarkable",
            WatchGuarantee::Live => "silent",
        }
    }
}

/// The violations of one guarantee.
struct Violations {
    first: Witness,
    count: usize,
}

/// The violations of each guarantee that is broken.
#[derive(Default)]
pub(super) struct BrokenGuarantees(BTreeMap<WatchGuarantee, Violations>);

impl BrokenGuarantees {
    /// Counts a violation, and keeps its counterexample if it is the first of its guarantee.
    pub(super) fn add<'h>(
        &mut self,
        guarantee: WatchGuarantee,
        poll: Operation<'h>,
        write: Option<Operation<'h>>,
        words: String,
    ) {
        let first = || {
            let reason = format!("{}: {} {words}", guarantee.anomaly(), named(&poll));
            Violations { first: Witness::of(None, reason, write.into_iter().chain([poll])), count: 0 }
        };
        self.0.entry(guarantee).or_insert_with(first).count += 1;
    }

    /// Reports the first guarantee that is broken, with a note for each broken one.
    pub(super) fn result(self, events: usize) -> RecipeResult {
        let broken = self.0.values().map(|Violations { first, count }| format!("{count} × {}", first.reason));
        let notes = [format!("{events} events")].into_iter().chain(broken).collect();

        let diagnose = |(guarantee, violations): (WatchGuarantee, Violations)| {
            Diagnosis::invalid(Some(guarantee.anomaly()), violations.first)
        };
        let violation = (!self.0.is_empty()).then(|| Diagnosis::of_all(self.0.into_iter().map(diagnose)));
        RecipeResult { checked: events, violation, notes }
    }
}
