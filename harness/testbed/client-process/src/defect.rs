//! What earlier releases had for the errors of client programs. Grudge itself goes by [`ErrorKind`].
#![doc(hidden)]

use grudge_clients::operation::ErrorKind;
pub use grudge_clients::operation::of_program::GARBAGE;
use grudge_clients::operation::of_program::{DIED, EXCEPTION};

/// Returns true if the client program itself caused the last of a worker's errors. Each error begins with its
/// operation: `read client-died`.
pub fn is_client_error(errors: &[String]) -> bool {
    let Some((_, error)) = errors.last().and_then(|last| last.split_once(' ')) else { return false };
    let kind = ErrorKind::of_reserved_word(error);
    matches!(kind, Some(ErrorKind::OfClient | ErrorKind::Unsupported)) && !is_unimplemented(errors)
}

/// Returns true if this error of an operation says that the program may have had an answer, and did not pass it on.
pub fn may_hide_answer(error: &str) -> bool {
    [DIED, GARBAGE, EXCEPTION].contains(&error)
}

/// Returns true if the last of a worker's errors says that the server does not know a request.
pub fn is_unimplemented(errors: &[String]) -> bool {
    errors.last().is_some_and(|error| error.ends_with(" unimplemented"))
}
