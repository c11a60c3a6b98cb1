//! The watches of one stream, from their creation to their end.

use std::collections::{BTreeMap, BTreeSet};

use super::Circumstances;
use super::cursor::Cursor;
use crate::etcd::check::Evidence;
use crate::etcd::check::call::Call;
use crate::etcd::check::findings::{Anomaly, Finding, Findings, shown};
use crate::etcd::json::compact;
use crate::etcd::{Notice, Request, Revision, Span, Watch, WatchId};

#[derive(Default)]
pub(super) struct Stream<'c> {
    watches: BTreeMap<WatchId, Cursor<'c>>,
    /// The watches that a compaction has ended. etcd keeps their numbers until they are canceled.
    compacted: BTreeSet<WatchId>,
    /// The cancellations that have had no response yet.
    cancellations: BTreeSet<WatchId>,
    /// The highest revision that the node of the stream has shown.
    revision_of_node: Revision,
}

impl<'c> Stream<'c> {
    pub(super) fn note_revision_of_node(&mut self, revision: Revision) {
        self.revision_of_node = self.revision_of_node.max(revision);
    }

    /// Takes an operation on the stream. One that creates watches ends only when each has had its response.
    pub(super) fn follow(
        &mut self,
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
        evidence: &mut Evidence<'c>,
    ) {
        if let Request::WatchCancel(watch) = call.request {
            self.cancellations.insert(watch);
            self.watches.entry(watch).and_modify(|cursor| cursor.is_canceled = true);
        }

        let mut requested = call.request.new_watches().iter();
        for notice in call.notices() {
            let taken = match notice {
                Notice::Created { watch, at } => self.created(requested.next(), *watch, *at, call),
                Notice::Refused => self.refused(requested.next()),
                Notice::Canceled(watch) => self.canceled(*watch),
                Notice::Compacted { watch, oldest } => {
                    evidence.compactions.note_at_least(*oldest, call);
                    self.compacted(*watch, *oldest)
                }
                Notice::Events { watch, changes } => {
                    self.cursor(*watch).map(|cursor| cursor.take_events(changes, call, circumstances, evidence))
                }
                Notice::ProgressOf { watch, at } => {
                    self.cursor(*watch).map(|cursor| cursor.take_progress(*at, call, circumstances, evidence))
                }
                Notice::Progress(at) => {
                    for cursor in self.watches.values_mut() {
                        cursor.take_progress(*at, call, circumstances, evidence);
                    }
                    Ok(())
                }
            };

            if let Err(expected) = taken {
                evidence.findings.add(Finding::new(Anomaly::WrongNotice, call, expected).got(shown(&compact(notice))));
            }
        }
    }

    pub(super) fn check_silence(
        &mut self,
        call: &'c Call<'c>,
        circumstances: &Circumstances<'c>,
        findings: &mut Findings,
    ) {
        for cursor in self.watches.values_mut() {
            cursor.check_silence(self.revision_of_node, call, circumstances, findings);
        }
    }

    fn cursor(&mut self, watch: WatchId) -> Result<&mut Cursor<'c>, String> {
        self.watches.get_mut(&watch).ok_or_else(|| "the stream has no such watch".to_owned())
    }

    fn created(
        &mut self,
        request: Option<&'c Watch>,
        watch: WatchId,
        at: Revision,
        call: &'c Call<'c>,
    ) -> Result<(), String> {
        let request = request.ok_or("no watch was asked for")?;
        let former = self.watches.insert(watch, Cursor::new(request, watch, at, call));

        // A former watch with this number may have been compacted before its cancellation arrived.
        self.cancellations.remove(&watch);

        if former.is_some() {
            return Err("the stream has a watch with that number".to_owned());
        }
        if request.id != 0 && request.id != watch {
            return Err("it has asked for another number".to_owned());
        }
        if has_no_keys(&request.span) {
            return Err("a watch of an empty range is refused".to_owned());
        }

        // A server handles the requests of a stream in order.
        match self.cancellations.iter().find(|canceled| self.watches.contains_key(canceled)) {
            Some(canceled) => Err(format!("the earlier cancellation of watch {canceled} has had no response")),
            None => Ok(()),
        }
    }

    fn refused(&self, request: Option<&Watch>) -> Result<(), String> {
        let request = request.ok_or("no watch was asked for")?;
        let is_taken =
            request.id != 0 && (self.watches.contains_key(&request.id) || self.compacted.contains(&request.id));
        if is_taken || has_no_keys(&request.span) { Ok(()) } else { Err("the model creates the watch".to_owned()) }
    }

    fn canceled(&mut self, watch: WatchId) -> Result<(), String> {
        self.watches.remove(&watch);
        if self.cancellations.remove(&watch) { Ok(()) } else { Err("nobody has canceled that watch".to_owned()) }
    }

    fn compacted(&mut self, watch: WatchId, oldest: Revision) -> Result<(), String> {
        let wanted = self.cursor(watch)?.wanted();
        self.watches.remove(&watch);
        self.compacted.insert(watch);

        if oldest > wanted { Ok(()) } else { Err(format!("the watch needs nothing older than {wanted}")) }
    }
}

fn has_no_keys(span: &Span) -> bool {
    matches!(span, Span::Between(start, end) if start >= end)
}
