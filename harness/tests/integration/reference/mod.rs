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
