//! Parses the values of EDN as those of JSON.
//!
//! | EDN | JSON |
//! |---|---|
//! | `nil`, `true`, `"text"`, `7`, `7N`, `0.5`, `0.5M` | the same |
//! | ratios, numbers beyond 64 bits, `##Inf` | text as it is written |
//! | keywords | text; in an event's `:value` with the colon, except keys of maps and names of a transaction's steps |
//! | symbols, characters, regular expressions | text |
//! | vectors, lists | arrays |
//! | sets | sorted arrays |
//! | maps | objects; a key that is no text is written as JSON |
//! | `#tag value`, `#inst "…"` | the value |
//!
//! `;` begins a comment and `#_` discards a value. Values may be nested 128 deep, as in JSON.

use std::borrow::Cow;

use serde_json::{Map, Value};

use crate::event_builder::as_text;
use crate::numbers;
use crate::read_error::NOT_UTF8;

const MAX_DEPTH: usize = 128;

/// The longest line in bytes that is parsed by itself.
const MAX_LINE: usize = 2048;

/// The reason that a value could not be parsed.
#[derive(Debug)]
pub(super) enum EdnError {
    /// The window ends within the value, and the file has more bytes.
    Incomplete,
    /// The value is malformed. The box keeps results small.
    Invalid(Box<SyntaxError>),
}

/// An error in the text of a value.
#[derive(Debug)]
pub(super) struct SyntaxError {
    /// Its offset in the window.
    pub(super) offset: usize,
    pub(super) problem: String,
}

/// Parses the window of a file.
#[derive(Debug)]
pub(super) struct EdnParser<'b> {
    pub(super) bytes: &'b [u8],
    /// The same bytes, if they are known to be UTF-8: then tokens need no check.
    text: Option<&'b str>,
    /// The offset of the next byte.
    pub(super) at: usize,
    /// True if the file ends with these bytes.
    pub(super) is_last: bool,
    depth: usize,
    /// True if keywords keep their colon, which distinguishes them from text.
    pub(super) has_colons: bool,
}

impl<'b> EdnParser<'b> {
    pub(super) fn new(bytes: &'b [u8], is_last: bool) -> Self {
        EdnParser { bytes, text: None, at: 0, is_last, depth: 0, has_colons: false }
    }

    /// Parses the first line, unless it is long.
    pub(super) fn of_line(bytes: &'b [u8]) -> Option<Self> {
        let length = memchr::memchr(b'\n', &bytes[..bytes.len().min(MAX_LINE)])? + 1;
        let text = std::str::from_utf8(&bytes[..length]).ok()?;
        Some(EdnParser { text: Some(text), ..EdnParser::new(&bytes[..length], false) })
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    /// Passes this number of bytes, at most to the end.
    pub(super) fn pass(&mut self, count: usize) {
        self.at = (self.at + count).min(self.bytes.len());
    }

    /// Returns the rest of the line; none at the end of the file.
    pub(super) fn line(&self) -> Result<Option<&'b [u8]>, EdnError> {
        let rest = &self.bytes[self.at..];
        match memchr::memchr(b'\n', rest) {
            Some(length) => Ok(Some(&rest[..length])),
            None if self.is_last => Ok(Some(rest).filter(|rest| !rest.is_empty())),
            None => Err(EdnError::Incomplete),
        }
    }

    pub(super) fn error<T>(&self, at: usize, problem: impl Into<String>) -> Result<T, EdnError> {
        Err(EdnError::Invalid(Box::new(SyntaxError { offset: at, problem: problem.into() })))
    }

    pub(super) fn truncated<T>(&self) -> Result<T, EdnError> {
        self.error(self.bytes.len(), "the file ends in the middle of a value: it is truncated")
    }

    /// Returns the byte at an offset; none at the end of the file.
    pub(super) fn byte(&self, at: usize) -> Result<Option<u8>, EdnError> {
        match self.bytes.get(at) {
            Some(&byte) => Ok(Some(byte)),
            None if self.is_last => Ok(None),
            None => Err(EdnError::Incomplete),
        }
    }

    /// Skips space, commas, comments and discarded values, and returns the byte behind them.
    #[inline]
    pub(super) fn skip(&mut self) -> Result<Option<u8>, EdnError> {
        // Nearly always there is nothing to skip, a space, or a comma and a space.
        for ahead in 0..3 {
            match self.bytes.get(self.at + ahead) {
                Some(b';' | b'#') | None => break,
                Some(&byte) if is_space(byte) => {}
                Some(&byte) => {
                    self.at += ahead;
                    return Ok(Some(byte));
                }
            }
        }

        self.skip_more()
    }

    fn skip_more(&mut self) -> Result<Option<u8>, EdnError> {
        loop {
            self.skip_space();
            match self.byte(self.at)? {
                Some(b';') => {
                    let rest = &self.bytes[self.at..];
                    match memchr::memchr(b'\n', rest) {
                        Some(newline) => self.at += newline,
                        None if self.is_last => self.at = self.bytes.len(),
                        None => return Err(EdnError::Incomplete),
                    }
                }
                Some(b'#') if self.byte(self.at + 1)? == Some(b'_') => {
                    self.at += 2;
                    self.nested(Self::value)?;
                }
                found => return Ok(found),
            }
        }
    }

    /// As [`EdnParser::skip`], and skips the tags before a value, too.
    pub(super) fn skip_tags(&mut self) -> Result<Option<u8>, EdnError> {
        loop {
            let found = self.skip()?;

            // After `#`, these begin a set, a symbolic value or a regular expression instead of a tag.
            if found != Some(b'#') || matches!(self.byte(self.at + 1)?, Some(b'{' | b'#' | b'"')) {
                return Ok(found);
            }
            self.tag()?;
        }
    }

    /// Parses a part of the current value, one level deeper.
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, EdnError>) -> Result<T, EdnError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            self.skip_space();
            return self.error(self.at, format!("values are nested more than {MAX_DEPTH} deep"));
        }

        let read = read(self)?;
        self.depth -= 1;
        Ok(read)
    }

    fn skip_space(&mut self) {
        self.at += self.bytes[self.at..].iter().take_while(|byte| is_space(**byte)).count();
    }

    /// Parses the next value.
    pub(super) fn value(&mut self) -> Result<Value, EdnError> {
        let found = self.skip()?;
        let begun = self.at;
        let Some(byte) = found else { return self.truncated() };

        match byte {
            b'0'..=b'9' | b'-' | b'+' => self.number(),
            b'"' => Ok(Value::String(self.string()?.into_owned())),
            b'[' | b'(' => self.nested(|parser| parser.sequence(if byte == b'[' { b']' } else { b')' })),
            b'{' => self.nested(Self::map),
            b'\\' => self.character().map(Value::String),
            b'#' => match self.byte(begun + 1)? {
                Some(b'{') => {
                    self.at += 1;
                    let Value::Array(mut items) = self.nested(|parser| parser.sequence(b'}'))? else { unreachable!() };

                    // Sorting makes equal sets equal arrays.
                    items.sort_by_cached_key(Value::to_string);
                    Ok(Value::Array(items))
                }
                Some(b'#') => self.token().map(Value::from),
                Some(b'"') => {
                    self.at += 1;
                    self.regular_expression()
                }
                _ => {
                    self.tag()?;
                    self.nested(Self::value)
                }
            },
            b']' | b')' | b'}' => self.error(begun, format!("unexpected `{}`", char::from(byte))),
            _ => match self.token()? {
                "nil" => Ok(Value::Null),
                "true" => Ok(Value::Bool(true)),
                "false" => Ok(Value::Bool(false)),
                ":" | "::" => self.error(begun, "a keyword has no name"),
                keyword if !self.has_colons => Ok(Value::from(keyword.trim_start_matches(':'))),
                other => Ok(Value::from(other)),
            },
        }
    }

    /// Parses a keyword or a text as a name; any other value as JSON.
    pub(super) fn name(&mut self) -> Result<Cow<'b, str>, EdnError> {
        match self.skip()? {
            Some(b':') => {
                let begun = self.at;
                match self.token()?.trim_start_matches(':') {
                    "" => self.error(begun, "a keyword has no name"),
                    name => Ok(Cow::Borrowed(name)),
                }
            }
            Some(b'"') => self.string(),
            _ => self.value().map(|value| match value {
                Value::Null => Cow::Borrowed("nil"),
                other => Cow::Owned(as_text(other)),
            }),
        }
    }

    /// Parses a natural number of digits only, if there is one.
    #[inline]
    pub(super) fn natural(&mut self) -> Result<Option<u64>, EdnError> {
        self.skip()?;
        let mut at = self.at;
        let mut number = 0;
        while let Some(digit) = self.bytes.get(at).map(|byte| byte.wrapping_sub(b'0')).filter(|digit| *digit < 10) {
            number = u64::wrapping_add(u64::wrapping_mul(number, 10), u64::from(digit));
            at += 1;
        }

        // 19 digits always fit into 64 bits.
        let is_plain = (1..=19).contains(&(at - self.at)) && self.byte(at)?.is_none_or(ends_token);
        if is_plain {
            self.at = at;
        }

        Ok(is_plain.then_some(number))
    }

    fn number(&mut self) -> Result<Value, EdnError> {
        if let Some(number) = self.natural()? {
            return Ok(Value::from(number));
        }

        let begun = self.at;
        let token = self.token()?;
        match number(token) {
            Some(number) => Ok(number),

            // A sign without a digit begins a symbol.
            None if !token.trim_start_matches(['+', '-']).starts_with(|first: char| first.is_ascii_digit()) => {
                Ok(Value::from(token))
            }
            None => self.error(begun, format!("`{token}` is not a number")),
        }
    }

    fn sequence(&mut self, close: u8) -> Result<Value, EdnError> {
        self.at += 1;
        let mut items = Vec::new();
        loop {
            match self.skip()? {
                Some(byte) if byte == close => break,
                None => return self.truncated(),

                // Long lists consist of plain numbers, which need not go through `value`.
                Some(b'0'..=b'9') => match self.natural()? {
                    Some(number) => items.push(Value::from(number)),
                    None => items.push(self.number()?),
                },
                _ => items.push(self.value()?),
            }
        }

        self.at += 1;

        // `[:r 1 nil]` must equal the step `["r", 1, null]` of the other formats.
        if let [Value::String(head), rest @ ..] = &mut items[..]
            && let Some(name) = head.strip_prefix(':').filter(|name| STEPS.contains(name))
            && (!rest.is_empty() || name == "poll")
        {
            *head = name.to_owned();
        }

        Ok(Value::Array(items))
    }

    fn map(&mut self) -> Result<Value, EdnError> {
        self.at += 1;
        let mut members = Map::new();
        loop {
            match self.skip()? {
                Some(b'}') => break,
                None => return self.truncated(),
                _ => {}
            }

            let key = self.name()?;
            if self.skip()? == Some(b'}') {
                return self.error(self.at, format!("the map ends before the value of `{key}`"));
            }

            let begun = self.at;
            let value = self.value()?;
            if members.contains_key(&*key) {
                return self.error(begun, format!("duplicate key `{key}`"));
            }

            members.insert(key.into_owned(), value);
        }

        self.at += 1;
        Ok(Value::Object(members))
    }

    /// Skips a tag: `#` and a name.
    fn tag(&mut self) -> Result<(), EdnError> {
        self.at += 1;
        let begun = self.at;
        match self.token()? {
            "" if self.at == self.bytes.len() => self.truncated(),
            "" => self.error(begun, "expected a tag, `{` or `_` after `#`"),
            _ => Ok(()),
        }
    }

    /// Reads the text up to the next space or bracket.
    pub(super) fn token(&mut self) -> Result<&'b str, EdnError> {
        let begun = self.at;
        let rest = &self.bytes[begun..];
        let length = rest.iter().position(|&byte| ends_token(byte));
        let length = match length {
            Some(length) => length,
            None if self.is_last => rest.len(),
            None => return Err(EdnError::Incomplete),
        };

        self.at += length;
        if let Some(token) = self.text.and_then(|text| text.get(begun..self.at)) {
            return Ok(token);
        }

        match std::str::from_utf8(&rest[..length]) {
            Ok(token) => Ok(token),
            Err(_) => self.error(begun, NOT_UTF8),
        }
    }
}

/// The names of a transaction's steps, which are text in every format.
pub(super) const STEPS: [&str; 7] = ["append", "r", "w", "read", "write", "send", "poll"];

fn number(token: &str) -> Option<Value> {
    let text = token.strip_prefix('+').unwrap_or(token);
    if let Some(digits) = text.strip_prefix("0x") {
        // Clojure prints objects with their address in hexadecimal.
        return u64::from_str_radix(digits, 16).ok().map(Value::from);
    }

    let is_natural = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((numerator, denominator)) = text.split_once('/') {
        let is_ratio = is_natural(numerator.strip_prefix('-').unwrap_or(numerator)) && is_natural(denominator);
        return is_ratio.then(|| Value::from(text));
    }

    numbers::number(text.strip_suffix(['N', 'M']).unwrap_or(text))
}

/// True for bytes that end a token.
const ENDS: [bool; 256] = {
    let mut ends = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        ends[byte] = matches_space(byte as u8) || is_bracket(byte as u8);
        byte += 1;
    }

    ends
};

const SPACES: [bool; 256] = {
    let mut spaces = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        spaces[byte] = matches_space(byte as u8);
        byte += 1;
    }

    spaces
};

pub(super) fn is_space(byte: u8) -> bool {
    SPACES[usize::from(byte)]
}

fn ends_token(byte: u8) -> bool {
    ENDS[usize::from(byte)]
}

const fn matches_space(byte: u8) -> bool {
    matches!(byte, b' ' | b',' | b'\n' | b'\r' | b'\t' | 0x0b | 0x0c | 0x1c..=0x1f)
}

pub(super) const fn is_bracket(byte: u8) -> bool {
    matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';')
}
