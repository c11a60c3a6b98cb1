//! Operations on independent keys, as Jepsen writes them: the value of each is a pair of the key and the operation's
//! own value, which looks like any other vector of two in a file.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use super::event_builder::as_text;
use super::{Action, Event, Kind, Process};

/// Detects values that are pairs of key and value.
///
/// Values are taken for such pairs only if no other meaning is possible: each event of a client has a pair that begins
/// with a name or a number, except completions without a result; a call and its completion have the same key; and at
/// least one call reads a key, `[key nil]`, replaces its value, `[key [old new]]`, inserts a row into one of two
/// tables, `[key [row nil]]`, or runs a transaction, `[key [step …]]`. If a single value is of another kind, all
/// values stay as they are.
///
/// A row for a whole operation has one value for its call and its answer. So a read of `[key nil]` that returns just that
/// is no evidence if the same pair was written.
#[derive(Debug, Default)]
pub(super) struct Independent {
    open: FxHashMap<Process, KeyedCall>,
    /// The keys of the pairs `[key nil]` with which reads were called, and of those that were written.
    asked: FxHashSet<Value>,
    written: FxHashSet<Value>,
    /// True if some call makes sense only as an operation on a key.
    has_keyed_call: bool,
    is_refuted: bool,
}

#[derive(Debug)]
struct KeyedCall {
    key: Value,
    has_argument: bool,
}

impl Independent {
    pub(super) fn push(&mut self, event: &Event) {
        if self.is_refuted || event.process == Process::Nemesis {
            return;
        }

        let Some((key, value)) = pair(&event.value) else {
            // A completion may lack a value or only say yes or no, and one without success may have an error in its place.
            let has_answer = event.kind == Kind::Ok && !event.value.is_null() && !event.value.is_boolean();
            self.is_refuted = event.kind == Kind::Invoke || has_answer;
            return;
        };

        if event.kind == Kind::Invoke {
            self.push_call(&event.f, key, value);
            self.open.insert(event.process, KeyedCall { key: key.clone(), has_argument: !value.is_null() });
            return;
        }

        match self.open.remove(&event.process) {
            Some(call) if call.key == *key => self.has_keyed_call |= !call.has_argument && !value.is_null(),
            _ => self.is_refuted = true,
        }
    }

    fn push_call(&mut self, name: &str, key: &Value, value: &Value) {
        if self.has_keyed_call {
            return;
        }

        let both = value.as_array().filter(|both| both.len() == 2);
        match Action::of(name) {
            Some(Action::Swap) => self.has_keyed_call = both.is_some(),
            Some(Action::Insert) if name == "insert" => {
                self.has_keyed_call = both.is_some_and(|both| both.iter().any(Value::is_null));
            }
            Some(Action::Transact) if name == "txn" => {
                self.has_keyed_call = value.as_array().is_some_and(|steps| steps.iter().all(Value::is_array));
            }
            _ if !value.is_null() => {}
            action => {
                let keys = if action.is_some_and(Action::takes_data) { &mut self.written } else { &mut self.asked };
                keys.insert(key.clone());
            }
        }
    }

    /// Returns true if an event has shown that values are not such pairs.
    pub(super) fn is_refuted(&self) -> bool {
        self.is_refuted
    }

    pub(super) fn is_certain(&self) -> bool {
        !self.is_refuted && (self.has_keyed_call || !self.asked.is_subset(&self.written))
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
