//! Constraints between a version and the previous one.

use super::explain;
use super::store::VersionStore;
use super::versions::{Elements, Key, Object, ObjectVersion, Time, Txn, VersionRead};
use super::violation::{TimestampViolation, TxnRef};
use crate::Kind;

/// Constraint between two adjacent versions.
pub(super) enum NeighbourConstraint {
    /// The versions are consistent as they stand.
    Satisfied,
    /// An indeterminate transaction committed at this time or before, because of the other one.
    CommittedBy { txn: Txn, latest: Time, because: TxnRef },
    /// No commit times can make the versions consistent.
    Violated(TimestampViolation),
    /// The history does not decide it, for this reason.
    Unclear(String),
    /// The latest reads of the first were reads of the second, which has the same value.
    SameValue,
}

impl VersionStore {
    /// Derives the constraint between a version and the previous one.
    pub(super) fn constraint_between(
        &self,
        key: Key,
        before: Option<&ObjectVersion>,
        version: &ObjectVersion,
    ) -> NeighbourConstraint {
        let object = &self.objects[key as usize];

        // The first version must be later than every read of the initial state.
        let Some(before) = before else {
            let missed = object.empty.as_ref().filter(|reading| reading.at >= version.at && !object.is_truncated);
            return match missed {
                Some(reading) => {
                    NeighbourConstraint::Violated(explain::missed_version(self, object, reading, None, version))
                }
                None => same_time_as_reader(object, object.empty.as_ref(), version),
            };
        };

        // A known commit time cannot move. An assumed one can be lowered to before the previous version.
        let lower_or_fail = |violation: &dyn Fn() -> TimestampViolation| {
            if version.is_known {
                NeighbourConstraint::Violated(violation())
            } else {
                let because = before.read.as_ref().map_or(&before.by, |reading| &reading.by);
                NeighbourConstraint::CommittedBy {
                    txn: version.txn,
                    latest: before.at.saturating_sub(1),
                    because: because.clone(),
                }
            }
        };

        // A list must show its appends in the order of their commits.
        if before.rank() > version.rank() {
            return lower_or_fail(&|| explain::order_differs(self, object, before, version));
        }

        // No read may return the previous version once this one is committed, unless equal values make the read
        // ambiguous.
        if let Some(reading) = before.read.as_ref().filter(|reading| reading.at >= version.at) {
            let is_same = |elements: &Elements| elements.last() == before.last();
            if self.kind == Kind::RwRegister && is_same(&version.elements) && version.is_known {
                return NeighbourConstraint::SameValue;
            }

            let may_be_other =
                || self.pending_writes(key).any(|(txn, elements)| txn != before.txn && is_same(elements));
            if self.kind == Kind::RwRegister && (reading.is_rough || may_be_other()) {
                return NeighbourConstraint::Unclear(explain::repeated_value(object, before.last()));
            }

            // List elements are never removed, so it cannot have been overwritten.
            return match self.kind {
                Kind::ListAppend => {
                    NeighbourConstraint::Violated(explain::missed_version(self, object, reading, Some(before), version))
                }
                Kind::RwRegister => {
                    lower_or_fail(&|| explain::missed_version(self, object, reading, Some(before), version))
                }
            };
        }

        // First committer wins: the previous writer must have committed by this one's snapshot.
        if let Some(snapshot) = version.snapshot.filter(|snapshot| before.at > *snapshot) {
            return if before.is_known {
                NeighbourConstraint::Violated(explain::lost_update(object, before, version, snapshot))
            } else {
                NeighbourConstraint::CommittedBy { txn: before.txn, latest: snapshot, because: version.by.clone() }
            };
        }

        // Equal timestamps give no order. If only one of them is assumed, that one is lowered.
        if before.at == version.at {
            return match (before.is_known, version.is_known) {
                (true, true) => {
                    NeighbourConstraint::Unclear(explain::same_time(object, &before.by, &version.by, version.at))
                }
                (false, true) => NeighbourConstraint::CommittedBy {
                    txn: before.txn,
                    latest: version.at.saturating_sub(1),
                    because: version.by.clone(),
                },
                (true, false) => NeighbourConstraint::CommittedBy {
                    txn: version.txn,
                    latest: before.at.saturating_sub(1),
                    because: before.by.clone(),
                },
                (false, false) => NeighbourConstraint::Satisfied,
            };
        }

        same_time_as_reader(object, before.read.as_ref(), version)
    }
}

/// Detects a reader that committed at the same time as a version that it did not see.
fn same_time_as_reader(object: &Object, reading: Option<&VersionRead>, version: &ObjectVersion) -> NeighbourConstraint {
    let is_tie = |reading: &&VersionRead| reading.commit == Some(version.at) && !reading.by.is(&version.by);
    match reading.filter(|reading| version.is_known && is_tie(reading)) {
        Some(reading) => NeighbourConstraint::Unclear(explain::same_time(object, &reading.by, &version.by, version.at)),
        None => NeighbourConstraint::Satisfied,
    }
}
