//! The outcome of an operation for each error: the one place where definite and unknown are decided.
//!
//! `fail` is claimed only where it is certain that the operation did not happen and will not:
//! - the connection had ended before the request;
//! - the server answered with a refusal that it makes before it changes anything: what it says of itself (a replica,
//!   still loading, without the replicas or the disk that it wants for a write), of its cluster (another node has the
//!   key, or nobody), of the client's rights, or of the arguments. A script is refused at its first write.
//!
//! Everything else is unknown for a request that changes something. A request that changes nothing has certainly not
//! changed anything.

use redis::{ErrorKind, RedisError};

use crate::Effect;
pub(super) use crate::error::RequestError;
use crate::operation::BAD_REPLY;

/// Prefixes of refusals that come before any change.
const REFUSALS: [&str; 16] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "WRONGTYPE",
    "NOSCRIPT",
];
/// A replica's answer to a write: there is another master by now.
pub(super) const READ_ONLY: &str = "readonly";

/// Classifies an error of the library for a request with that effect.
pub(super) fn meaning(effect: Effect, error: &RedisError) -> RequestError {
    match (error.kind(), error.code()) {
        (_, Some(code)) if REFUSALS.contains(&code) => RequestError::Rejected(code.to_lowercase()),
        (_, Some(code)) => RequestError::Ambiguous(effect, token(code)),
        (ErrorKind::Io, None) => RequestError::ConnectionLost(effect),
        // The answer has another type than the command returns.
        (_, None) => RequestError::Ambiguous(effect, BAD_REPLY.to_owned()),
    }
}

/// Turns an error code of the server into a short token.
fn token(code: &str) -> String {
    let word: String = code.chars().filter(char::is_ascii_alphanumeric).take(20).collect();
    if word.is_empty() { "error".to_owned() } else { word.to_lowercase() }
}

#[cfg(test)]
mod tests {
    use redis::{Value, from_redis_value};

    use super::*;
    use crate::operation::Outcome;

    /// Parses an error line of a server as the library does.
    fn server(line: &str) -> RedisError {
        let value = redis::parse_redis_value(format!("-{line}\r\n").as_bytes()).expect("an error is an answer");
        value.extract_error().expect_err(line)
    }

    #[test]
    fn a_refusal_is_definite_for_reads_and_writes() {
        let refusals = [
            ("READONLY You can't write against a read only replica.", "readonly"),
            ("LOADING Redis is loading the dataset in memory", "loading"),
            ("MASTERDOWN Link with MASTER is down", "masterdown"),
            ("MISCONF Errors writing to the AOF file: No space left on device", "misconf"),
            ("NOREPLICAS Not enough good replicas to write.", "noreplicas"),
            ("OOM command not allowed when used memory > 'maxmemory'.", "oom"),
            ("BUSY Redis is busy running a script.", "busy"),
            ("WRONGTYPE Operation against a key holding the wrong kind of value", "wrongtype"),
            ("MOVED 3999 127.0.0.1:6381", "moved"),
            ("ASK 3999 127.0.0.1:6381", "ask"),
            ("TRYAGAIN Multiple keys request during rehashing of slot", "tryagain"),
            ("CLUSTERDOWN Hash slot not served", "clusterdown"),
            ("CROSSSLOT Keys in request don't hash to the same slot", "crossslot"),
        ];

        for (line, token) in refusals {
            for effect in [Effect::None, Effect::Write] {
                assert_eq!(Outcome::from(meaning(effect, &server(line))), Outcome::fail(token), "{line}");
            }
        }
    }

    #[test]
    fn an_ambiguous_error_is_unknown_for_writes_and_fails_reads() {
        let lost = RedisError::from(std::io::Error::from(std::io::ErrorKind::ConnectionReset));
        let strange = RedisError::from(from_redis_value::<i64>(Value::Okay).expect_err("it is no number"));
        let errors = [
            (server("ERR Error running script"), "err"),
            (server("UNBLOCKED force unblock"), "unblocked"),
            (server("WHAT? is this"), "what"),
            (lost, "connection-lost"),
            (strange, "bad-reply"),
        ];

        for (error, token) in errors {
            assert_eq!(Outcome::from(meaning(Effect::Write, &error)), Outcome::info(token), "{error}");
            assert_eq!(Outcome::from(meaning(Effect::None, &error)), Outcome::fail(token), "{error}");
        }
    }
}
