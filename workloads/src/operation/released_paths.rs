//! What earlier releases had here. Grudge itself goes by declarations and the kinds of errors.

pub use super::error_kind::speaks_of_timeout as is_timeout;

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
