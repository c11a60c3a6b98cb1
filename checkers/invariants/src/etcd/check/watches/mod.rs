//! Follows the stream of each process, and checks each notice on it.

mod cursor;
mod stream;

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_history::{History, Process};

use self::stream::Stream;
use super::call::Call;
use super::replay::Report;
use super::{Evidence, Known};
use crate::etcd::{Change, Notice, Request, Revision, Watch, WatchId};

/// What the rules for watches need beside their stream.
struct Circumstances<'c> {
    known: Known<'c>,
    /// The revisions at which a client has asked for a compaction.
    compactions: BTreeSet<Revision>,
}

pub(super) fn check<'c>(calls: &'c [Call<'c>], history: &History, known: Known<'c>, evidence: &mut Evidence<'c>) {
    let compaction = |call: &Call<'_>| if let Request::Compact(it) = call.request { Some(it.revision) } else { None };
    let circumstances = Circumstances { known, compactions: calls.iter().filter_map(compaction).collect() };
    let last_fault = history.events.iter().rposition(|event| event.process == Process::Nemesis);

    let mut streams: BTreeMap<Process, Stream<'c>> = BTreeMap::new();
    for call in calls {
        let process = call.operation.session();
        let Some(answer) = call.answer() else {
            // The client drops its stream after an error, with all that it has received in this operation.
            if call.request.is_on_stream() {
                streams.remove(&process);
            }
            continue;
        };

        if matches!(call.request, Request::WatchOpen(_)) {
            streams.insert(process, Stream::default());
        }
        let Some(stream) = streams.get_mut(&process) else { continue };

        stream.note_revision_of_node(answer.highest_revision());
        if call.request.is_on_stream() {
            stream.follow(call, &circumstances, evidence);

            if last_fault.is_none_or(|fault| fault < call.called()) {
                stream.check_silence(call, &circumstances, &mut evidence.findings);
            }
        }
    }
}

/// Returns the changes of each revision that a watch of all keys has reported.
pub(super) fn complete_reports<'c>(calls: &'c [Call<'c>]) -> BTreeMap<Revision, Report<'c>> {
    let mut reports = BTreeMap::new();
    let mut streams: BTreeMap<Process, Watches<'c>> = BTreeMap::new();

    for call in calls.iter().filter(|call| call.request.is_on_stream()) {
        let watches = streams.entry(call.operation.session()).or_default();
        if matches!(call.request, Request::WatchOpen(_)) {
            *watches = Watches::default();
        }

        let mut requested = call.request.new_watches().iter();
        for notice in call.notices() {
            match notice {
                Notice::Created { watch, .. } => watches.extend(requested.next().map(|request| (*watch, request))),
                Notice::Refused => drop(requested.next()),
                Notice::Events { watch, changes } if watches.get(watch).is_some_and(|it| it.sees_everything()) => {
                    for changes in by_revision(changes) {
                        reports.entry(changes[0].revision()).or_insert(Report { changes, call });
                    }
                }
                _ => {}
            }
        }
    }

    reports
}

type Watches<'c> = BTreeMap<WatchId, &'c Watch>;

fn by_revision(changes: &[Change]) -> impl Iterator<Item = &[Change]> {
    changes.chunk_by(|one, next| one.revision() == next.revision())
}
