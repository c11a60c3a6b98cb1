//! Operations on independent keys, as Jepsen writes them: the value of each is a pair of the key and the operation's
//! own value, which looks like any other vector of two in a file.

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::event_builder::as_text;
use super::{Event, Kind, Process};

/// Detects values that are pairs of key and value.
///
/// Values are taken for such pairs only if no other meaning is possible: each event of a client has a pair that begins
/// with a name or a number, except completions without a result; a call and its completion have the same key; and at
/// least one call reads a key, `[key nil]`, replaces its value, `[key [old new]]`, inserts a row into one of two
/// tables, `[key [row nil]]`, or runs a transaction, `[key [step …]]`. If a single value is of another kind, all
/// values stay as they are.
#[derive(Debug, Default)]
pub(super) struct Independent {
    open: FxHashMap<Process, Value>,
    /// True if some call makes sense only as an operation on a key.
    has_keyed_call: bool,
    is_refuted: bool,
}

impl Independent {
    pub(super) fn push(&mut self, event: &Event) {
        if self.is_refuted || event.process == Process::Nemesis {
            return;
        }

        let Some((key, value)) = pair(&event.value) else {
            // A completion may lack a value, and one without success may have an error in its place.
            self.is_refuted = event.kind == Kind::Invoke || event.kind == Kind::Ok && !event.value.is_null();
            return;
        };

        if event.kind == Kind::Invoke {
            let both = value.as_array().filter(|both| both.len() == 2);
            self.has_keyed_call |= match event.f.as_str() {
                "cas" => both.is_some(),
                "insert" => both.is_some_and(|both| both.iter().any(Value::is_null)),
                "txn" => value.as_array().is_some_and(|steps| steps.iter().all(Value::is_array)),
                _ => value.is_null(),
            };
            self.open.insert(event.process, key.clone());
        } else if self.open.remove(&event.process).as_ref() != Some(key) {
            self.is_refuted = true;
        }
    }

    /// Returns true if an event has shown that values are not such pairs.
    pub(super) fn is_refuted(&self) -> bool {
        self.is_refuted
    }

    pub(super) fn is_certain(&self) -> bool {
        self.has_keyed_call && !self.is_refuted
    }
}

/// Moves the key of the pair to the event's key.
pub(super) fn extract_key(event: &mut Event) {
    if event.process == Process::Nemesis || pair(&event.value).is_none() {
        return;
    }

    if let Value::Array(both) = event.value.take() {
        let mut both = both.into_iter();
        event.key = both.next().map(as_text);
        event.value = both.next().unwrap_or_default();
    }
}

fn pair(value: &Value) -> Option<(&Value, &Value)> {
    match value {
        Value::Array(both) => match &both[..] {
            [key @ (Value::String(_) | Value::Number(_)), value] => Some((key, value)),
            _ => None,
        },
        _ => None,
    }
}
