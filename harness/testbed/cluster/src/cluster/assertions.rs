//! The files in which nodes record the assertions that they make by an SDK of Antithesis.

use std::path::{Path, PathBuf};

/// The environment variable that tells a node where to record its assertions.
pub(super) const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

/// Returns the file for one incarnation of a node, numbered from 1. Each has its own, because some SDKs truncate an
/// existing file.
pub fn file(folder: &Path, incarnation: usize) -> PathBuf {
    folder.join(format!("assertions-{incarnation}.jsonl"))
}

/// Returns true if `path` names a file of assertions.
pub fn is_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("assertions-") && name.ends_with(".jsonl")
}

/// A pattern for the names of these files.
pub(super) const PATTERN: &str = "assertions-*.jsonl";
