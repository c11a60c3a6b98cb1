//! Conditions that classify the answers of a server.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::session::HttpResponse;

/// A condition on an answer. All of its parts have to match.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ResponseMatcher {
    /// The status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The place in the body, as a JSON pointer; all of it if absent.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub pointer: String,
    /// The value there: a value of JSON, or the same as a text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is: Option<Value>,
}

impl ResponseMatcher {
    /// True if the answer fulfils the condition.
    pub(super) fn matches(&self, answer: &HttpResponse) -> bool {
        if self.status.is_some_and(|status| answer.status != status) {
            return false;
        }

        let Some(expected) = &self.is else { return true };
        found(&answer.body, &self.pointer).is_some_and(|actual| same(&actual, expected))
    }

    /// Checks that the condition makes sense.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.status.is_none() && self.is.is_none() {
            return Err("a condition needs `status`, `is` or both".to_owned());
        }
        check_pointer(&self.pointer)
    }
}

/// Writes it as a system file does.
impl fmt::Display for ResponseMatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = self.status.map(|status| format!("status = {status}"));
        let pointer = (!self.pointer.is_empty()).then(|| format!("pointer = {:?}", self.pointer));
        let is = self.is.as_ref().map(|is| format!("is = {is}"));

        let parts: Vec<String> = [status, pointer, is].into_iter().flatten().collect();
        write!(f, "{{ {} }}", parts.join(", "))
    }
}

/// Checks that a text is a JSON pointer.
pub(crate) fn check_pointer(pointer: &str) -> Result<(), String> {
    if pointer.is_empty() || pointer.starts_with('/') {
        return Ok(());
    }
    Err(format!("`{pointer}` is not a JSON pointer: it looks like `/data/value`, or `` for the whole body"))
}

/// Returns the value at `pointer` in a body, if there is one. The empty pointer also accepts a body that is not JSON.
pub(crate) fn found(body: &[u8], pointer: &str) -> Option<Value> {
    let parsed: Option<Value> = serde_json::from_slice(body).ok();
    match (pointer, parsed) {
        ("", None) => Some(Value::String(String::from_utf8_lossy(body).into_owned())),
        ("", Some(value)) => Some(value),
        (pointer, parsed) => parsed?.pointer(pointer).cloned(),
    }
}

/// Returns true if two values are equal, or have the same text, as `7` and `"7"` do. A newline at the end does not
/// count, since many servers end each answer with one.
pub(crate) fn same(one: &Value, other: &Value) -> bool {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    one == other || text(one).trim_end_matches(['\r', '\n']) == text(other).trim_end_matches(['\r', '\n'])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn answers_are_matched_by_status_and_body() {
        let matcher = |status, pointer: &str, is| ResponseMatcher { status, pointer: pointer.to_owned(), is };
        let table = [
            (matcher(Some(404), "", None), 404, "", true),
            (matcher(Some(404), "", None), 200, "", false),
            (matcher(None, "", Some(json!("true"))), 200, "true", true),
            (matcher(None, "", Some(json!(true))), 200, "true", true),
            (matcher(None, "", Some(json!("not here"))), 500, "not here", true),
            (matcher(Some(500), "", Some(json!("not here"))), 503, "not here", false),
            (matcher(None, "/a/0", Some(json!(7))), 200, r#"{"a":[7]}"#, true),
            (matcher(None, "/a/0", Some(json!("7"))), 200, r#"{"a":[7]}"#, true),
            (matcher(None, "/a/1", Some(json!(7))), 200, r#"{"a":[7]}"#, false),
            (matcher(None, "/a", Some(json!(7))), 200, "no JSON", false),
            (matcher(None, "", Some(json!("done"))), 200, "done\r\n", true),
            (matcher(None, "", Some(json!("done\n"))), 200, "done\n", true),
            (matcher(None, "", Some(json!("done"))), 200, "done\nnot", false),
        ];

        for (matcher, status, body, expected) in table {
            let answer = HttpResponse { status, body: body.as_bytes().to_vec() };
            assert_eq!(matcher.matches(&answer), expected, "{matcher:?} on {status} {body}");
        }
    }

    #[test]
    fn empty_or_malformed_matchers_are_rejected() {
        assert!(ResponseMatcher::default().check().is_err());
        let malformed =
            ResponseMatcher { pointer: "state".to_owned(), is: Some(json!(1)), ..ResponseMatcher::default() };
        assert!(malformed.check().is_err_and(|error| error.contains("`state` is not a JSON pointer")));
    }
}
