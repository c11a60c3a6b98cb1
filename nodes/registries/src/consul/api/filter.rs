//! The expressions of `?filter=`, without `matches`: `Service.Port == 80 and not "old" in Service.Tags`.

use grudge_nodes_core::service::{HttpRequest, HttpResponse};
use serde_json::Value;

use super::Refusable;

/// Maximum number of words in an expression, which also bounds its nesting.
const MAX_WORDS: usize = 256;
/// Maximum length of an expression, whose operands are compared with every item.
const MAX_BYTES: usize = 4096;

pub(super) enum Filter {
    All(Vec<Filter>),
    Any(Vec<Filter>),
    Not(Box<Filter>),
    /// A test of the values of a selector such as `Service.Tags`, which must have the `expected` result for one of
    /// them.
    Field {
        selector: String,
        test: FieldTest,
        expected: bool,
    },
}

pub(super) enum FieldTest {
    Equals(Operand),
    Contains(Operand),
    IsEmpty,
}

/// An operand has no type: `80` equals both the text and the number.
pub(super) struct Operand {
    text: String,
    parsed: Option<Value>,
}

impl Operand {
    fn new(word: &str) -> Operand {
        let text = if word.starts_with(['"', '`']) { &word[1..word.len() - 1] } else { word };
        Operand { text: text.to_owned(), parsed: text.parse().ok() }
    }

    fn equals(&self, value: &Value) -> bool {
        *value == self.text || self.parsed.as_ref() == Some(value)
    }
}

impl Filter {
    /// Parses the filter of a request. Without one, everything passes.
    pub fn of(request: &HttpRequest) -> Refusable<Filter> {
        let Some(text) = request.param("filter").filter(|text| !text.is_empty()) else {
            return Ok(Filter::All(Vec::new()));
        };
        Filter::parse(text).ok_or_else(|| {
            HttpResponse::bad_request(format!(
                "the filter is invalid, or has more than {MAX_WORDS} words or {MAX_BYTES} bytes"
            ))
        })
    }

    fn parse(text: &str) -> Option<Filter> {
        let words = words(text).filter(|_| text.len() <= MAX_BYTES)?;
        let mut rest = &words[..];
        disjunction(&mut rest).filter(|_| rest.is_empty())
    }

    /// Returns the number of its tests, each of which may look at a whole item.
    pub fn tests(&self) -> usize {
        match self {
            Filter::All(parts) | Filter::Any(parts) => parts.iter().map(Filter::tests).sum(),
            Filter::Not(part) => part.tests(),
            Filter::Field { .. } => 1,
        }
    }

    pub fn matches(&self, item: &Value) -> bool {
        match self {
            Filter::All(parts) => parts.iter().all(|part| part.matches(item)),
            Filter::Any(parts) => parts.iter().any(|part| part.matches(item)),
            Filter::Not(part) => !part.matches(item),
            Filter::Field { selector, test, expected } => {
                select(item, selector).into_iter().any(|field| test.holds(field) == *expected)
            }
        }
    }
}

/// Returns the values of a selector: one for each element of the lists on its way.
fn select<'a>(item: &'a Value, selector: &str) -> Vec<&'a Value> {
    selector.split('.').fold(vec![item], |values, name| {
        let elements =
            values.into_iter().flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
        elements.map(|element| &element[name]).collect()
    })
}

impl FieldTest {
    fn holds(&self, field: &Value) -> bool {
        match (self, field) {
            (FieldTest::Equals(operand), _) => operand.equals(field),
            (FieldTest::Contains(operand), Value::Array(items)) => items.iter().any(|item| operand.equals(item)),
            (FieldTest::Contains(operand), Value::String(whole)) => whole.contains(&operand.text),
            (FieldTest::Contains(operand), _) => field.get(&operand.text).is_some(),
            (FieldTest::IsEmpty, Value::Array(items)) => items.is_empty(),
            (FieldTest::IsEmpty, Value::Object(members)) => members.is_empty(),
            (FieldTest::IsEmpty, _) => field.is_null() || field == "",
        }
    }
}

/// Splits an expression. Texts keep their quotes, so that they are not taken for keywords.
fn words(mut text: &str) -> Option<Vec<&str>> {
    let mut words = Vec::new();
    while words.len() <= MAX_WORDS {
        text = text.trim_start();
        let length = match text.chars().next() {
            None => return Some(words),
            Some('(' | ')') => 1,
            Some('=' | '!') => 2,
            Some(quote @ ('"' | '`')) => text[1..].find(quote)? + 2,
            Some(_) => text.find(|c: char| c.is_whitespace() || "()=!\"`".contains(c)).unwrap_or(text.len()),
        };

        let (word, rest) = text.split_at_checked(length)?;
        words.push(word);
        text = rest;
    }

    None
}

/// Consumes the next word if it is `word`.
fn take(words: &mut &[&str], word: &str) -> bool {
    words.first() == Some(&word) && words.split_off_first().is_some()
}

/// Parses one or more parts with a separator between them.
fn separated(words: &mut &[&str], separator: &str, part: fn(&mut &[&str]) -> Option<Filter>) -> Option<Vec<Filter>> {
    let mut parts = vec![part(words)?];
    while take(words, separator) {
        parts.push(part(words)?);
    }
    Some(parts)
}

/// Parses a whole expression, in which `and` binds more tightly than `or`.
fn disjunction(words: &mut &[&str]) -> Option<Filter> {
    separated(words, "or", |words| separated(words, "and", term).map(Filter::All)).map(Filter::Any)
}

/// Parses a negation, an expression in parentheses, or a test of a field.
fn term(words: &mut &[&str]) -> Option<Filter> {
    if take(words, "not") {
        return Some(Filter::Not(Box::new(term(words)?)));
    }
    if take(words, "(") {
        return disjunction(words).filter(|_| take(words, ")"));
    }

    let (length, selector, test, expected) = match **words {
        [selector, sign @ ("==" | "!="), value, ..] => {
            (3, selector, FieldTest::Equals(Operand::new(value)), sign == "==")
        }
        [value, "in", selector, ..] | [selector, "contains", value, ..] => {
            (3, selector, FieldTest::Contains(Operand::new(value)), true)
        }
        [value, "not", "in", selector, ..] | [selector, "not", "contains", value, ..] => {
            (4, selector, FieldTest::Contains(Operand::new(value)), false)
        }
        [selector, "is", "empty", ..] => (3, selector, FieldTest::IsEmpty, true),
        [selector, "is", "not", "empty", ..] => (4, selector, FieldTest::IsEmpty, false),
        _ => return None,
    };

    *words = &words[length..];
    Some(Filter::Field { selector: selector.to_owned(), test, expected })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn expressions_select_items() {
        let item = json!({
            "S": { "Port": 80, "Tags": ["or"], "Meta": {} },
            "Checks": [{ "Status": "a" }, { "Status": "b" }],
        });

        for (text, expected) in [
            ("S.Port==80", true),
            ("S.Port != 80", false),
            ("\"or\" in S.Tags and S.Meta is empty", true),
            ("`or` not in S.Tags", false),
            ("S.Port == 80 or S.Port == 1 and S.Port == 2", true),
            ("(S.Port == 80 or S.Port == 1) and not S.Tags is not empty", false),
            ("Checks.Status != a", true),
        ] {
            assert_eq!(Filter::parse(text).map(|filter| filter.matches(&item)), Some(expected), "{text}");
        }
    }

    #[test]
    fn invalid_and_long_expressions_are_refused() {
        for text in ["a ==", "a == \"b", "(a == b", "a == b c", "a =é", &"(".repeat(100_000)] {
            assert!(Filter::parse(text).is_none(), "{text:.20}");
        }
    }
}
