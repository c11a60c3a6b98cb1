//! Checks the paths of the repository that pages name.

use std::fs;
use std::path::{Path, PathBuf};

use super::page::Page;

/// A path that begins like this is one of the repository. Others in `nodes/` belong to the folder of a run.
const FOLDERS: [&str; 14] = [
    ".ci/",
    ".github/actions/",
    "checkers/",
    "docs/",
    "harness/",
    "nodes/core/",
    "nodes/etcd/",
    "nodes/protocols/",
    "nodes/raft/",
    "nodes/registries/",
    "nodes/src/",
    "nodes/systems/",
    "nodes/zab/",
    "workloads/",
];
/// The files that the reader of a page creates.
const CREATED: [&str; 2] = ["nodes/protocols/src/replication/push.rs", "nodes/systems/push.toml"];
/// Folders at the root that are no part of the repository.
const UNTRACKED: [&str; 3] = [".git", "target", "store"];

/// Returns all files and folders of the repository, in order.
pub fn all_below(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];

    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            let name = entry.file_name();
            if name == "target" || folder == root && UNTRACKED.iter().any(|untracked| name == *untracked) {
                continue;
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
            }
            found.push(entry.path());
        }
    }

    found.sort();
    found
}

/// Checks that each path of the repository in a page is the end of one that exists.
pub fn check(page: &Page, existing: &[PathBuf]) -> Result<(), String> {
    let missing = page.spans.iter().filter(|(_, span)| {
        let Some(path) = path_in(span) else { return false };
        !CREATED.contains(&span.as_str()) && !existing.iter().any(|file| file.ends_with(&path))
    });

    let missing: Vec<String> =
        missing.map(|(line, span)| format!("{}:{line}: there is no `{span}`", page.name)).collect();
    if missing.is_empty() { Ok(()) } else { Err(missing.join("\n")) }
}

/// Returns the path of the repository that a span names, up to its first placeholder, such as `NAME.toml` or `*`.
fn path_in(span: &str) -> Option<PathBuf> {
    let is_source = span.ends_with(".rs") || span.ends_with(".md") && span.contains('/');
    let is_of_repository = is_source || FOLDERS.iter().any(|folder| span.starts_with(folder));
    if !is_of_repository || span.contains(' ') || span.starts_with('.') && !span.contains('/') {
        return None;
    }

    let is_placeholder = |part: &&str| {
        let stem = part.split('.').next().unwrap_or_default();
        let is_capitals = stem.len() > 1 && stem.chars().all(|letter| letter.is_ascii_uppercase());
        part.contains(['*', '…', '<', '{']) || is_capitals && !["README", "BUGS"].contains(&stem)
    };
    Some(span.split('/').take_while(|part| !is_placeholder(part)).collect())
}
