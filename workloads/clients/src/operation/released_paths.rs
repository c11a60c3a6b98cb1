//! What earlier releases had here. Grudge itself goes by declarations and the kinds of errors.

use super::error_kind::speaks_of_timeout;

/// Returns true if the words of an error say that a client or a proxy has stopped waiting.
#[must_use]
pub fn is_timeout(error: &str) -> bool {
    let error = error.to_lowercase();
    speaks_of_timeout(&error) || error.contains("http-408") || error.contains("http-504")
}

/// The names of the operations that built-in workloads declare as local.
pub const LOCAL_OPERATIONS: &[&str] = &[
    "work",
    "reenter",
    "exit",
    "crash",
    "cached",
    "view",
    "route",
    "watch",
    "assign",
    "watch-cancel",
    "watch-progress",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_is_recognized_in_capitals() {
        assert_eq!(["HTTP-408", "Http-504", "Timed Out", "HTTP-500"].map(is_timeout), [true, true, true, false]);
    }
}
