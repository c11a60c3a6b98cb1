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

/// Returns a page in which `generate` has replaced each table that follows a comment such as `<!-- faults -->`. It gets
/// the words of the comment and the table, and returns none for a table that is not its own.
pub fn with_tables(page: &str, mut generate: impl FnMut(&str, &str) -> Option<String>) -> String {
    let mut paragraphs = Vec::from_iter(page.trim_end().split("\n\n").map(str::to_owned));

    for at in 1..paragraphs.len() {
        let marker = paragraphs[at - 1].strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
        if let Some(table) = marker.and_then(|marker| generate(marker, &paragraphs[at])) {
            paragraphs[at] = table;
        }
    }
    paragraphs.join("\n\n") + "\n"
}
