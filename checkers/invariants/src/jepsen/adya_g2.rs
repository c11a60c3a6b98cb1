//! Two transactions each query for a row, find none and insert one: only one may succeed. Otherwise there is a cycle of
//! anti-dependencies on a predicate, which Adya calls *G2* ("Weak consistency", 1999, section 3.2) and serializability
//! forbids.
//!
//! | `f` | `value` |
//! |---|---|
//! | `insert` | `[a, null]` or `[null, b]`: into which of two tables, and the row's number |
//!
//! A client inserts only if its transaction found no row of that `key` in either table. The check takes one pass.

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{Operation, Outcome};
use serde_json::Value;

use super::{WorkloadResult, WorkloadViolation, malformed, unexpected};

pub(super) const PROFILE: Profile = Profile::of(&["insert"]).passing_over(&["read"]).using(OrderUse::Nothing);

pub(super) fn judge<'h>(operations: &[Operation<'h>]) -> Result<WorkloadResult<'h>, String> {
    // Reads are for the check of durability.
    let operations = Vec::from_iter(operations.iter().filter(|operation| operation.f() != "read").copied());
    for operation in &operations {
        if operation.f() != "insert" {
            return Err(unexpected(operation, "`insert` or `read`"));
        }

        let tables = operation.invoke.value.as_array().map(Vec::as_slice);
        let Some([Value::Null, row] | [row, Value::Null]) = tables.filter(|_| operation.key().is_some()) else {
            return Err(malformed(operation, "a key, and a row for one of two tables", &operation.invoke.value));
        };
        if row.is_array() {
            return Err(malformed(operation, "the number of a row", row));
        }
    }

    // In any serial order the second transaction finds the row of the first, and does not insert.
    let mut done = operations.iter().filter(|operation| operation.outcome() == Outcome::Ok);
    let checked = done.clone().count();
    let violation = done.next().zip(done.next()).map(|(first, second)| WorkloadViolation {
        name: ViolationName::Anomaly("G2"),
        reason: format!(
            "G2: the inserts of {} and {} both succeeded, although each was made only if it found nothing",
            first.events(),
            second.events()
        ),
        shown: vec![*first, *second],
    });
    Ok(WorkloadResult { checked, violation, undecided: None })
}
