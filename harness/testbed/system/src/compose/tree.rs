//! The values of Compose files. Each knows its file and line, also after files were merged.

use std::fmt::Display;
use std::path::{Component, PathBuf};
use std::rc::Rc;
use std::str::FromStr;

use serde_json::Value;

use super::variables::Variables;

/// A file that has been read.
pub(super) struct Source {
    pub file: PathBuf,
    /// The folder at which its relative paths begin.
    pub folder: PathBuf,
    pub variables: Variables,
}

#[derive(Clone)]
pub(super) struct Node {
    pub content: Content,
    pub source: Rc<Source>,
    pub line: usize,
    pub merging: Merging,
    /// The keys that it was asked for in vain, one of which an unknown key may have been meant to be.
    pub absent_keys: Vec<String>,
}

#[derive(Clone)]
pub(super) enum Content {
    /// Null, a truth value, a number or a text.
    Scalar(Value),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// What a value does to the one that an earlier file has in its place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Merging {
    Usual,
    /// The tag `!override`.
    Replace,
    /// The tag `!reset`.
    Remove,
}

impl Node {
    /// Returns a sentence about it, after its place.
    pub(super) fn error(&self, sentence: impl Display) -> String {
        format!("{}, line {}: {sentence}", self.source.file.display(), self.line)
    }

    /// Returns other content with the same place.
    pub(super) fn with(&self, content: Content) -> Node {
        Node {
            content,
            source: Rc::clone(&self.source),
            line: self.line,
            merging: Merging::Usual,
            absent_keys: Vec::new(),
        }
    }

    pub(super) fn with_scalar(&self, value: impl Into<Value>) -> Node {
        self.with(Content::Scalar(value.into()))
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.content, Content::Scalar(Value::Null))
    }

    pub(super) fn is_scalar(&self) -> bool {
        matches!(self.content, Content::Scalar(_))
    }

    pub(super) fn text(&self) -> Result<String, String> {
        match &self.content {
            Content::Scalar(Value::String(text)) => Ok(text.clone()),
            Content::Scalar(Value::Number(number)) if number.is_f64() => {
                Ok(number.as_f64().unwrap_or_default().to_string())
            }
            Content::Scalar(value) if !value.is_null() => Ok(value.to_string()),
            Content::Scalar(_) => Err(self.error("a value is missing here")),
            Content::List(_) => Err(self.error("expected one value, not a list")),
            Content::Map(_) => Err(self.error(
                "expected a text, which needs quotes if it begins with `{` or has `: ` in it; a list of variables has `NAME=value`",
            )),
        }
    }

    pub(super) fn number<T: FromStr>(&self) -> Result<T, String> {
        let text = self.text()?;
        text.parse().map_err(|_| {
            self.error(format!("`{text}` is no fitting number: write one whole number, such as 3 or 8000"))
        })
    }

    /// Returns the absolute path on this machine that it names.
    pub(super) fn path(&self) -> Result<PathBuf, String> {
        let written = PathBuf::from(self.text()?);
        let joined = match (written.strip_prefix("~"), std::env::home_dir()) {
            (Ok(rest), Some(home)) => home.join(rest),
            _ => self.source.folder.join(&written),
        };

        // Compose removes `..` without following links.
        let mut path = PathBuf::new();
        for part in joined.components() {
            match part {
                Component::ParentDir => _ = path.pop(),
                part => path.push(part),
            }
        }
        Ok(path)
    }

    /// Returns the items of a list. A single value counts as a list of one.
    pub(super) fn into_items(self) -> Vec<Node> {
        match self.content {
            Content::List(items) => items,
            Content::Scalar(Value::Null) => Vec::new(),
            _ => vec![self],
        }
    }

    /// Refuses a text that was meant as a list: YAML takes `-item` for one word.
    pub(super) fn refuse_glued_dash(&self) -> Result<(), String> {
        match &self.content {
            Content::Scalar(Value::String(text)) if text.starts_with('-') => {
                Err(self.error("each item of a list needs a space after its `-`"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the entries of a mapping. Null has none.
    pub(super) fn entries(&self) -> Result<&[(String, Node)], String> {
        self.refuse_glued_dash()?;

        match &self.content {
            Content::Map(entries) => Ok(entries),
            Content::Scalar(Value::Null) => Ok(&[]),
            Content::Scalar(value) => Err(self.error(format!(
                "expected keys with values, not only {value}: write each on a line of its own below, as `key: value`"
            ))),
            Content::List(_) => {
                Err(self.error("expected keys with values, not a list: write `key: value` without `-`"))
            }
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Node> {
        self.entries().ok()?.iter().find(|(other, _)| other == key).map(|(_, node)| node)
    }

    /// Returns the entries of a mapping to change them; none of any other value.
    pub(super) fn entries_mut(&mut self) -> &mut [(String, Node)] {
        if let Content::Map(entries) = &mut self.content { entries } else { &mut [] }
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.entries_mut().iter_mut().find(|(other, _)| other == key).map(|(_, node)| node)
    }

    /// Removes a key of a mapping, and returns its value unless that is null.
    pub(super) fn take(&mut self, key: &str) -> Result<Option<Node>, String> {
        let position = self.entries()?.iter().position(|(other, _)| other == key);
        match (&mut self.content, position) {
            (Content::Map(entries), Some(position)) => Ok(Some(entries.remove(position).1).filter(|it| !it.is_null())),
            _ => {
                self.absent_keys.push(key.to_owned());
                Ok(None)
            }
        }
    }

    pub(super) fn require(&mut self, key: &str) -> Result<Node, String> {
        self.take(key)?.ok_or_else(|| self.error(format!("`{key}` is missing")))
    }

    pub(super) fn take_text(&mut self, key: &str) -> Result<Option<String>, String> {
        self.take(key)?.map(|node| node.text()).transpose()
    }

    pub(super) fn take_flag(&mut self, key: &str) -> Result<Option<bool>, String> {
        let Some(node) = self.take(key)? else { return Ok(None) };
        match node.text()?.to_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(Some(true)),
            "false" | "no" | "off" => Ok(Some(false)),
            _ => Err(node.error(format!("`{key}` must be true or false"))),
        }
    }

    pub(super) fn take_items(&mut self, key: &str) -> Result<Vec<Node>, String> {
        let Some(node) = self.take(key)? else { return Ok(Vec::new()) };
        node.refuse_glued_dash()?;
        Ok(node.into_items())
    }

    pub(super) fn take_texts(&mut self, key: &str) -> Result<Vec<String>, String> {
        self.take_items(key)?.iter().map(Node::text).collect()
    }

    pub(super) fn take_entries(&mut self, key: &str) -> Result<Vec<(String, Node)>, String> {
        self.take(key)?.map_or(Ok(Vec::new()), |node| node.entries().map(<[_]>::to_vec))
    }

    /// Turns a single value into a mapping that has it under this key, as the long syntax does.
    pub(super) fn into_long_form(self, key: &str) -> Node {
        if self.is_scalar() { self.with(Content::Map(vec![(key.to_owned(), self.clone())])) } else { self }
    }

    pub(super) fn to_json(&self) -> Value {
        match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::List(items) => items.iter().map(Node::to_json).collect(),
            Content::Map(entries) => entries.iter().map(|(key, node)| (key.clone(), node.to_json())).collect(),
        }
    }
}
