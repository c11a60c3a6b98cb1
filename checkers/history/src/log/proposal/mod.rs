//! Guesses a mapping from the names of a file's columns and from its first rows.

mod columns;
mod key;
mod times;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::Value;

pub use self::key::KeyQuestion;
pub(super) use self::times::with_time_as_end;
use super::mapping::{Field, IGNORE, Mapping};
use super::survey::Survey;
use crate::text;

/// The most values of a column that get a line.
const MAX_ENTRIES: usize = 12;

const READS: &[&str] = &["get", "read", "select", "load", "fetch"];
const WRITES: &[&str] = &["put", "set", "write", "post", "update", "store"];

/// The usual names of the operations of a register.
const OPERATIONS: [(&str, &[&str]); 4] = [
    ("read", READS),
    ("write", WRITES),
    ("delete", &["delete", "del", "remove"]),
    (IGNORE, &["head", "options", "ping"]),
];
/// The same for texts that are appended to.
const OPERATIONS_OF_TEXTS: [(&str, &[&str]); 3] = [("get", READS), ("put", WRITES), ("append", &["append"])];

pub(super) fn propose(survey: &Survey, mapping: &Mapping) -> Option<String> {
    let mut columns = columns::guess(survey, mapping);
    let mut toml = times::settle(survey, mapping, &mut columns);

    let cells = |field: Field| survey.cells(columns.get(&field).copied());
    let distinct = |field: Field| {
        let cells = cells(field)
            .filter_map(|cell| if columns::is_request_line(cell) { cell.split(' ').next() } else { Some(cell) });
        BTreeSet::from_iter(cells).into_iter().take(MAX_ENTRIES)
    };

    let values = || [Field::Value, Field::Argument, Field::Result].into_iter().flat_map(cells);
    if values().any(|cell| cell.len() < 100 && text::refill_value(&mut Value::Null, cell).is_err()) {
        toml += "values = \"text\"\n";
    }
    if values().any(|cell| cell == "-") {
        toml += "missing = [\"-\"]\n";
    }

    let has_appends = cells(Field::F).any(|cell| cell.eq_ignore_ascii_case("append"));
    let of_texts = if has_appends { &OPERATIONS_OF_TEXTS[..] } else { &[] };
    let operations = distinct(Field::F).filter_map(|written| {
        let known = of_texts
            .iter()
            .chain(&OPERATIONS)
            .find(|(_, names)| names.iter().any(|name| name.eq_ignore_ascii_case(written)));
        let name = mapping.operation(written).map(|(_, name)| name.as_str()).or(known.map(|(name, _)| *name))?;
        (name != written).then(|| (quoted(written), name))
    });
    let operations: Vec<_> = operations.collect();
    let mut outcomes: BTreeMap<_, _> =
        distinct(Field::Type).filter(|status| text::kind(status).is_err()).map(outcome).collect();

    // The first rows seldom show an overloaded or failing server, and a whole log mostly does.
    if outcomes.contains_key("2xx") {
        outcomes.extend(["429", "500"].map(outcome));
    }

    // Where a status says that a key is empty, an empty cell does not.
    if outcomes.values().any(|outcome| *outcome == "absent") {
        toml += "empty-is-unlogged = true\n";
    }

    let is_foreign = !operations.is_empty() || !outcomes.is_empty();
    if is_foreign {
        toml += "only-named-columns = true\n";
    }

    let named = columns.iter().map(|(field, at)| (field.to_string(), survey.columns[*at].as_str()));
    section(&mut toml, "columns", named.filter(|(field, name)| is_foreign || !name.eq_ignore_ascii_case(field)));
    toml += &missing_fields(survey, &columns);

    let parts =
        [Field::F, Field::Key].into_iter().filter_map(|field| Some((field.to_string(), part(field, cells(field))?)));
    section(&mut toml, "parts", parts);
    section(&mut toml, "operations", operations.into_iter());

    let has_unknown_words =
        outcomes.iter().any(|(status, outcome)| *outcome == "info" && !status.starts_with(['4', '5']));
    section(&mut toml, "outcomes", outcomes.into_iter());
    if has_unknown_words {
        toml += "# \"info\" means unknown. Write \"ok\" for a success, and \"fail\" if the request certainly had no effect.\n";
    }

    // A service also logs other things than requests, such as its start.
    if let Some(at) = columns.get(&Field::F).filter(|at| survey.column(**at).any(str::is_empty)) {
        let column = quoted(&survey.columns[*at]);
        let _ = writeln!(toml, "[[rules]]\nunless = {{ {column} = \".+\" }}\noperation = \"{IGNORE}\"");
    }

    (columns.contains_key(&Field::F) && toml.contains('[')).then_some(toml)
}

/// Returns comments with the usual fields for which no column was found, if there are columns left.
fn missing_fields(survey: &Survey, columns: &BTreeMap<Field, usize>) -> String {
    let usual: [(&[Field], &str); 3] = [
        (&[Field::Key], "the object that a request is for"),
        (&[Field::Value, Field::Argument, Field::Result], "what was written or read"),
        (&[Field::Process], "the client"),
    ];
    let missing = usual.iter().filter(|(fields, _)| !fields.iter().any(|field| columns.contains_key(field)));
    let lines: String = missing.map(|(fields, meaning)| format!("#   {} = {meaning}\n", fields[0])).collect();

    let free = columns::free_columns(survey, columns).into_iter().take(MAX_ENTRIES);
    let names: Vec<String> = free.map(|at| quoted(&survey.columns[at])).collect();
    if lines.is_empty() || names.is_empty() {
        return String::new();
    }
    format!("# These columns are left: {}. One of them may be:\n{lines}", names.join(", "))
}

/// Returns the pattern that takes a method or a path out of these cells, if they have more.
fn part<'c>(field: Field, mut cells: impl Iterator<Item = &'c str> + Clone) -> Option<&'static str> {
    match (field, cells.clone().any(columns::is_request_line)) {
        (Field::F, true) => Some("^[^ ]*"),
        (Field::Key, true) => Some(" ([^? ]*)"),
        (Field::Key, false) if cells.any(|cell| cell.contains('/') && cell.contains('?')) => Some("^[^?]*"),
        _ => None,
    }
}

/// Returns the entry for a status. What is not known to have failed has an unknown outcome, which is always safe.
fn outcome(status: &str) -> (String, &'static str) {
    match (status.len(), text::natural(status), status.to_lowercase().as_str()) {
        (_, Some(404), _) | (_, _, "not_found" | "notfound" | "not found" | "miss") => (quoted(status), "absent"),
        (3, Some(200..=299), _) => ("2xx".to_owned(), "ok"),
        (3, Some(408 | 499), _) => (quoted(status), "info"),
        (3, Some(400..=499), _) => (quoted(status), "fail"),
        (3, Some(500..=599), _) => ("5xx".to_owned(), "info"),
        (_, _, "success" | "succeeded" | "true" | "unset" | "hit") => (quoted(status), "ok"),
        _ => (quoted(status), "info"),
    }
}

fn section<'v>(toml: &mut String, title: &str, entries: impl Iterator<Item = (String, &'v str)>) {
    for (at, (key, value)) in entries.enumerate() {
        if at == 0 {
            let _ = writeln!(toml, "[{title}]");
        }
        let _ = writeln!(toml, "{key} = {}", Value::from(value));
    }
}

/// Returns a text as a key of TOML.
fn quoted(key: &str) -> String {
    let is_bare = !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_bare { key.to_owned() } else { Value::from(key).to_string() }
}
