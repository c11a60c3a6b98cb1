//! A *long fork*: two transactions that each see one of two concurrent writes and miss the other, which parallel
//! snapshot isolation allows and snapshot isolation forbids (Sovran et al., "Transactional storage for geo-replicated
//! systems", 2011).
//!
//! Operations may have any name; the `value` is a list of steps: one `["w", key, value]`, or several `["r", key,
//! value]`. Each key is written once. Reads of the same keys are sorted by the number of writes that they saw; each has
//! to have seen all that the previous one saw. Reads of different keys are compared as [`snapshots`]. This takes
//! O(n log n).

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{Operation, Outcome, by_number};
use serde_json::Value;

use super::snapshots::{self, Sighting};
use super::{WorkloadResult, WorkloadViolation, malformed};

pub(super) const PROFILE: Profile = Profile::of(&[]).using(OrderUse::Nothing);

struct SnapshotRead<'h> {
    operation: Operation<'h>,
    /// Keys that had a value, with their values.
    seen: BTreeMap<String, &'h Value>,
}

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let mut written = BTreeMap::new();
    let mut groups: BTreeMap<Vec<String>, Vec<SnapshotRead<'h>>> = BTreeMap::new();
    for operation in operations {
        let event = operation.success().unwrap_or(operation.invoke);
        let steps = steps(operation, &event.value)?;
        match steps.as_slice() {
            [("w", key, value)] => {
                let value = (operation.outcome() != Outcome::Fail).then_some(*value);
                if written.insert(key.to_string(), value).is_some() {
                    let events = operation.events();
                    return Err(format!("{events}: key {key} is written a second time; here each key has one write"));
                }
            }
            reads if reads.iter().all(|(f, ..)| *f == "r") => {
                if operation.outcome() == Outcome::Ok {
                    let keys: BTreeSet<String> = reads.iter().map(|(_, key, _)| key.to_string()).collect();
                    let there = reads.iter().filter(|(.., value)| !value.is_null());
                    let seen = there.map(|(_, key, value)| (key.to_string(), *value)).collect();
                    groups
                        .entry(keys.into_iter().collect())
                        .or_default()
                        .push(SnapshotRead { operation: *operation, seen });
                }
            }
            _ => return Err(malformed(operation, "one write, or reads alone", &event.value)),
        }
    }

    let checked = groups.values().map(Vec::len).sum();
    for reads in groups.values_mut() {
        // Without a fork the snapshots form a chain of subsets, so it is enough to compare neighbours by size.
        by_number::sort(reads, |read| read.seen.len());
        for pair in reads.windows(2) {
            let [less, more] = pair else { continue };
            if let Some(violation) = fork(less, more)? {
                return Ok(WorkloadResult { checked, violation: Some(violation), undecided: None });
            }
        }
    }

    // A history of reads alone is not expected to explain them.
    let undecided = groups.values().flatten().filter(|_| !written.is_empty()).find_map(|read| {
        let (key, value) = read.seen.iter().find(|(key, value)| written.get(*key) != Some(&Some(**value)))?;
        Some(format!("{}: key {key} is {value}, which no write can have left", read.operation.events()))
    });
    Ok(WorkloadResult { checked, violation: fork_across_groups(&groups), undecided })
}

/// Detects a fork among reads of different keys.
fn fork_across_groups<'h>(groups: &BTreeMap<Vec<String>, Vec<SnapshotRead<'h>>>) -> Option<WorkloadViolation<'h>> {
    let mut known = BTreeSet::new();
    if groups.keys().flatten().all(|key| known.insert(key)) {
        return None;
    }

    let reads: Vec<_> = groups.iter().flat_map(|(keys, reads)| reads.iter().map(move |read| (keys, read))).collect();
    let sightings = reads.iter().enumerate().flat_map(|(read, (keys, SnapshotRead { seen, .. }))| {
        keys.iter().map(move |key| Sighting { read, object: key, stage: seen.contains_key(key).into() })
    });

    let shown: Vec<_> = snapshots::cycle(reads.len(), sightings)?.into_iter().map(|at| reads[at].1.operation).collect();
    let events: Vec<String> = shown.iter().map(Operation::events).collect();
    let reason = format!("long fork: each of these missed a write that the next one saw: {}", events.join("; "));
    Some(WorkloadViolation { name: ViolationName::Anomaly("long fork"), reason, shown })
}

/// Detects a fork: the first read saw a write that the second missed, though the second saw at least as many.
fn fork<'h>(less: &SnapshotRead<'h>, more: &SnapshotRead<'h>) -> Result<Option<WorkloadViolation<'h>>, String> {
    let mut missed = None;
    for (key, value) in &less.seen {
        match more.seen.get(key) {
            Some(other) if other == value => {}
            Some(other) => {
                let one = less.operation.events();
                let two = more.operation.events();
                return Err(format!(
                    "key {key} is {value} for {one} and {other} for {two}; here each key has one write"
                ));
            }
            None => missed = missed.or(Some(key)),
        }
    }

    let Some(missed) = missed else { return Ok(None) };
    let Some(only) = more.seen.keys().find(|key| !less.seen.contains_key(*key)) else { return Ok(None) };
    let one = less.operation.events();
    let two = more.operation.events();
    let reason = format!(
        "long fork: the transaction of {one} saw the write of {missed} and not that of {only}, and the one of {two} the \
         other way round"
    );
    Ok(Some(WorkloadViolation {
        name: ViolationName::Anomaly("long fork"),
        reason,
        shown: vec![less.operation, more.operation],
    }))
}

/// Parses the steps of a transaction: function, key and value.
fn steps<'h>(operation: &Operation<'h>, value: &'h Value) -> Result<Vec<(&'h str, &'h Value, &'h Value)>, String> {
    let step = |step: &'h Value| match step.as_array().map(Vec::as_slice) {
        Some([Value::String(f), key, value]) => Some((f.as_str(), key, value)),
        _ => None,
    };
    let steps = value.as_array().and_then(|steps| steps.iter().map(step).collect());
    steps.ok_or_else(|| malformed(operation, "steps such as `[\"r\", key, value]`", value))
}
