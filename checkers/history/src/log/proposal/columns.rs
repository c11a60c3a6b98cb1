//! Guesses the column of each field by its name, and keeps the guess only if its cells fit.

use std::collections::{BTreeMap, BTreeSet};

use super::{READS, WRITES, times};
use crate::log::mapping::{Field, Mapping};
use crate::log::survey::Survey;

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

/// Whole names of columns that name an object. As parts of names they say little: `item_count`, `queue_time`.
const NAMES_OF_OBJECTS: [&str; 15] = [
    "k", "object", "obj", "resource", "item", "entity", "register", "reg", "variable", "var", "cell", "document",
    "account", "lock", "queue",
];
/// Whole names of columns that may as well name or number the calls.
const VAGUE_NAMES_OF_KEYS: [&str; 5] = ["id", "name", "slot", "row", "counter"];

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
        let free = free_columns(survey, &columns);
        let named =
            parts.iter().flat_map(|part| free.iter().copied().filter(|at| has_part(&survey.columns[*at], part)));
        let mut fitting = named.filter(|at| fits(survey, field, *at));

        let guessed =
            if field == Field::Start { times::finest(survey, &Vec::from_iter(fitting)) } else { fitting.next() };
        if let Some(at) = guessed {
            columns.entry(field).or_insert(at);
        }

        if field == Field::Start && ![Field::Start, Field::End, Field::Time].iter().any(|it| columns.contains_key(it)) {
            columns.extend(times_by_cells(survey, &free_columns(survey, &columns)));
        }
    }

    if let Some(at) = (0..survey.columns.len()).find(|at| survey.cells(Some(*at)).any(is_request_line)) {
        columns.entry(Field::F).or_insert(at);
        columns.entry(Field::Key).or_insert(at);
    }
    columns.extend(
        survey.columns.get_index_of("name").filter(|_| !columns.contains_key(&Field::F)).map(|at| (Field::F, at)),
    );

    if let Some(at) = outcomes_by_cells(survey, &columns) {
        columns.retain(|_, taken| *taken != at);
        columns.insert(Field::Type, at);
    }

    if let [Some(writes), Some(reads)] = [WRITES, READS].map(|names| Rows::of(survey, &columns, names)) {
        let arguments = arguments_by_cells(&writes, &reads, &columns);
        columns.extend(arguments.map(|at| (Field::Argument, at)));

        let results = results_by_cells(&writes, &reads, &columns);
        columns.extend(results.map(|at| (Field::Result, at)));
    }
    columns
}

/// Finds the times of the requests where no column with a usual name has times that can be read.
fn times_by_cells(survey: &Survey, free: &[usize]) -> Vec<(Field, usize)> {
    let has_clock_times = |at: &usize| survey.column(*at).any(|cell| cell.contains(':'));
    let timed: Vec<usize> = free.iter().copied().filter(has_clock_times).collect();

    // No request ends before it starts, so neither does the first or the last.
    let extent = |at: usize| {
        let times = Vec::from_iter(times::of_column(survey, at).into_iter().flatten().map(|time| time.nanoseconds));
        Some([*times.iter().min()?, *times.iter().max()?])
    };
    let readable: BTreeSet<_> = timed.iter().filter_map(|at| Some((extent(*at)?, *at))).collect();
    if !readable.is_empty() {
        return [Field::Start, Field::End].into_iter().zip(readable.into_iter().map(|(_, at)| at)).collect();
    }

    // The try of the proposal then says what is wrong with their format.
    let named = |field: Field| timed.iter().find(|at| is_named_like(&survey.columns[**at], field));
    let end = named(Field::End);
    let start = timed.iter().find(|at| Some(*at) != end && is_named_like(&survey.columns[**at], Field::Start));
    [(Field::Start, start), (Field::End, end)].into_iter().filter_map(|(field, at)| Some((field, *at?))).collect()
}

/// Finds the outcomes in a column of any name: it says `ok` for each kind of operation, so it has no values.
fn outcomes_by_cells(survey: &Survey, columns: &BTreeMap<Field, usize>) -> Option<usize> {
    let of_operations = *columns.get(&Field::F).filter(|_| !columns.contains_key(&Field::Type))?;
    let operations = BTreeSet::from_iter(survey.column(of_operations));

    let has_outcomes = |at: &usize| {
        let successes = survey.column(of_operations).zip(survey.column(*at)).filter(|(_, cell)| is_success(cell));
        BTreeSet::from_iter(successes.map(|(f, _)| f)) == operations
    };
    columns.get(&Field::Result).copied().into_iter().chain(free_columns(survey, columns)).find(has_outcomes)
}

fn is_success(cell: &str) -> bool {
    ["ok", "success", "succeeded"].iter().any(|word| word.eq_ignore_ascii_case(cell))
}

/// Returns true if a column has a name that those of this field usually have.
pub(super) fn is_named_like(column: &str, field: Field) -> bool {
    let parts = NAMES.iter().filter(|(other, _)| *other == field).flat_map(|(_, parts)| parts.iter());
    let is_whole_name = || names_objects(column) || is_one_of(column, &VAGUE_NAMES_OF_KEYS);
    parts.copied().any(|part| has_part(column, part)) || field == Field::Key && is_whole_name()
}

/// Returns true if its name alone says that a column tells which object a call is for.
pub(super) fn names_objects(column: &str) -> bool {
    is_one_of(column, &NAMES_OF_OBJECTS)
}

fn is_one_of(column: &str, names: &[&str]) -> bool {
    names.iter().any(|name| name.eq_ignore_ascii_case(column.trim()))
}

/// Returns true if its name says that a column tells who has made a call, or describes a body.
pub(super) fn is_of_client_or_body(column: &str) -> bool {
    is_named_like(column, Field::Process) || NO_VALUES.iter().any(|part| has_part(column, part))
}

pub(super) fn free_columns(survey: &Survey, columns: &BTreeMap<Field, usize>) -> Vec<usize> {
    (0..survey.columns.len()).filter(|at| !columns.values().any(|taken| taken == at)).collect()
}

/// The rows of one kind of operation, and the others.
struct Rows<'s> {
    survey: &'s Survey,
    is_of_kind: Vec<bool>,
}

impl<'s> Rows<'s> {
    fn of(survey: &'s Survey, columns: &BTreeMap<Field, usize>, names: &[&str]) -> Option<Rows<'s>> {
        let is_named = |cell: &str| {
            let f = cell.split(' ').next().unwrap_or_default();
            names.iter().any(|name| name.eq_ignore_ascii_case(f))
        };
        Some(Rows { survey, is_of_kind: survey.column(*columns.get(&Field::F)?).map(is_named).collect() })
    }

    /// Returns the texts that the rows of this kind have in a column.
    fn texts(&self, at: usize) -> BTreeSet<&'s str> {
        self.texts_where(at, true)
    }

    fn texts_where(&self, at: usize, is_of_kind: bool) -> BTreeSet<&'s str> {
        let cells = self.survey.column(at).zip(&self.is_of_kind).filter(|(_, is)| **is == is_of_kind);
        cells.map(|(cell, _)| cell).filter(|cell| !["", "-"].contains(cell)).collect()
    }

    /// Returns the free columns that may have a field of these rows, if no column has it yet. Each has a text for some
    /// of them, and for other rows none or always the same, such as `OK`.
    fn candidates(&self, columns: &BTreeMap<Field, usize>, field: Field) -> Vec<usize> {
        let is_in_value = columns.get(&Field::Value).is_some_and(|at| !self.texts(*at).is_empty());
        if columns.contains_key(&field) || is_in_value {
            return Vec::new();
        }

        let is_own = |at: &usize| {
            let of_others = self.texts_where(*at, false);
            of_others.len() <= 1 && !self.texts(*at).is_subset(&of_others) && fits(self.survey, field, *at)
        };
        free_columns(self.survey, columns).into_iter().filter(is_own).collect()
    }
}

/// Finds the values of writes in a column of any name.
fn arguments_by_cells(writes: &Rows<'_>, reads: &Rows<'_>, columns: &BTreeMap<Field, usize>) -> Option<usize> {
    let read = BTreeSet::from_iter((0..reads.survey.columns.len()).flat_map(|at| reads.texts(at)));
    only(&writes.candidates(columns, Field::Argument), |at| !writes.texts(at).is_disjoint(&read))
}

/// Finds the results of reads in a column of any name.
fn results_by_cells(writes: &Rows<'_>, reads: &Rows<'_>, columns: &BTreeMap<Field, usize>) -> Option<usize> {
    let sent = columns.get(&Field::Argument).or(columns.get(&Field::Value));
    let written = sent.map(|at| writes.texts(*at)).unwrap_or_default();
    only(&reads.candidates(columns, Field::Result), |at| !reads.texts(at).is_disjoint(&written))
}

/// Returns the only candidate with a value that was both written and read. A token or a cache's status has none.
fn only(candidates: &[usize], has_shared_value: impl Fn(usize) -> bool) -> Option<usize> {
    let fitting = candidates.iter().copied().filter(|at| has_shared_value(*at));
    if let [only] = Vec::from_iter(fitting)[..] { Some(only) } else { None }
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
