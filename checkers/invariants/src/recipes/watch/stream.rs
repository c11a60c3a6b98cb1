//! Watches that deliver every change, as those of etcd do.
//!
//! The value of a `watch` is `{"start": 2, "responses": [[[5, 0, 17], [5, 3, null]]], "progress": 5}`: the revision at which
//! the watch was created, the next responses with revision, key and value of each event, and optionally a progress
//! notification after them. `"new": true` says that this call has created the watch.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers_history::{Operation, Process};
use rustc_hash::FxHashMap;
use serde::Deserialize;

use super::guarantee::WatchGuarantee::{
    self, Atomic, Bookmarkable, Live, Ordered, Reliable, Resumable, Truthful, Unique,
};
use super::guarantee::{BrokenGuarantees, KeyChange, WatchedWrite};
use crate::recipes::calm::Calm;
use crate::recipes::outcome::{answer, argument};

/// The longest [calm](Calm) time for which an open watch may owe an event.
const MAX_SILENCE: Duration = Duration::from_secs(5);

/// A revision, a key and its new value, as the history lists them.
type StreamEvent = (i64, u64, Option<u64>);

#[derive(Deserialize)]
pub(super) struct StreamCall {
    pub from: i64,
}

#[derive(Deserialize)]
struct StreamPart {
    start: i64,
    responses: Vec<Vec<StreamEvent>>,
    progress: Option<i64>,
}

/// The writes whose revisions are known.
type Revisions<'a, 'h> = BTreeMap<i64, &'a WatchedWrite<'h>>;

struct StreamViolation {
    guarantee: WatchGuarantee,
    /// The revision whose write is shown in the counterexample.
    revision: i64,
    /// A description of what the client saw.
    words: String,
}

/// Compares each part of a stream with the writes, and returns the number of events.
pub(super) fn check<'h>(
    writes: &[WatchedWrite<'h>],
    polls: &[Operation<'h>],
    calm: &Calm,
    broken: &mut BrokenGuarantees,
) -> Result<usize, String> {
    let parts: Vec<StreamPart> = polls.iter().filter_map(|poll| answer(poll).transpose()).collect::<Result<_, _>>()?;
    let revisions = revisions(writes, &parts);
    let mut silences = Silences { calm, revisions: &revisions, first_polls: BTreeMap::new() };

    for (poll, part) in polls.iter().zip(&parts) {
        let StreamCall { from } = argument(poll)?;

        // The comparison with the writes assumes that the events are in order, so that is checked first.
        let violation = part.disorder(from).or_else(|| part.difference(from, &revisions));
        let violation = violation.or_else(|| silences.add(*poll, from, part));
        if let Some(StreamViolation { guarantee, revision, words }) = violation {
            let write = revisions.get(&revision).map(|write| write.operation);
            broken.add(guarantee, *poll, write, words);
        }
    }

    Ok(parts.iter().flat_map(|part| &part.responses).map(Vec::len).sum())
}

/// The watches that deliver nothing.
struct Silences<'a, 'h> {
    calm: &'a Calm,
    revisions: &'a Revisions<'a, 'h>,
    /// For each process, the first of its empty polls since its last event, with the revision that it wanted.
    first_polls: BTreeMap<Process, (i64, Operation<'h>)>,
}

impl<'h> Silences<'_, 'h> {
    /// Takes the next poll, and reports a watch that has owed an event for too long.
    fn add(&mut self, poll: Operation<'h>, from: i64, part: &StreamPart) -> Option<StreamViolation> {
        let earlier = self.first_polls.remove(&poll.session());
        if part.by_revision().next().is_some() {
            return None;
        }

        let first = earlier.filter(|(wanted, _)| *wanted == from).map_or(poll, |(_, first)| first);
        let owed = self.revisions.range(from..).next();
        let overdue = owed.filter(|(_, write)| {
            self.calm.between(&first, &poll).min(self.calm.between(&write.operation, &poll)) > MAX_SILENCE
        });

        // After a report the silence begins anew, so that it does not count once for each poll.
        self.first_polls.insert(poll.session(), (from, if overdue.is_some() { poll } else { first }));
        let (&revision, _) = overdue?;
        let words = format!("did not get revision {revision} in more than {MAX_SILENCE:?} without faults");
        Some(StreamViolation { guarantee: Live, revision, words })
    }
}

/// Orders the writes. One of unknown outcome has the revision at which a watch first showed it.
fn revisions<'a, 'h>(writes: &'a [WatchedWrite<'h>], parts: &[StreamPart]) -> Revisions<'a, 'h> {
    let mut known = Revisions::new();
    let mut open = FxHashMap::<_, Vec<_>>::default();
    for write in writes {
        match write.revision {
            Some(revision) => {
                known.insert(revision, write);
            }
            None => open.entry(write.changes.clone()).or_default().push(write),
        }
    }

    for events in parts.iter().flat_map(StreamPart::by_revision) {
        let (revision, ..) = events[0];
        if open.is_empty() || known.contains_key(&revision) {
            continue;
        }

        // Deletions carry no unique value, so several writes may have the same changes. Each explains one revision.
        if let Some(write) = open.get_mut(&changes(events)).and_then(Vec::pop) {
            known.insert(revision, write);
        }
    }

    known
}

fn changes(events: &[StreamEvent]) -> Vec<KeyChange> {
    let mut changes: Vec<_> = events.iter().map(|&(_, key, value)| (key, value)).collect();
    changes.sort_unstable();
    changes
}

impl StreamPart {
    /// Groups the events of each response by revision. A revision that spans two responses gives two groups.
    fn by_revision(&self) -> impl Iterator<Item = &[StreamEvent]> {
        self.responses.iter().flat_map(|events| events.chunk_by(|one, next| one.0 == next.0))
    }

    /// Finds the first event that does not come after those before it.
    fn disorder(&self, from: i64) -> Option<StreamViolation> {
        let mut before: &[StreamEvent] = &[];
        self.by_revision().find_map(|events| {
            let revision = events[0].0;
            let before = std::mem::replace(&mut before, events);
            let (guarantee, words) = match before.first().map(|event| event.0) {
                _ if revision < self.start => (Ordered, format!("on a watch that began at {}", self.start)),
                _ if revision < from || before.contains(&events[0]) => (Unique, "again".to_owned()),
                Some(last) if revision == last => (Atomic, "in two responses".to_owned()),
                Some(last) if revision < last => (Ordered, format!("after {last}")),
                _ => return None,
            };
            Some(StreamViolation { guarantee, revision, words: format!("got revision {revision} {words}") })
        })
    }

    /// Finds the first difference between events that are in order and the writes.
    fn difference(&self, from: i64, revisions: &Revisions<'_, '_>) -> Option<StreamViolation> {
        let mut expected = revisions.range(from..);
        for (nth, events) in self.by_revision().enumerate() {
            let revision = events[0].0;
            let got = changes(events);

            // A gap at the very beginning of a new watch is a failure to resume.
            let unless_resumed = |guarantee| if nth == 0 && from == self.start { Resumable } else { guarantee };
            let Some((&next, write)) = expected.next().filter(|(next, _)| **next <= revision) else {
                let words = format!("got revision {revision}, which no write explains");
                return Some(StreamViolation { guarantee: Truthful, revision, words });
            };

            let (guarantee, words) = if next < revision {
                (unless_resumed(Reliable), format!("missed revision {next}, and got {revision}"))
            } else if got == write.changes {
                continue;
            } else if got.iter().any(|change| write.changes.binary_search(change).is_err()) {
                (Truthful, format!("got other changes at revision {revision} than were written"))
            } else if got.len() < write.changes.len() {
                (unless_resumed(Atomic), format!("got only a part of revision {revision}"))
            } else {
                (Unique, format!("got a change of revision {revision} twice"))
            };
            return Some(StreamViolation { guarantee, revision: next, words });
        }

        // A progress notification promises that all events up to its revision have been delivered.
        let progress = self.progress?;
        let next = *expected.next()?.0;
        (next <= progress).then(|| {
            let words = format!("was told of progress up to {progress} before it got revision {next}");
            StreamViolation { guarantee: Bookmarkable, revision: next, words }
        })
    }
}
