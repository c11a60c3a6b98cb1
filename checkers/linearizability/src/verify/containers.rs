//! Reference models of queues, stacks, priority queues and sets.

use grudge_checkers_history::{Event, Operation, Outcome};
use serde_json::Value;

use super::{Part, Replay};
use crate::models::{AnyContainer, Family, Model, PriorityQueue, Queue, Set, Stack, argument};

/// Returns the value that an operation added or removed, if that is known.
fn value<'o>(operation: &Operation<'o>, put: &str) -> Option<&'o Value> {
    if operation.f() == put {
        return Some(argument(operation));
    }
    let completion = operation.success();
    completion.map(|completion| &completion.value).filter(|value| !value.is_null())
}

/// Returns true if one operation added the value that the other removed, or may have removed.
fn goes_with(operation: &Operation<'_>, other: &Operation<'_>, put: &str) -> bool {
    let puts = operation.f() == put;
    let other_puts = other.f() == put;
    let may_have_taken = puts && other.outcome() == Outcome::Info;
    let same = value(operation, put).is_some_and(|own| value(other, put) == Some(own));
    puts != other_puts && (may_have_taken || same)
}

/// Returns true if the operation added a value, and as many equal values are known to have been removed as can have
/// been added.
fn is_settled(operation: &Operation<'_>, all: &mut dyn Iterator<Item = &Operation<'_>>, put: &str) -> bool {
    let Some(own) = value(operation, put).filter(|_| operation.f() == put) else { return false };
    let equal = all.filter(|other| value(other, put) == Some(own));
    let (puts, removals): (Vec<&Operation<'_>>, Vec<_>) = equal.partition(|other| other.f() == put);
    puts.len() <= removals.len()
}

/// Returns the index of the value that is removed next; `contents` is in the order of the additions.
fn next_index(family: Family, contents: &[Value]) -> Option<usize> {
    match family {
        Family::Stack => contents.len().checked_sub(1),
        Family::PriorityQueue => (0..contents.len()).min_by_key(|&at| contents[at].as_i64()),
        _ => (!contents.is_empty()).then_some(0),
    }
}

macro_rules! replay_container {
    ($model:ty) => {
        impl Replay for $model {
            /// The values in the order of their additions.
            type Memory = Vec<Value>;

            fn start(&self) -> Vec<Value> {
                Vec::new()
            }

            /// Adds a value, or removes the next one and compares it with the result, if there is one.
            fn apply(&self, contents: &mut Vec<Value>, operation: &Operation<'_>) -> bool {
                if operation.f() == self.order().put {
                    contents.push(argument(operation).clone());
                    return true;
                }

                let taken = next_index(self.family(), contents).map_or(Value::Null, |at| contents.remove(at));
                let completion = operation.success();
                completion.is_none_or(|completion| completion.value == taken)
            }

            fn goes_with(&self, operation: &Operation<'_>, other: &Operation<'_>) -> bool {
                goes_with(operation, other, self.order().put)
            }

            fn is_settled(&self, operation: &Operation<'_>, all: &mut dyn Iterator<Item = &Operation<'_>>) -> bool {
                is_settled(operation, all, self.order().put)
            }
        }
    };
}

replay_container!(Queue);
replay_container!(Stack);
replay_container!(PriorityQueue);
replay_container!(AnyContainer);

impl Replay for Set {
    /// The elements.
    type Memory = Vec<Value>;

    fn start(&self) -> Vec<Value> {
        Vec::new()
    }

    fn part(&self, operation: &Operation<'_>) -> Part {
        match (operation.f(), operation.outcome()) {
            (_, Outcome::Ok) => Part::Must,
            ("contains", _) | (_, Outcome::Fail) => Part::Never,
            (_, Outcome::Info) => Part::May,
        }
    }

    fn apply(&self, contents: &mut Vec<Value>, operation: &Operation<'_>) -> bool {
        let element = &operation.invoke.value;
        let was_there = contents.contains(element);
        match operation.f() {
            "add" | ADD_ANYWAY if !was_there => contents.push(element.clone()),
            "remove" | REMOVE_ANYWAY => contents.retain(|other| other != element),
            _ => {}
        }

        // An `add` returns true if the element was absent; the others return true if it was present.
        let expected = was_there == (operation.f() != "add");
        result(operation).is_none_or(|result| result == expected)
    }

    /// An operation that found its element present depends on those that may have added it, one that found it absent on
    /// those that may have removed it.
    fn depends(&self, operation: &Operation<'_>, on: &Operation<'_>) -> bool {
        let found = result(operation).map(|result| result == (operation.f() != "add"));
        let changed = if result(on) == Some(false) { "nothing" } else { on.f() };
        let cause = found.map(|found| if found { "add" } else { "remove" });
        operation.invoke.value == on.invoke.value && cause == Some(changed)
    }

    fn overwrites_for(&self, later: &Operation<'_>, operation: &Operation<'_>) -> bool {
        let changes = operation.f() != "contains" && result(operation) != Some(false);
        changes && later.invoke.value == operation.invoke.value
    }

    /// Drops the result: the element is present or absent afterwards, whatever the operation found.
    fn forget(&self, operation: &Operation<'_>) -> Option<Event> {
        let f = match (operation.f(), result(operation)) {
            ("add", Some(true)) => ADD_ANYWAY,
            ("remove", Some(true)) => REMOVE_ANYWAY,
            _ => return None,
        };
        Some(Event { f: f.to_owned(), ..operation.invoke.clone() })
    }
}

/// Operations on an element without their results.
const ADD_ANYWAY: &str = "add anyway";
const REMOVE_ANYWAY: &str = "remove anyway";

/// Returns the result of an operation on an element, if it has one.
fn result(operation: &Operation<'_>) -> Option<bool> {
    if matches!(operation.f(), ADD_ANYWAY | REMOVE_ANYWAY) {
        return None;
    }
    let completion = operation.success()?;
    let echo = operation.f() != "contains" && completion.value == operation.invoke.value;
    completion.value.as_bool().filter(|_| !echo)
}
