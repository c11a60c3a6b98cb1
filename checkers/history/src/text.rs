//! Parses text fields into existing memory. Nearly all fields of a long history are small numbers and repeated names,
//! which have a fast path; all others take the general one.

use serde_json::Value;

use super::{Kind, numbers};

const MEANINGS: &str = "a call is `invoke`, and ends as `ok` if it took effect, as `fail` if it certainly did not, and as \
                        `info` if it may have, as after a timeout";

/// Reads a natural number of up to 19 digits and no other characters.
pub(super) fn natural(text: &str) -> Option<u64> {
    let digits = text.as_bytes();
    if digits.is_empty() || digits.len() > 19 {
        return None;
    }

    digits.iter().try_fold(0, |number, digit| {
        let digit = digit.wrapping_sub(b'0');
        (digit < 10).then(|| number * 10 + u64::from(digit))
    })
}

/// Parses the type of an event, in any case and with or without a colon.
pub(super) fn kind(text: &str) -> Result<Kind, String> {
    match text {
        "invoke" => Ok(Kind::Invoke),
        "ok" => Ok(Kind::Ok),
        "fail" => Ok(Kind::Fail),
        "info" => Ok(Kind::Info),
        _ => {
            let name = text.trim().trim_start_matches(':');
            let kinds = [Kind::Invoke, Kind::Ok, Kind::Fail, Kind::Info];
            let kind = kinds.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(name));
            kind.ok_or_else(|| format!("expected invoke, ok, fail or info, found `{text}`; {MEANINGS}"))
        }
    }
}

/// Sets a string, and reuses its memory.
pub(super) fn refill(place: &mut String, text: &str) {
    place.clear();
    place.push_str(text);
}

/// As [`refill`]; an empty text becomes `None`.
#[inline]
pub(super) fn refill_optional(place: &mut Option<String>, text: &str) {
    match place {
        _ if text.is_empty() => *place = None,
        Some(place) => refill(place, text),
        None => *place = Some(text.to_owned()),
    }
}

/// Reads JSON, or a bare word as other tools write it. A text that begins like JSON and is invalid is an error.
/// Spreadsheets write `true`, `false` and `null` in capitals.
pub(super) fn refill_value(place: &mut Value, text: &str) -> Result<(), String> {
    if let Some(simple) = simple_string(text) {
        match place {
            Value::String(place) => refill(place, simple),
            _ => *place = Value::String(simple.to_owned()),
        }
        return Ok(());
    }

    *place = match simple_value(text) {
        Some(value) => value,
        None => parse_value(text)?,
    };
    Ok(())
}

/// Reads `null` and natural numbers. JSON has no numbers with leading zeros.
fn simple_value(text: &str) -> Option<Value> {
    match text.as_bytes() {
        b"" | b"null" => Some(Value::Null),
        b"0" => Some(Value::from(0)),
        [b'1'..=b'9', ..] => natural(text).map(Value::from),
        _ => None,
    }
}

/// Returns the text between the quotes, if it has no escapes, quotes or control characters.
fn simple_string(text: &str) -> Option<&str> {
    let inside = text.strip_prefix('"')?.strip_suffix('"')?;
    let is_plain = |byte: u8| byte >= b' ' && byte != b'"' && byte != b'\\';
    inside.bytes().all(is_plain).then_some(inside)
}

/// Parses any value, without a fast path.
fn parse_value(text: &str) -> Result<Value, String> {
    let word = text.trim();
    if word.is_empty() || word.eq_ignore_ascii_case("null") {
        return Ok(Value::Null);
    }
    if let Some(truth) = [true, false].into_iter().find(|truth| word.eq_ignore_ascii_case(&truth.to_string())) {
        return Ok(Value::Bool(truth));
    }

    match numbers::json(text) {
        Ok(value) => Ok(value),
        Err(error) if text.trim_start().starts_with(['[', '{', '"']) => {
            Err(format!("the value is not JSON: {error} of the field"))
        }
        Err(_) => Ok(Value::String(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fast path and the general one give the same value, independent of the memory that is used again.
    #[test]
    fn fast_path_agrees_with_the_json_parser() {
        let texts = [
            "0",
            "7",
            "10",
            "007",
            "-0",
            "-7",
            "+7",
            "1.5",
            "1e3",
            "9999999999999999999",
            "18446744073709551615",
            "18446744073709551616",
            "null",
            "nil",
            "true",
            "\"\"",
            "\"x 9 0 y\"",
            "\"a\\nb\"",
            "\"a\"b\"",
            "\"",
            "[1,2]",
            "[1,",
            "{\"a\":1}",
            " ",
            "",
            " 7",
            "7 ",
            "é",
            "\"é\"",
            "\"a\tb\"",
            "word",
        ];

        for text in texts {
            for mut place in [Value::Null, Value::from("before"), Value::from(3)] {
                let read = refill_value(&mut place, text);
                let expected = parse_value(text);
                assert_eq!(read.map(|()| place), expected, "of {text:?}");
            }
        }
    }

    #[test]
    fn only_digits_are_natural() {
        for (text, number) in [("0", Some(0)), ("0042", Some(42)), ("", None), ("-1", None), ("4x", None), ("１", None)]
        {
            assert_eq!(natural(text), number, "{text:?}");
        }
        assert_eq!(natural("9999999999999999999"), Some(9_999_999_999_999_999_999));
        assert_eq!(natural("10000000000000000000"), None, "20 digits take the general path");
    }
}
