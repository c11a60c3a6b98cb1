//! Watches that stay armed, as those of ZooKeeper's `addWatch`.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `write` | anything | |
//! | `count-events` | anything | a reading of each watched key: `[{"key": 0, "version": 7, "events": 2}]` |
//!
//! `version` counts the changes of the key. `events` counts those of its events that have arrived after the process'
//! last reading of the key and before this one; it is `null` in the first reading of a new watch.
//!
//! Such a watch has one event for each change, and a client gets it before it can read the change. So between two
//! readings there are exactly as many events as versions. The check takes O(n log n).

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{History, Operation, Process};
use serde::Deserialize;

use super::outcome::{RecipeResult, answer, named};
use crate::jepsen::unexpected;
use crate::lost_answers::LostAnswers;

pub(super) const PROFILE: Profile =
    Profile::of(&["write", "count-events"]).observed_by(&["count-events"]).using(OrderUse::Clients).without_keys();

#[derive(Deserialize)]
struct Reading {
    key: u64,
    version: u64,
    events: Option<u64>,
}

/// The last version of a key that a process has read.
struct LastReading<'h> {
    version: u64,
    operation: Operation<'h>,
}

pub(super) fn check<'h>(_: &History, operations: &[Operation<'h>]) -> Result<RecipeResult, String> {
    let mut last: BTreeMap<(Process, u64), LastReading<'h>> = BTreeMap::new();
    let mut lost_answers = LostAnswers::default();
    let mut result = RecipeResult::default();

    for operation in operations {
        let readings: Vec<Reading> = match operation.f() {
            "count-events" => answer(operation)?.unwrap_or_default(),
            "write" => continue,
            _ => return Err(unexpected(operation, "`write` or `count-events`")),
        };

        lost_answers.add(operation);

        for Reading { key, version, events } in readings {
            let earlier = last.insert((operation.session(), key), LastReading { version, operation: *operation });
            let Some((earlier, events)) = earlier.zip(events) else { continue };

            let anomaly = match version.checked_sub(earlier.version) {
                None => "version that went back",
                Some(changes) if events < changes && lost_answers.explain_gap(operation, key) => continue,
                Some(changes) if events < changes => "missed event",
                Some(changes) if events > changes => "extra event",
                Some(changes) => {
                    result.checked += usize::from(changes > 0);
                    continue;
                }
            };

            let reason = format!(
                "{} read version {version} of key {key} after version {} ({}), and got {events} events in between",
                named(operation),
                earlier.version,
                earlier.operation.events()
            );
            let witness = Witness::of(None, reason, [earlier.operation, *operation]);
            return Ok(RecipeResult { violation: Some(Diagnosis::detailed(anomaly, witness)), ..result });
        }
    }

    Ok(result)
}
