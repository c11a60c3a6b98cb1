//! The result of a recipe's check, and the values of the operations that it reads.

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_history::{Event, Operation, Outcome};
use serde::Deserialize;

#[derive(Default)]
pub(crate) struct RecipeResult {
    /// Number of operations that could have shown a violation.
    pub checked: usize,
    pub violation: Option<Diagnosis>,
    pub notes: Vec<String>,
}

/// Parses the value of a call.
pub(super) fn argument<'h, T: Deserialize<'h>>(operation: &Operation<'h>) -> Result<T, String> {
    parse(operation.invoke)
}

/// Parses the value of an operation's completion; none unless it has succeeded.
pub(super) fn answer<'h, T: Deserialize<'h>>(operation: &Operation<'h>) -> Result<Option<T>, String> {
    operation.success().map(parse).transpose()
}

fn parse<'h, T: Deserialize<'h>>(event: &'h Event) -> Result<T, String> {
    T::deserialize(&event.value)
        .map_err(|error| format!("event {}: the value of `{}` does not fit: {error}", event.index, event.f))
}

pub(super) fn succeeded(operation: &Operation<'_>) -> bool {
    operation.outcome() == Outcome::Ok
}

/// Returns true if the first returned before the second was called.
pub(super) fn precedes(first: &Operation<'_>, second: &Operation<'_>) -> bool {
    first.ret.is_some_and(|ret| ret < second.call)
}

/// Formats an operation's process and events, for a sentence.
pub(super) fn named(operation: &Operation<'_>) -> String {
    format!("process {} ({})", operation.process(), operation.events())
}
