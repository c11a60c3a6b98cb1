//! A queue that delivers each element once, in any order: linearizable as a bag.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `enqueue` | an element | |
//! | `dequeue` | | the element |
//!
//! Elements are independent, so each is checked by itself: the n-th time an element is dequeued, n invocations that
//! enqueue it must have begun. An empty result would relate all elements; it is not checked here, but by
//! [`total-queue`](super::total_queue). The check takes O(n log n).

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{ObjectKind, Profile};
use grudge_checkers_history::{Operation, Outcome, by_number};
use rustc_hash::FxHashMap;

use super::{WorkloadResult, WorkloadViolation, unexpected};

pub(super) const PROFILE: Profile = Profile::of(&["enqueue", "dequeue"]).on(ObjectKind::Containers);

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    let mut put_in: FxHashMap<String, Vec<usize>> = FxHashMap::default();
    let mut out = Vec::new();
    for operation in operations {
        match (operation.f(), operation.outcome(), operation.completion) {
            ("enqueue", Outcome::Ok | Outcome::Info, _) => {
                put_in.entry(operation.invoke.value.to_string()).or_default().push(operation.call);
            }
            ("dequeue", Outcome::Ok, Some(completion)) if !completion.value.is_null() => {
                out.push((operation, &completion.value));
            }
            ("enqueue" | "dequeue", ..) => {}
            _ => return Err(unexpected(operation, "`enqueue` or `dequeue`")),
        }
    }

    // By the time that the n-th dequeue of an element returns, n enqueues of it must have begun.
    by_number::sort(&mut out, |(operation, _)| operation.ret);
    let mut taken: FxHashMap<String, usize> = FxHashMap::default();
    let violation = out.iter().find_map(|(operation, value)| {
        let count = taken.entry(value.to_string()).or_default();
        let begun =
            put_in.get(&value.to_string()).map_or(0, |calls| calls.partition_point(|call| Some(*call) < operation.ret));
        *count += 1;

        let times = if *count == 1 { String::new() } else { format!(" for the {count}. time") };
        (*count > begun).then(|| WorkloadViolation {
            name: ViolationName::Detail("phantom or duplicate element"),
            reason: format!("{value} came out{times} ({}), and was put in {begun} times by then", operation.events()),
            shown: vec![**operation],
        })
    });
    Ok(WorkloadResult { checked: out.len(), violation, undecided: None })
}
