//! The forms that replies must have, and the errors of those that have another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use grudge_checkers_core::transactions::kind::Kind;
use serde::Deserialize;
use serde_json::{Value, json};

use super::MaelstromApi;
use crate::{Effect, RequestError};

/// The errors after which a request certainly has no effect, from Maelstrom's `doc/protocol.md`.
const DEFINITE: [(i64, &str); 9] = [
    (1, "node-not-found"),
    (10, "not-supported"),
    (11, "temporarily-unavailable"),
    (12, "malformed-request"),
    (14, "abort"),
    (20, KEY_DOES_NOT_EXIST),
    (21, "key-already-exists"),
    (22, PRECONDITION_FAILED),
    (30, "txn-conflict"),
];

/// The error of a read or a compare-and-set of a key that was never written.
pub const KEY_DOES_NOT_EXIST: &str = "key-does-not-exist";
/// The error of a compare-and-set that has found another value.
pub const PRECONDITION_FAILED: &str = "precondition-failed";

/// The error of a reply whose `type` does not belong to its request.
const WRONG_TYPE: &str = "wrong-type-of-reply";

/// The beginning of the error of a reply that lacks a key, or has a wrong value there. The key follows.
const BAD_KEY: &str = "reply-with-bad-";

/// The number of characters of a reply that are quoted.
const QUOTED_CHARS: usize = 400;

/// The key of a reply that has the result, by the type of its value.
#[derive(Clone, Copy)]
pub(super) enum ResultKey {
    /// The reply only acknowledges.
    None,
    Any(&'static str),
    Integer(&'static str),
    List(&'static str),
    /// The steps of the request, with the values of its reads.
    Transaction(Kind),
    /// The offsets and messages of each log.
    Messages,
    /// An offset of each log.
    Offsets,
}

impl ResultKey {
    fn name(self) -> Option<&'static str> {
        match self {
            ResultKey::None => None,
            ResultKey::Any(key) | ResultKey::Integer(key) | ResultKey::List(key) => Some(key),
            ResultKey::Transaction(_) => Some("txn"),
            ResultKey::Messages => Some("msgs"),
            ResultKey::Offsets => Some("offsets"),
        }
    }

    /// Returns the result in the form of the history, or none if the value has the wrong form. Go writes an empty slice
    /// or map as `null`, so that is accepted for one.
    fn read(self, request: &Value, value: &mut Value) -> Option<Value> {
        match self {
            ResultKey::None | ResultKey::Any(_) => Some(value.take()),
            ResultKey::Integer(_) => value.is_i64().then(|| value.take()),
            ResultKey::List(_) if value.is_null() => Some(json!([])),
            ResultKey::List(_) => value.is_array().then(|| value.take()),
            ResultKey::Transaction(kind) => completed(kind, &request["txn"], value),
            ResultKey::Messages => {
                let mut logs = entries::<Vec<(i64, Value)>>(value)?;
                logs.retain(|_, records| !records.is_empty());
                Some(json!(logs))
            }
            ResultKey::Offsets => entries::<i64>(value).map(|offsets| json!(offsets)),
        }
    }

    /// Describes the reply that a request must get.
    fn form(self, request: &Value) -> String {
        let kind = request["type"].as_str().unwrap_or_default();
        let Some(key) = self.name() else { return format!(r#"{{"type":"{kind}_ok"}}"#) };

        let value = match self {
            ResultKey::None | ResultKey::Any(_) => "VALUE".to_owned(),
            ResultKey::Integer(_) => "INTEGER".to_owned(),
            ResultKey::List(_) => "[VALUE,…]".to_owned(),
            ResultKey::Messages => "{KEY:[[OFFSET,MESSAGE],…],…}".to_owned(),
            ResultKey::Offsets => "{KEY:OFFSET,…}".to_owned(),
            ResultKey::Transaction(kind) => {
                let found = if kind == Kind::ListAppend { "LIST" } else { "VALUE" };
                let step = |step: &Value| match step[0] == "r" {
                    true => format!(r#"["r",{},{found}]"#, step[1]),
                    false => step.to_string(),
                };
                let steps: Vec<String> = request["txn"].as_array().into_iter().flatten().map(step).collect();
                format!("[{}]", steps.join(","))
            }
        };
        format!(r#"{{"type":"{kind}_ok","{key}":{value}}}"#)
    }
}

/// Returns the entries of an object that are not `null`, or none if one of them has another type.
fn entries<'v, T: Deserialize<'v>>(object: &'v Value) -> Option<BTreeMap<String, T>> {
    let entries = Option::<BTreeMap<String, Option<T>>>::deserialize(object).ok()?;
    Some(entries.into_iter().flatten().filter_map(|(key, value)| Some((key, value?))).collect())
}

/// Fills the values of a reply's reads into a transaction. Returns none if the reply has other steps.
fn completed(kind: Kind, asked: &Value, answered: &Value) -> Option<Value> {
    // The keys of a JSON object are texts, so some programs return a key as one.
    let is_same = |asked: &Value, answered: &Value| asked == answered || answered.as_str() == Some(&asked.to_string());

    // Programs in Go often read a missing key as 0.
    let can_be_read = |value: &Value| value.is_null() || *value == 0 || value.is_array() == (kind == Kind::ListAppend);

    let step = |(asked, answered): (&Value, &Value)| {
        let [f, key, value] = answered.as_array()?.as_slice() else { return None };
        let has_value = if f == "r" { can_be_read(value) } else { *value == asked[2] };
        (*f == asked[0] && is_same(&asked[1], key) && has_value).then(|| json!([f, asked[1], value]))
    };

    let asked = asked.as_array()?;
    let answered = answered.as_array().filter(|answered| answered.len() == asked.len())?;
    asked.iter().zip(answered).map(step).collect()
}

/// Makes requests and reads their replies. The clients of a run share clones of one, so that only the first malformed
/// reply is quoted in the history, and the errors of all others remain short tokens.
#[derive(Clone, Default)]
pub struct ReplyReader {
    has_quoted: Arc<AtomicBool>,
}

impl ReplyReader {
    /// Sends a request, and returns its result; `null` if the reply only acknowledges.
    pub(super) async fn call<S: MaelstromApi>(
        &self,
        session: &mut S,
        effect: Effect,
        request: &Value,
        result: ResultKey,
    ) -> Result<Value, RequestError> {
        let mut reply = session.exchange(effect, request).await?;
        if reply["type"] == "error" {
            let malformed =
                || self.malformed(effect, &reply, format!("{BAD_KEY}code"), r#"{"type":"error","code":INTEGER}"#);
            return Err(error(effect, &reply["code"]).unwrap_or_else(malformed));
        }

        if reply["type"].as_str().and_then(|kind| kind.strip_suffix("_ok")) != request["type"].as_str() {
            return Err(self.malformed(effect, &reply, WRONG_TYPE.to_owned(), &result.form(request)));
        }

        let Some(key) = result.name() else { return Ok(Value::Null) };
        let value = reply.get_mut(key).and_then(|value| result.read(request, value));
        value.ok_or_else(|| self.malformed(effect, &reply, format!("{BAD_KEY}{key}"), &result.form(request)))
    }

    fn malformed(&self, effect: Effect, reply: &Value, token: String, form: &str) -> RequestError {
        if self.has_quoted.swap(true, Ordering::Relaxed) {
            return RequestError::Ambiguous(effect, token);
        }

        let mut quoted = reply.to_string();
        if let Some((end, _)) = quoted.char_indices().nth(QUOTED_CHARS) {
            quoted.replace_range(end.., "…");
        }
        RequestError::Ambiguous(effect, format!("{token}: `{quoted}`, but the protocol wants `{form}`"))
    }
}

/// Classifies the code of an error. Returns none if it is no integer.
fn error(effect: Effect, code: &Value) -> Option<RequestError> {
    // Maelstrom's own library for Go leaves the code out if it is 0.
    let code = if code.is_null() { 0 } else { code.as_i64()? };
    if let Some((_, name)) = DEFINITE.iter().find(|(definite, _)| *definite == code) {
        return Some(RequestError::Rejected((*name).to_owned()));
    }

    let name = match code {
        0 => "node-timeout".to_owned(),
        13 => "crash".to_owned(),
        code => format!("error-{code}"),
    };
    Some(RequestError::Ambiguous(effect, name))
}

/// The error of an operation whose reply had the wrong form.
pub struct MalformedReply<'e> {
    /// The short name of the mistake.
    pub token: &'e str,
    /// The reply beside the expected form, if it was the first one.
    pub quotation: Option<&'e str>,
}

impl MalformedReply<'_> {
    /// Reads an error of a history. Returns none for other errors.
    pub fn parse(error: &str) -> Option<MalformedReply<'_>> {
        let parts = error.split_once(": ");
        let token = parts.map_or(error, |(token, _)| token);
        let quotation = parts.map(|(_, quotation)| quotation);
        (token == WRONG_TYPE || token.starts_with(BAD_KEY)).then_some(MalformedReply { token, quotation })
    }
}

/// Returns an error of a history without the reply that it may quote, so that errors of one kind are equal.
#[must_use]
pub fn without_quotation(error: &str) -> &str {
    MalformedReply::parse(error).map_or(error, |reply| reply.token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_must_have_the_steps_of_its_transaction() {
        let asked = json!([["r", 1, null], ["w", 2, 7]]);
        let completed = |answered: &Value| completed(Kind::RwRegister, &asked, answered);
        assert_eq!(completed(&json!([["r", "1", 5], ["w", 2, 7]])), Some(json!([["r", 1, 5], ["w", 2, 7]])));

        for other in
            [json!([]), json!([["r", 1, 5]]), json!([["r", 3, 5], ["w", 2, 7]]), json!([["r", 1, 5], ["w", 2, 8]])]
        {
            assert_eq!(completed(&other), None, "{other}");
        }
    }
}
