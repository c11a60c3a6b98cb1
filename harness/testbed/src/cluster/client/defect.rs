//! Errors that are the client program's own and say nothing about the system under test.

/// Error tokens of client programs that ended, violated the protocol, or do not support an operation.
const CLIENT_ERRORS: [&str; 7] = [DIED, GONE, GARBAGE, EXCEPTION, "client-stuck", "client-missing", "unsupported"];

/// The process ended without an answer.
pub(super) const DIED: &str = "client-died";
/// The process had ended before the request.
pub(super) const GONE: &str = "client-gone";
/// The answer of the process is not a message of the protocol.
pub const GARBAGE: &str = "client-garbage";
/// The program itself says that it has met an error that it does not know.
pub(super) const EXCEPTION: &str = "client-exception";

/// The error of a program that cannot read at the worker's own node.
const NO_LOCAL_READS: &str = "read-local unsupported";

/// Returns true if the client program itself caused the last of a worker's errors. Each error begins with its
/// operation: `read client-died`.
pub fn is_client_error(errors: &[String]) -> bool {
    let is_own = |error: &String| error.split_once(' ').is_some_and(|(_, word)| CLIENT_ERRORS.contains(&word));

    match errors {
        // The workload `set` tries a local read when other operations keep failing. It is those that hold the worker up.
        [.., other, last] if last == NO_LOCAL_READS && !other.starts_with("read-local ") => is_own(other),
        _ => errors.last().is_some_and(is_own),
    }
}

/// Returns true if this error of an operation says that the program may have had an answer, and did not pass it on.
pub fn may_hide_answer(error: &str) -> bool {
    [DIED, GARBAGE, EXCEPTION].contains(&error)
}

/// Returns true if the last of a worker's errors says that the server does not know a request.
pub fn is_unimplemented(errors: &[String]) -> bool {
    errors.last().is_some_and(|error| error.ends_with(" unimplemented"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_blamed_only_if_it_caused_the_last_error() {
        let table: [(&[&str], bool); 8] = [
            (&["read client-died", "write client-gone"], true),
            (&["read unsupported"], true),
            (&["cas mismatch", "read client-stuck"], true),
            (&["read client-died", "write timeout"], false),
            (&["read timeout", "read-local unsupported"], false),
            (&["read-local timeout", "read-local unsupported"], true),
            (&["acquire taken"], false),
            (&[], false),
        ];

        for (errors, blamed) in table {
            let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
            assert_eq!(is_client_error(&errors), blamed, "{errors:?}");
        }
    }
}
