//! Values as systems store them: as JSON, as elements of sets, and as halves of pairs.

use serde_json::{Value, json};

/// Decodes a stored value. Empty data becomes `null`, and data that is not JSON a string.
pub fn decode(data: &[u8]) -> Value {
    if data.trim_ascii().is_empty() {
        return Value::Null;
    }
    serde_json::from_slice(data).unwrap_or_else(|_| Value::String(String::from_utf8_lossy(data).into_owned()))
}

/// Returns the elements of a set in order. A name that is not a number was made by no client; it is kept as it is.
pub(crate) fn numbers(names: impl IntoIterator<Item = impl AsRef<str>>) -> Value {
    let mut numbers = Vec::new();
    let mut others = Vec::new();
    for name in names {
        match name.as_ref().trim_end().parse::<u64>() {
            Ok(number) => numbers.push(number),
            Err(_) => others.push(Value::from(name.as_ref())),
        }
    }

    numbers.sort_unstable();
    numbers.into_iter().map(Value::from).chain(others).collect()
}

/// Splits names into the first and the second halves of pairs, `<value>-a` and `<value>-b`. A name that is neither
/// counts as a first half.
pub(crate) fn halves(names: impl IntoIterator<Item = impl AsRef<str>>) -> Value {
    let mut first = Vec::new();
    let mut second = Vec::new();
    let names: Vec<_> = names.into_iter().collect();
    for name in names.iter().map(AsRef::as_ref) {
        match name.strip_suffix("-b") {
            Some(pair) => second.push(pair),
            None => first.push(name.strip_suffix("-a").unwrap_or(name)),
        }
    }

    json!([numbers(first), numbers(second)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn stored_data_is_decoded_as_json_or_text() {
        let cases =
            [(&b""[..], Value::Null), (b"17", json!(17)), (b"\"x\"", json!("x")), (b"\xffx", json!("\u{fffd}x"))];
        for (data, value) in cases {
            assert_eq!(decode(data), value);
        }
    }

    #[test]
    fn numbers_are_sorted_and_other_names_come_last() {
        assert_eq!(numbers(names(&["10", "x", "9"])), json!([9, 10, "x"]));
        assert_eq!(numbers(names(&[])), json!([]));
    }

    #[test]
    fn halves_are_split_by_suffix() {
        assert_eq!(halves(names(&["10-b", "9-a", "10-a", "9-b"])), json!([[9, 10], [9, 10]]));
        assert_eq!(halves(names(&["7-b", "x"])), json!([["x"], [7]]));
    }
}
