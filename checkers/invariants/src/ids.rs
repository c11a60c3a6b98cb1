//! Unique ids: no id is generated twice.
//!
//! | `f` | `value` when `ok` |
//! |---|---|
//! | `generate` | the id, any JSON but `null` |
//!
//! A call of unknown outcome may have used up an id that no client received, which is no violation. Each key has ids of its
//! own. The check takes one pass.

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation};
use rustc_hash::FxHashMap;
use serde_json::Value;

/// Checks that each id was generated once. A history without ids, or that cannot be read, is `unknown`.
#[must_use]
pub fn check(history: &History) -> Verdict {
    Diagnosis::of(history, diagnose).verdict
}

/// The same as [`check`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>) -> Diagnosis {
    judge(history.operations()).unwrap_or_else(Diagnosis::unknown)
}

fn judge(operations: &[Operation<'_>]) -> Result<Diagnosis, String> {
    let mut given: FxHashMap<(Option<&str>, Id<'_>), usize> = FxHashMap::default();
    for (number, operation) in operations.iter().enumerate() {
        if operation.f() != "generate" {
            return Err(format!("{}: expected `generate`, found `{}`", operation.events(), operation.f()));
        }

        let Some(completion) = operation.success() else { continue };
        let id = Id::new(&completion.value)
            .ok_or_else(|| format!("{}: expected an id as the value, found `null`", operation.events()))?;
        if let Some(first) = given.insert((operation.key(), id), number) {
            return Ok(Diagnosis::detailed("duplicate id", twice(&operations[first], operation, &completion.value)));
        }
    }

    if given.is_empty() {
        return Err("no id was generated, so there was nothing to check".to_owned());
    }
    Ok(Diagnosis::valid())
}

/// An id. Most are numbers or text, which need no copy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Id<'h> {
    Natural(u64),
    Text(&'h str),
    Other(String),
}

impl<'h> Id<'h> {
    fn new(value: &'h Value) -> Option<Id<'h>> {
        match (value, value.as_u64()) {
            (Value::Null, _) => None,
            (_, Some(natural)) => Some(Id::Natural(natural)),
            (Value::String(text), _) => Some(Id::Text(text)),
            (other, _) => Some(Id::Other(other.to_string())),
        }
    }
}

fn twice(first: &Operation<'_>, second: &Operation<'_>, id: &Value) -> Witness {
    let at = |operation: &Operation<'_>| {
        let node = operation.node().map_or_else(String::new, |node| format!(" at {node}"));
        format!("process {}{node} ({})", operation.process(), operation.events())
    };
    let reason = format!("the id {id} was generated twice: for {} and for {}", at(first), at(second));
    Witness::of(second.key(), reason, [*first, *second])
}
