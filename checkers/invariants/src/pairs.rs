//! Read atomicity: each transaction writes two objects, and a read of the two must find both writes or neither. A read that
//! finds one of them is a *fractured read* (Bailis et al., "Scalable atomic visibility with RAMP transactions", 2014,
//! section 3).
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `write` | the value that is written to both objects, unique for its key | |
//! | `read` | | `[[first halves], [second halves]]`: the values found in each object |
//!
//! Reads may be stale. The check takes n log n.

use std::collections::BTreeSet;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation, by_key};
use serde_json::Value;

/// Checks that no read is fractured.
///
/// A history that cannot be read, or that has no successful read, is `unknown`.
#[must_use]
pub fn check(history: &History) -> Verdict {
    Diagnosis::of(history, diagnose).verdict
}

/// The same as [`check`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>) -> Diagnosis {
    match first_fractured(history.operations()) {
        Ok(PairReads::Fractured(witness)) => Diagnosis::invalid(Some("fractured read"), witness),
        Ok(PairReads::Atomic { reads: 0 }) => Diagnosis::unknown("no read succeeded, so there was nothing to check"),
        Ok(PairReads::Atomic { .. }) => Diagnosis::valid(),
        Err(reason) => Diagnosis::unknown(reason),
    }
}

enum PairReads {
    Fractured(Witness),
    Atomic { reads: usize },
}

fn first_fractured(operations: &[Operation<'_>]) -> Result<PairReads, String> {
    let mut reads = 0;
    for (key, operations) in by_key(operations.to_vec()) {
        for operation in operations.iter().filter(|operation| operation.f() == "read") {
            let Some(completion) = operation.success() else {
                continue;
            };
            let Some([Value::Array(first), Value::Array(second)]) = completion.value.as_array().map(Vec::as_slice)
            else {
                let events = operation.events();
                let found = &completion.value;
                return Err(format!("{events}: a read of pairs expected two lists, found `{found}`"));
            };

            reads += 1;

            // Equal lists are the common case, and need no sets.
            if first == second {
                continue;
            }
            if let Some((value, half)) = odd_one(first, second) {
                return Ok(PairReads::Fractured(witness(key, &operations, operation, value, half)));
            }
        }
    }

    Ok(PairReads::Atomic { reads })
}

/// Finds a value that only one of the lists has, and the name of that list. Equal lists in another order have none.
fn odd_one<'v>(first: &'v [Value], second: &'v [Value]) -> Option<(&'v Value, &'static str)> {
    let texts = |values: &[Value]| values.iter().map(Value::to_string).collect::<BTreeSet<String>>();
    let only = |these: &'v [Value], those: &[Value]| {
        let those = texts(those);
        these.iter().find(|value| !those.contains(&value.to_string()))
    };
    only(first, second).map(|value| (value, "first")).or_else(|| only(second, first).map(|value| (value, "second")))
}

fn witness(
    key: Option<&str>,
    operations: &[Operation<'_>],
    read: &Operation<'_>,
    value: &Value,
    half: &'static str,
) -> Witness {
    let write = operations.iter().find(|other| other.f() == "write" && other.invoke.value == *value);
    let reason = match write {
        Some(write) => format!(
            "fractured read: the read of {} shows only the {half} half of {value}, both of which one transaction wrote ({})",
            read.events(),
            write.events()
        ),
        None => {
            format!(
                "fractured read: the read of {} shows only the {half} half of {value}, which was never written",
                read.events()
            )
        }
    };
    Witness::of(key, reason, write.into_iter().chain([read]).copied())
}
