//! The outcome of an operation for each error: the one place where definite and unknown are decided.
//!
//! `fail` is claimed only where it is certain that the operation did not happen and will not. A server that answers a
//! request with an error code has refused it (the transaction became an error transaction, which changes nothing).
//! Whatever breaks between the sending and the answer is unknown, for a request that changes something; a request
//! that changes nothing has certainly not changed anything.

use crate::Effect;
use crate::operation::{BAD_REPLY, Outcome};

/// An error code of a server, as in `KeeperException.Code`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorCode(pub i32);

impl ErrorCode {
    pub(super) const UNIMPLEMENTED: ErrorCode = ErrorCode(-6);
    /// The znode does not exist.
    pub const NO_NODE: ErrorCode = ErrorCode(-101);
    pub(super) const BAD_VERSION: ErrorCode = ErrorCode(-103);
    pub(super) const NODE_EXISTS: ErrorCode = ErrorCode(-110);
    /// The session has ended.
    pub const SESSION_EXPIRED: ErrorCode = ErrorCode(-112);
    pub(super) const SESSION_MOVED: ErrorCode = ErrorCode(-118);

    /// Returns true if it says nothing of a request's own merit: a lost connection, an unknown request, a timeout, an
    /// expired or moved session, a server that only reads, or one that is overloaded.
    pub(super) fn is_obstacle(self) -> bool {
        matches!(self.0, -4 | -6 | -7 | -112 | -118 | -119 | -127)
    }

    /// Returns its name in histories and messages.
    pub(super) fn token(self) -> &'static str {
        self.refusal().unwrap_or_else(|| self.unknown_token())
    }

    /// Returns the token of this code if it means that the server has not executed the request.
    fn refusal(self) -> Option<&'static str> {
        Some(match self.0 {
            -6 => "unimplemented",
            -8 => "bad-arguments",
            -13 => "new-config-no-quorum",
            -14 => "reconfig-in-progress",
            -101 => "no-node",
            -102 => "no-auth",
            -103 => "bad-version",
            -108 => "no-children-for-ephemerals",
            -110 => "node-exists",
            -111 => "not-empty",
            // Refused by the check of the session that precedes every transaction.
            -112 => "session-expired",
            -118 => "session-moved",
            -114 => "invalid-acl",
            -119 => "not-read-only",
            -123 => "reconfig-disabled",
            -125 => "quota-exceeded",
            // Refused before it was queued.
            -127 => "throttled",
            _ => return None,
        })
    }

    /// Returns the token of a code that leaves the outcome unknown.
    fn unknown_token(self) -> &'static str {
        match self.0 {
            // System errors can occur anywhere between the request and the answer.
            -100..0 => "system-error",
            -115 | -124 => "auth-failed",
            _ => BAD_REPLY,
        }
    }
}

/// The reason why a request got no answer, or only an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZooKeeperError {
    /// The connection was gone before: nothing was sent.
    NotSent,
    /// The server answered with an error.
    Code(Effect, ErrorCode),
    /// The connection broke after the request was sent.
    ConnectionLost(Effect),
    /// The answer cannot be read.
    BadReply(Effect),
    /// The time of the operation was up.
    Timeout(Effect),
}

impl ZooKeeperError {
    pub(super) fn is_no_node(&self) -> bool {
        matches!(self, ZooKeeperError::Code(_, ErrorCode::NO_NODE))
    }

    pub(super) fn is_node_exists(&self) -> bool {
        matches!(self, ZooKeeperError::Code(_, ErrorCode::NODE_EXISTS))
    }

    /// True if only the connection is gone, so that the session may still be resumed.
    #[must_use]
    pub fn is_disconnection(&self) -> bool {
        matches!(self, ZooKeeperError::NotSent | ZooKeeperError::ConnectionLost(_))
    }

    /// True if the client must end, because the request may still be sent.
    #[must_use]
    pub fn ends_client(&self) -> bool {
        match self {
            ZooKeeperError::NotSent
            | ZooKeeperError::ConnectionLost(_)
            | ZooKeeperError::BadReply(_)
            | ZooKeeperError::Timeout(_) => true,
            ZooKeeperError::Code(_, code) => {
                code.refusal().is_none() || matches!(*code, ErrorCode::SESSION_EXPIRED | ErrorCode::SESSION_MOVED)
            }
        }
    }
}

impl From<ZooKeeperError> for Outcome {
    fn from(error: ZooKeeperError) -> Outcome {
        match error {
            ZooKeeperError::NotSent => Outcome::fail("disconnected"),
            ZooKeeperError::ConnectionLost(effect) => effect.unknown("connection-lost"),
            ZooKeeperError::BadReply(effect) => effect.unknown(BAD_REPLY),
            ZooKeeperError::Timeout(effect) => effect.unknown("timeout"),
            ZooKeeperError::Code(effect, code) => match code.refusal() {
                Some(token) => Outcome::fail(token),
                None => effect.unknown(code.unknown_token()),
            },
        }
    }
}

/// Returns the outcome of an operation that failed after its first part took effect, which is always unknown.
pub(super) fn half_done(error: ZooKeeperError) -> Outcome {
    match Outcome::from(error) {
        Outcome::Fail { error } => Outcome::Info { error },
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_definite_for_reads_and_writes() {
        let refusals = [
            (ErrorCode::NO_NODE, "no-node"),
            (ErrorCode::NODE_EXISTS, "node-exists"),
            (ErrorCode(-103), "bad-version"),
            (ErrorCode::SESSION_EXPIRED, "session-expired"),
            (ErrorCode::SESSION_MOVED, "session-moved"),
            (ErrorCode(-127), "throttled"),
            (ErrorCode(-8), "bad-arguments"),
        ];

        for (code, token) in refusals {
            for effect in [Effect::None, Effect::Write] {
                assert_eq!(Outcome::from(ZooKeeperError::Code(effect, code)), Outcome::fail(token), "{code:?}");
            }
        }
    }

    #[test]
    fn an_ambiguous_error_is_unknown_for_writes_and_fails_reads() {
        let errors = [
            (ZooKeeperError::ConnectionLost as fn(Effect) -> ZooKeeperError, "connection-lost"),
            (ZooKeeperError::Timeout, "timeout"),
            (ZooKeeperError::BadReply, "bad-reply"),
            (|effect| ZooKeeperError::Code(effect, ErrorCode(-4)), "system-error"),
            (|effect| ZooKeeperError::Code(effect, ErrorCode(-2)), "system-error"),
            (|effect| ZooKeeperError::Code(effect, ErrorCode(-115)), "auth-failed"),
            (|effect| ZooKeeperError::Code(effect, ErrorCode(-999)), "bad-reply"),
            (|effect| ZooKeeperError::Code(effect, ErrorCode(7)), "bad-reply"),
        ];

        for (error, token) in errors {
            assert_eq!(Outcome::from(error(Effect::Write)), Outcome::info(token));
            assert_eq!(Outcome::from(error(Effect::None)), Outcome::fail(token));
            assert!(error(Effect::None).ends_client(), "{token}: a request without an answer may still be in a queue");
        }
    }

    #[test]
    fn a_request_that_was_never_sent_fails() {
        assert_eq!(Outcome::from(ZooKeeperError::NotSent), Outcome::fail("disconnected"));
    }
}
