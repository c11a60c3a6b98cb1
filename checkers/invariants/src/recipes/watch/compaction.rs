//! A watch may be refused as compacted only below a compaction that may have happened.
//!
//! The history has the compactions of its clients, but does not show whether the system also compacts by itself. One
//! that does may refuse any old revision, but never one that it serves later.

use std::collections::BTreeMap;

use grudge_checkers_history::{History, Operation, Outcome, Process};

use super::guarantee::BrokenGuarantees;
use super::guarantee::WatchGuarantee::Resumable;
use super::stream::StreamCall;
use crate::recipes::outcome::{argument, succeeded};

/// A watch that has got events from the revision at which it began.
#[derive(Clone, Copy)]
struct ServedWatch<'h> {
    start: i64,
    /// The position of the earliest call that may have opened it.
    opened: usize,
    /// The poll that has returned the events.
    poll: Operation<'h>,
}

/// Checks each `watch` that failed as `compacted`. Returns the first refusal that only a compaction by the system itself
/// would explain, in a test whose clients compact.
pub(super) fn check<'h>(
    history: &History,
    operations: &[Operation<'h>],
    broken: &mut BrokenGuarantees,
) -> Result<Option<Operation<'h>>, String> {
    // The position of each call that may have compacted, with the highest revision until then.
    let mut compactions: Vec<(usize, i64)> = Vec::new();
    for compact in operations.iter().filter(|it| it.f() == "compact" && it.outcome() != Outcome::Fail) {
        let before = compactions.last().map_or(i64::MIN, |(_, revision)| *revision);
        compactions.push((compact.call, before.max(argument(compact)?)));
    }

    // An action of the nemesis may be a compaction, too.
    let is_left_to_clients = !compactions.is_empty() && !history.events.iter().any(|event| event.f == "start-action");

    let served_from = served_watches(operations)?;

    // For each node, the later watches that got events: the latest first, and then each that began at a lower revision.
    let mut served: BTreeMap<Option<&str>, Vec<ServedWatch<'h>>> = BTreeMap::new();
    let mut refusals = Vec::new();
    let mut unexplained = None;
    for watch in operations.iter().rev().filter(|operation| operation.f() == "watch") {
        let StreamCall { from } = argument(watch)?;
        let Some(end) = watch.completion else { continue };

        if let Some(poll) = served_from.get(&watch.call) {
            let on_node = served.entry(poll.node()).or_default();
            if on_node.last().is_none_or(|lowest| from <= lowest.start) {
                on_node.push(ServedWatch { start: from, opened: watch.call, poll: *poll });
            }
        }

        let begun = compactions.partition_point(|(call, _)| Some(*call) < watch.ret);
        let is_explained = compactions[..begun].last().is_some_and(|(_, revision)| from < *revision);
        if end.error.as_deref() != Some("compacted") || is_explained {
            continue;
        }

        // A watch that was opened before the refusal had returned may have come before the compaction.
        let on_node = served.get(&watch.node()).map_or_default(Vec::as_slice);
        let opened_later = &on_node[..on_node.partition_point(|other| watch.ret < Some(other.opened))];
        match opened_later.last().filter(|lowest| lowest.start <= from) {
            Some(ServedWatch { start, poll, .. }) => {
                let words =
                    format!("was refused revision {from} as compacted, although a later watch from {start} got events");
                refusals.push((*watch, *poll, words));
            }
            None if is_left_to_clients => unexplained = Some(*watch),
            None => {}
        }
    }

    for (watch, later, words) in refusals.into_iter().rev() {
        broken.add(Resumable, watch, Some(later), words);
    }
    Ok(unexplained)
}

/// Returns the polls that have got the first events of a watch, by the position of the earliest call that may have opened it.
///
/// A watch that is open may still deliver a revision that has been compacted since. Until it has, its client keeps asking for the
/// same revision, so any of those polls to its node may have opened it. What another node answers meanwhile does not close it.
fn served_watches<'h>(operations: &[Operation<'h>]) -> Result<BTreeMap<usize, Operation<'h>>, String> {
    let mut waiting: BTreeMap<Request, FirstPolls<'h>> = BTreeMap::new();
    let mut served = BTreeMap::new();

    let polls = operations.iter().filter(|operation| operation.f() == "watch");
    let names_nodes = polls.clone().any(|poll| poll.node().is_some());

    for poll in polls {
        let StreamCall { from } = argument(poll)?;
        let Some(end) = poll.completion else { continue };

        let request = Request { client: poll.session(), from };
        let mut first_polls = waiting.remove(&request).unwrap_or_default();
        let on_this_node = *first_polls.entry(poll.node()).or_insert(poll.call);

        // Among several nodes, a poll without one may have opened a watch on any, but its answer says nothing about any.
        let is_located = poll.node().is_some() || !names_nodes;
        let has_events = succeeded(poll) && end.value["responses"][0].is_array();
        if is_located && has_events && end.value["start"] == from {
            let on_unknown_node = first_polls.get(&None).copied().unwrap_or(usize::MAX);
            served.insert(on_this_node.min(on_unknown_node), *poll);
        }
        if is_located && (has_events || end.error.as_deref() == Some("compacted")) {
            first_polls.remove(&poll.node());
        }
        if !first_polls.is_empty() {
            waiting.insert(request, first_polls);
        }
    }
    Ok(served)
}

/// A client's wish for the events from one revision on.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    client: Process,
    from: i64,
}

/// For each node that has neither served nor refused a request yet, the position of the first call that has made it.
type FirstPolls<'h> = BTreeMap<Option<&'h str>, usize>;
