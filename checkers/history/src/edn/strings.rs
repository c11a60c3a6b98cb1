//! Parses strings, characters and regular expressions of EDN.

use std::borrow::Cow;

use serde_json::Value;

use super::parser::{EdnError, EdnParser, is_bracket, is_space};
use crate::read_error::NOT_UTF8;

impl<'b> EdnParser<'b> {
    pub(super) fn string(&mut self) -> Result<Cow<'b, str>, EdnError> {
        let begun = self.at;
        self.at += 1;
        let mut unescaped: Vec<u8> = Vec::new();
        loop {
            let rest = &self.bytes[self.at..];
            let Some(length) = memchr::memchr2(b'"', b'\\', rest) else {
                return if self.is_last { self.truncated() } else { Err(EdnError::Incomplete) };
            };
            let piece = &rest[..length];

            self.at += length + 1;
            if rest[length] == b'"' {
                // A string without escapes is borrowed from the window.
                if unescaped.is_empty() {
                    return std::str::from_utf8(piece).map(Cow::Borrowed).or_else(|_| self.error(begun, NOT_UTF8));
                }
                unescaped.extend_from_slice(piece);
                return String::from_utf8(unescaped).map(Cow::Owned).or_else(|_| self.error(begun, NOT_UTF8));
            }

            unescaped.extend_from_slice(piece);
            let letter = self.escaped()?;
            unescaped.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }

    /// Parses `#"[a-z]\d"`, and returns it as it is written.
    pub(super) fn regular_expression(&mut self) -> Result<Value, EdnError> {
        let begun = self.at;
        self.at += 1;

        while let Some(byte) = self.byte(self.at)? {
            self.at += if byte == b'\\' { 2 } else { 1 };
            if byte == b'"' {
                let text = String::from_utf8_lossy(&self.bytes[begun + 1..self.at - 1]);
                return Ok(Value::String(text.into_owned()));
            }
        }

        self.truncated()
    }

    /// Parses the escape behind a backslash in a string.
    fn escaped(&mut self) -> Result<char, EdnError> {
        let begun = self.at - 1;
        let Some(byte) = self.byte(self.at)? else { return self.truncated() };
        self.at += 1;
        Ok(match byte {
            b'n' => '\n',
            b't' => '\t',
            b'r' => '\r',
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'"' | b'\\' | b'\'' | b'/' => char::from(byte),
            b'u' => self.unicode(begun)?,
            b'0'..=b'7' => {
                let mut code = u32::from(byte - b'0');
                for _ in 0..2 {
                    let Some(digit @ b'0'..=b'7') = self.byte(self.at)? else { break };
                    code = code * 8 + u32::from(digit - b'0');
                    self.at += 1;
                }

                char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            _ => return self.error(begun, "unknown escape in a string"),
        })
    }

    /// Parses four hexadecimal digits, and four more if the first are the first half of a surrogate pair.
    fn unicode(&mut self, begun: usize) -> Result<char, EdnError> {
        let high = self.hexadecimal(begun)?;
        let is_pair = (0xd800..0xdc00).contains(&high)
            && self.byte(self.at)? == Some(b'\\')
            && self.byte(self.at + 1)? == Some(b'u');
        if !is_pair {
            return Ok(char::from_u32(high).unwrap_or(char::REPLACEMENT_CHARACTER));
        }

        self.at += 2;
        let low = self.hexadecimal(begun)?;
        let pair = (0xdc00..0xe000).contains(&low).then(|| 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00));
        Ok(pair.and_then(char::from_u32).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    fn hexadecimal(&mut self, begun: usize) -> Result<u32, EdnError> {
        let mut code = 0;
        for _ in 0..4 {
            let Some(byte) = self.byte(self.at)? else { return self.truncated() };
            let Some(digit) = char::from(byte).to_digit(16) else {
                return self.error(begun, "`\\u` needs four hexadecimal digits");
            };
            code = code * 16 + digit;
            self.at += 1;
        }

        Ok(code)
    }

    /// Parses `\a`, `\newline`, `\u0041` or `\o101`.
    pub(super) fn character(&mut self) -> Result<String, EdnError> {
        let begun = self.at;
        self.at += 1;
        let Some(first) = self.byte(self.at)? else { return self.truncated() };

        // A bracket or a space is a character by itself; any other character ends before the next of these.
        if is_bracket(first) || is_space(first) {
            self.at += 1;
            return Ok(String::from(char::from(first)));
        }

        let name = self.token()?;
        let code = |digits: &str, radix| u32::from_str_radix(digits, radix).ok().and_then(char::from_u32);
        let named = match name {
            "newline" => Some('\n'),
            "return" => Some('\r'),
            "space" => Some(' '),
            "tab" => Some('\t'),
            "backspace" => Some('\u{8}'),
            "formfeed" => Some('\u{c}'),
            one if one.chars().count() == 1 => one.chars().next(),
            hexadecimal if name.starts_with('u') => code(&hexadecimal[1..], 16),
            octal if name.starts_with('o') => code(&octal[1..], 8),
            _ => None,
        };
        named.map(String::from).map_or_else(|| self.error(begun, format!("unknown character `\\{name}`")), Ok)
    }
}
