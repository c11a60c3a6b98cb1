//! The outcome of an operation for each answer: the one place where definite and unknown are decided.
//!
//! The matchers of the description come first, in the order `absent`, `unknown`, `failed`, `ok`. If none matches, the
//! status decides:
//! - 2xx: the request was executed, unless the description has `ok` matchers of its own;
//! - 307 and 308: it was certainly not executed, and is to be sent elsewhere;
//! - 4xx: it was certainly not executed, since such an answer blames the request. The exception is 408, a timeout;
//! - anything else is unknown for a request that changes something. A request that changes nothing has certainly not
//!   changed anything.

use super::api::{Call, HttpBinding};
use super::matcher::ResponseMatcher;
use super::session::HttpResponse;
use crate::Effect;
use crate::error::RequestError;

/// Result of an operation that succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RegisterAnswer {
    /// It was done.
    Done,
    /// There is no such register.
    Absent,
}

/// Returns true if a node has refused a call as a follower. An answer that is also listed as unknown does not count,
/// since the call may then have taken effect.
pub(super) fn is_of_follower(api: &HttpBinding, call: &Call, answer: &HttpResponse) -> bool {
    is_listed(answer, &api.not_leader) && !is_listed(answer, &call.unknown)
}

fn is_listed(answer: &HttpResponse, matchers: &[ResponseMatcher]) -> bool {
    matchers.iter().any(|matcher| matcher.matches(answer))
}

/// Classifies the answer to a call.
pub(crate) fn meaning(call: &Call, effect: Effect, answer: &HttpResponse) -> Result<RegisterAnswer, RequestError> {
    let token = || format!("http-{}", answer.status);

    if is_listed(answer, &call.absent) {
        return Ok(RegisterAnswer::Absent);
    }

    // If an answer matches several lists, unknown is the safe choice: it never makes a history invalid.
    if is_listed(answer, &call.unknown) {
        return Err(RequestError::Ambiguous(effect, token()));
    }
    if is_listed(answer, &call.failed) {
        return Err(RequestError::Rejected(token()));
    }
    if is_listed(answer, &call.ok) {
        return Ok(RegisterAnswer::Done);
    }

    match answer.status {
        200..300 if call.ok.is_empty() => Ok(RegisterAnswer::Done),
        307 | 308 => Err(RequestError::Rejected(token())),
        408 => Err(RequestError::Ambiguous(effect, token())),
        400..500 => Err(RequestError::Rejected(token())),
        _ => Err(RequestError::Ambiguous(effect, token())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operation::Outcome;

    fn call(matchers: &serde_json::Value) -> Call {
        let mut call = json!({ "request": "GET /{key}" });
        call.as_object_mut().expect("an object").extend(matchers.as_object().expect("an object").clone());
        serde_json::from_value(call).expect("a call")
    }

    fn outcome(call: &Call, effect: Effect, status: u16, body: &str) -> Outcome {
        let answer = HttpResponse { status, body: body.as_bytes().to_vec() };
        match meaning(call, effect, &answer) {
            Ok(RegisterAnswer::Done) => Outcome::ok("done", None),
            Ok(RegisterAnswer::Absent) => Outcome::ok("absent", None),
            Err(error) => error.into(),
        }
    }

    #[test]
    fn without_matchers_the_status_decides() {
        let plain = call(&json!({}));
        for status in [200, 201, 204] {
            assert_eq!(outcome(&plain, Effect::Write, status, ""), Outcome::ok("done", None));
        }

        for status in [307, 308, 400, 404, 409, 429] {
            assert_eq!(outcome(&plain, Effect::Write, status, ""), Outcome::fail(format!("http-{status}")));
        }

        for status in [100, 302, 303, 408, 500, 502, 503, 504] {
            assert_eq!(outcome(&plain, Effect::Write, status, ""), Outcome::info(format!("http-{status}")));
            assert_eq!(outcome(&plain, Effect::None, status, ""), Outcome::fail(format!("http-{status}")));
        }
    }

    #[test]
    fn matchers_take_precedence_over_the_status() {
        let described = call(&json!({
            "ok": [{ "is": true }, { "status": 304 }],
            "failed": [{ "status": 503 }, { "status": 200, "is": "no leader" }],
            "unknown": [{ "status": 409 }],
            "absent": [{ "status": 404 }],
        }));

        let table = [
            (200, "true", Outcome::ok("done", None)),
            (304, "", Outcome::ok("done", None)),
            (200, "false", Outcome::info("http-200")),
            (200, "no leader", Outcome::fail("http-200")),
            (503, "", Outcome::fail("http-503")),
            (409, "true", Outcome::info("http-409")),
            (404, "", Outcome::ok("absent", None)),
            (400, "", Outcome::fail("http-400")),
            (500, "", Outcome::info("http-500")),
        ];

        for (status, body, expected) in table {
            assert_eq!(outcome(&described, Effect::Write, status, body), expected, "{status} {body}");
        }
    }
}
