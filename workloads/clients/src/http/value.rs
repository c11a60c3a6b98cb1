//! The value of a register in an answer.

use serde_json::Value;

use crate::operation::STRANGE_VALUE;

/// The error of a read whose answer is about something else, such as an error message.
const NO_VALUE: &str = "no-value";

/// Extracts a register's value at `pointer` in a body. A missing value is `null`, as for a register that was never
/// written. Registers hold numbers: anything else was put there by no client, and is an error.
pub(crate) fn held(body: &[u8], pointer: &str) -> Result<Value, &'static str> {
    if body.trim_ascii().is_empty() {
        return Ok(Value::Null);
    }

    let body: Value =
        serde_json::from_slice(body).map_err(|_| if pointer.is_empty() { STRANGE_VALUE } else { NO_VALUE })?;

    // Some systems report errors with the status 200. So a missing field means an empty register only if no object on
    // the way to it reports an error.
    let mut current = &body;
    let mut saw_error = false;
    for token in pointer.split('/').skip(1) {
        saw_error |= has_error(current);
        current = match (current, current.pointer(&format!("/{token}"))) {
            (_, Some(next)) => next,
            (Value::Null | Value::Array(_) | Value::Object(_), None) if !saw_error => return Ok(Value::Null),
            (_, None) => return Err(NO_VALUE),
        };
    }

    number(current).ok_or(if has_error(current) { NO_VALUE } else { STRANGE_VALUE })
}

/// Returns true if `value` is an object that reports an error.
fn has_error(value: &Value) -> bool {
    ["error", "errors"].iter().any(|name| value.get(name).is_some_and(is_set))
}

/// Returns true unless `value` is null, false or empty.
fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(values) => !values.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
        Value::Bool(true) | Value::Number(_) => true,
    }
}

/// Reads a number or `null`, either of which may have come back as a string.
fn number(value: &Value) -> Option<Value> {
    match value {
        Value::Null | Value::Number(_) => Some(value.clone()),
        Value::String(text) if text.trim().is_empty() => Some(Value::Null),
        Value::String(text) => {
            serde_json::from_str(text).ok().filter(|value: &Value| value.is_number() || value.is_null())
        }
        Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn absent_values_differ_from_errors() {
        let table = [
            ("7", "", Ok(json!(7))),
            ("\"7\"", "", Ok(json!(7))),
            ("", "", Ok(Value::Null)),
            ("\n", "/value", Ok(Value::Null)),
            ("null", "", Ok(Value::Null)),
            ("(nil)", "", Err(STRANGE_VALUE)),
            ("{\"error\": \"no leader\"}", "", Err(NO_VALUE)),
            ("<html></html>", "/value", Err(NO_VALUE)),
            ("{\"value\": 7}", "", Err(STRANGE_VALUE)),
            ("\"wait\"", "/value", Err(NO_VALUE)),
            ("{\"value\": \"7\"}", "/value", Ok(json!(7))),
            ("{\"value\": \"\"}", "/value", Ok(Value::Null)),
            ("{\"value\": [7]}", "/value", Err(STRANGE_VALUE)),
            ("{}", "/value", Ok(Value::Null)),
            ("{\"error\": \"\"}", "/value", Ok(Value::Null)),
            ("{\"error\": \"no leader\"}", "/value", Err(NO_VALUE)),
            (r#"{"results": [{"columns": ["v"]}]}"#, "/results/0/values/0/0", Ok(Value::Null)),
            (r#"{"results": [{"error": "locked"}]}"#, "/results/0/values/0/0", Err(NO_VALUE)),
            (r#"{"results": [], "error": "stale read"}"#, "/results/0/values/0/0", Err(NO_VALUE)),
            (r#"{"results": [{"values": [[7]]}], "error": ""}"#, "/results/0/values/0/0", Ok(json!(7))),
        ];

        for (body, pointer, expected) in table {
            assert_eq!(held(body.as_bytes(), pointer), expected, "{body} at `{pointer}`");
        }
    }
}
