//! Guesses the column of each field by its name, and keeps the guess only if its cells fit.

use std::collections::{BTreeMap, BTreeSet};

use super::{OPERATIONS, times};
use crate::history::log::mapping::{Field, Mapping};
use crate::history::log::survey::Survey;

/// Parts of the names that columns usually have, the most telling first. Each column goes to the first field that fits.
/// A part of up to three letters has to be a whole word.
const NAMES: [(Field, &[&str]); 10] = [
    (Field::Duration, &["duration", "requesttime", "latency", "elapsed", "took", "responsetime"]),
    (
        Field::End,
        &["endtime", "ended", "end", "endat", "endms", "endts", "timeend", "stop", "finish", "completed", "returned"],
    ),
    (Field::Start, &["start", "begin", "began", "timestamp", "time", "date", "msec", "ts", "at"]),
    (Field::Type, &["responsestatuscode", "statuscode", "status", "outcome", "code"]),
    (Field::F, &["method", "operation", "command", "action", "verb", "function", "op"]),
    (Field::Argument, &["requestbody", "reqbody", "argument", "input", "payload", "written", "sent"]),
    (
        Field::Result,
        &["responsebody", "respbody", "resbody", "result", "output", "reply", "response", "answer", "returned", "got"],
    ),
    (Field::Key, &["key", "path", "object", "url", "uri", "resource", "target"]),
    (Field::Process, &["client", "process", "session", "thread", "worker", "customer", "userid", "host", "instance"]),
    (Field::Value, &["value", "body", "etag"]),
];

/// Parts of the names of columns that describe a body, and do not have it.
const NO_VALUES: [&str; 9] = ["bytes", "size", "length", "flag", "code", "status", "time", "duration", "type"];
/// Parts of the names of columns that describe the program which logs, or another one.
const NO_FIELDS: [&str; 4] = ["telemetry", "resourceattributes", "schemaurl", "upstreamhost"];

/// Returns the columns that are known, and guesses those of the other fields.
pub(super) fn guess(survey: &Survey, mapping: &Mapping) -> BTreeMap<Field, usize> {
    let known = Field::ALL.into_iter().filter_map(|field| Some((field, survey.binding.get(field)?)));
    let mut columns: BTreeMap<Field, usize> = known.collect();

    // A name that only happens to be a field's may fit a guess better.
    let is_settled = |field: Field, at: usize| match field {
        Field::Time => survey.has_calls(),
        Field::Clock | Field::Expected | Field::Node | Field::After => true,
        Field::Id => survey.has_calls() || survey.binding.get(Field::After).is_some(),
        _ => NAMES.iter().any(|(other, _)| *other == field) && fits(survey, field, at),
    };
    columns.retain(|field, at| mapping.names(*field) || is_settled(*field, *at));

    for (field, parts) in NAMES {
        let free = || (0..survey.columns.len()).filter(|at| !columns.values().any(|taken| taken == at));
        let named = parts.iter().flat_map(|part| free().filter(|at| has_part(&survey.columns[*at], part)));
        let mut fitting = named.filter(|at| fits(survey, field, *at));

        let guessed =
            if field == Field::Start { times::finest(survey, &Vec::from_iter(fitting)) } else { fitting.next() };
        if let Some(at) = guessed {
            columns.entry(field).or_insert(at);
        }
    }

    if let Some(at) = (0..survey.columns.len()).find(|at| survey.cells(Some(*at)).any(is_request_line)) {
        columns.entry(Field::F).or_insert(at);
        columns.entry(Field::Key).or_insert(at);
    }
    columns.extend(
        survey.columns.get_index_of("name").filter(|_| !columns.contains_key(&Field::F)).map(|at| (Field::F, at)),
    );

    let results = results_by_cells(survey, &columns);
    columns.extend(results.map(|at| (Field::Result, at)));
    columns
}

/// Finds the results of reads in a column of any name, if no column of values has any. It is the only further column
/// that has a text for some reads, and none for the other operations or else always the same, such as `OK`.
fn results_by_cells(survey: &Survey, columns: &BTreeMap<Field, usize>) -> Option<usize> {
    let (_, names_of_reads) = OPERATIONS[0];
    let is_read = |f: &str| names_of_reads.iter().any(|name| name.eq_ignore_ascii_case(f));
    let reads = Vec::from_iter(survey.column(*columns.get(&Field::F)?).map(is_read));

    let texts = |at: usize, of_reads: bool| -> BTreeSet<&str> {
        let cells = survey.column(at).zip(&reads).filter(|(_, is_read)| **is_read == of_reads);
        cells.map(|(cell, _)| cell).filter(|cell| !["", "-"].contains(cell)).collect()
    };
    if columns.contains_key(&Field::Result) || columns.get(&Field::Value).is_some_and(|at| !texts(*at, true).is_empty())
    {
        return None;
    }

    let has_results = |at: &usize| {
        let of_others = texts(*at, false);
        of_others.len() <= 1 && !texts(*at, true).is_subset(&of_others) && fits(survey, Field::Result, *at)
    };
    let free = (0..survey.columns.len()).filter(|at| !columns.values().any(|taken| taken == at));
    if let [only] = Vec::from_iter(free.filter(has_results))[..] { Some(only) } else { None }
}

/// Returns true for the first line of a request: `GET /seat/4 HTTP/1.1`.
pub(super) fn is_request_line(cell: &str) -> bool {
    cell.split(' ').nth(2).is_some_and(|protocol| protocol.starts_with("HTTP/"))
}

pub(super) fn has_part(name: &str, part: &str) -> bool {
    let name = name.to_lowercase();
    let mut words = name.split(|letter: char| !letter.is_alphanumeric());
    let may_end_word = ["key", "url", "uri"].contains(&part);

    match part.len() {
        ..=3 => words.any(|word| word == part || may_end_word && word.ends_with(part)),
        _ => words.collect::<String>().contains(part),
    }
}

fn fits(survey: &Survey, field: Field, at: usize) -> bool {
    let has_any = |parts: &[&str]| parts.iter().any(|part| has_part(&survey.columns[at], part));
    match field {
        _ if has_any(&NO_FIELDS) => false,
        Field::Start | Field::End => times::of_column(survey, at).iter().any(Option::is_some),
        Field::Argument | Field::Result | Field::Value => !has_any(&NO_VALUES),
        _ => true,
    }
}
