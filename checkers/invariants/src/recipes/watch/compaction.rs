//! A watch may be refused as compacted only below a compaction that may have happened.
//!
//! The history has the compactions of its clients, but does not show whether the system also compacts by itself. One
//! that does may refuse any old revision, but never one that it serves later.

use std::collections::BTreeMap;

use grudge_checkers_history::{History, Operation, Outcome};

use super::guarantee::BrokenGuarantees;
use super::guarantee::WatchGuarantee::Resumable;
use super::stream::StreamCall;
use crate::recipes::outcome::{argument, succeeded};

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

    // For each node, the later watch that began at the lowest revision and got events.
    let mut served: BTreeMap<Option<&str>, (i64, Operation<'h>)> = BTreeMap::new();
    let mut refusals = Vec::new();
    let mut unexplained = None;
    for watch in operations.iter().rev().filter(|operation| operation.f() == "watch") {
        let StreamCall { from } = argument(watch)?;
        let Some(end) = watch.completion else { continue };

        if succeeded(watch) && end.value["start"] == from && end.value["responses"][0].is_array() {
            let lowest = served.entry(watch.node()).or_insert((from, *watch));
            *lowest = if from <= lowest.0 { (from, *watch) } else { *lowest };
        }

        let begun = compactions.partition_point(|(call, _)| Some(*call) < watch.ret);
        let is_explained = compactions[..begun].last().is_some_and(|(_, revision)| from < *revision);
        if end.error.as_deref() != Some("compacted") || is_explained {
            continue;
        }

        let later = served.get(&watch.node()).filter(|(start, later)| *start <= from && watch.ret < Some(later.call));
        match later {
            Some((start, later)) => {
                let words =
                    format!("was refused revision {from} as compacted, although a later watch from {start} got events");
                refusals.push((*watch, *later, words));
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
