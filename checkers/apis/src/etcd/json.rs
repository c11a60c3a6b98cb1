//! The form that requests and answers have in a history.

use serde::Serialize;
use serde_json::Value;

/// Encodes a message with all its fields.
pub fn complete(message: &impl Serialize) -> Value {
    serde_json::to_value(message).expect("a message has only texts, numbers and lists")
}

/// Encodes a message without the fields that have their default, as protobuf does.
pub fn compact(message: &impl Serialize) -> Value {
    let mut value = complete(message);
    drop_defaults(&mut value);
    value
}

fn drop_defaults(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(drop_defaults),
        Value::Object(fields) => {
            // The only field of an object names the variant of an enum, and has to stay.
            if fields.len() > 1 {
                fields.retain(|_, field| !is_default(field));
            }
            fields.values_mut().for_each(drop_defaults);
        }
        _ => {}
    }
}

fn is_default(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(_) => false,
    }
}

/// The first place at which two messages differ.
pub struct Difference {
    /// The names of the fields that lead to it, such as `pairs[2].lease`.
    pub path: String,
    pub actual: Value,
    pub expected: Value,
}

impl Difference {
    /// Descends into two messages as long as they have the same shape.
    pub fn between(actual: &Value, expected: &Value) -> Difference {
        let inner = match (actual, expected) {
            (Value::Object(one), Value::Object(other)) if one.keys().eq(other.keys()) => {
                let name = one.keys().find(|name| one[*name] != other[*name]);
                name.map(|name| Difference::between(&one[name], &other[name]).below(name))
            }
            (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
                let index = one.iter().zip(other).position(|(one, other)| one != other);
                index.map(|index| Difference::between(&one[index], &other[index]).below(&format!("[{index}]")))
            }
            _ => None,
        };

        inner.unwrap_or_else(|| {
            let mut whole = Difference { path: String::new(), actual: actual.clone(), expected: expected.clone() };
            drop_defaults(&mut whole.actual);
            drop_defaults(&mut whole.expected);
            whole
        })
    }

    fn below(self, parent: &str) -> Difference {
        let dot = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        Difference { path: format!("{parent}{dot}{}", self.path), ..self }
    }
}
