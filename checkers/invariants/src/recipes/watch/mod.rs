//! Watches of a few numbered keys, with the guarantees that etcd's documentation names ("etcd API guarantees").
//!
//! | `f` | `value` of the call | when `ok` |
//! |---|---|---|
//! | `write` | keys with new values, `null` to delete: `[[0, 17], [3, null]]`; no other write has these values | the revision or zxid as `version` |
//! | `watch` | `{"from": 5}`: the next revision that the client wants | a part of a [`stream`], or a trace of [`one_shot`] watches |
//! | `compact` | a revision | |
//!
//! A `watch` whose revision is gone fails with the error `compacted`.
//!
//! The check takes O(n log n) in the number of events. It goes on after a violation and counts those of each
//! guarantee, so that a known defect of a system does not hide another.

mod compaction;
mod guarantee;
mod one_shot;
mod stream;

use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{History, Operation, Outcome};
use guarantee::{BrokenGuarantees, WatchedWrite};

use super::calm::Calm;
use super::outcome::{RecipeResult, argument, succeeded};
use crate::jepsen::unexpected;

pub(super) const PROFILE: Profile =
    Profile::of(&["write", "watch", "compact"]).using(OrderUse::Durations).without_keys();

pub(super) fn check<'h>(history: &History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let mut writes = Vec::new();
    let mut polls = Vec::new();
    for operation in operations {
        match (operation.f(), operation.outcome()) {
            // A write of unknown outcome has no revision, but may still explain an event.
            ("write", Outcome::Ok | Outcome::Info) => {
                let revision = operation.success().and_then(|end| end.version);
                let mut changes: Vec<_> = argument(operation)?;
                changes.sort_unstable();
                writes.push(WatchedWrite { operation: *operation, revision, changes });
            }
            ("watch", Outcome::Ok) => polls.push(*operation),
            ("write" | "watch" | "compact", _) => {}
            _ => return Err(unexpected(operation, "`write`, `watch` or `compact`")),
        }
    }

    // The first answer tells the kind of watch: a trace is a list, and a part of a stream is an object.
    let first_answer = polls.first().and_then(|poll| poll.completion);
    let is_one_shot = first_answer.is_some_and(|end| end.value.is_array());

    let mut broken = BrokenGuarantees::default();
    let mut unexplained_refusal = None;
    let events = if is_one_shot {
        one_shot::check(&writes, &polls, &mut broken)?
    } else {
        unexplained_refusal = compaction::check(history, operations, &mut broken)?;
        stream::check(&writes, &polls, &Calm::of(history, operations), &mut broken)?
    };

    // A deletion of a key that is not there has no revision, and no event either.
    let is_unplaced = |write: &&WatchedWrite<'_>| {
        succeeded(&write.operation) && write.revision.is_none() && write.changes.iter().any(|(_, new)| new.is_some())
    };

    let result = broken.result(events);
    if result.violation.is_some() {
        return Ok(result);
    }

    if let Some(write) = writes.iter().find(is_unplaced) {
        return Err(format!(
            "{}: this write has no `version`, so it is unknown whether a watch should have delivered it",
            write.operation.events()
        ));
    }

    match unexplained_refusal {
        Some(watch) => Err(format!(
            "{}: this watch was refused as compacted, although no client had compacted that far. That is a defect \
             unless the system compacts by itself; if it does, test it with --no-compaction",
            watch.events()
        )),
        None => Ok(result),
    }
}
