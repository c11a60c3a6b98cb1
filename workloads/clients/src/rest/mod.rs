//! Protocols whose operations are plain HTTP requests, a file each. The same code runs over sockets and in simulation.
//!
//! A status of 4xx other than 408, or 503, means that the request was not executed; after any other error that is
//! unknown.

pub(super) mod bank;
mod connect;
pub(super) mod consul;
pub(super) mod consul_dns;
pub(super) mod consul_intentions;
pub(super) mod eureka;
pub(super) mod members;
pub(super) mod nacos;
pub(super) mod operations;
pub(super) mod registers;

use async_trait::async_trait;
use serde_json::Value;

use super::http::percent_encode;
use super::{ClientSession, Effect, Operations, RequestError, Role};
use crate::operation::{Invocation, Outcome, STRANGE_VALUE};

/// The headers of a request whose body is JSON, or empty.
pub const HEADERS: [(&str, &str); 2] = [("accept", "application/json"), ("content-type", "application/json")];

/// Returns the headers of a request with this body.
#[must_use]
pub fn headers_for(body: &str) -> [(&'static str, &'static str); 2] {
    let [accept, _] = HEADERS;
    if body.starts_with("<?xml") { [accept, ("content-type", "application/xml")] } else { HEADERS }
}

/// The status and the body of a response.
pub type RestResponse = (u16, Vec<u8>);

/// A connection with one node.
#[async_trait]
pub trait RestApi: Send {
    /// Makes a request once. The target is a path with its query.
    async fn call(
        &mut self,
        effect: Effect,
        method: &str,
        target: &str,
        body: String,
    ) -> Result<RestResponse, RequestError>;
}

/// The operations of a workload in one protocol.
#[async_trait]
pub trait RestOperations: Sync {
    /// Performs an operation.
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError>;

    /// True if `cas` is among them.
    fn has_cas(&self) -> bool {
        false
    }

    /// Asks a node for its role; by default in the way of the built-in replicas.
    async fn role(&self, api: &mut dyn RestApi) -> Result<Role, RequestError> {
        Ok(match api.get("/grudge/role").await?.as_deref() {
            Some(b"leader") => Role::Leader,
            Some(b"follower") => Role::Follower,
            Some(b"peer") => Role::Equal,
            _ => Role::Looking,
        })
    }
}

#[async_trait]
impl<S: RestApi + ClientSession<Error = RequestError>> Operations<S> for &'static dyn RestOperations {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        RestOperations::perform(*self, session, invocation).await
    }
}

impl dyn RestApi + '_ {
    /// Returns the body of a resource, or none if it does not exist.
    async fn get(&mut self, target: &str) -> Result<Option<Vec<u8>>, RequestError> {
        match self.call(Effect::None, "GET", target, String::new()).await? {
            (404, _) => Ok(None),
            response => body_or_error(Effect::None, response).map(Some),
        }
    }

    /// Returns a resource as JSON, or `null` if it does not exist.
    async fn get_json(&mut self, target: &str) -> Result<Value, RequestError> {
        let Some(body) = self.get(target).await? else { return Ok(Value::Null) };
        serde_json::from_slice(&body).map_err(|_| unreadable(Effect::None))
    }

    /// Makes a request that changes something, and returns the body of its response.
    async fn update(&mut self, method: &str, target: &str, body: String) -> Result<Vec<u8>, RequestError> {
        let response = self.call(Effect::Write, method, target, body).await?;
        body_or_error(Effect::Write, response)
    }
}

/// Returns the body of a successful response, and classifies any other.
fn body_or_error(effect: Effect, (status, body): RestResponse) -> Result<Vec<u8>, RequestError> {
    if (200..300).contains(&status) {
        return Ok(body);
    }

    // The token of an error is its body if that is a single word, and otherwise its status.
    let is_word = |text: &String| {
        (1..=32).contains(&text.len())
            && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-'))
            && !text.starts_with('-')
    };
    let token = String::from_utf8(body).ok().filter(is_word).unwrap_or_else(|| format!("http-{status}"));

    // A 4xx blames the request, and a 503 turns it away. After a 408, which is a timeout, it may have been executed.
    match status {
        400..=407 | 409..500 | 503 => Err(RequestError::Rejected(token)),
        _ => Err(RequestError::Ambiguous(effect, token)),
    }
}

/// Returns the error for a successful response whose body makes no sense.
fn unreadable(effect: Effect) -> RequestError {
    RequestError::Ambiguous(effect, STRANGE_VALUE.to_owned())
}

/// Percent-encodes the key of an operation.
fn key(invocation: &Invocation) -> String {
    percent_encode(invocation.key.as_deref().unwrap_or_default())
}

/// Returns the outcome of an update that has succeeded.
fn done(invocation: &Invocation) -> Outcome {
    Outcome::ok(invocation.value.clone(), None)
}

/// Returns the outcome of a read that has found this text, or nothing.
fn found(text: Option<impl AsRef<[u8]>>) -> Outcome {
    Outcome::ok(text.map(|text| super::decode(text.as_ref())), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_refusals_are_definite() {
        for (status, body, outcome) in [
            (409, "mismatch", Outcome::fail("mismatch")),
            (503, "no-leader", Outcome::fail("no-leader")),
            (504, "timeout", Outcome::info("timeout")),
            (408, "", Outcome::info("http-408")),
            (500, "No cluster leader", Outcome::info("http-500")),
        ] {
            assert_eq!(body_or_error(Effect::Write, (status, body.into())).map_err(Outcome::from), Err(outcome));
        }
    }
}
