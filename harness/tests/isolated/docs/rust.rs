//! Checks that the blocks of Rust in the manual are compiled: each page has a copy of them among the tests.

use std::fs;
use std::path::Path;

use super::page::Page;

mod own_test;

/// Each page with the file that has its blocks.
const COPIES: [(&str, &str); 2] = [
    ("docs/own-protocol.md", "harness/tests/integration/own_code/push.rs"),
    ("docs/rust.md", "harness/tests/isolated/docs/rust/own_test.rs"),
];

/// Checks that each paragraph of a page's blocks stands in its copy.
pub fn check(page: &Page, root: &Path) -> Result<(), String> {
    let copy = COPIES.iter().find(|(name, _)| *name == page.name).map(|(_, copy)| *copy);
    let Some(copy) = copy else { return Err(format!("{}: no file of `COPIES` compiles its Rust", page.name)) };
    let compiled = fs::read_to_string(root.join(copy)).map_err(|error| format!("{copy}: {error}"))?;
    let compiled = without_layout(&compiled);

    for (line, block) in &page.rust {
        if let Some(missing) = block.split("\n\n").find(|part| !compiled.contains(&without_layout(inert(part)))) {
            return Err(format!("{}:{line}: {copy} does not have\n{missing}", page.name));
        }
    }
    Ok(())
}

/// Removes what would make a copy run: a binary can have only one harness, and the tests of a page need its server.
fn inert(code: &str) -> &str {
    let harness = code.trim().strip_prefix("grudge::main!(").and_then(|rest| rest.strip_suffix(");"));
    harness.unwrap_or(code.trim_start_matches("#[test]"))
}

fn without_layout(code: &str) -> String {
    code.split_whitespace().collect()
}
