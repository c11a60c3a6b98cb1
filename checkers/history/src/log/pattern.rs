//! The regular expressions of a mapping. They take linear time, whatever a cell contains.

use std::ops::Range;

use regex_lite::Regex;
use serde::Deserialize;
use serde_json::{Map, Value};

/// A regular expression.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct Pattern {
    anywhere: Regex,
    whole: Regex,
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(written: String) -> Result<Pattern, String> {
        let compile =
            |text: &str| Regex::new(text).map_err(|error| format!("`{written}` is no regular expression: {error}"));
        Ok(Pattern { anywhere: compile(&written)?, whole: compile(&format!("^(?s:{written})$"))? })
    }
}

impl Pattern {
    pub(super) fn matches_whole(&self, text: &str) -> bool {
        self.whole.is_match(text)
    }

    /// Returns the place of the first group that takes part in its match, or of the match if it has no groups.
    pub(super) fn part(&self, text: &str) -> Option<Range<usize>> {
        let groups = self.anywhere.captures(text)?;
        let part = groups.iter().skip(usize::from(groups.len() > 1)).flatten().next();
        Some(part.map_or(0..0, |part| part.range()))
    }

    /// Returns the texts of its named groups.
    pub(super) fn record(&self, line: &str) -> Option<Map<String, Value>> {
        let groups = self.anywhere.captures(line)?;
        let member = |name: &str| (name.to_owned(), groups.name(name).map(|group| group.as_str()).into());
        Some(self.anywhere.capture_names().flatten().map(member).collect())
    }
}
