//! The first line of a request, with placeholders.

use std::fmt;
use std::str::FromStr;

use http::Method;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

/// The characters that are percent-encoded in a path, a query or a form: all but the unreserved ones of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A method and a path with its query: `GET /kv/{key}?raw=1`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct RequestLine {
    pub(super) method: Method,
    pub(super) path: String,
}

impl FromStr for RequestLine {
    type Err = String;

    fn from_str(text: &str) -> Result<RequestLine, String> {
        let malformed = || format!("`{text}` is not a request: it looks like `GET /path/{{key}}`");
        let (method, path) = text.split_once(' ').ok_or_else(malformed)?;
        let method = Method::from_bytes(method.as_bytes()).map_err(|_| malformed())?;

        let is_path = path.starts_with('/') && path.chars().all(|c| c.is_ascii_graphic());
        if is_path { Ok(RequestLine { method, path: path.to_owned() }) } else { Err(malformed()) }
    }
}

impl TryFrom<String> for RequestLine {
    type Error = String;

    fn try_from(text: String) -> Result<RequestLine, String> {
        text.parse()
    }
}

impl From<RequestLine> for String {
    fn from(line: RequestLine) -> String {
        line.to_string()
    }
}

impl fmt::Display for RequestLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

/// The value of each placeholder.
pub(super) type Placeholders<'a> = [(&'a str, String)];

/// Substitutes placeholders without escaping.
pub(super) fn fill(text: &str, values: &Placeholders<'_>) -> String {
    values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
}

/// Substitutes placeholders by their percent-encoded values, for a path or a query.
pub(super) fn fill_encoded(text: &str, values: &Placeholders<'_>) -> String {
    values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, &percent_encode(value)))
}

/// Finds the placeholders in `text`, which are names in braces.
pub(super) fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '-');
    text.match_indices('{').filter_map(move |(at, _)| {
        let end = at + text[at..].find('}')?;
        is_name(&text[at + 1..end]).then(|| &text[at..=end])
    })
}

/// Percent-encodes `text`.
pub(crate) fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_method_and_a_path() {
        let line: RequestLine = "PUT /kv/{key}?raw=1".parse().expect("a request");
        assert_eq!((line.method.as_str(), line.path.as_str()), ("PUT", "/kv/{key}?raw=1"));
        assert_eq!(line.to_string(), "PUT /kv/{key}?raw=1");

        for malformed in ["", "GET", "GET kv", "/kv", "G ET /kv", "GET /k v", "GET /kv\n"] {
            let error = malformed.parse::<RequestLine>().expect_err(malformed);
            assert!(error.contains("it looks like `GET /path/{key}`"), "{error}");
        }
    }

    #[test]
    fn values_are_encoded_in_paths_only() {
        let values = [("{key}", "a/b".to_owned()), ("{value}", "[1, \"ä\"]".to_owned())];
        assert_eq!(fill_encoded("/kv/{key}?v={value}", &values), "/kv/a%2Fb?v=%5B1%2C%20%22%C3%A4%22%5D");
        assert_eq!(fill("{\"{key}\": {value}}", &values), "{\"a/b\": [1, \"ä\"]}");
    }
}
