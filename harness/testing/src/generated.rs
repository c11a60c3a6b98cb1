//! Files of the repository that are generated from the code. A test compares each, or writes it anew if asked to.

use std::path::Path;
use std::{env, fs};

/// The variable that asks for that.
pub const REWRITE: &str = "GRUDGE_REWRITE_DOCS";

/// Returns true if tests are to write their files instead of comparing them.
#[must_use]
pub fn is_rewriting() -> bool {
    env::var_os(REWRITE).is_some()
}

/// Asserts that a file has the text that the code generates today.
///
/// # Panics
/// It has another one, or cannot be read or written.
pub fn assert_current(file: &Path, wanted: &str) {
    if fs::read_to_string(file).is_ok_and(|found| found == wanted) {
        return;
    }

    assert!(is_rewriting(), "{} is older than the code: run this test with {REWRITE}=1", file.display());
    fs::write(file, wanted).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
}
