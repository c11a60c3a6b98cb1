//! Finds out what has made each revision, and applies it to the model.
//!
//! An acknowledged write names its revision. Any other revision was made by a request without an answer, by a lock or
//! an election, or by the end of a lease. A watch of all keys shows its changes, and these must be exactly what one of
//! those makes in the model. If no watch has shown them, the model begins anew with the next read of all keys.

use std::collections::BTreeMap;

use super::Evidence;
use super::call::{Call, Position};
use super::findings::{Anomaly, Finding, named, shown};
use super::order::RealTime;
use super::timeline::{State, Timeline};
use super::watches::complete_reports;
use crate::etcd::json::compact;
use crate::etcd::model::Keys;
use crate::etcd::{Change, KvReply, KvRequest, LeaseId, Range, Revision};

/// The most requests without an answer that are tried before a deletion is blamed on the end of a lease. If there are
/// more, nothing is concluded, which keeps the time linear.
const MAX_RIVALS: usize = 500;

/// The changes of one revision, as a watch of all keys has reported them.
#[derive(Clone, Copy)]
pub(super) struct Report<'c> {
    pub changes: &'c [Change],
    pub call: &'c Call<'c>,
}

struct Replay<'c, 'e> {
    real_time: &'e RealTime<'c>,
    evidence: &'e mut Evidence<'c>,
    timeline: Timeline<'c>,
    /// The writes that may still make a revision, by the position of their calls.
    pending: BTreeMap<Position, Vec<KvRequest>>,
    /// The calls among them that were answered, by the last revision that they may have made.
    answered: BTreeMap<Revision, Vec<Position>>,
}

pub(super) fn replay<'c>(calls: &'c [Call<'c>], real_time: &RealTime<'c>, evidence: &mut Evidence<'c>) -> Timeline<'c> {
    let writes = acknowledged_writes(calls, evidence);
    let reports = complete_reports(calls);
    let full_reads: BTreeMap<Revision, &Call<'_>> =
        calls.iter().filter(|call| reads_everything(call)).filter_map(|it| Some((it.answer()?.revision, it))).collect();

    let mut replay =
        Replay { real_time, evidence, timeline: Timeline::new(), pending: BTreeMap::new(), answered: BTreeMap::new() };
    calls.iter().for_each(|call| replay.note_unplaced_writes(call));

    let mut revision = 1;
    while revision < real_time.last_revision() {
        revision += 1;

        let state = if let Some(write) = writes.get(&revision) {
            replay.acknowledged(revision, write)
        } else if let Some(report) = reports.get(&revision) {
            replay.reported(revision, *report)
        } else if let Some((later, read)) = full_reads.range(revision..).next() {
            revision = *later;
            state_of_read(read)
        } else {
            None
        };

        // After a wrong revision, all later answers would differ from the model for the same reason.
        let Some(state) = state else { break };
        replay.timeline.insert(revision, state);
    }

    replay.timeline
}

fn acknowledged_writes<'c>(calls: &'c [Call<'c>], evidence: &mut Evidence<'c>) -> BTreeMap<Revision, &'c Call<'c>> {
    let mut writes: BTreeMap<Revision, &Call<'_>> = BTreeMap::new();
    for call in calls.iter().filter(|call| call.has_written()) {
        let Some(answer) = call.answer() else { continue };
        let first = *writes.entry(answer.revision).or_insert(call);

        if first.called() != call.called() {
            let expected = format!("{} has made revision {}, too", named(first), answer.revision);
            evidence.findings.add(Finding::new(Anomaly::DuplicateRevision, call, expected).beside([first]));
        }
    }
    writes
}

fn reads_everything(call: &Call<'_>) -> bool {
    matches!(call.kv_request(), Some(KvRequest::Range(range)) if *range == Range::default())
}

fn state_of_read<'c>(read: &'c Call<'c>) -> Option<State<'c>> {
    let KvReply::Range(found) = read.kv_reply()? else { return None };
    Some(State { keys: Keys::of(&found.pairs), changes: None, source: Some(read) })
}

impl<'c> Replay<'c, '_> {
    fn note_unplaced_writes(&mut self, call: &Call<'_>) {
        let writes = call.unplaced_writes();
        if writes.is_empty() {
            return;
        }

        self.pending.insert(call.called(), writes);
        if let Some(window) = self.real_time.window(call) {
            self.answered.entry(*window.end()).or_default().push(call.called());
        }
    }

    /// Forgets the calls that were over before a revision.
    fn forget_answered(&mut self, revision: Revision) {
        while let Some(calls) = self.answered.first_entry().filter(|calls| *calls.key() < revision) {
            for called in calls.remove() {
                self.pending.remove(&called);
            }
        }
    }

    /// Applies an acknowledged write. Its answer is judged later, with all others.
    fn acknowledged(&self, revision: Revision, write: &'c Call<'c>) -> Option<State<'c>> {
        let effect = self.timeline.predict(revision - 1, write.kv_request()?, None)?.effect;
        let is_possible = effect.refusals.is_empty() && !effect.changes.is_empty();
        is_possible.then_some(State { keys: effect.keys, changes: Some(effect.changes), source: Some(write) })
    }

    /// Applies a revision that only a watch has shown, if something explains it.
    fn reported(&mut self, revision: Revision, report: Report<'c>) -> Option<State<'c>> {
        self.forget_answered(revision);

        let mut keys = self.timeline.at(revision - 1)?.keys.clone();
        let first_showing = self.real_time.first_showing(revision)?;
        let deadline = first_showing.returned();

        if let Some(lease) = ended_lease(&keys, revision, report.changes) {
            let rivals = self.pending.range(..deadline).take(MAX_RIVALS + 1).count();
            if rivals <= MAX_RIVALS && self.pending_cause(revision, report, deadline).is_none() {
                self.evidence.leases.note_deletion(lease, first_showing, report.call);
            }
        } else if let Some(cause) = self.pending_cause(revision, report, deadline) {
            // A value is put only once, so no other request can be the cause, and this one cannot be the cause again.
            // Only the first write of a call puts anything.
            if puts_new_value(&keys, report.changes)
                && let Some(writes) = self.pending.get_mut(&cause)
            {
                writes.remove(0);
            }
        } else {
            let expected = "no request that may have taken effect by then makes exactly these changes in the model, nor \
                            does the end of a lease";
            let finding = Finding::new(Anomaly::UnexplainedRevision, report.call, expected);
            self.evidence.findings.add(finding.got(format!("the changes {}", shown(&compact(&report.changes)))));
            return None;
        }

        // The former pairs come from the model, so that those of the watch are checked like all others.
        let mut changes = Vec::new();
        for change in report.changes {
            changes.push(Change { before: keys.get(&change.pair.key).cloned(), ..change.clone() });
            keys.apply(change);
        }
        Some(State { keys, changes: Some(changes), source: Some(report.call) })
    }

    /// Finds a pending write that was called before the deadline, and makes the reported changes.
    fn pending_cause(&self, revision: Revision, report: Report<'c>, deadline: Position) -> Option<Position> {
        let is_cause = |request: &KvRequest| {
            let prediction = self.timeline.predict(revision - 1, request, None);
            prediction.is_some_and(|it| it.effect.refusals.is_empty() && are_same(&it.effect.changes, report.changes))
        };

        // Most requests take effect soon or never, so the latest are tried first.
        self.pending.range(..deadline).rev().find(|(_, writes)| writes.iter().any(is_cause)).map(|(called, _)| *called)
    }
}

/// Returns the lease whose end makes exactly these changes, if there is one.
fn ended_lease(keys: &Keys, revision: Revision, changes: &[Change]) -> Option<LeaseId> {
    let lease = keys.get(&changes.first()?.pair.key)?.lease;
    (lease != 0 && are_same(&keys.end_of_lease(lease, revision), changes)).then_some(lease)
}

fn puts_new_value(keys: &Keys, changes: &[Change]) -> bool {
    changes.iter().any(|Change { pair, .. }| {
        !pair.value.is_empty() && keys.get(&pair.key).is_none_or(|before| before.value != pair.value)
    })
}

fn are_same(one: &[Change], other: &[Change]) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(one, other)| one.has_result_of(other))
}
