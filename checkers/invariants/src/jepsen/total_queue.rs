//! A queue delivers each element at least once, in any order.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `enqueue` | an element | |
//! | `dequeue` | | the element; `null` if the queue was empty |
//! | `drain` | | a list of all elements that were left |
//!
//! An acknowledged element is *lost* if it was never dequeued, though the queue was found empty later: by a `drain`, or
//! by a `dequeue` that returned nothing. An indeterminate `dequeue` or `drain` may have removed elements; then the
//! check is undecided. It takes one pass.

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{ObjectKind, Profile};
use grudge_checkers_history::{Operation, Outcome, by_number};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{WorkloadResult, WorkloadViolation, unexpected};

pub(super) const PROFILE: Profile = Profile::of(&["enqueue", "dequeue", "drain"]).on(ObjectKind::Containers);

#[derive(Default)]
struct QueueElement<'h> {
    /// Number of additions that may have happened.
    added: usize,
    acknowledged: Vec<Operation<'h>>,
    taken: usize,
}

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let mut elements: FxHashMap<String, QueueElement<'h>> = FxHashMap::default();
    let mut delivered = Vec::new();
    let mut empty = None;
    let mut may_have_taken = 0;

    for operation in operations {
        let value = operation.completion.map_or(&Value::Null, |completion| &completion.value);
        match (operation.f(), operation.outcome()) {
            ("enqueue" | "dequeue" | "drain", Outcome::Fail) => {}
            ("enqueue", outcome) => {
                let element = elements.entry(operation.invoke.value.to_string()).or_default();
                element.added += 1;
                if outcome == Outcome::Ok {
                    element.acknowledged.push(*operation);
                }
            }
            ("dequeue", Outcome::Ok) if value.is_null() => empty = Some(operation.call),
            ("dequeue", Outcome::Ok) => delivered.push((operation, value)),
            ("drain", Outcome::Ok) => {
                // Some clients record drained elements as `dequeue` operations, and then a `drain` without elements.
                delivered.extend(value.as_array().into_iter().flatten().map(|value| (operation, value)));
                empty = Some(operation.call);
            }

            // Without an answer, a `dequeue` may have removed one element, and a `drain` all of them.
            ("dequeue", Outcome::Info) => may_have_taken += 1,
            ("drain", Outcome::Info) => may_have_taken = operations.len(),
            _ => return Err(unexpected(operation, "`enqueue`, `dequeue` or `drain`")),
        }
    }

    let checked = delivered.len();
    for (operation, value) in delivered {
        match elements.get_mut(&value.to_string()) {
            Some(element) if element.added > 0 => element.taken += 1,
            _ => {
                let reason = format!("{value} came out ({}), and was never put in", operation.events());
                let violation = Some(WorkloadViolation {
                    name: ViolationName::Detail("phantom element"),
                    reason,
                    shown: vec![*operation],
                });
                return Ok(WorkloadResult { checked, violation, undecided: None });
            }
        }
    }

    let missing = elements.into_values().flat_map(|element| element.acknowledged.into_iter().skip(element.taken));
    let mut missing: Vec<Operation<'h>> = missing.collect();
    by_number::sort(&mut missing, |operation| operation.call);

    // An element may still be in the queue, unless that was found empty after the acknowledgement.
    let is_lost = |operation: &&Operation<'h>| operation.ret < empty;
    let lost = missing.iter().filter(is_lost).count();
    let first = missing.iter().find(is_lost);
    let undecided = match first {
        Some(first) if lost > may_have_taken => {
            let value = &first.invoke.value;
            let events = first.events();
            let reason = format!(
                "lost: {value} was put in and acknowledged ({events}), never came out, and the queue was found empty later \
                 (in all: {lost} lost)"
            );

            let found_empty = operations.iter().find(|operation| Some(operation.call) == empty);
            let shown = [Some(*first), found_empty.copied()].into_iter().flatten().collect();
            return Ok(WorkloadResult {
                checked,
                violation: Some(WorkloadViolation { name: ViolationName::Anomaly("lost"), reason, shown }),
                undecided: None,
            });
        }
        Some(_) => Some(format!(
            "{lost} of the acknowledged elements never came out; a `dequeue` or `drain` of unknown outcome may have taken them"
        )),
        None if !missing.is_empty() => Some(format!(
            "{} of the acknowledged elements never came out, and the queue was not found empty afterwards: drain it in \
             the end",
            missing.len()
        )),
        None => None,
    };
    Ok(WorkloadResult { checked, violation: None, undecided })
}
