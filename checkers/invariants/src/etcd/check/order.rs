//! The bounds that real time sets to the revision at which a request has taken effect.

use std::ops::RangeInclusive;

use super::call::{Call, Position};
use super::findings::{Anomaly, Finding, Findings, named};
use crate::etcd::Revision;

/// A revision that an answer vouches for.
#[derive(Clone, Copy)]
pub(super) struct Mark<'c> {
    pub revision: Revision,
    pub call: &'c Call<'c>,
}

/// The marks that were higher than all before them, in the order of their answers.
pub(super) struct HighWater<'c>(Vec<Mark<'c>>);

impl<'c> HighWater<'c> {
    pub(super) fn of(mut marks: Vec<Mark<'c>>) -> HighWater<'c> {
        marks.sort_by_key(|mark| mark.call.returned());
        marks.dedup_by(|later, highest| later.revision <= highest.revision);
        HighWater(marks)
    }

    /// Returns the highest mark that was answered before a position.
    pub(super) fn before(&self, position: Position) -> Option<Mark<'c>> {
        let count = self.0.partition_point(|mark| mark.call.returned() < position);
        self.0[..count].last().copied()
    }

    fn first_at_least(&self, revision: Revision) -> Option<Mark<'c>> {
        self.0.get(self.0.partition_point(|mark| mark.revision < revision)).copied()
    }
}

/// What the answers say of the store's revision at each position of the history.
pub(super) struct RealTime<'c> {
    reached: HighWater<'c>,
    /// The revisions that linearizable requests have met, in the order of their calls. Each is lower than all later ones.
    met: Vec<Mark<'c>>,
}

impl<'c> RealTime<'c> {
    pub(super) fn of(calls: &'c [Call<'c>]) -> RealTime<'c> {
        let reached = calls.iter().filter_map(|call| Some(Mark { revision: call.answer()?.highest_revision(), call }));

        let linearizable = calls.iter().rev().filter(|call| call.request.is_linearizable());
        let mut met: Vec<Mark<'c>> =
            linearizable.filter_map(|call| Some(Mark { revision: revision_met(call)?, call })).collect();
        met.dedup_by(|earlier, lowest| earlier.revision >= lowest.revision);
        met.reverse();

        RealTime { reached: HighWater::of(reached.collect()), met }
    }

    /// Returns the highest revision that any answer shows.
    pub(super) fn last_revision(&self) -> Revision {
        self.reached.before(Position::MAX).map_or(1, |mark| mark.revision)
    }

    /// Returns the first answer which shows that the store has reached a revision.
    pub(super) fn first_showing(&self, revision: Revision) -> Option<&'c Call<'c>> {
        self.reached.first_at_least(revision).map(|mark| mark.call)
    }

    /// Returns the highest revision that was shown before a call.
    pub(super) fn floor(&self, call: &Call<'_>) -> Option<Mark<'c>> {
        self.reached.before(call.called())
    }

    /// Returns the revisions that the store may have had during a call; none if no later answer bounds them.
    pub(super) fn window(&self, call: &Call<'_>) -> Option<RangeInclusive<Revision>> {
        let ceiling = self.met.get(self.met.partition_point(|mark| mark.call.called() < call.returned()))?;
        let floor = self.floor(call).map_or(1, |mark| mark.revision.max(1));

        // The bounds cross only after a stale revision, which is reported by itself.
        Some(floor..=ceiling.revision).filter(|window| !window.is_empty())
    }

    /// Checks that a linearizable request has met all revisions that were shown before its call.
    pub(super) fn check(&self, call: &'c Call<'c>, findings: &mut Findings) {
        let Some(met) = revision_met(call).filter(|_| call.request.is_linearizable()) else { return };
        let Some(floor) = self.floor(call).filter(|floor| met < floor.revision) else { return };

        let expected = format!("{} had shown revision {} before that began", named(floor.call), floor.revision);
        findings.add(Finding::new(Anomaly::StaleRevision, call, expected).beside([floor.call]));
    }
}

/// Returns the revision that the store had just before it executed a request, by the answer.
pub(super) fn revision_met(call: &Call<'_>) -> Option<Revision> {
    Some(call.answer()?.revision.saturating_sub(call.has_written().into()))
}
