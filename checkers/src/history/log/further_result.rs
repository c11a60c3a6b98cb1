//! A column `result` beside `value`, which no mapping names.
//!
//! Either `value` has only the arguments and `result` the answers, or `value` has both and `result` is a further column,
//! such as a status. Only the rows can tell. Some sources can be read only once, so they are read in both ways until
//! they have told.

use serde_json::Value;

use super::LogReading;
use super::file_reader::{FileContents, FileReader};
use super::mapping::{Field, Status};
use super::row::MappedRow;
use super::table::TableRow;
use crate::history::ReadError;

/// The number of answers in `result` after which no answer in `value` is expected any more.
const ENOUGH_ANSWERS: usize = 1000;
/// The operations that have no argument, so that their `value` can only be an answer.
const WITHOUT_ARGUMENT: [&str; 10] =
    ["read", "get", "read-local", "read-init", "dequeue", "pop", "poll", "drain", "generate", "check"];
/// The words with which logs say that a call has succeeded.
const SUCCESSES: [&str; 10] =
    ["ok", "success", "successful", "succeeded", "done", "passed", "completed", "committed", "acked", "yes"];

/// Reads a file, and finds out whether its `result` counts.
pub(super) struct ResultReader<'r> {
    reader: FileReader<'r>,
    state: State<'r>,
}

enum State<'r> {
    /// No row has had a `result`.
    NoDoubt,
    Doubt(Box<Doubt<'r>>),
    Decided,
}

/// The reading in which `result` is a further column, while it is still possible.
struct Doubt<'r> {
    without: FileReader<'r>,
    error_with: Option<ReadError>,
    error_without: Option<ReadError>,
    evidence: Evidence,
}

/// What the successful operations have shown.
#[derive(Default)]
struct Evidence {
    has_column_value: bool,
    has_answer_in_value: bool,
    /// True if a `value` looks like a status, so that such a `result` may be an answer.
    has_status_in_value: bool,
    empty_results: usize,
    statuses: usize,
    answers: usize,
}

impl<'r> ResultReader<'r> {
    pub(super) fn new(reading: &'r LogReading) -> ResultReader<'r> {
        let is_named = [Field::Argument, Field::Result].iter().any(|field| reading.mapping.columns.contains_key(field));
        ResultReader { reader: FileReader::new(reading), state: if is_named { State::Decided } else { State::NoDoubt } }
    }

    pub(super) fn push(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        if matches!(self.state, State::NoDoubt) && self.reader.gains_result(row) {
            let without = self.reader.without_result();
            let doubt = Doubt { without, error_with: None, error_without: None, evidence: Evidence::default() };
            self.state = State::Doubt(Box::new(doubt));
        }
        let State::Doubt(doubt) = &mut self.state else { return self.reader.push(row) };

        doubt.error_with = doubt.error_with.take().or_else(|| self.reader.push(row).err());
        doubt.error_without = doubt.error_without.take().or_else(|| doubt.without.push(row).err());
        doubt.evidence.add(&self.reader.mapped(row));

        let have_both_failed = doubt.error_with.is_some() && doubt.error_without.is_some();
        if have_both_failed || doubt.evidence.is_enough() { self.decide() } else { Ok(()) }
    }

    /// Returns what was read, and the error at which the reading has stopped, given that of the source.
    pub(super) fn finish(mut self, read: Result<(), ReadError>) -> (FileContents, Option<ReadError>) {
        let error = self.decide().and(read).err();
        (self.reader.finish(), error)
    }

    /// Keeps one reading, and returns its error.
    fn decide(&mut self) -> Result<(), ReadError> {
        let State::Doubt(doubt) = std::mem::replace(&mut self.state, State::Decided) else { return Ok(()) };
        let Doubt { without, error_with, error_without, evidence } = *doubt;
        if evidence.needs_result() {
            return error_with.map_or(Ok(()), Err);
        }

        self.reader = without;
        error_without.map_or(Ok(()), Err)
    }
}

impl Evidence {
    fn add(&mut self, mapped: &MappedRow<'_>) {
        self.has_column_value |= mapped.binding.get(Field::Value).is_some();
        let written = mapped.text(Field::F);
        if !matches!(mapped.status(&written), Ok(Status::Ok)) {
            return;
        }

        let name = mapped.reading.mapping.operation(&written).map_or(&*written, |(_, name)| name.as_str());
        self.has_answer_in_value |= is_answer(&name.trim_start_matches(':').to_lowercase(), &mapped.text(Field::Value));
        self.has_status_in_value |= is_status(&mapped.text(Field::Value));

        match &*mapped.text(Field::Result) {
            "" => self.empty_results += 1,
            result if is_status(result) => self.statuses += 1,
            _ => self.answers += 1,
        }
    }

    fn is_enough(&self) -> bool {
        self.has_answer_in_value || self.answers >= ENOUGH_ANSWERS
    }

    fn needs_result(&self) -> bool {
        let may_be_answers = self.statuses > 0 && (self.empty_results > 0 || self.has_status_in_value);
        !self.has_column_value || !self.has_answer_in_value && (self.answers > 0 || may_be_answers)
    }
}

/// Returns true if this `value` of a successful operation cannot be its argument.
fn is_answer(operation: &str, written: &str) -> bool {
    if ["", "-", "?", "nil"].contains(&written.trim()) {
        return false;
    }

    let value = serde_json::from_str(written).unwrap_or_else(|_| Value::from(written));
    match value.as_array().map(Vec::as_slice) {
        Some(steps) if steps.iter().any(has_read) => true,

        // These are the calls of a read of an independent key, and of a poll of Kafka's workload.
        Some([_, Value::Null] | [Value::Array(_)]) => false,
        _ if operation == "acquire" => value.is_number(),
        _ => !value.is_null() && WITHOUT_ARGUMENT.contains(&operation),
    }
}

/// Returns true if this is a step of a transaction with what it has read, or a key with such steps.
fn has_read(step: &Value) -> bool {
    match step.as_array().map(Vec::as_slice) {
        Some([name, _, found]) if *name == "r" || *name == "read" => !found.is_null(),
        Some([name, found]) if *name == "poll" => !found.is_null(),
        Some(steps) => steps.iter().any(has_read),
        None => false,
    }
}

fn is_status(text: &str) -> bool {
    SUCCESSES.iter().any(|word| word.eq_ignore_ascii_case(text)) || matches!(text.parse::<u16>(), Ok(200..=204))
}
