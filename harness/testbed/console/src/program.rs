//! The running program, which is `grudge` or one that extends it.

use std::sync::OnceLock;

static EXTENDED: OnceLock<String> = OnceLock::new();

/// Notes that the program has additions of its own, and is started by this command.
pub fn set_extended(command: String) {
    EXTENDED.get_or_init(|| command);
}

pub fn is_extended() -> bool {
    EXTENDED.get().is_some()
}

/// Returns the first word of a command that repeats a run, for which `grudge` would lack the additions.
pub fn name() -> &'static str {
    EXTENDED.get().map_or("grudge", String::as_str)
}
