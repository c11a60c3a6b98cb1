//! A test as TOML that people read.

use std::fmt::Write as _;

use anyhow::{Context, Result};
use grudge_store as store;

use super::TestSpec;

/// Returns the text of a test file, in which each key of a step has one line.
pub fn test_text(spec: &TestSpec) -> Result<String> {
    // The script is written step by step below, because `toml` would spread each step over many tables.
    let head = TestSpec { script: Vec::new(), ..spec.clone() };
    let mut text = toml::to_string(&head).context("cannot write the test as TOML")?;

    for step in &spec.script {
        text.push_str("\n[[script]]\n");
        let mut table = store::table::of(step).context("cannot write a step as TOML")?;

        let trigger = ["when", "within"].map(|key| table.remove(key).map(|value| (key.to_owned(), value)));
        for (key, value) in trigger.into_iter().flatten().chain(table) {
            let _ = writeln!(text, "{key} = {value}");
        }
    }

    Ok(text)
}
