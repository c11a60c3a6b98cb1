//! The place of one watch in the model's revisions, and the events that it is owed from there on.

use std::time::Duration;

use super::{Circumstances, by_revision};
use crate::etcd::check::call::Call;
use crate::etcd::check::findings::{Anomaly, Finding, Findings, named, shown};
use crate::etcd::check::{Evidence, Known};
use crate::etcd::json::compact;
use crate::etcd::{Change, Revision, Watch, WatchId};

/// A watch is silent if an event that its node has does not come for so long, after the last fault.
const MAX_SILENCE: Duration = Duration::from_secs(5);
/// Its client must also have looked so often, so that a machine which has stalled is no reason.
const MIN_LOOKS: usize = 20;

pub(super) struct Cursor<'c> {
    request: &'c Watch,
    id: WatchId,
    creation: &'c Call<'c>,
    /// The revision after its last event, or its first revision.
    wanted: Revision,
    /// It is owed nothing before this revision.
    next: Revision,
    waiting: Option<Waiting>,
    /// Set once its cancellation was sent. etcd then forgets its options, although events may still be queued.
    pub(super) is_canceled: bool,
}

/// The wait for the events of the revision `next`.
struct Waiting {
    revision: Revision,
    since: Duration,
    looks: usize,
}

impl<'c> Cursor<'c> {
    pub(super) fn new(request: &'c Watch, id: WatchId, created_at: Revision, creation: &'c Call<'c>) -> Cursor<'c> {
        let start = if request.start == 0 { created_at.saturating_add(1) } else { request.start };
        Cursor { request, id, creation, wanted: start, next: start, waiting: None, is_canceled: false }
    }

    pub(super) fn wanted(&self) -> Revision {
        self.wanted
    }

    /// Takes one response. A revision is never split between two, so each must have all its events.
    pub(super) fn take_events(
        &mut self,
        changes: &[Change],
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
        evidence: &mut Evidence<'c>,
    ) {
        for changes in by_revision(changes) {
            let revision = changes[0].revision();
            if let Some(finding) = self.judge(revision, changes, call, circumstances, evidence) {
                evidence.findings.add(finding.got(format!("the events {}", shown(&compact(&changes)))));
            }

            self.wanted = self.wanted.max(revision.saturating_add(1));
            self.next = self.next.max(self.wanted);
        }
    }

    pub(super) fn take_progress(
        &mut self,
        at: Revision,
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
        evidence: &mut Evidence<'c>,
    ) {
        let Some(owed) = self.first_owed(at, circumstances.known) else { return };
        let finding = self.overdue(Anomaly::EarlyProgress, owed, call, circumstances);
        evidence.findings.add(finding.got(format!("the notice of progress up to {at}")));
    }

    pub(super) fn check_silence(
        &mut self,
        revision_of_node: Revision,
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
        findings: &mut Findings,
    ) {
        let Some(revision) = self.first_owed(revision_of_node, circumstances.known) else { return };

        self.waiting.take_if(|waiting| waiting.revision != revision);
        let waiting = self.waiting.get_or_insert(Waiting { revision, since: call.return_time(), looks: 0 });
        waiting.looks += 1;

        let waited = call.call_time().saturating_sub(waiting.since);
        if waiting.looks >= MIN_LOOKS && waited >= MAX_SILENCE {
            let finding = self.overdue(Anomaly::Silent, revision, call, circumstances);
            findings.add(finding.got(format!("no event of a change that its node has had for {} s", waited.as_secs())));
        }
    }

    fn judge(
        &mut self,
        revision: Revision,
        changes: &[Change],
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
        evidence: &mut Evidence<'c>,
    ) -> Option<Finding<'c>> {
        let known = circumstances.known;
        if revision < self.wanted {
            let expected = format!("{} is owed nothing older than {}", self.name(), self.wanted);
            return Some(Finding::new(Anomaly::RepeatedEvent, call, expected).beside([self.creation]));
        }

        // The event of another watch says nothing about those that this one is still owed.
        if !changes.iter().any(|change| self.wants(change)) {
            let expected = format!("{} has asked for none of these", self.name());
            return Some(Finding::new(Anomaly::WrongEvent, call, expected).beside([self.creation]));
        }

        if let Some(skipped) = self.first_owed(revision.saturating_sub(1), known) {
            return Some(self.overdue(Anomaly::MissingEvent, skipped, call, circumstances));
        }

        let Some(mut owed) = self.events_of(revision, known) else {
            evidence.findings.cannot_judge(revision);
            return None;
        };

        // The former pair is gone if the revision before the change is compacted.
        for (owed, change) in owed.iter_mut().zip(changes).filter(|(owed, change)| owed.has_result_of(change)) {
            if change.before.is_none() && owed.before.take().is_some() && !self.is_canceled {
                evidence.compactions.note_at_least(revision, call);
            }
        }

        let puts = owed.iter().filter(|change| !change.deleted);
        let lacks_only_deletions = puts.map(|change| &change.pair).eq(changes.iter().map(|change| &change.pair));

        let anomaly = match owed.len() > changes.len() {
            _ if owed == changes => return None,
            true if lacks_only_deletions && self.begins_at_compaction(revision, circumstances) => {
                Anomaly::CompactedDeletion
            }
            true => Anomaly::MissingEvent,
            false => Anomaly::WrongEvent,
        };
        Some(self.lacking(anomaly, revision, call, known))
    }

    /// Returns the first revision up to `last` of which it is owed an event.
    fn first_owed(&mut self, last: Revision, known: Known<'c>) -> Option<Revision> {
        // Each revision after the first changes some key, whether or not the model knows which.
        if self.request.sees_everything() {
            return Some(self.next.max(2)).filter(|first| *first <= last);
        }

        for (revision, state) in known.timeline.since(self.next).take_while(|(revision, _)| *revision <= last) {
            self.next = revision;
            if state.changes.iter().flatten().any(|change| self.wants(change)) {
                return Some(revision);
            }
        }
        None
    }

    fn wants(&self, change: &Change) -> bool {
        let is_filtered = if change.deleted { self.request.no_delete } else { self.request.no_put };
        !is_filtered && self.request.span.contains(&change.pair.key)
    }

    /// Returns the events that it is owed of a revision, if the changes of that are known.
    fn events_of(&self, revision: Revision, known: Known<'c>) -> Option<Vec<Change>> {
        let changes = known.timeline.at(revision)?.changes.as_ref()?;
        let mut events: Vec<Change> = changes.iter().filter(|change| self.wants(change)).cloned().collect();

        if !self.request.prev_kv {
            events.iter_mut().for_each(|event| event.before = None);
        }
        Some(events)
    }

    /// Returns true if this is the first revision that it is owed, and a client has compacted just there. Releases of
    /// etcd lose the deletions of such a revision (issue 18089), and that defect must not hide others.
    fn begins_at_compaction(&self, revision: Revision, circumstances: &Circumstances<'c>) -> bool {
        revision == self.wanted && circumstances.compactions.contains(&revision)
    }

    /// Reports a revision whose events should all have come by now.
    fn overdue(
        &self,
        anomaly: Anomaly,
        revision: Revision,
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
    ) -> Finding<'c> {
        let known = circumstances.known;
        let has_only_deletions = self.events_of(revision, known).is_some_and(|all| all.iter().all(|it| it.deleted));
        let is_compacted = has_only_deletions && self.begins_at_compaction(revision, circumstances);
        self.lacking(if is_compacted { Anomaly::CompactedDeletion } else { anomaly }, revision, call, known)
    }

    fn lacking(&self, anomaly: Anomaly, revision: Revision, call: &'c Call<'c>, known: Known<'c>) -> Finding<'c> {
        let events = match self.events_of(revision, known) {
            Some(events) if events.is_empty() => "no event".to_owned(),
            Some(events) => shown(&compact(&events)),
            None => "some event".to_owned(),
        };

        let expected = format!("{} is owed {events} for the revision number {revision}", self.name());
        Finding::new(anomaly, call, expected).beside([self.creation]).beside(known.timeline.source(revision))
    }

    fn name(&self) -> String {
        format!("watch {} from {}", self.id, named(self.creation))
    }
}
