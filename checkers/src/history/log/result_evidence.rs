//! What the rows of a log show about a [doubtful column `result`](super::further_result).

use std::collections::BTreeSet;

use serde_json::Value;

use super::mapping::{Field, Status};
use super::row::MappedRow;

/// The number of reads with an answer after which further rows are not expected to tell more.
const ENOUGH_ANSWERS: usize = 1000;
/// The most different values of one kind that are remembered.
const MAX_SAMPLES: usize = 10_000;
/// The operations that have no argument, so that their `value` can only be an answer or a placeholder.
const WITHOUT_ARGUMENT: [&str; 10] =
    ["read", "get", "read-local", "read-init", "dequeue", "pop", "poll", "drain", "generate", "check"];
/// The words with which logs say that a call has succeeded.
const SUCCESSES: [&str; 10] =
    ["ok", "success", "successful", "succeeded", "done", "passed", "completed", "committed", "acked", "yes"];
/// The words with which logs say that there is no value.
const PLACEHOLDERS: [&str; 7] = ["", "-", "?", "nil", "none", "null", "n/a"];

/// What the rows have shown. Only the results of successful operations count.
#[derive(Default)]
pub(super) struct Evidence {
    /// True if the rows can be read only without their `result`.
    pub(super) has_unreadable_result: bool,
    has_column_value: bool,
    /// True if a `value` looks like a status, so that such a `result` may be an answer.
    has_status_in_value: bool,
    has_empty_result: bool,
    has_status_in_result: bool,
    has_other_result: bool,
    /// True if the `value` of a transaction has what that has read.
    has_steps_in_value: bool,
    /// True if the `result` of a transaction has what that has read, and its `value` differs.
    has_steps_in_result: bool,
    /// The number of reads with what may be an answer in `result`, and of transactions with one in `value`.
    answers: usize,
    /// The arguments of all operations but reads, and their elements.
    written: Samples,
    /// The results of those that have succeeded.
    results_of_updates: Samples,
    reads: Reads,
}

/// The successful reads.
#[derive(Default)]
struct Reads {
    values: Samples,
    results: Samples,
    /// The results that differ from the `value` beside them.
    differing: Samples,
    /// True if a `value` may be an answer.
    has_answer_in_value: bool,
    /// True if the `result` beside such a `value` differs from it.
    has_conflict: bool,
}

/// Different values, as JSON.
#[derive(Default)]
struct Samples(BTreeSet<String>);

impl Evidence {
    /// Remembers the argument of a row, whatever its outcome is.
    pub(super) fn add_argument(&mut self, mapped: &MappedRow<'_>) {
        if !is_read(&operation(mapped)) {
            let argument = parse(&mapped.text(Field::Value));
            with_elements(&argument).for_each(|part| self.written.add(part));
        }
    }

    pub(super) fn add(&mut self, mapped: &MappedRow<'_>) {
        self.has_column_value |= mapped.binding.get(Field::Value).is_some();
        self.add_argument(mapped);
        if !matches!(mapped.status(&mapped.text(Field::F)), Ok(Status::Ok)) {
            return;
        }

        let value_text = mapped.text(Field::Value);
        let result_text = mapped.text(Field::Result);
        let is_other = !result_text.is_empty() && !is_status(&result_text);
        self.has_status_in_value |= is_status(&value_text);
        self.has_empty_result |= result_text.is_empty();
        self.has_status_in_result |= is_status(&result_text);
        self.has_other_result |= is_other;

        let name = operation(mapped);
        let value = parse(&value_text);
        let result = parse(&result_text);
        if has_steps(&result) && result != value {
            self.has_steps_in_result = true;
        } else if has_steps(&value) {
            self.has_steps_in_value = true;
            self.answers += 1;
        } else if is_read(&name) {
            self.reads.add(&name, &value, &result);
            self.answers += usize::from(is_other);
        } else {
            self.results_of_updates.add(&result);
        }
    }

    /// Adds what the rows of another file have shown.
    pub(super) fn merge(&mut self, other: &Evidence) {
        self.has_unreadable_result |= other.has_unreadable_result;
        self.has_column_value |= other.has_column_value;
        self.has_status_in_value |= other.has_status_in_value;
        self.has_empty_result |= other.has_empty_result;
        self.has_status_in_result |= other.has_status_in_result;
        self.has_other_result |= other.has_other_result;
        self.has_steps_in_value |= other.has_steps_in_value;
        self.has_steps_in_result |= other.has_steps_in_result;
        self.answers += other.answers;

        self.written.merge(&other.written);
        self.results_of_updates.merge(&other.results_of_updates);
        self.reads.merge(&other.reads);
    }

    pub(super) fn is_enough(&self) -> bool {
        self.has_steps_in_result || self.reads.have_own_answers() || self.answers >= ENOUGH_ANSWERS
    }

    pub(super) fn needs_result(&self) -> bool {
        if !self.has_column_value || self.has_steps_in_result {
            return true;
        }
        if self.has_steps_in_value || self.reads.have_own_answers() {
            return false;
        }

        if self.reads.has_conflict {
            return self.is_value_a_placeholder();
        }
        if self.reads.has_answer_in_value {
            // The reads agree, so `result` is kept for what it says of the other operations.
            return !self.has_unreadable_result && self.reads.differing.iter().all(|result| self.is_written(&result));
        }

        let may_be_answers = self.has_empty_result || self.has_status_in_value;
        self.has_other_result || self.has_status_in_result && may_be_answers
    }

    /// Returns true if the one `value` that all reads have stands for nothing, as 0 does in a column of numbers.
    fn is_value_a_placeholder(&self) -> bool {
        let Reads { values, results, differing, .. } = &self.reads;

        // A result that all operations have alike is a status, or a count of rows.
        if results.0.len() == 1 && results.0 == self.results_of_updates.0 {
            return false;
        }

        let has_written_result = differing.iter().any(|result| self.is_written(&result));
        let has_data = differing.iter().any(|result| is_data(&result));
        if values.0.contains("0") {
            return has_written_result || has_data;
        }

        // A register that is written once has a constant answer, too, beside which a count or a duration may vary.
        let is_value_written = values.iter().any(|value| self.is_written(&value));
        results.0.len() > 1 && (has_written_result || has_data && !is_value_written)
    }

    /// Returns true if an operation has had this value, or one of its elements, as its argument.
    fn is_written(&self, value: &Value) -> bool {
        with_elements(value).any(|part| !part.is_null() && self.written.0.contains(&part.to_string()))
    }
}

impl Reads {
    fn add(&mut self, operation: &str, value: &Value, result: &Value) {
        self.values.add(value);
        self.results.add(result);
        self.has_answer_in_value |= is_answer(operation, value);

        if result != value {
            self.differing.add(result);
            self.has_conflict |= is_answer(operation, value);
        }
    }

    fn merge(&mut self, other: &Reads) {
        self.values.merge(&other.values);
        self.results.merge(&other.results);
        self.differing.merge(&other.differing);
        self.has_answer_in_value |= other.has_answer_in_value;
        self.has_conflict |= other.has_conflict;
    }

    /// Returns true if their `value` varies, which no placeholder does, and their `result` is something else.
    fn have_own_answers(&self) -> bool {
        self.has_conflict && self.values.0.len() > 1
    }
}

impl Samples {
    fn add(&mut self, value: &Value) {
        if self.0.len() < MAX_SAMPLES {
            self.0.insert(value.to_string());
        }
    }

    fn merge(&mut self, other: &Samples) {
        self.0.extend(other.0.iter().cloned());
    }

    fn iter(&self) -> impl Iterator<Item = Value> {
        self.0.iter().filter_map(|text| serde_json::from_str::<Value>(text).ok())
    }
}

/// Returns the name of the operation of a row, by the mapping.
fn operation(mapped: &MappedRow<'_>) -> String {
    let written = mapped.text(Field::F);
    let by_rule = mapped.by_rule(|rule| rule.operation.as_ref()).map(|(_, name)| name);
    let name =
        by_rule.or(mapped.reading.mapping.operation(&written).map(|(_, name)| name)).map_or(&*written, String::as_str);
    name.trim_start_matches(':').to_lowercase()
}

/// Returns true if the `value` of an operation may be its answer, as the token of a lock is.
fn is_read(operation: &str) -> bool {
    WITHOUT_ARGUMENT.contains(&operation) || operation == "acquire"
}

/// Returns the value of a cell, which is `null` for a placeholder.
fn parse(text: &str) -> Value {
    if PLACEHOLDERS.iter().any(|word| word.eq_ignore_ascii_case(text.trim())) {
        return Value::Null;
    }
    serde_json::from_str(text).unwrap_or_else(|_| Value::from(text))
}

fn with_elements(value: &Value) -> impl Iterator<Item = &Value> {
    std::iter::once(value).chain(value.as_array().into_iter().flatten())
}

/// Returns true if this `value` of a read may be its answer.
fn is_answer(operation: &str, value: &Value) -> bool {
    match value.as_array().map(Vec::as_slice) {
        // These are the calls of a read of an independent key, and of a poll of Kafka's workload.
        Some([_, Value::Null] | [Value::Array(_)]) => false,
        _ if operation == "acquire" => value.is_number(),
        _ => !value.is_null(),
    }
}

/// Returns true if a result looks like an answer even if nobody has written it, which words and statuses do not.
fn is_data(result: &Value) -> bool {
    result.is_array() || result.is_object() || result.is_number() && !is_status(&result.to_string())
}

/// Returns true if these are the steps of a transaction, and one has what it has read.
fn has_steps(value: &Value) -> bool {
    value.as_array().is_some_and(|steps| steps.iter().any(has_read))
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
