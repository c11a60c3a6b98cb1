//! Linearizable and sequential orders for histories with versions, in O(n log n).
//!
//! Versions fix the order of all writes. Only the reads have to be placed: one of version v of a key comes after that
//! version's write and before the next of that key. So each operation gets a *place*, a version: for a write its own;
//! for a read the newest of the version that it read and of the places of all operations before it, in real time or in
//! its session. These are the lowest places that keep the order. There is a legal order if and only if each write's own
//! place is above all that comes before it, and each read's place is below the next version of its key: then sorting by
//! place, each write before the reads that share its place, and these by their calls, is legal.
//!
//! A read that may have several versions gets the oldest that fits its place, which again keeps the places lowest.
//!
//! A compare-and-set must also have replaced the value of the version before its own.
//!
//! Operations that succeeded without a version are left out: a contradiction between the others is still one, but
//! without a contradiction the result is unknown. If a read found a value for which no write reported a version, the
//! write is the one of unknown outcome with that value, if there is only one.
//!
//! The deletion of an absent key may repeat the newest version. It makes no version of its key, and may share its place.
//! If a deletion shares its place although its key seems to have had a value, the result is unknown: another deletion,
//! whose outcome is unknown, may have come first.

mod assignment;
mod key_versions;
mod places;

use grudge_checkers_core::verdict::{Verdict, Witness};

use super::record::RegisterRecord;
use super::versions::{Sources, Versions};
use assignment::Assignment;
use key_versions::KeyVersions;

/// The order of operations that must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderMode {
    /// An operation that returned comes before those that were called later.
    RealTime,
    /// The same within each session.
    Session,
}

/// Result of the check.
pub(super) enum VersionResult {
    /// There is a legal order.
    Order,
    /// There is none.
    Violation(Witness),
    /// The other operations do not contradict each other, but this one could not be placed.
    Gap(usize),
}

/// Searches for a legal order that keeps the order of the versions.
pub(super) fn check_versions(
    record: &RegisterRecord<'_>,
    inferred: &Versions<'_, '_>,
    mode: OrderMode,
) -> VersionResult {
    let check_with = |sources| match first_gap(record, inferred, mode, sources) {
        Ok(gap) => gap.map_or(VersionResult::Order, VersionResult::Gap),
        Err(witness) => VersionResult::Violation(witness),
    };

    // An order in which no read sees a later write is legal in both modes, but only real time demands one.
    match check_with(Sources::Earlier) {
        VersionResult::Violation(_) if mode == OrderMode::Session => check_with(Sources::Any),

        // An update of unknown outcome need not have happened, so it leaves no gap if there is an order without it.
        gap @ VersionResult::Gap(_) if inferred.has_unversioned_source() => match check_with(Sources::Versioned) {
            VersionResult::Order => VersionResult::Order,
            VersionResult::Violation(_) | VersionResult::Gap(_) => gap,
        },
        result => result,
    }
}

/// Returns the verdict that replaces `valid` if a version of some key stands for two writes or two values.
pub(super) fn distrust(record: &RegisterRecord<'_>, inferred: &Versions<'_, '_>) -> Option<Verdict> {
    let witness = KeyVersions::of_each_key(record, inferred).err()?;
    let reason = format!("no violation found, but the versions cannot be trusted, since {}", witness.reason);
    Some(Verdict::Unknown { reason })
}

/// Returns the first call that has no place, if the others do not contradict each other.
fn first_gap(
    record: &RegisterRecord<'_>,
    inferred: &Versions<'_, '_>,
    mode: OrderMode,
    sources: Sources,
) -> Result<Option<usize>, Witness> {
    let mut assignment = Assignment::new(record, inferred, sources)?;

    for versions in &mut assignment.keys {
        versions.forget_idle_deletions(record);
    }
    places::place_all(record, inferred, sources, assignment, mode)
}
