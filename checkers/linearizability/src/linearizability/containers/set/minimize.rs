//! Reduces the operations on an element that contradict each other to a few.
//!
//! A linearization of one element stays legal without some operations, if none of the others depends on these. An
//! operation that found the element present depends on each that may have added it last, one that found it absent on
//! each that may have removed it last. It does not depend on an operation that certainly came before another addition
//! or removal, if that was over when the element was read. An operation that changes the element and depends on
//! something outside can stay without its result. So a set of operations that is closed in this way and has no
//! linearization proves that the whole has none.
//!
//! First the last few operations are taken, and then more, until they contradict each other; of these, one after
//! another is removed as long as the rest has no linearization.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::super::super::budget::SharedBudget;
use super::super::minimize_deadline;
use super::{ElementError, ElementOperation, Membership, judge_element};

/// Number of operations that are taken first.
const INITIAL_SUFFIX: usize = 2;

/// Returns calls that contradict each other by position `now`, and need each other for that.
pub(super) fn minimize(operations: &[ElementOperation], now: u32, shared: &SharedBudget) -> Vec<usize> {
    let deadline = minimize_deadline(shared);
    let begun = operations.iter().filter(|operation| operation.start < now);
    let operations: Vec<ElementOperation> = begun.filter_map(|operation| as_of(operation, now)).collect();
    let minimizer = ElementMinimizer { operations: &operations, shared: &shared.with_grace() };

    // The suffix doubles until it has no linearization by itself.
    let mut size = INITIAL_SUFFIX;
    let mut kept = loop {
        let from = operations.len().saturating_sub(size);
        let last: BTreeSet<usize> = (from..operations.len()).collect();
        if from == 0 || Instant::now() > deadline {
            break (0..operations.len()).collect();
        } else if let Some(smaller) = minimizer.refuted(&last, None) {
            break smaller;
        }

        size *= 2;
    };

    // Then single operations are dropped, as long as the rest still has none.
    while Instant::now() <= deadline {
        let in_time = kept.iter().take_while(|_| Instant::now() <= deadline);
        let Some(smaller) = in_time.filter_map(|&gone| minimizer.refuted(&kept, Some(gone))).next() else { break };
        kept = smaller;
    }

    kept.into_iter().map(|place| operations[place].call).collect()
}

struct ElementMinimizer<'a> {
    /// All operations that had begun, sorted by their calls.
    operations: &'a [ElementOperation],
    shared: &'a SharedBudget,
}

impl ElementMinimizer<'_> {
    /// Returns the operations that remain without `gone` and those that depend on it, if they have no linearization.
    fn refuted(&self, kept: &BTreeSet<usize>, gone: Option<usize>) -> Option<BTreeSet<usize>> {
        let rest = self.rest(kept, gone);
        let operations: Vec<ElementOperation> = rest.values().copied().collect();
        let is_refuted = matches!(judge_element(&operations, self.shared), Err(ElementError::By(_)));
        is_refuted.then(|| rest.into_keys().collect())
    }

    /// Drops `gone`, and then drops or weakens dependent operations until the set is closed.
    fn rest(&self, kept: &BTreeSet<usize>, gone: Option<usize>) -> BTreeMap<usize, ElementOperation> {
        let stays = kept.iter().filter(|place| Some(**place) != gone);
        let mut rest: BTreeMap<usize, ElementOperation> = stays.map(|&place| (place, self.operations[place])).collect();
        loop {
            let loose: Vec<usize> = rest
                .iter()
                .filter(|(place, operation)| self.is_loose(**place, operation, &rest))
                .map(|(at, _)| *at)
                .collect();

            if loose.is_empty() {
                return rest;
            }

            for place in loose {
                // A change can stay without its result. A read has to go.
                let weaker = match rest[&place].what {
                    Membership::Added => Some(Membership::Ensured),
                    Membership::Removed => Some(Membership::Dropped),
                    _ => None,
                };

                match (weaker, rest.get_mut(&place)) {
                    (Some(weaker), Some(operation)) => operation.what = weaker,
                    _ => {
                        rest.remove(&place);
                    }
                }
            }
        }
    }

    /// True if the operation may be illegal because it depends on one that is not in `rest`.
    fn is_loose(&self, place: usize, operation: &ElementOperation, rest: &BTreeMap<usize, ElementOperation>) -> bool {
        let causes = match operation.what {
            Membership::Present | Membership::Removed => ElementOperation::puts,
            Membership::Absent | Membership::Added => ElementOperation::takes,
            Membership::Ensured | Membership::Dropped => return false,
        };

        // A cause does not count if a later change had certainly overwritten it before the operation began.
        let changed =
            |other: &&ElementOperation| other.must && (other.puts() || other.takes()) && other.end < operation.start;
        let changed = rest.values().filter(changed).map(|other| other.start).max();
        let is_over = |other: &ElementOperation| other.must && changed.is_some_and(|changed| other.end < changed);

        let end = if operation.must { operation.end } else { u32::MAX };
        let begun = self.operations.iter().enumerate().take_while(|(_, other)| other.start < end);
        let mut causes = begun.filter(|(_, other)| causes(other));
        causes.any(|(at, other)| at != place && !rest.contains_key(&at) && !is_over(other))
    }
}

/// Returns an operation as of `now`: if it had not returned and changes something, it may have happened, whatever its
/// result.
fn as_of(operation: &ElementOperation, now: u32) -> Option<ElementOperation> {
    if !operation.must || operation.end <= now {
        return Some(*operation);
    }

    let what = match operation.what {
        Membership::Added | Membership::Ensured => Membership::Ensured,
        Membership::Removed | Membership::Dropped => Membership::Dropped,
        Membership::Present | Membership::Absent => return None,
    };
    Some(ElementOperation { what, must: false, ..*operation })
}
