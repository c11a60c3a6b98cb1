//! Lines in a node's log that show a defect, although the node may go on running.

use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::System;

/// The beginnings of the lines with which Go reports a panic, a fatal error and a data race.
const GO: [&str; 3] = ["panic: ", "fatal error: ", "WARNING: DATA RACE"];

/// A regular expression that matches a part of a line.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct LinePattern(Regex);

impl LinePattern {
    pub(crate) fn is_match(&self, line: &str) -> bool {
        self.0.is_match(line)
    }

    /// Returns the line of a text in which its first match ends.
    pub fn last_matched_line<'a>(&self, text: &'a str) -> Option<&'a str> {
        let found = self.0.find(text)?;
        let end = found.start() + found.as_str().trim_end().len();
        let start = text[..end].rfind('\n').map_or(0, |before| before + 1);
        text[start..].lines().next()
    }
}

impl PartialEq for LinePattern {
    fn eq(&self, other: &LinePattern) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for LinePattern {}

impl TryFrom<String> for LinePattern {
    type Error = String;

    fn try_from(text: String) -> Result<LinePattern, String> {
        let regex = Regex::new(&text).map_err(|error| format!("`{text}` is not a regular expression: {error}"))?;
        if text.is_empty() { Err("a pattern must not be empty".to_owned()) } else { Ok(LinePattern(regex)) }
    }
}

impl From<LinePattern> for String {
    fn from(pattern: LinePattern) -> String {
        pattern.0.as_str().to_owned()
    }
}

impl System {
    /// Returns true if a line of a node's log shows a defect.
    pub fn is_fatal(&self, line: &str) -> bool {
        let matches = |patterns: &[LinePattern]| patterns.iter().any(|pattern| pattern.is_match(line));
        (is_runtime_report(line) || matches(&self.fatal_lines)) && !matches(&self.harmless_lines)
    }
}

/// Returns true for the report of a sanitizer, unless that has only run out of memory. No fault excuses such a defect.
pub fn shows_undefined_behaviour(line: &str) -> bool {
    is_sanitizer_report(line) && !line.contains("out of memory")
}

/// Returns true for the first line of a panic, or of the report of a sanitizer.
pub fn is_runtime_report(line: &str) -> bool {
    is_panic(line) || is_sanitizer_report(line)
}

fn is_panic(line: &str) -> bool {
    let of_rust = line.starts_with("thread '") && line.contains(" panicked at ");
    of_rust || GO.iter().any(|start| line.starts_with(start))
}

/// Recognises the sanitizers of LLVM and GCC. That for undefined behaviour begins with a place in the source.
fn is_sanitizer_report(line: &str) -> bool {
    let is_headline = |(before, _): (&str, &str)| before.contains("ERROR: ") || before.contains("WARNING: ");
    let is_place = |(place, _): (&str, &str)| !place.contains(' ') && place.ends_with(|c: char| c.is_ascii_digit());
    line.split_once("Sanitizer: ").is_some_and(is_headline)
        || line.split_once(": runtime error: ").is_some_and(is_place)
}

#[cfg(test)]
mod tests {
    use crate::tests::system;

    #[test]
    fn panics_and_sanitizer_reports_are_fatal() {
        for line in [
            "panic: runtime error: index out of range [3] with length 3",
            "thread 'tokio-runtime-worker' (17) panicked at src/log.rs:12:5:",
            "==9==ERROR: AddressSanitizer: heap-use-after-free on address 0x614000000044",
            "WARNING: ThreadSanitizer: data race (pid=9)",
            "log.c:3:5: runtime error: signed integer overflow",
        ] {
            assert!(system("").is_fatal(line), "{line}");
        }
    }

    #[test]
    fn lines_that_only_mention_such_words_are_not_fatal() {
        for line in ["level=info on-error=panic: off", "script 7 failed at line 3: runtime error: no such key"] {
            assert!(!system("").is_fatal(line), "{line}");
        }
    }

    #[test]
    fn a_system_adds_fatal_lines_and_excuses_others() {
        let system = system("fatal-lines = ['checksum \\d+']\nharmless-lines = ['^panic: expected']");
        assert!(system.is_fatal("bad checksum 17") && !system.is_fatal("checksum ok"));
        assert!(!system.is_fatal("panic: expected by the test"));
    }
}
