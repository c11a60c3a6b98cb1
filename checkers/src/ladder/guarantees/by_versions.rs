//! Checks the guarantees by the versions that the system gave, in O(n log n).

use std::cell::LazyCell;

use grudge_checkers_core::verdict::Verdict;

use super::{ChainLink, GUARANTEES, Guarantee, SessionOrder, VersionSide};
use crate::ladder::Level;
use crate::ladder::record::RegisterRecord;
use crate::ladder::version_order::distrust;
use crate::ladder::versions::{Candidate, NOTHING, Sources, Version, Versions};

/// Returns the verdict on each guarantee.
pub(super) fn judge(record: &RegisterRecord<'_>, versions: &Versions<'_, '_>) -> Vec<(Level, Verdict)> {
    let distrust = LazyCell::new(|| distrust(record, versions));

    let judge = |guarantee: Guarantee| {
        let order = guarantee.session_order(record);
        let with = |sources| guarantee.by_versions(record, &order, |at| versions.of(at, sources));

        // The guarantees ignore real time, but a read that only a later write explains is no proof that they hold.
        let verdict = match with(Sources::Earlier) {
            Verdict::Invalid { witness } => match with(Sources::Any) {
                broken @ Verdict::Invalid { .. } => broken,
                Verdict::Valid | Verdict::Unknown { .. } => Verdict::Unknown {
                    reason: format!(
                        "only a write that began after the read had ended explains this: {}",
                        witness.reason
                    ),
                },
            },

            // A read may have seen a write without a version, but need not have.
            Verdict::Unknown { .. }
                if versions.has_unversioned_source() && with(Sources::Versioned) == Verdict::Valid =>
            {
                Verdict::Valid
            }
            verdict => verdict,
        };

        // A stale value may hide behind a version that is not its own.
        match verdict {
            Verdict::Valid => distrust.clone().unwrap_or(Verdict::Valid),
            verdict => verdict,
        }
    };
    GUARANTEES.into_iter().map(|guarantee| (guarantee.level, judge(guarantee))).collect()
}

/// The newest version in the past of a session.
#[derive(Clone, Copy)]
struct NewestVersion {
    version: i64,
    /// The call that has it.
    call: usize,
    /// The write from which it was inferred.
    source: Option<usize>,
    /// If the call is a read which could have seen an older version, the link whose version it had to reach.
    raised_by: Option<usize>,
}

impl Guarantee {
    /// A read that may have several versions gets the oldest that the guarantee allows, which leaves the most room for
    /// the calls after it.
    fn by_versions<'v>(
        &self,
        record: &RegisterRecord<'_>,
        order: &SessionOrder,
        version_of: impl Fn(usize) -> Version<'v>,
    ) -> Verdict {
        let newest = self.newest_versions(order, &version_of);

        for &(after, link) in &order.uses {
            let Some(seen) = newest[link] else { continue };
            let Some(Candidate { version: own, source }) = version_of(after).closest_to(seen.version) else { continue };

            // A read may see the same version again, but a write has to make a newer one.
            let needs_newer = self.after == VersionSide::Written && !record.calls[after].is_deletion();
            if own < seen.version || (own == seen.version && needs_newer) {
                let causes = std::iter::successors(Some(seen), |cause| newest[cause.raised_by?]);
                let earlier = causes.flat_map(|cause| cause.source.into_iter().chain([cause.call]));
                let calls = earlier.chain(source).chain([after]);
                return Verdict::Invalid { witness: record.witness(self.reason(record, seen.call, after), calls) };
            }
        }

        let lacks_version = |at: usize| record.calls[at].happened && version_of(at).closest_to(NOTHING).is_none();
        match first_compared(order, lacks_version) {
            Some(unplaced) => Verdict::Unknown { reason: record.lack_of_version(unplaced) },
            None => Verdict::Valid,
        }
    }

    /// Returns the newest version up to each link.
    fn newest_versions<'v>(
        &self,
        order: &SessionOrder,
        version_of: impl Fn(usize) -> Version<'v>,
    ) -> Vec<Option<NewestVersion>> {
        let mut newest: Vec<Option<NewestVersion>> = Vec::with_capacity(order.links.len());

        for &ChainLink { call, before, follows } in &order.links {
            let possible = version_of(call);
            let floor = follows.and_then(|link| newest[link]).map_or(NOTHING, |seen| seen.version);
            let own = possible.closest_to(floor).map(|chosen| {
                let is_raised = possible.closest_to(NOTHING) != Some(chosen);
                NewestVersion {
                    version: chosen.version,
                    call,
                    source: chosen.source,
                    raised_by: follows.filter(|_| is_raised),
                }
            });

            let before = before.and_then(|before| newest[before]);
            let is_newer = own.map(|own| own.version) > before.map(|before| before.version);
            newest.push(if is_newer { own } else { before });
        }
        newest
    }
}

/// Returns a call with some property that the guarantee compares with another call.
fn first_compared(order: &SessionOrder, has_property: impl Fn(usize) -> bool) -> Option<usize> {
    let with_property = |call: usize| Some(call).filter(|call| has_property(*call));

    let mut up_to_link: Vec<Option<usize>> = Vec::with_capacity(order.links.len());
    for link in &order.links {
        let earlier = link.before.and_then(|before| up_to_link[before]);
        up_to_link.push(earlier.or_else(|| with_property(link.call)));
    }

    order.uses.iter().find_map(|&(after, link)| up_to_link[link].or_else(|| with_property(after)))
}
