//! The kinds of errors. The harness goes by these, and shows the words of an error only to people.

use std::time::Duration;

use grudge_checkers::history::Operation;
use serde::{Deserialize, Serialize};

/// The error of a client that does not have an operation.
pub const UNSUPPORTED: &str = "unsupported";

/// The errors with which the harness records that a client program has failed by itself.
pub mod of_program {
    /// Its process ended without an answer.
    pub const DIED: &str = "client-died";
    /// Its process had ended before the request.
    pub const GONE: &str = "client-gone";
    /// Its answer is not a message of the protocol.
    pub const GARBAGE: &str = "client-garbage";
    /// It says that it has met an error that it does not know.
    pub const EXCEPTION: &str = "client-exception";
    /// It has not answered, although its time was over.
    pub const STUCK: &str = "client-stuck";
    /// It cannot be started.
    pub const MISSING: &str = "client-missing";
    /// It has found an answer of the system wrong.
    pub const ASSERTION: &str = "assertion-failed";
}

/// A call that has lasted this share of its timeout was given up, whatever its error says. A client may end a little
/// early, to keep time for its answer.
const GIVEN_UP_SHARE: f64 = 0.9;
/// An error that speaks of a timeout after less than this share of the test's timeout is an answer of the server.
const MIN_WAITING_SHARE: f64 = 0.25;

/// The reason why an operation has not succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The client has stopped waiting for an answer.
    Timeout,
    /// The client could not connect to its node.
    Unreachable,
    /// The node has answered, and the client could not read the answer.
    Unreadable,
    /// The client or the system does not have this operation.
    Unsupported,
    /// The client program has failed by itself, or has not accepted the answer.
    #[serde(skip_deserializing)]
    OfClient,
    /// The node has answered with an error, or has closed the connection.
    Refused,
}

/// What is known of a call that has not succeeded.
#[derive(Clone, Copy, Debug)]
pub struct FailureSigns<'a> {
    /// Its error.
    pub error: &'a str,
    /// The kind that its client has named, if it has named one.
    pub declared: Option<ErrorKind>,
    /// Set if its client had a connection.
    pub has_connected: bool,
    /// The time from its invocation to its completion.
    pub lasted: Duration,
    /// The time for which its client was told to wait.
    pub timeout: Duration,
    /// The timeout of the test, which is shorter if this call was given more time.
    pub usual_timeout: Duration,
}

impl ErrorKind {
    /// Returns the kind of a call's error. This is the only place that derives it for a client that names none.
    #[must_use]
    pub fn of(signs: FailureSigns<'_>) -> ErrorKind {
        let has_waited = signs.lasted >= signs.usual_timeout.mul_f64(MIN_WAITING_SHARE);
        let has_used_its_time = signs.lasted >= signs.timeout.mul_f64(GIVEN_UP_SHARE);

        match signs.declared.or_else(|| ErrorKind::of_reserved_word(signs.error)) {
            Some(ErrorKind::Timeout) if !has_waited => ErrorKind::Refused,
            Some(kind) => kind,
            None if has_used_its_time => ErrorKind::Timeout,
            // A library may have a shorter timeout of its own.
            None if has_waited && speaks_of_timeout(signs.error) => ErrorKind::Timeout,
            None if signs.has_connected => ErrorKind::Refused,
            None => ErrorKind::Unreachable,
        }
    }

    /// Does the same for a call in the history of a run with that timeout. Returns none if it has no error.
    #[must_use]
    pub fn of_recorded(call: &Operation<'_>, timeout: Duration) -> Option<ErrorKind> {
        let end = call.completion?;
        let error = end.error.as_deref()?;
        let lasted = Duration::from_nanos(end.time.saturating_sub(call.invoke.time));

        let signs =
            FailureSigns { error, declared: None, has_connected: true, lasted, timeout, usual_timeout: timeout };
        Some(ErrorKind::of(signs))
    }

    /// Returns the kind of an error to which the protocol of clients gives a meaning.
    #[must_use]
    pub fn of_reserved_word(error: &str) -> Option<ErrorKind> {
        use of_program::{ASSERTION, DIED, EXCEPTION, GARBAGE, GONE, MISSING, STUCK};

        match error {
            DIED | GONE | GARBAGE | EXCEPTION | STUCK | MISSING | ASSERTION => Some(ErrorKind::OfClient),
            // The second is ZooKeeper's name for it.
            UNSUPPORTED | "unimplemented" => Some(ErrorKind::Unsupported),
            // These two may go on to say what was wrong.
            _ if error.starts_with("strange-value") || error.starts_with("bad-reply") => Some(ErrorKind::Unreadable),
            _ => None,
        }
    }
}

/// Returns true if an error has one of the words with which libraries and proxies say that they have stopped waiting.
#[doc(hidden)]
#[must_use]
pub fn speaks_of_timeout(error: &str) -> bool {
    let error = error.to_lowercase();
    ["timeout", "timed-out", "timed out", "deadline", "http-408", "http-504"].iter().any(|word| error.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(error: &str, declared: Option<ErrorKind>, millis: u64) -> ErrorKind {
        let timeout = Duration::from_secs(2);
        let lasted = Duration::from_millis(millis);
        ErrorKind::of(FailureSigns { error, declared, has_connected: true, lasted, timeout, usual_timeout: timeout })
    }

    #[test]
    fn a_call_that_has_used_its_time_was_given_up_in_any_words() {
        assert_eq!(kind("no luck", None, 2000), ErrorKind::Timeout);
    }

    #[test]
    fn a_timeout_that_is_reported_at_once_is_an_answer() {
        assert_eq!(kind("lock-timeout", None, 3), ErrorKind::Refused);
        assert_eq!(kind("busy", Some(ErrorKind::Timeout), 3), ErrorKind::Refused);
    }

    #[test]
    fn a_declared_kind_counts_before_words_and_times() {
        assert_eq!(kind("deadline", Some(ErrorKind::Refused), 2000), ErrorKind::Refused);
        assert_eq!(kind("no luck", Some(ErrorKind::Timeout), 1000), ErrorKind::Timeout);
    }

    #[test]
    fn a_reserved_word_counts_only_alone() {
        assert_eq!(kind("unsupported", None, 3), ErrorKind::Unsupported);
        assert_eq!(kind("unsupported version of the data", None, 3), ErrorKind::Refused);
    }
}
