//! Exact numbers: a number that fits neither 64 bits nor a float is kept as text, so that two different numbers never
//! become one.

use std::borrow::Cow;
use std::fmt;

use serde_json::{Number, Value};

/// The limit up to which a float represents every whole number.
const MAX_EXACT: f64 = 9_007_199_254_740_992.0;

/// The most digits with which a whole number is written out. No float has more.
const MAX_WHOLE_DIGITS: i64 = 400;

/// Reads JSON. A whole number is the same with and without a point or an exponent: `1.0` and `1E0` are `1`.
///
/// # Errors
/// The text is not JSON.
pub fn json(text: &str) -> Result<Value, serde_json::Error> {
    let value = serde_json::from_str(text);

    // Most values have no float, and are parsed only once.
    match &value {
        Ok(plain) if !has_float(plain) => value,
        Err(_) if !may_be_out_of_range(text) => value,
        _ => {
            let mut value = serde_json::from_str(&keep_as_text(text))?;
            make_whole(&mut value);
            Ok(value)
        }
    }
}

/// Returns true if a text that could not be parsed is well-formed JSON with numbers, so that one may be too large.
fn may_be_out_of_range(text: &str) -> bool {
    let may_have_number = text.trim_start().starts_with(|first: char| first.is_ascii_digit() || "-[{".contains(first));
    may_have_number && serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

/// Returns true if the value contains a number that may have lost digits.
pub(super) fn has_float(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64(),
        Value::Array(items) => items.iter().any(has_float),
        Value::Object(members) => members.values().any(has_float),
        _ => false,
    }
}

/// Rewrites the numbers in JSON text that would lose digits: as integers where they fit, and otherwise in quotes.
pub(super) fn keep_as_text(json: &str) -> Cow<'_, str> {
    let bytes = json.as_bytes();
    let mut kept = String::new();
    let mut copied = 0;
    let mut at = 0;

    while at < bytes.len() {
        match bytes[at] {
            // Digits within a string are no number.
            b'"' => at = end_of_string(bytes, at),
            b'-' | b'0'..=b'9' => {
                let length = bytes[at..].iter().take_while(|byte| is_of_number(**byte)).count();
                let token = &json[at..at + length];
                let is_plain = |exact: &Value| exact.is_f64() || exact.is_number() && !token.contains(['.', 'e', 'E']);
                if let Some(exact) = number(token).filter(|exact| !is_plain(exact)) {
                    kept += &json[copied..at];
                    kept += &exact.to_string();
                    copied = at + length;
                }

                at += length;
            }
            _ => at += 1,
        }
    }

    if copied == 0 { Cow::Borrowed(json) } else { Cow::Owned(kept + &json[copied..]) }
}

/// Returns the place behind the closing quote of the string that begins here.
fn end_of_string(bytes: &[u8], begin: usize) -> usize {
    let mut at = begin + 1;
    while at < bytes.len() && bytes[at] != b'"' {
        at += if bytes[at] == b'\\' { 2 } else { 1 };
    }
    (at + 1).min(bytes.len())
}

fn is_of_number(byte: u8) -> bool {
    byte.is_ascii_digit() || b"+-.eE".contains(&byte)
}

/// Makes whole floats integers.
pub(super) fn make_whole(value: &mut Value) {
    match value {
        Value::Number(number) => {
            if let Some(whole) = number.as_f64().filter(|_| number.is_f64()).and_then(whole) {
                *value = whole;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(make_whole),
        Value::Object(members) => members.values_mut().for_each(make_whole),
        _ => {}
    }
}

fn whole(number: f64) -> Option<Value> {
    (number.fract() == 0.0 && number.abs() <= MAX_EXACT).then(|| Value::from(number as i64))
}

/// Reads a number of JSON or EDN; none if the text is no number.
pub(super) fn number(token: &str) -> Option<Value> {
    let unsigned = token.strip_prefix('-').unwrap_or(token);
    if !unsigned.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }

    if unsigned.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(integer(token));
    }

    let float: f64 = token.parse().ok().filter(|_| token.bytes().all(is_of_number))?;
    let Some(decimal) = Decimal::of(unsigned) else { return Some(Value::from(token)) };
    let sign = &token[..token.len() - unsigned.len()];

    if decimal.digits.is_empty() {
        return Some(Value::from(0));
    }
    if decimal.power >= 0 && decimal.digits.len() as i64 + decimal.power <= MAX_WHOLE_DIGITS {
        return Some(integer(&format!("{sign}{}{}", decimal.digits, "0".repeat(decimal.power as usize))));
    }

    // Each float stands for one decimal number: the shortest that is rounded to it. Where two are equally near, it is
    // the one with which the float is written again. The standard library would choose the other.
    let is_exact = |number: &Number| Decimal::of(number.to_string().trim_start_matches('-')).as_ref() == Some(&decimal);
    let number = Number::from_f64(float).filter(is_exact);
    Some(number.map_or_else(|| Value::from(format!("{sign}{decimal}")), Value::Number))
}

/// Reads an integer. One beyond 64 bits stays text.
fn integer(token: &str) -> Value {
    let integer = token.parse::<u64>().map(Value::from).or_else(|_| token.parse::<i64>().map(Value::from));
    integer.unwrap_or_else(|_| Value::from(token))
}

/// A number without a sign, in the one form that all its spellings share.
#[derive(PartialEq, Eq)]
struct Decimal {
    /// Its digits, without zeros at either end.
    digits: String,
    /// The power of ten by which they are multiplied.
    power: i64,
}

impl Decimal {
    fn of(unsigned: &str) -> Option<Decimal> {
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();

        let significant = all.trim_end_matches('0');
        let zeros = (all.len() - significant.len()) as i64;
        let power = i64::from(exponent.parse::<i32>().ok()?) - fraction.len() as i64 + zeros;
        Some(Decimal { digits: significant.trim_start_matches('0').to_owned(), power })
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Decimal { digits, power } = self;
        match usize::try_from(digits.len() as i64 + power) {
            Ok(0) => write!(f, "0.{digits}"),
            Ok(whole) if whole < digits.len() => write!(f, "{}.{}", &digits[..whole], &digits[whole..]),
            _ => write!(f, "{digits}e{power}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn distinct_numbers_stay_distinct() {
        for (text, value) in [
            ("18446744073709551615", json!(u64::MAX)),
            ("18446744073709551616", json!("18446744073709551616")),
            ("-9223372036854775809", json!("-9223372036854775809")),
            ("0.12345678901234567891", json!("0.12345678901234567891")),
            ("1e999", json!("1e999")),
            (
                "[18446744073709551617,{\"a\":[18446744073709551616,\"18446744073709551616 \\\" 1.0\"]}]",
                json!(["18446744073709551617", {"a": ["18446744073709551616", "18446744073709551616 \" 1.0"]}]),
            ),
            ("1.0", json!(1)),
            ("-0", json!(0)),
            ("[1E+06,2.50]", json!([1_000_000, 2.5])),
            ("1e20", json!("100000000000000000000")),
            ("1E16", json!(10_000_000_000_000_000_u64)),
            ("9007199254740993.0", json!(9_007_199_254_740_993_u64)),
            ("[783351227930899.2,783351227930899.3]", json!([783_351_227_930_899.2, "783351227930899.3"])),
            ("[-2.5e-300,0.10,0.10000000000000001]", json!([-2.5e-300, 0.1, "0.10000000000000001"])),
        ] {
            assert_eq!(json(text).expect("it is JSON"), value, "{text}");
        }
    }
}
