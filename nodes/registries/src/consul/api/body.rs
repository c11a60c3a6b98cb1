//! The JSON bodies of requests. As in Consul, the names of fields match in any case, with or without underscores.

use std::time::Duration;

use grudge_nodes_core::service::{HttpRequest, HttpResponse};
use jiff::SignedDuration;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Refusable;

/// Maximum size in bytes of the body that defines a node, a service, a check, a session or an intention.
const MAX_DOCUMENT_BYTES: usize = 64 << 10;

/// Parses a body that is kept in the state, where every list that shows it repeats it.
pub(super) fn document(request: &HttpRequest) -> Refusable<Value> {
    if request.body.len() > MAX_DOCUMENT_BYTES {
        return Err(HttpResponse::text(413, format!("a definition has at most {MAX_DOCUMENT_BYTES} bytes")));
    }
    request.json()
}

fn is_named(key: &str, name: &str) -> bool {
    key.replace('_', "").eq_ignore_ascii_case(name)
}

/// Returns true if a value asks for nothing. Clients in Go send such values for all fields that are not set.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(set) => !set,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => matches!(text.as_str(), "" | "0s"),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_unset),
    }
}

/// Parses a duration as Go writes it: `10s`, `1m30s`.
pub(super) fn duration(text: &str) -> Refusable<Duration> {
    let parsed = text.parse::<SignedDuration>().ok().and_then(|duration| duration.try_into().ok());
    parsed.ok_or_else(|| HttpResponse::bad_request(format!("invalid duration {text:?}: expected one like 10s")))
}

/// A JSON object.
#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(pub &'a Value);

impl<'a> Fields<'a> {
    /// Returns a field, unless it is missing, null or an empty text.
    pub fn child(self, name: &str) -> Option<Fields<'a>> {
        let (_, value) = self.0.as_object()?.iter().find(|(key, _)| is_named(key, name))?;
        (!value.is_null() && value != "").then_some(Fields(value))
    }

    /// Refuses an object that sets a field outside these lists, which would have no effect.
    pub fn only(self, known: &[&[&str]]) -> Refusable<()> {
        let is_known = |key: &str| known.iter().copied().flatten().any(|name| is_named(key, name));
        let fields = match self.0 {
            Value::Object(fields) => fields,
            Value::Null => return Ok(()),
            _ => return Err(HttpResponse::bad_request("expected a JSON object")),
        };

        match fields.iter().find(|(key, value)| !is_unset(value) && !is_known(key)) {
            Some((key, _)) => Err(HttpResponse::bad_request(format!("the field {key} is not supported here"))),
            None => Ok(()),
        }
    }

    /// Refuses a field that has another value than the only one that it can have.
    pub fn expect(self, name: &str, value: &str) -> Refusable<()> {
        match self.child(name) {
            Some(Fields(other)) if other != value => Err(HttpResponse::bad_request(format!("{name} must be {value}"))),
            _ => Ok(()),
        }
    }

    pub fn optional<T: DeserializeOwned>(self, name: &str) -> Refusable<Option<T>> {
        let parsed = self.child(name).map(|field| T::deserialize(field.0)).transpose();
        parsed.map_err(|error| HttpResponse::bad_request(format!("invalid {name}: {error}")))
    }

    pub fn or_default<T: DeserializeOwned + Default>(self, name: &str) -> Refusable<T> {
        self.optional(name).map(Option::unwrap_or_default)
    }

    pub fn required<T: DeserializeOwned>(self, name: &str) -> Refusable<T> {
        self.optional(name)?.ok_or_else(|| HttpResponse::bad_request(format!("{name} is missing")))
    }

    /// Parses a duration that is given as a text, or as a number of nanoseconds.
    pub fn duration(self, name: &str) -> Refusable<Option<Duration>> {
        match self.child(name).and_then(|field| field.0.as_str()) {
            Some(text) => duration(text).map(Some),
            None => Ok(self.optional(name)?.map(Duration::from_nanos)),
        }
    }

    /// Parses a duration for which zero means that it is not set.
    pub fn positive_duration(self, name: &str) -> Refusable<Option<Duration>> {
        Ok(self.duration(name)?.filter(|duration| !duration.is_zero()))
    }

    /// Returns the elements of a field that is a list.
    pub fn list(self, name: &str) -> Refusable<Vec<Fields<'a>>> {
        let Some(Fields(list)) = self.child(name) else { return Ok(Vec::new()) };
        let items = list.as_array().ok_or_else(|| HttpResponse::bad_request(format!("{name} must be a list")))?;
        Ok(items.iter().map(Fields).collect())
    }

    /// Returns the objects in `Check` and in `Checks`, without empty ones.
    pub fn checks(self) -> Refusable<Vec<Fields<'a>>> {
        let all = self.child("Check").into_iter().chain(self.list("Checks")?);
        Ok(all.filter(|check| !is_unset(check.0)).collect())
    }
}
