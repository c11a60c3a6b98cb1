//! A watch may be refused as compacted only below a compaction that may have happened.
//!
//! The history has the compactions of its clients, but does not show whether the system also compacts by itself. One
//! that does may refuse any old revision, but a node never serves a new watch from a revision that it has refused. A watch
//! that is already open may still deliver that revision, so only one that its client declares as new counts.

use std::collections::BTreeMap;

use grudge_checkers_history::{History, Operation, Outcome};

use super::guarantee::BrokenGuarantees;
use super::guarantee::WatchGuarantee::Resumable;
use super::stream::StreamCall;
use crate::recipes::outcome::{argument, succeeded};

/// A call that has created a watch and got events from it.
#[derive(Clone, Copy)]
struct ServedWatch<'h> {
    start: i64,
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

    // For each node, the later watches that got events: the latest first, and then each that began at a lower revision.
    let mut served: BTreeMap<&str, Vec<ServedWatch<'h>>> = BTreeMap::new();
    let mut refusals = Vec::new();
    let mut unexplained = None;
    for watch in operations.iter().rev().filter(|operation| operation.f() == "watch") {
        let StreamCall { from } = argument(watch)?;
        let Some(end) = watch.completion else { continue };

        let has_events = succeeded(watch) && end.value["responses"][0].is_array();
        if let Some(node) = watch.node().filter(|_| has_events && end.value["new"] == true) {
            let on_node = served.entry(node).or_default();
            if on_node.last().is_none_or(|lowest| from <= lowest.start) {
                on_node.push(ServedWatch { start: from, poll: *watch });
            }
        }

        let begun = compactions.partition_point(|(call, _)| Some(*call) < watch.ret);
        let is_explained = compactions[..begun].last().is_some_and(|(_, revision)| from < *revision);
        if end.error.as_deref() != Some("compacted") || is_explained {
            continue;
        }

        // A watch that was opened before the refusal had returned may have come before the compaction.
        let on_node = watch.node().and_then(|node| served.get(node)).map_or_default(Vec::as_slice);
        let opened_later = &on_node[..on_node.partition_point(|other| watch.ret < Some(other.poll.call))];
        match opened_later.last().filter(|lowest| lowest.start <= from) {
            Some(ServedWatch { start, poll }) => {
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
