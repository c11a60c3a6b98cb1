//! A read that returns a write also returns all writes acknowledged before that one began, as strict serializability
//! requires.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `write` | a value, unique for its key | |
//! | `read` | | a list of all values that were there |
//!
//! Of the writes that a read returned, only the one that began last matters. The check takes O(n log n), and the time
//! to scan each read.

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_history::{Operation, Outcome, by_number};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use super::{WorkloadResult, WorkloadViolation, malformed, unexpected};

pub(super) const PROFILE: Profile = Profile::of(&["write", "read"]);

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let mut writes: FxHashMap<String, &Operation<'h>> = FxHashMap::default();
    for operation in operations {
        match operation.f() {
            "write" => {
                if let Some(first) = writes.insert(operation.invoke.value.to_string(), operation) {
                    let one = first.events();
                    let two = operation.events();
                    return Err(format!("{two}: the value was written before ({one}); here each value has one write"));
                }
            }
            "read" => {}
            _ => return Err(unexpected(operation, "`write` or `read`")),
        }
    }

    let mut acknowledged: Vec<&Operation<'h>> =
        writes.values().copied().filter(|write| write.outcome() == Outcome::Ok).collect();
    by_number::sort(&mut acknowledged, |write| write.ret);

    let reads = operations.iter().filter(|it| it.f() == "read" && it.outcome() == Outcome::Ok);
    let mut checked = 0;
    for read in reads {
        checked += 1;
        if let Some(violation) = out_of_order(read, &writes, &acknowledged)? {
            return Ok(WorkloadResult { checked, violation: Some(violation), undecided: None });
        }
    }

    Ok(WorkloadResult { checked, ..WorkloadResult::default() })
}

/// Finds a write that this read missed, though it returned one that began later.
fn out_of_order<'h>(
    read: &Operation<'h>,
    writes: &FxHashMap<String, &Operation<'h>>,
    acknowledged: &[&Operation<'h>],
) -> Result<Option<WorkloadViolation<'h>>, String> {
    let Some(value) = read.completion.map(|completion| &completion.value) else { return Ok(None) };
    let Value::Array(found) = value else { return Err(malformed(read, "a list of values", value)) };
    let mut seen: FxHashSet<usize> = FxHashSet::default();
    let mut latest: Option<&Operation<'h>> = None;

    for value in found {
        let write = writes.get(&value.to_string()).filter(|write| write.outcome() != Outcome::Fail);
        let Some(write) = write else {
            let reason = format!("the read of {} found {value}, which was never written", read.events());
            return Ok(Some(WorkloadViolation {
                name: ViolationName::Detail("phantom value"),
                reason,
                shown: vec![*read],
            }));
        };

        seen.insert(write.call);
        latest = latest.filter(|latest| latest.call > write.call).or(Some(write));
    }

    // A write that precedes any visible write also precedes the one that began last.
    let Some(latest) = latest else { return Ok(None) };
    let before = acknowledged.partition_point(|write| write.ret < Some(latest.call));
    let missed = acknowledged[..before].iter().find(|write| !seen.contains(&write.call));
    Ok(missed.map(|missed| WorkloadViolation {
        name: ViolationName::Detail("causal reverse"),
        reason: format!(
            "the read of {} found {} and not {}, although that was acknowledged ({}) before the write of {} began ({})",
            read.events(),
            latest.invoke.value,
            missed.invoke.value,
            missed.events(),
            latest.invoke.value,
            latest.events()
        ),
        shown: vec![**missed, *latest, *read],
    }))
}
