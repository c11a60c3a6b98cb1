//! Mistakes of meaning in the description of a system, and the lines on which they stand.

use std::fs;
use std::path::Path;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::like::MAX_DEPTH;
use super::{Version, is_path};

/// A mistake that is found after parsing, when the values no longer know their lines.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{sentence}")]
pub struct Mistake {
    sentence: String,
    /// The keys of a description under which it may stand, the likeliest first.
    keys: &'static [&'static str],
    /// The keys or indices that lead from there to the entry.
    path: Vec<String>,
    /// A part of the wrong text.
    text: Option<String>,
}

impl Mistake {
    /// Creates one under the first of these keys that the file has. Without any, it concerns the whole description.
    pub fn new(keys: &'static [&'static str], sentence: impl Into<String>) -> Mistake {
        Mistake { sentence: sentence.into(), keys, path: Vec::new(), text: None }
    }

    /// Creates one in the first text that contains this one, under whatever key.
    pub(super) fn anywhere(sentence: String, text: &str) -> Mistake {
        Mistake::new(&[], sentence).in_text(text)
    }

    /// Narrows it down to an entry of a table, or of a list.
    pub fn in_entry(mut self, key_or_index: &dyn ToString) -> Mistake {
        self.path.push(key_or_index.to_string());
        self
    }

    /// Narrows it down to the first text that contains this one.
    pub(super) fn in_text(self, text: &str) -> Mistake {
        Mistake { text: Some(text.to_owned()), ..self }
    }

    /// Returns its sentence after its line in the text of a system file, or of a test that describes its system.
    pub fn with_line_in(&self, text: &str) -> String {
        let Ok(root) = DeTable::parse(text) else { return self.sentence.clone() };
        let (description, start) = description_in(root.get_ref());

        // A key that the description does not have itself has come from `like`, or is missing.
        let inherited = description.get("like").map_or(start, |like| like.span().start);
        let offset = self.offset_in(description, text).unwrap_or(inherited);
        format!("line {}: {self}", line_at(text, offset))
    }

    /// Returns its file and line, if it is in this file or in one that is reached from it by `system` and `like`.
    pub(crate) fn place_from(&self, file: &Path) -> Option<String> {
        let mut file = file.to_owned();

        for _ in 0..=MAX_DEPTH {
            let text = fs::read_to_string(&file).ok()?;
            let root = DeTable::parse(&text).ok()?;
            let (description, _) = description_in(root.get_ref());

            // A test that names its system has keys of its own, such as `nodes`.
            let named = description.get("system");
            if named.is_none()
                && let Some(offset) = self.offset_in(description, &text)
            {
                return Some(format!("{}, line {}", file.display(), line_at(&text, offset)));
            }

            let (next, _) = Version::split_off(named.or(description.get("like"))?.get_ref().as_str()?);
            if !is_path(next) {
                return None;
            }
            file = file.parent()?.join(next);
        }
        None
    }

    /// Returns its position in the text from which a description was parsed.
    fn offset_in(&self, description: &DeTable<'_>, source: &str) -> Option<usize> {
        let values = self.keys.iter().filter_map(|key| description.get(*key));
        let mut entries = values.map(|value| self.entry_of(value));

        match &self.text {
            Some(text) if self.keys.is_empty() => {
                description.values().filter_map(|value| offset_of_text(value, text, source)).min()
            }
            Some(text) => entries.find_map(|entry| offset_of_text(entry, text, source)),
            None => entries.next().map(|entry| entry.span().start),
        }
    }

    /// Follows its path as far as the file has it.
    fn entry_of<'a, 'i>(&self, mut value: &'a Spanned<DeValue<'i>>) -> &'a Spanned<DeValue<'i>> {
        for step in &self.path {
            let entry = match value.get_ref() {
                DeValue::Table(table) => table.get(step.as_str()),
                DeValue::Array(list) => step.parse().ok().and_then(|index: usize| list.get(index)),
                _ => None,
            };

            let Some(entry) = entry else { break };
            value = entry;
        }
        value
    }
}

/// Returns the table of a file that describes a system, and the position at which that begins.
fn description_in<'a, 'i>(root: &'a DeTable<'i>) -> (&'a DeTable<'i>, usize) {
    let inline = root.get("system").and_then(|system| Some((system.get_ref().as_table()?, system.span().start)));
    inline.unwrap_or((root, 0))
}

/// Returns the first position at which a text stands in a value, or in the name of one of its entries.
fn offset_of_text(value: &Spanned<DeValue<'_>>, text: &str, source: &str) -> Option<usize> {
    match value.get_ref() {
        DeValue::String(string) if string.contains(text) => {
            // The string may have many lines. With escapes, the text is not found there as it is.
            let within = source.get(value.span()).and_then(|written| written.find(text));
            Some(value.span().start + within.unwrap_or_default())
        }
        DeValue::Array(list) => list.iter().find_map(|entry| offset_of_text(entry, text, source)),
        DeValue::Table(table) => {
            let names = table.keys().filter(|name| name.get_ref().contains(text)).map(|name| name.span().start);
            names.chain(table.values().filter_map(|entry| offset_of_text(entry, text, source))).min()
        }
        _ => None,
    }
}

fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}
