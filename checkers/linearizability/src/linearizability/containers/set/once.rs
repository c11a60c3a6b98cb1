//! An element that was added at most once.
//!
//! Let the *certain* operations be the addition, those that found the element there, and the removal that reports that
//! it removed it. All of them take effect from the addition to the removal; an operation that found the element absent,
//! or does not report what it removed, takes effect before the addition or after the removal. Let `first` be the first
//! return of a certain operation and `last` the last call of one.
//!
//! The addition has to be before `first`, and the later it is, the better for all that has to be before it. The removal
//! has to be after `last`, and the earlier it is, the better for all that has to be after it. If `first` comes before
//! `last`, these are the moments for both, independently of each other. If not, all certain operations can take effect
//! in one moment after `last`, and any other operation before or after that.
//!
//! If no operation reports that it removed the element, one without such a report may have, unless it returned before
//! `last`. Among these the one that was called first is as good as any: it can be the removal at the later of its call
//! and `last`, another one not before that, and any other of them can follow. It is never worse than no removal.

use super::{ElementOperation, Membership, Placed};

/// Checks the operations on one element, sorted by their calls. The error is the return that shows a contradiction.
pub(super) fn judge(operations: &[ElementOperation]) -> Result<Placed, u32> {
    let seen = |operation: &&ElementOperation| matches!(operation.what, Membership::Present | Membership::Removed);
    let puts = operations.iter().find(|operation| operation.puts());
    let removals: Vec<&ElementOperation> =
        operations.iter().filter(|operation| operation.what == Membership::Removed).collect();
    let shown = operations.iter().filter(seen).min_by_key(|operation| operation.end);

    // An addition of unknown outcome counts only if some operation found the element.
    let Some(put) = puts.filter(|put| put.must || shown.is_some()) else {
        // The element was never there.
        return match shown {
            Some(shown) => Err(shown.end),
            None => Ok(super::in_time(operations.iter().filter(|operation| operation.must).copied())),
        };
    };

    // An element that was added once cannot be removed twice.
    if let [one, other, ..] = removals[..] {
        return Err(latest([put, one, other]));
    }

    // The element was there at the latest from the first return of these, and at least until their last call.
    let certain = operations.iter().filter(seen).chain([put]);
    let first = certain.clone().min_by_key(|operation| operation.finish()).unwrap_or(put);
    let last = certain.max_by_key(|operation| operation.begin()).unwrap_or(put);

    // The element cannot be found before its addition was called.
    if first.finish() < put.begin() {
        return Err(latest([first]));
    }

    // If no removal reports success, the first one without a report that can follow `last` stands in for it.
    let may_remove =
        |operation: &&ElementOperation| operation.what == Membership::Dropped && operation.finish() > last.begin();
    let removal = removals.first().copied().or_else(|| operations.iter().find(may_remove));
    if let Some(removal) = removal.filter(|removal| removal.finish() < last.begin()) {
        return Err(latest([put, removal, last]));
    }

    let presence = Presence::new(put, first, last, removal);
    let mut placed = Vec::with_capacity(operations.len());
    for operation in operations {
        placed.push(presence.place(operation)?);
    }

    // Operations of unknown outcome are left out, unless they serve as the addition or the removal.
    placed.retain(|(_, _, operation)| {
        operation.must || operation.call == put.call || removal.is_some_and(|it| it.call == operation.call)
    });
    placed.sort_by_key(|&(moment, phase, _)| (moment, phase));
    Ok(placed.into_iter().map(|(moment, _, operation)| (moment, operation.call)).collect())
}

/// The order within one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PresencePhase {
    Before,
    Put,
    Found,
    Removed,
    After,
}

/// The time in which the element was there.
struct Presence<'a> {
    put: &'a ElementOperation,
    put_at: u64,
    removal: Option<&'a ElementOperation>,
    removed_at: u64,
    /// The certain operations that limit the two moments.
    first: &'a ElementOperation,
    last: &'a ElementOperation,
}

impl<'a> Presence<'a> {
    fn new(
        put: &'a ElementOperation,
        first: &'a ElementOperation,
        last: &'a ElementOperation,
        removal: Option<&'a ElementOperation>,
    ) -> Presence<'a> {
        let removed_at = removal.map_or(u64::MAX, |removal| last.begin().max(removal.begin()));
        let put_at = first.finish().min(removed_at);
        Presence { put, put_at, removal, removed_at, first, last }
    }

    fn place<'v>(&self, operation: &'v ElementOperation) -> Result<(u64, PresencePhase, &'v ElementOperation), u32> {
        let removal = self.removal.is_some_and(|removal| removal.call == operation.call);
        Ok(match operation.what {
            _ if operation.call == self.put.call => (self.put_at, PresencePhase::Put, operation),
            _ if removal => (self.removed_at, PresencePhase::Removed, operation),
            Membership::Present => (operation.begin().max(self.put_at), PresencePhase::Found, operation),
            // All other operations need the element absent: before the addition if possible, else after the removal.
            _ if operation.begin() <= self.put_at => (operation.begin(), PresencePhase::Before, operation),
            _ if operation.finish() >= self.removed_at => {
                (operation.begin().max(self.removed_at), PresencePhase::After, operation)
            }
            _ => return Err(latest([self.put, self.first, self.last, operation].into_iter().chain(self.removal))),
        })
    }
}

/// Returns the last return of the operations that certainly happened.
fn latest<'v>(operations: impl IntoIterator<Item = &'v ElementOperation>) -> u32 {
    operations.into_iter().filter(|operation| operation.must).map(|operation| operation.end).max().unwrap_or(0)
}
