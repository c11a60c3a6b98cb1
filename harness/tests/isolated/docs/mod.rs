//! Tests of the documentation: `README.md` and each page under `docs/` runs in a fresh folder, with `grudge` on `PATH`.
//! One page: `cargo test -p grudge --test isolated docs::tutorial`. The words after ```` ``` ```` say what a code block is:
//!
//! | block | meaning |
//! |---|---|
//! | `sh` | each line is a command that exits with 0, or as its comment says: `# exit 1`, `# exit 0 or 2`; `\` continues a line |
//! | `sh needs=etcd,curl,python:pandas` | the same, skipped where a system (`grudge list systems`), a program or a module is not installed |
//! | `sh not-run=long` | shown only, for the reason given; the options of its `grudge` commands must exist |
//! | `toml file=kv.toml` | written to that file, for the commands after it; any language |
//! | `text output` | printed by the command before it: these lines in this order; a number stands for any number, `…` for any text |
//! | `text output` after `grudge sim` | the same with exact numbers. With `GRUDGE_REWRITE_DOCS=1`, the test writes them into the page instead |
//! | `text output=NAME` | compared in the same way by a test that sets up what the command needs, and calls `assert_shown` |
//! | `rust` | stands in a file that is compiled, which `rust.rs` names |
//!
//! Other blocks are only shown. In every Markdown file of the repository, relative links must lead to a file and, after
//! `#`, to one of its headings, and the paths of the repository in spans of code must exist.

mod links;
mod output;
mod page;
mod paths;
mod rules;
mod rust;
mod shell;

use std::fs;
use std::path::Path;

use libtest_mimic::Failed;
use page::Page;

use crate::runner::Test;

/// The folders whose pages run: the manual, and the examples that prove its statements but would make it too long.
const FOLDERS: [&str; 2] = ["docs", "harness/tests/isolated/docs/examples"];

pub fn tests() -> Vec<Test> {
    let mut tests = rules::tests();

    for path in paths::all_below(root()).iter().filter(|path| path.extension().is_some_and(|it| it == "md")) {
        tests.push(page_test(path, "links", |page| {
            links::check(page)?;
            paths::check(page, &paths::all_below(root()))
        }));

        // The commands of other pages need a checkout, and their Rust is tested by rustdoc.
        if *path == root().join("README.md") || FOLDERS.iter().any(|folder| path.starts_with(root().join(folder))) {
            tests.push(page_test(path, "commands", shell::run_page));
            if fs::read_to_string(path).is_ok_and(|text| text.contains("```rust")) {
                tests.push(page_test(path, "rust", |page| rust::check(page, root())));
            }
        }
    }
    tests
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the harness lives in the workspace")
}

/// Builds a test of one page, named like `tutorial::commands`.
fn page_test(path: &Path, what: &str, test: fn(&Page) -> Result<(), String>) -> Test {
    let name = path.strip_prefix(root()).expect("pages are below the root").with_extension("");
    let name = name.strip_prefix("docs").unwrap_or(&name).display().to_string();
    let path = path.to_owned();
    Test::new(format!("{name}::{what}"), move || test(&Page::read(root(), &path)?).map_err(Failed::from))
}
