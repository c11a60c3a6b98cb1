//! The kinds of errors. The harness goes by these, and shows the words of an error only to people.

use std::time::Duration;

use grudge_checkers_history::Operation;
use serde::{Deserialize, Serialize};

/// The error of a client that does not have an operation.
pub const UNSUPPORTED: &str = "unsupported";

/// The error of a client that could not read an answer.
pub const BAD_REPLY: &str = grudge_checkers_apis::znodes::BAD_REPLY;
/// The error of one that has found a value which nobody could have written.
pub const STRANGE_VALUE: &str = "strange-value";

/// The error of a client that has not got a lock, since another one holds it.
pub const TAKEN: &str = "taken";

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
    /// Set if the client has recorded an answer to its last request.
    pub has_answer: bool,
    /// The time from its invocation to its completion.
    pub lasted: Duration,
    /// The time for which its client was told to wait.
    pub timeout: Duration,
    /// The timeout of the test, which is shorter if this call was given more time.
    pub usual_timeout: Duration,
}

impl<'a> FailureSigns<'a> {
    /// Returns those of a call of which only the error and the time are known.
    #[must_use]
    pub fn of_call(error: &'a str, lasted: Duration, timeout: Duration) -> FailureSigns<'a> {
        let usual_timeout = timeout;
        FailureSigns { error, declared: None, has_connected: true, has_answer: false, lasted, timeout, usual_timeout }
    }

    /// Returns true if its client has stopped waiting, or was itself stuck until its time was over.
    #[must_use]
    pub fn was_given_up(self) -> bool {
        self.has_used_its_time() || ErrorKind::of(self) == ErrorKind::Timeout
    }

    fn has_used_its_time(self) -> bool {
        self.lasted >= self.timeout.mul_f64(GIVEN_UP_SHARE)
    }
}

impl ErrorKind {
    /// Returns the kind of a call's error. This is the only place that derives it for a client that names none.
    #[must_use]
    pub fn of(signs: FailureSigns<'_>) -> ErrorKind {
        let has_waited = signs.lasted >= signs.usual_timeout.mul_f64(MIN_WAITING_SHARE);

        match signs.declared.or_else(|| ErrorKind::of_reserved_word(signs.error)) {
            Some(ErrorKind::Timeout) if !has_waited => ErrorKind::Refused,
            Some(kind) => kind,
            None if signs.has_used_its_time() => ErrorKind::Timeout,
            None if signs.has_answer => ErrorKind::Refused,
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

        Some(ErrorKind::of(FailureSigns::of_call(error, lasted, timeout)))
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
            _ if error.starts_with(STRANGE_VALUE) || error.starts_with(BAD_REPLY) => Some(ErrorKind::Unreadable),
            _ => None,
        }
    }
}

/// Returns true if an error has one of the words with which libraries say that they have stopped waiting.
pub(super) fn speaks_of_timeout(error: &str) -> bool {
    let error = error.to_lowercase();
    ["timeout", "timed-out", "timed out", "deadline"].iter().any(|word| error.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(error: &str, declared: Option<ErrorKind>, millis: u64) -> ErrorKind {
        let timeout = Duration::from_secs(2);
        let lasted = Duration::from_millis(millis);
        ErrorKind::of(FailureSigns { declared, ..FailureSigns::of_call(error, lasted, timeout) })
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
    fn an_answer_of_the_server_is_a_refusal_in_any_words() {
        let signs = FailureSigns::of_call("deadline exceeded", Duration::from_secs(1), Duration::from_secs(2));
        assert_eq!(ErrorKind::of(signs), ErrorKind::Timeout);
        assert_eq!(ErrorKind::of(FailureSigns { has_answer: true, ..signs }), ErrorKind::Refused);
        assert_eq!(kind("http-504", None, 1000), ErrorKind::Refused);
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
