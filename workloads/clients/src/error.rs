//! The reasons why a request got no answer, and the outcome that each means for its operation.

use super::Effect;
use crate::operation::Outcome;

/// The reason why a request got no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The connection was gone before: nothing was sent.
    NotSent,
    /// The connection broke after the request was sent.
    ConnectionLost(Effect),
    /// The server answered that it did not execute the request, and never will.
    Rejected(String),
    /// The server, or something on the way, answered with an error that leaves open whether the request was executed.
    Ambiguous(Effect, String),
    /// The time of the operation was up.
    Timeout(Effect),
}

impl RequestError {
    /// Returns the reason as a short token.
    pub(super) fn token(self) -> String {
        match Outcome::from(self) {
            Outcome::Fail { error } | Outcome::Info { error } => error,
            Outcome::Ok { .. } => unreachable!("an error is never ok"),
        }
    }

    /// True if the client must end, because the request may still be sent.
    #[must_use]
    pub fn ends_client(&self) -> bool {
        match self {
            RequestError::NotSent | RequestError::ConnectionLost(_) | RequestError::Timeout(_) => true,
            RequestError::Rejected(_) | RequestError::Ambiguous(..) => false,
        }
    }
}

impl From<RequestError> for Outcome {
    fn from(error: RequestError) -> Outcome {
        match error {
            RequestError::NotSent => Outcome::fail("disconnected"),
            RequestError::Rejected(token) => Outcome::fail(token),
            RequestError::ConnectionLost(effect) => effect.unknown("connection-lost"),
            RequestError::Ambiguous(effect, token) => effect.unknown(token),
            RequestError::Timeout(effect) => effect.unknown("timeout"),
        }
    }
}

/// Turns a message into a short token: its first eight words in lower case, joined by hyphens.
pub(super) fn token(message: &str) -> String {
    let words = message.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.take(8).map(str::to_ascii_lowercase).collect::<Vec<_>>().join("-")
}
