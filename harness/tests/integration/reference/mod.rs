//! The reference pages of the manual: the parts that are generated from the code, and the names that the rest must have.

mod commands;
mod faults;
mod keys;
mod names;

use std::path::{Path, PathBuf};

/// Returns the path of a page of `docs/`.
fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(name)
}

/// Reads a page of `docs/`.
fn page(name: &str) -> String {
    std::fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("docs/{name}: {error}"))
}

/// Returns a page in which `generate` has replaced each table that follows a comment such as `<!-- faults -->`. It gets
/// the words of the comment and the table, and returns none for a table that is not its own.
fn with_tables(page: &str, mut generate: impl FnMut(&str, &str) -> Option<String>) -> String {
    let mut paragraphs = Vec::from_iter(page.trim_end().split("\n\n").map(str::to_owned));

    for at in 1..paragraphs.len() {
        let marker = paragraphs[at - 1].strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->"));
        if let Some(table) = marker.and_then(|marker| generate(marker, &paragraphs[at])) {
            paragraphs[at] = table;
        }
    }
    paragraphs.join("\n\n") + "\n"
}
