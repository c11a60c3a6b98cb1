//! Finds the ends of objects, and commas before a closing bracket.

use std::borrow::Cow;
use std::io::Read;

use crate::ReadError;
use crate::cursor::Cursor;

/// Skips the space and commas between objects, and returns the byte behind them.
pub(super) fn skip_space<R: Read>(cursor: &mut Cursor<R>) -> Result<Option<u8>, ReadError> {
    loop {
        let rest = cursor.rest();
        let length = rest.iter().take_while(|byte| byte.is_ascii_whitespace() || **byte == b',').count();
        let found = rest.get(length).copied();
        cursor.pass(length);
        if found.is_some() || cursor.is_last() {
            return Ok(found);
        }

        cursor.more()?;
    }
}

/// Returns the first line, if it ends with a closing brace.
pub(super) fn line(text: &[u8]) -> Option<&[u8]> {
    let line = &text[..memchr::memchr(b'\n', text)?];
    let length = line.iter().rposition(|byte| !byte.is_ascii_whitespace() && *byte != b',')? + 1;
    Some(&line[..length]).filter(|line| line.ends_with(b"}"))
}

/// Searches the end of an object in a text that grows.
#[derive(Debug, Default)]
pub(super) struct ObjectScanner {
    at: usize,
    depth: usize,
    inside: TextKind,
}

/// The kind of text around a byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum TextKind {
    #[default]
    Object,
    Text,
    Escape,
}

impl TextKind {
    /// Returns the kind of text around the next byte.
    fn after(self, byte: u8) -> TextKind {
        match (self, byte) {
            (TextKind::Object, b'"') | (TextKind::Escape, _) => TextKind::Text,
            (TextKind::Text, b'"') => TextKind::Object,
            (TextKind::Text, b'\\') => TextKind::Escape,
            (inside, _) => inside,
        }
    }
}

impl ObjectScanner {
    /// Reads up to the closing brace of the object at the cursor, and returns its length.
    pub(super) fn length<R: Read>(cursor: &mut Cursor<R>) -> Result<usize, ReadError> {
        let mut scan = ObjectScanner::default();
        loop {
            if let Some(length) = scan.end(cursor.rest()) {
                return Ok(length);
            }
            if cursor.is_last() {
                return Err(
                    cursor.error(cursor.rest().len(), "the file ends in the middle of an object: it is truncated")
                );
            }

            cursor.more()?;
        }
    }

    /// Returns the length of the object at the beginning of the text, if its end is there. Continues after the text of
    /// the call before.
    fn end(&mut self, text: &[u8]) -> Option<usize> {
        while self.at < text.len() {
            if self.inside == TextKind::Text {
                // Most bytes of a text are plain letters.
                self.at += memchr::memchr2(b'"', b'\\', &text[self.at..]).unwrap_or(text.len() - self.at);
            }

            let Some(&byte) = text.get(self.at) else { break };
            self.at += 1;
            self.inside = self.inside.after(byte);

            match (self.inside, byte) {
                (TextKind::Object, b'{') => self.depth += 1,
                (TextKind::Object, b'}') => self.depth -= 1,
                _ => continue,
            }

            if self.depth == 0 {
                return Some(self.at);
            }
        }

        None
    }
}

/// Replaces commas before a closing bracket by blanks, so that all positions stay the same.
pub(super) fn without_last_commas(json: &str) -> Cow<'_, str> {
    let mut comma = None;
    let mut inside = TextKind::Object;
    let mut last = Vec::new();
    for (at, byte) in json.bytes().enumerate() {
        match (inside, byte) {
            (TextKind::Object, b',') => comma = Some(at),
            (TextKind::Object, b'}' | b']') => last.extend(comma.take()),
            (TextKind::Object, byte) if byte.is_ascii_whitespace() => {}
            (TextKind::Object, _) => comma = None,
            _ => {}
        }

        inside = inside.after(byte);
    }

    if last.is_empty() {
        return Cow::Borrowed(json);
    }

    let mut repaired = json.to_owned();
    last.into_iter().for_each(|at| repaired.replace_range(at..=at, " "));
    Cow::Owned(repaired)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trailing_commas_are_removed() {
        let json = r#"{"a": [1, 2, ], "b,]": "x,}", "c": {"d": "\",}", }, }"#;
        let repaired = r#"{"a": [1, 2  ], "b,]": "x,}", "c": {"d": "\",}"  }  }"#;
        assert_eq!(without_last_commas(json), repaired);
        assert_eq!(without_last_commas(repaired), repaired);
        assert_eq!(ObjectScanner::default().end(format!("{json}}}").as_bytes()), Some(json.len()));
    }
}
