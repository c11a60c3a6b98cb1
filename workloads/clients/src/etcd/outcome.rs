//! The outcome of an operation for each error: the one place where definite and unknown are decided.
//!
//! `fail` is claimed only where it is certain that the operation did not happen and will not:
//! - the connection never took the request;
//! - the server answered with one of its own refusals. Those are found before a proposal is made (arguments, size,
//!   back-pressure), or when it is applied, where a refused request changes nothing (lease not found);
//! - `no leader`: a member says so when it has no leader to propose to, before it proposes.
//!
//! Everything else is unknown for a request that changes something. In particular:
//! - `request timed out` and `leader changed`: the proposal is in a member's log and may be committed later;
//! - `database space exceeded`: a member that learns this while it applies a request has applied it by then;
//! - any answer but a definite one to a renewal, which members forward again and again ([`RequestError::forwarded`]).
//!
//! A request that changes nothing has certainly not changed anything.

use std::error::Error;

use tonic::{Code, Status};

use super::api::NO_LEADER;
use super::link::LinkError;
use crate::Effect;
use crate::error::{RequestError, token};

/// Prefix of the server's own messages; a message without it was made on the way.
const SERVER: &str = "etcdserver: ";

/// Message of a member with a full database, before it applies a request or afterwards.
const NO_SPACE: &str = "mvcc: database space exceeded";

/// Message of a member that does not propose a change of members, since it has not heard all others for long enough.
const UNHEALTHY: &str = "unhealthy cluster";
/// The refusals of the service Election, which have neither that prefix nor a code of their own.
const OF_ELECTIONS: [&str; 2] = ["election: not leader", "election: no leader"];

/// Classifies a gRPC status for a request with that effect.
#[must_use]
pub fn request_error(effect: Effect, status: Status) -> RequestError {
    // Only the connection knows whether a request without an answer was sent.
    match status.source().and_then(|source| source.downcast_ref::<LinkError>()) {
        Some(LinkError::Unsent(_)) => return RequestError::NotSent,
        Some(LinkError::Lost(_)) => return RequestError::ConnectionLost(effect),
        None => {}
    }

    // The same codes may come from the gRPC library or a proxy, so only the server's own message is a refusal.
    match status.message().strip_prefix(SERVER) {
        Some(message) if refuses(status.code(), message) => RequestError::Rejected(token(message)),
        Some(message) => RequestError::Ambiguous(effect, token(message)),
        None if OF_ELECTIONS.contains(&status.message()) => RequestError::Rejected(token(status.message())),
        None => RequestError::Ambiguous(effect, token(&format!("{:?}", status.code()))),
    }
}

/// True if this answer of the server is a refusal.
fn refuses(code: Code, message: &str) -> bool {
    match code {
        Code::InvalidArgument
        | Code::OutOfRange
        | Code::NotFound
        | Code::FailedPrecondition
        | Code::PermissionDenied
        | Code::Unauthenticated => true,
        // A member may find its database full only after it has applied the request.
        Code::ResourceExhausted => message != NO_SPACE,
        // After a timeout or a change of the leader, the proposal may still be committed.
        Code::Unavailable => message == NO_LEADER || message == UNHEALTHY,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::{LEASE_NOT_FOUND, Outcome};

    fn outcome(effect: Effect, code: Code, message: &str) -> Outcome {
        request_error(effect, Status::new(code, message)).into()
    }

    #[test]
    fn a_refusal_is_definite_for_reads_and_writes() {
        let refusals = [
            (Code::Unavailable, "etcdserver: no leader", "no-leader"),
            (Code::Unavailable, "etcdserver: unhealthy cluster", "unhealthy-cluster"),
            (Code::NotFound, "etcdserver: requested lease not found", LEASE_NOT_FOUND),
            (Code::InvalidArgument, "etcdserver: key is not provided", "key-is-not-provided"),
            (Code::InvalidArgument, "etcdserver: request is too large", "request-is-too-large"),
            (Code::ResourceExhausted, "etcdserver: too many requests", "too-many-requests"),
            (Code::FailedPrecondition, "etcdserver: lease already exists", "lease-already-exists"),
        ];

        for (code, message, token) in refusals {
            for effect in [Effect::None, Effect::Write] {
                assert_eq!(outcome(effect, code, message), Outcome::fail(token));
            }
        }
    }

    #[test]
    fn an_ambiguous_error_is_unknown_for_writes_and_fails_reads() {
        let errors = [
            (Code::Unavailable, "etcdserver: request timed out", "request-timed-out"),
            (Code::Unavailable, "etcdserver: leader changed", "leader-changed"),
            (Code::Unavailable, "etcdserver: server stopped", "server-stopped"),
            (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded", "mvcc-database-space-exceeded"),
            (Code::Unknown, "raft proposal dropped", "unknown"),
            (Code::Unavailable, "transport is closing", "unavailable"),
            (Code::OutOfRange, "decoded message length too large", "outofrange"),
            (Code::Cancelled, "h2 stream reset", "cancelled"),
            (Code::Internal, "missing trailers", "internal"),
        ];

        for (code, message, token) in errors {
            assert_eq!(outcome(Effect::Write, code, message), Outcome::info(token));
            assert_eq!(outcome(Effect::None, code, message), Outcome::fail(token));
        }

        for (error, token) in
            [(RequestError::ConnectionLost as fn(_) -> _, "connection-lost"), (RequestError::Timeout, "timeout")]
        {
            assert_eq!(Outcome::from(error(Effect::Write)), Outcome::info(token));
            assert_eq!(Outcome::from(error(Effect::None)), Outcome::fail(token));
            assert!(error(Effect::None).ends_client());
        }
    }

    #[test]
    fn a_renewal_without_a_leader_may_have_reached_an_earlier_one() {
        let refused = |code, message: &str| request_error(Effect::Write, Status::new(code, message)).forwarded().into();
        let gone: Outcome = refused(Code::NotFound, "etcdserver: requested lease not found");
        assert_eq!(gone, Outcome::fail(LEASE_NOT_FOUND));
        let lost: Outcome = refused(Code::Unavailable, "etcdserver: no leader");
        assert_eq!(lost, Outcome::info("no-leader"));
    }

    #[test]
    fn link_errors_tell_unsent_from_lost_requests() {
        let status = |error: LinkError| Status::from_error(Box::new(error));
        assert_eq!(request_error(Effect::Write, status(LinkError::Unsent("closed".to_owned()))), RequestError::NotSent);
        assert_eq!(
            request_error(Effect::Write, status(LinkError::Lost("reset".to_owned()))),
            RequestError::ConnectionLost(Effect::Write)
        );
    }
}
