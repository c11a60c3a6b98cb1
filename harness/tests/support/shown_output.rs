//! Compares the output that a page of the manual shows with what a command has printed.
#![allow(dead_code, reason = "neither test binary uses all of it")]

use std::fs;
use std::path::Path;

/// How the numbers of an output are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Numbers {
    Any,
    Exact,
}

impl Numbers {
    /// A seed fixes all numbers of a simulation, so a page shows the true ones.
    pub fn of(command: &str) -> Numbers {
        if command.starts_with("grudge sim ") { Numbers::Exact } else { Numbers::Any }
    }
}

/// Returns the first shown line that does not occur in the output after those before it.
pub fn first_missing<'a>(shown: &'a str, output: &str, numbers: Numbers) -> Option<&'a str> {
    let mut rest = output.lines();
    let mut shown = shown.lines().filter(|line| !line.trim().is_empty());
    shown.find(|line| !rest.any(|printed| matches(line, printed, numbers)))
}

/// Asserts that the block `text output=NAME` of a page has lines of this output. That is for commands which need more than
/// a page can set up, such as hosts or images.
#[track_caller]
pub fn assert_shown(page: &str, name: &str, output: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page);
    let text = fs::read_to_string(path).expect("the page exists");
    let (_, rest) = text.split_once(&format!("```text output={name}\n")).expect("the page has this block");
    let (shown, _) = rest.split_once("```").expect("the block ends");

    assert_eq!(first_missing(shown, output, Numbers::Any), None, "docs/{page} shows a line that is not in:\n{output}");
}

/// Returns true if a printed line matches the page's, in which `…` stands for any text.
pub fn matches(shown: &str, printed: &str, numbers: Numbers) -> bool {
    let [shown, printed] = [shown, printed].map(|line| match numbers {
        Numbers::Any => without_digits(line),
        Numbers::Exact => line.trim_end().to_owned(),
    });

    let mut parts = shown.split('…');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = printed.strip_prefix(first) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };

    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

/// Replaces each run of digits by `0`, and trims trailing space.
pub fn without_digits(line: &str) -> String {
    let mut text = String::new();
    for char in line.trim_end().chars() {
        if !char.is_ascii_digit() {
            text.push(char);
        } else if !text.ends_with('0') {
            text.push('0');
        }
    }

    text
}
