//! The values that operations write and find, whatever their names are in a workload.

use std::borrow::Cow;
use std::{fmt, slice};

use grudge_checkers_core::profile::Profile;
use grudge_checkers_history::{Operation, member_name};
use serde_json::Value;

/// The form of a workload's operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shape {
    /// `write`, `cas` and `read`. A write replaces all that were acknowledged before it began.
    Registers,
    /// The same operations, but any write may win in the end.
    EventualRegisters,
    /// `add` or `insert`, and `read` or `read-local` of all elements.
    Sets,
    /// `write` of a value to two places, and `read` of both.
    Pairs,
    /// `txn` with the steps `w`, `append` and `r`.
    Transactions,
    /// `send`, `assign` and `poll`. After an `assign`, a process polls each log from its beginning.
    Logs,
    /// `increment` and `read` of counters, which begin at 0.
    Counters,
    /// `transfer` and `read` of accounts, which begin with this balance.
    Balances(i64),
}

/// The name of an object. A number equals its text, as it must where keys are those of a JSON object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key<'h> {
    /// A number.
    Number(i64),
    /// Any other name.
    Text(Cow<'h, str>),
}

impl<'h> Key<'h> {
    pub(super) fn of_text(text: &'h str) -> Key<'h> {
        let text = member_name(text);
        let is_canonical = text == "0" || !text.starts_with(['0', '+']);
        text.parse().ok().filter(|_| is_canonical).map_or(Key::Text(text.into()), Key::Number)
    }

    pub(super) fn of(value: &'h Value) -> Key<'h> {
        match (value.as_i64(), value.as_str()) {
            (Some(number), _) => Key::Number(number),
            (_, Some(text)) => Key::of_text(text),
            _ => Key::Text(value.to_string().into()),
        }
    }

    /// Returns a key that outlives its event.
    #[must_use]
    pub fn into_owned(self) -> Key<'static> {
        match self {
            Key::Number(number) => Key::Number(number),
            Key::Text(text) => Key::Text(text.into_owned().into()),
        }
    }
}

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Number(number) => number.fmt(f),
            Key::Text(text) => text.fmt(f),
        }
    }
}

/// The effect of a write on the earlier values of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// They stay beside it.
    Adds,
    /// It replaces those that were acknowledged before it began.
    Replaces,
    /// One of all values wins.
    Competes,
}

/// A value that an operation writes.
#[derive(Clone, Debug)]
pub struct Written<'h> {
    /// Its object.
    pub key: Key<'h>,
    /// The value.
    pub value: &'h Value,
    /// Its effect.
    pub update: Update,
}

/// The content of an object as an operation has read it.
#[derive(Clone, Debug)]
pub struct Found<'h> {
    /// The object.
    pub key: Key<'h>,
    /// Its elements, or its one value; none if it is empty.
    pub values: &'h [Value],
}

impl Shape {
    /// Returns the profile of the checks of such data.
    #[doc(hidden)]
    pub fn profile(self) -> Profile {
        let operations: &[&str] = match self {
            Shape::Registers | Shape::EventualRegisters => &["read", "write", "cas"],
            Shape::Sets => &["add", "insert", "read", "read-local"],
            Shape::Pairs => &["write", "read"],
            Shape::Transactions => &[],
            Shape::Logs => &["send", "poll", "assign"],
            Shape::Counters => &["increment", "read"],
            Shape::Balances(_) => &["transfer", "read"],
        };
        Profile::of(operations).without_values()
    }

    /// Tells the shape of a history by its first operation that writes.
    #[must_use]
    pub fn guess(operations: &[Operation<'_>]) -> Option<Shape> {
        let is_pair = |read: &Operation<'_>| {
            let halves = read.completion.and_then(|end| end.value.as_array());
            read.f() == "read" && halves.is_some_and(|halves| halves.len() == 2 && halves.iter().all(Value::is_array))
        };

        operations.iter().find_map(|operation| match operation.f() {
            "write" if operations.iter().any(is_pair) => Some(Shape::Pairs),
            "write" | "cas" => Some(Shape::Registers),
            "add" | "insert" => Some(Shape::Sets),
            "send" => Some(Shape::Logs),
            "txn" if steps(&operation.invoke.value).any(|step| step.f == "send") => Some(Shape::Logs),
            "txn" => Some(Shape::Transactions),
            "increment" => Some(Shape::Counters),
            _ => None,
        })
    }

    /// Returns the values that the call of an operation writes. Counters and balances have no such values.
    #[must_use]
    pub fn writes<'h>(self, f: &str, key: Option<&'h str>, argument: &'h Value) -> Vec<Written<'h>> {
        let one = |value, update| vec![Written { key: Key::of_text(key.unwrap_or_default()), value, update }];
        let of_register = if self == Shape::Registers { Update::Replaces } else { Update::Competes };

        match (self, f) {
            (Shape::Registers | Shape::EventualRegisters, "write") => one(argument, of_register),
            (Shape::Registers | Shape::EventualRegisters, "cas") => one(&argument[1], of_register),
            (Shape::Sets, "add" | "insert") | (Shape::Pairs, "write") => one(argument, Update::Adds),
            (Shape::Transactions | Shape::Logs, _) => steps(argument)
                .filter_map(|Step { f, key, value }| {
                    let update = match f {
                        "w" => Update::Replaces,
                        "append" | "send" => Update::Adds,
                        _ => return None,
                    };
                    Some(Written { key: Key::of(key), value, update })
                })
                .collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the objects that a successful operation has read as a whole.
    #[must_use]
    pub fn reads<'h>(self, f: &str, key: Option<&'h str>, result: &'h Value) -> Vec<Found<'h>> {
        let found = |values| Found { key: Key::of_text(key.unwrap_or_default()), values };

        match (self, f) {
            (Shape::Registers | Shape::EventualRegisters, "read") => vec![found(content(result))],
            (Shape::Sets, "read" | "read-local") => vec![found(elements(result))],
            (Shape::Pairs, "read") => elements(result).iter().map(|half| found(elements(half))).collect(),
            (Shape::Transactions, _) => steps(result)
                .filter(|step| step.f == "r")
                .map(|step| Found { key: Key::of(step.key), values: elements(step.value) })
                .collect(),
            _ => Vec::new(),
        }
    }
}

/// A step of a transaction.
struct Step<'h> {
    f: &'h str,
    key: &'h Value,
    value: &'h Value,
}

fn steps(transaction: &Value) -> impl Iterator<Item = Step<'_>> {
    elements(transaction).iter().filter_map(|step| match elements(step) {
        [Value::String(f), key, value] => Some(Step { f, key, value }),
        _ => None,
    })
}

/// Returns the value of a register, or none for `null`.
fn content(value: &Value) -> &[Value] {
    if value.is_null() { &[] } else { slice::from_ref(value) }
}

/// Returns the elements of a list. Any other value is taken for that of a register.
pub(super) fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or_else(|| content(value), Vec::as_slice)
}
