//! Guesses a mapping from the names of a file's columns and from its first rows.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use serde_json::Value;

use super::mapping::{Field, IGNORE, Mapping};
use super::survey::Survey;
use super::times::unit_of_column;
use crate::history::text;

/// The most values of a column that get a line.
const MAX_ENTRIES: usize = 12;

/// Parts of the names that columns usually have, the most telling first. Each column goes to the first field that fits.
const NAMES: [(Field, &[&str]); 11] = [
    (Field::Duration, &["duration", "latency", "elapsed", "took", "responsetime", "requesttime"]),
    (
        Field::End,
        &["endtime", "ended", "endat", "endms", "endts", "timeend", "stop", "finish", "completed", "returned"],
    ),
    (Field::Start, &["start", "begin", "began", "timestamp", "time", "date"]),
    (Field::Type, &["statuscode", "status", "outcome", "code"]),
    (Field::F, &["method", "operation", "command", "action", "verb", "function"]),
    (Field::Argument, &["requestbody", "argument", "input", "payload", "written"]),
    (Field::Result, &["responsebody", "result", "output", "reply", "response"]),
    (Field::Key, &["key", "path", "object", "url", "uri", "resource", "target"]),
    (Field::Process, &["client", "process", "session", "thread", "worker", "host", "instance"]),
    (Field::Value, &["value", "body"]),
    (Field::Version, &["version", "revision"]),
];

/// The usual names of the operations of a register.
const OPERATIONS: [(&str, &[&str]); 4] = [
    ("read", &["get", "read", "select", "load", "fetch"]),
    ("write", &["put", "set", "write", "post", "update", "store"]),
    ("delete", &["delete", "del", "remove"]),
    (IGNORE, &["head", "options", "ping"]),
];

pub(super) fn propose(survey: &Survey, mapping: &Mapping) -> Option<String> {
    let columns = columns(survey, mapping);
    let name = |at: &usize| survey.columns[*at].as_str();
    let distinct = |field: Field| {
        let cells: BTreeSet<&str> = survey.cells(columns.get(&field).copied()).collect();
        cells.into_iter().take(MAX_ENTRIES)
    };

    let mut toml = String::new();
    let values = [Field::Value, Field::Argument, Field::Result].map(|field| survey.cells(columns.get(&field).copied()));
    if values.into_iter().flatten().any(|cell| cell.len() < 100 && text::refill_value(&mut Value::Null, cell).is_err())
    {
        toml += "values = \"text\"\n";
    }
    if columns.get(&Field::Duration).is_some_and(|at| unit_of_column(name(at)).is_none()) {
        toml += "duration-unit = \"ms\"\n";
    }

    let renamed = columns.iter().filter(|(field, at)| !name(at).eq_ignore_ascii_case(&field.to_string()));
    section(&mut toml, "columns", renamed.map(|(field, at)| (field.to_string(), name(at))));

    let operations = distinct(Field::F).filter_map(|written| {
        let known = OPERATIONS.iter().find(|(_, names)| names.iter().any(|name| name.eq_ignore_ascii_case(written)));
        let name = mapping.operation(written).map(|(_, name)| name.as_str()).or(known.map(|(name, _)| *name))?;
        (name != written).then(|| (quoted(written), name))
    });
    section(&mut toml, "operations", operations);

    let statuses = distinct(Field::Type).filter(|status| text::kind(status).is_err());
    section(&mut toml, "outcomes", statuses.map(outcome).collect::<BTreeMap<_, _>>().into_iter());

    (columns.contains_key(&Field::F) && !toml.is_empty()).then_some(toml)
}

/// Returns the columns that are known, and guesses those of the other fields.
fn columns(survey: &Survey, mapping: &Mapping) -> BTreeMap<Field, usize> {
    let known = Field::ALL.into_iter().filter_map(|field| Some((field, survey.binding.get(field)?)));
    let mut columns: BTreeMap<Field, usize> = known.collect();

    // A name that only happens to be a field's may fit a guess better.
    let is_settled =
        |field: &Field| mapping.columns.contains_key(field) || NAMES.iter().any(|(other, _)| other == field);
    columns.retain(|field, _| is_settled(field) || *field == Field::Time);

    let plain = |name: &String| name.to_lowercase().replace(|letter: char| !letter.is_alphanumeric(), "");
    let names: Vec<String> = survey.columns.iter().map(plain).collect();
    for (field, parts) in NAMES {
        let free = || (0..names.len()).filter(|at| !columns.values().any(|taken| taken == at));
        let guessed = parts.iter().find_map(|part| free().find(|at| names[*at].contains(part)));
        if let Some(at) = guessed {
            columns.entry(field).or_insert(at);
        }
    }
    columns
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
