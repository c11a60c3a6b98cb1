//! Counters that only grow.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `increment` | a counter | its new value: `{"3": 17}` |
//! | `read` | a list of counters | their values: `{"2": 5, "3": 17}` |
//!
//! No operation finds less than one that returned before it began, no two increments give the same value, and of two
//! reads one is nowhere behind the other. The check takes O(n log n).

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_history::{Operation, by_number};

use super::snapshots::{self, Sighting};
use super::{WorkloadResult, WorkloadViolation, malformed, unexpected};

pub(super) const PROFILE: Profile = Profile::of(&["increment", "read"]).needing_snapshots().showing_all();

struct CounterValues<'h> {
    operation: Operation<'h>,
    values: BTreeMap<&'h str, i64>,
    increments: bool,
}

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let mut all = Vec::new();
    for operation in operations {
        if !matches!(operation.f(), "increment" | "read") {
            return Err(unexpected(operation, "`increment` or `read`"));
        }

        let Some(end) = operation.success() else { continue };
        let values = end.value.as_object().and_then(|values| {
            values.iter().map(|(counter, value)| Some((counter.as_str(), value.as_i64()?))).collect()
        });
        let values = values.ok_or_else(|| malformed(operation, "counters with their values", &end.value))?;
        all.push(CounterValues { operation: *operation, values, increments: operation.f() == "increment" });
    }

    let violation = lost_update(&all).or_else(|| backwards(&all)).or_else(|| fork(&all)).or_else(|| cycle(&all));
    Ok(WorkloadResult { checked: all.len(), violation, undecided: None })
}

/// Finds two increments that gave a counter the same value.
fn lost_update<'h>(all: &[CounterValues<'h>]) -> Option<WorkloadViolation<'h>> {
    let mut given = BTreeMap::new();
    all.iter().filter(|it| it.increments).find_map(|CounterValues { operation, values, .. }| {
        let (counter, value) = values.first_key_value()?;
        let first = given.insert((counter, value), *operation)?;
        let reason = format!(
            "lost update: the increments of {} and of {} both raised counter {counter} to {value}",
            first.events(),
            operation.events()
        );
        Some(WorkloadViolation { name: ViolationName::Anomaly("lost update"), reason, shown: vec![first, *operation] })
    })
}

/// Finds an operation that saw less than one that had returned before it began.
fn backwards<'h>(by_call: &[CounterValues<'h>]) -> Option<WorkloadViolation<'h>> {
    let mut by_return: Vec<_> = by_call.iter().collect();
    by_number::sort(&mut by_return, |it| it.operation.ret);
    let mut returned = by_return.into_iter().peekable();
    let mut highest = BTreeMap::new();

    by_call.iter().find_map(|later| {
        // Only operations that returned before this call bound it from below.
        while let Some(earlier) = returned.next_if(|it| it.operation.ret < Some(later.operation.call)) {
            for (counter, value) in &earlier.values {
                if highest.get(counter).is_none_or(|(most, _)| most < value) {
                    highest.insert(counter, (*value, earlier.operation));
                }
            }
        }

        later.values.iter().find_map(|(counter, value)| {
            // An increment returns the new value, so it found one less.
            let found = value.saturating_sub(later.increments.into());
            let (most, earlier) = highest.get(counter).filter(|(most, _)| found < *most)?;
            let reason = format!(
                "counter {counter} went back from {most} ({}) to {found} ({})",
                earlier.events(),
                later.operation.events()
            );
            Some(WorkloadViolation {
                name: ViolationName::Detail("counter that went back"),
                reason,
                shown: vec![*earlier, later.operation],
            })
        })
    })
}

/// Finds two reads of the same counters of which each is ahead in one.
fn fork<'h>(all: &[CounterValues<'h>]) -> Option<WorkloadViolation<'h>> {
    let mut reads: Vec<_> = all.iter().filter(|it| !it.increments).collect();

    // If the reads form a chain, the lexicographic order is that chain, so it is enough to compare neighbours.
    reads.sort_by(|a, b| a.values.keys().cmp(b.values.keys()).then_with(|| a.values.cmp(&b.values)));
    reads.windows(2).filter(|pair| pair[0].values.keys().eq(pair[1].values.keys())).find_map(|pair| {
        let counter = pair[0].values.keys().find(|counter| pair[0].values[*counter] > pair[1].values[*counter])?;
        let one = pair[0].operation;
        let other = pair[1].operation;

        let reason = format!(
            "the read of {} is ahead of that of {} in counter {counter}, and behind it in another",
            one.events(),
            other.events()
        );
        Some(WorkloadViolation { name: ViolationName::Detail("incomparable reads"), reason, shown: vec![one, other] })
    })
}

/// Finds reads of different counters of which each is behind the next in one.
fn cycle<'h>(all: &[CounterValues<'h>]) -> Option<WorkloadViolation<'h>> {
    let reads: Vec<_> = all.iter().filter(|it| !it.increments).collect();
    if reads.windows(2).all(|pair| pair[0].values.keys().eq(pair[1].values.keys())) {
        return None;
    }

    let sightings = reads.iter().enumerate().flat_map(|(read, CounterValues { values, .. })| {
        values.iter().map(move |(counter, value)| Sighting { read, object: counter, stage: *value })
    });

    let shown: Vec<_> = snapshots::cycle(reads.len(), sightings)?.into_iter().map(|at| reads[at].operation).collect();
    let events: Vec<String> = shown.iter().map(Operation::events).collect();
    let reason = format!("each of these reads is behind the next one in some counter: {}", events.join("; "));
    Some(WorkloadViolation { name: ViolationName::Detail("incomparable reads"), reason, shown })
}
