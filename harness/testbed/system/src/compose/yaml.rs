//! Builds the tree of a file from the events of a YAML parser, with its anchors, merge keys and Compose's tags.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use granit_parser::{Event, Parser, ScalarStyle, StrInput, Tag};
use serde_json::{Number, Value};

use super::tree::{Content, Merging, Node, Source};

/// The deepest nesting of values.
const MAX_DEPTH: usize = 64;
/// The most memory of a file's values. Aliases of aliases would otherwise grow exponentially.
const MAX_BYTES: usize = 32 << 20;

/// The rules that most mistakes break. A parser notices them only where it can no longer go on.
const SYNTAX: &str = "look at this line and the one before: keys of one level are indented alike, with spaces; a key has \
                      `: ` after it; quotes and brackets are closed; and a text with `: ` in it stands in quotes";

/// Parses all documents of a text.
pub(super) fn documents(text: &str, source: Rc<Source>) -> Result<Vec<Node>, String> {
    let place = Node {
        content: Content::Scalar(Value::Null),
        source,
        line: 1,
        merging: Merging::Usual,
        absent_keys: Vec::new(),
    };
    let parser = Parser::new_from_str(text.trim_start_matches('\u{feff}'));
    let mut builder = Builder { parser, place, anchors: BTreeMap::new(), bytes: 0 };

    let mut documents = Vec::new();
    while let Some(document) = builder.next_node(0)? {
        documents.push(document);
    }
    Ok(documents)
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// A node with the place of the last event.
    place: Node,
    anchors: BTreeMap<usize, Node>,
    bytes: usize,
}

impl<'a> Builder<'a> {
    /// Returns the next value, or none at the end of a list, a mapping or the text.
    fn next_node(&mut self, depth: usize) -> Result<Option<Node>, String> {
        let Some(event) = self.next_event()? else { return Ok(None) };
        let place = self.place.clone();
        self.count(&place, depth)?;

        let (content, anchor, tag) = match event {
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                let is_plain =
                    matches!(style, ScalarStyle::Plain { .. }) && tag.as_ref().is_none_or(|tag| tag.suffix() != "str");
                (Content::Scalar(if is_plain { typed(&value) } else { value.into() }), anchor_id, tag)
            }
            Event::SequenceStart { anchor_id, tag, .. } => (self.list(depth + 1)?, anchor_id, tag),
            Event::MappingStart { anchor_id, tag, .. } => (self.mapping(depth + 1)?, anchor_id, tag),

            Event::Alias { anchor_id: anchor, .. } => {
                let copy =
                    self.anchors.get(&anchor).cloned().ok_or_else(|| place.error("an anchor contains itself"))?;
                self.count(&copy, depth)?;
                return Ok(Some(copy));
            }
            _ => return Ok(None),
        };

        let node = Node { content, merging: merging(tag.as_deref()), ..place };
        if anchor != 0 {
            self.count(&node, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    /// Returns the next event that begins or ends a value.
    fn next_event(&mut self) -> Result<Option<Event<'a>>, String> {
        for parsed in &mut self.parser {
            self.place.line = parsed.as_ref().map_or_else(|error| error.marker().line(), |(_, span)| span.start.line());

            let (event, _) = parsed.map_err(|error| self.place.error(format!("{}\n{SYNTAX}", error.info())))?;
            if event.is_node() || matches!(event, Event::SequenceEnd { .. } | Event::MappingEnd { .. }) {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Adds a value at that depth to the memory of the file, and checks the limits.
    fn count(&mut self, node: &Node, depth: usize) -> Result<(), String> {
        self.bytes += size_of::<Node>();
        if depth > MAX_DEPTH || self.bytes > MAX_BYTES {
            let limits = format!("{MAX_DEPTH} levels and {} MiB", MAX_BYTES >> 20);
            return Err(self.place.error(format!("with its aliases, the file exceeds the limits of {limits}")));
        }

        match &node.content {
            Content::Scalar(value) => self.bytes += value.as_str().map_or(0, str::len),
            Content::List(items) => items.iter().try_for_each(|item| self.count(item, depth + 1))?,
            Content::Map(entries) => {
                for (key, value) in entries {
                    self.bytes += key.len();
                    self.count(value, depth + 1)?;
                }
            }
        }
        Ok(())
    }

    fn list(&mut self, depth: usize) -> Result<Content, String> {
        std::iter::from_fn(|| self.next_node(depth).transpose()).collect::<Result<_, _>>().map(Content::List)
    }

    fn mapping(&mut self, depth: usize) -> Result<Content, String> {
        let mut entries = Vec::new();
        let mut keys = BTreeSet::new();
        let mut bases = Vec::new();

        while let Some(key) = self.next_node(depth)? {
            let value = self.next_node(depth)?.ok_or_else(|| key.error("the key has no value"))?;
            match key.text()? {
                name if name == "<<" => bases.extend(value.into_items()),
                name if keys.insert(name.clone()) => entries.push((name, Node { line: key.line, ..value })),
                name => return Err(key.error(format!("the key `{name}` stands here a second time"))),
            }
        }

        // The mapping's own keys win, and then those of the earlier base (https://yaml.org/type/merge.html).
        for base in bases {
            entries.extend(base.entries()?.iter().filter(|(key, _)| keys.insert(key.clone())).cloned());
        }
        Ok(Content::Map(entries))
    }
}

fn merging(tag: Option<&Tag>) -> Merging {
    match tag.map(Tag::suffix) {
        Some("override") => Merging::Replace,
        Some("reset") => Merging::Remove,
        _ => Merging::Usual,
    }
}

/// Gives a scalar without quotes its type.
fn typed(text: &str) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "true" | "True" | "TRUE" => true.into(),
        "false" | "False" | "FALSE" => false.into(),
        _ => number(text).map_or_else(|| text.into(), Value::Number),
    }
}

/// Reads a number as Compose's parser does, which keeps the underscores and octal numbers of YAML 1.1.
fn number(text: &str) -> Option<Number> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
        return None;
    }

    let unsigned = unsigned.replace('_', "");
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let whole = prefixes
        .into_iter()
        .find_map(|(prefix, radix)| u64::from_str_radix(unsigned.strip_prefix(prefix)?, radix).ok());

    let sign: i8 = if text.starts_with('-') { -1 } else { 1 };
    match whole {
        Some(whole) => Number::from_i128(i128::from(sign) * i128::from(whole)),
        None => Number::from_f64(f64::from(sign) * unsigned.parse::<f64>().ok()?),
    }
}
