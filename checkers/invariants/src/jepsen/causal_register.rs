//! A register with one client at a time: each read returns the last value written, on whichever node.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `write` | the value | |
//! | `read-init` | | the value before the first write: 0 or `null` |
//! | `read` | | the value |
//!
//! The check takes one pass.

use grudge_checkers_core::assumptions::{Assumption, Assumptions};
use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::parameters::NullReads;
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::{Operation, Outcome};
use serde_json::Value;

use super::{WorkloadResult, WorkloadViolation, unexpected};

pub(super) const PROFILE: Profile = Profile::of(&["read-init", "read", "write"])
    .observed_by(&["read-init", "read"])
    .assuming(&[Assumption::Initial, Assumption::NullReads])
    .using(OrderUse::Both);

pub(super) fn judge<'h>(operations: &[Operation<'h>], assumptions: &Assumptions) -> Result<WorkloadResult<'h>, String> {
    let ignores_null = assumptions.parameters().registers.null_reads == NullReads::TellNothing;
    let is_initial =
        |found: &Value| assumptions.initial.as_ref().map_or(*found == 0 || found.is_null(), |it| it == found);

    let mut last: Option<Operation<'h>> = None;
    let mut indeterminate: Vec<&Value> = Vec::new();
    let mut checked = 0;
    let mut previous_end = 0;

    for operation in operations {
        if operation.call < previous_end {
            let events = operation.events();
            return Err(format!("{events}: it began before the operation before it ended; here a key has one client"));
        }

        previous_end = operation.ret.unwrap_or(operation.call);
        let value = &operation.invoke.value;
        match (operation.f(), operation.outcome(), operation.completion) {
            ("write", Outcome::Ok, _) => last = Some(*operation),
            ("write", Outcome::Info, _) => indeterminate.push(value),
            ("read" | "read-init", Outcome::Ok, Some(completion)) => {
                let found = &completion.value;
                checked += 1;

                // A write of unknown outcome may take effect at any later time, so its value stays legal.
                let is_last = last.map_or(is_initial(found), |last| last.invoke.value == *found);
                if found.is_null() && ignores_null || is_last || indeterminate.contains(&found) {
                    continue;
                }

                let written = match last {
                    Some(last) => format!("{} was written last ({})", last.invoke.value, last.events()),
                    None => "nothing was written before".to_owned(),
                };

                let reason = format!("the read of {} found {found}, although {written}", operation.events());
                let shown = last.into_iter().chain([*operation]).collect();
                return Ok(WorkloadResult {
                    checked,
                    violation: Some(WorkloadViolation { name: ViolationName::Detail("stale read"), reason, shown }),
                    undecided: None,
                });
            }
            ("write" | "read" | "read-init", ..) => {}
            _ => return Err(unexpected(operation, "`read-init`, `read` or `write`")),
        }
    }

    Ok(WorkloadResult { checked, ..WorkloadResult::default() })
}
