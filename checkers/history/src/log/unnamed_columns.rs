//! The columns `result` and `expected` beside `value`, if no mapping names them.
//!
//! They may have their documented meaning, or be further columns, such as a status. Their cells are stored apart until
//! all files are read. Then a reading is ruled out if it makes no sense of the values. If both readings remain, the log
//! has the documented one, and a verdict needs the agreement of the other.

use std::mem::discriminant;

use rustc_hash::FxHashSet;
use serde_json::Value;

use super::OperationLog;
use super::details::{self, Detail};
use super::mapping::Field;
use crate::assumed::{Assumed, Choice};
use crate::order::OpId;
use crate::{Action, Event, Kind};

/// The words with which logs say that a call has succeeded.
const SUCCESSES: [&str; 10] =
    ["ok", "success", "successful", "succeeded", "done", "passed", "completed", "committed", "acked", "yes"];

/// The column that has the answers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AnswerColumn {
    Result,
    /// `result`, unless its only cell is the status of reads that have found nothing.
    ResultOrStatus,
    Value,
    /// `value`, unless the status of all reads is the initial value.
    ValueOrInitial,
    Either,
}

/// The two cells of an operation that has succeeded.
struct Row {
    action: Option<Action>,
    value: Value,
    result: Value,
}

impl Row {
    /// Returns true if its `value` may be an answer, and not only an argument.
    fn may_answer_in_value(&self) -> bool {
        match self.action {
            Some(Action::Find | Action::Take | Action::Generate) => true,
            Some(Action::Test) => self.value.is_boolean(),
            Some(Action::Transact) => self.value.is_array(),
            Some(Action::Acquire) => self.value.is_number(),
            _ => false,
        }
    }

    /// Returns true if it is an update that has ended with an HTTP code of success, such as 201.
    fn has_code_of_update(&self) -> bool {
        !self.may_answer_in_value() && self.result.is_number() && is_status(&self.result) && self.result != self.value
    }
}

/// What one column has in some rows.
#[derive(Default)]
struct Cells {
    first: Option<Value>,
    varies: bool,
    /// True if one has a value that an operation has written.
    has_written: bool,
}

impl Cells {
    fn push(&mut self, cell: &Value, written: &FxHashSet<Value>) {
        self.varies |= self.first.get_or_insert_with(|| cell.clone()) != cell;
        self.has_written = self.has_written || any_part(cell, &mut |part| written.contains(part));
    }

    /// Returns true if there are cells, and none has a value.
    fn are_empty(&self) -> bool {
        !self.varies && self.first == Some(Value::Null)
    }
}

impl OperationLog {
    /// Decides whether the column `result` of this name has the answers, and returns false if it is unused.
    pub(super) fn settle_result(&mut self, column: &str, has_values: bool, keeps_unused: bool) -> bool {
        let answers = if has_values { self.answers() } else { AnswerColumn::Result };
        let mapped = Choice::Column(column.to_owned(), Field::Result);
        let without = Choice::Without(Field::Result);

        let statement = format!("`{column}` has the answers");
        let denial = format!("`{column}` does not have the answers");
        self.assumed.extend(match answers {
            AnswerColumn::Result => has_values.then(|| Assumed::unless(&statement, without)),
            AnswerColumn::ResultOrStatus => Some(Assumed::until_accused(&statement, mapped, without)),
            AnswerColumn::Either => Some(Assumed::in_doubt(&statement, mapped, vec![without])),
            AnswerColumn::Value => Some(Assumed::unless(&denial, mapped)),
            AnswerColumn::ValueOrInitial => Some(Assumed::until_accused(&denial, without, mapped)),
        });

        let has_answers = !matches!(answers, AnswerColumn::Value | AnswerColumn::ValueOrInitial);
        if has_answers {
            self.store.relabel(Detail::UnnamedResult, Detail::Result);
        } else if keeps_unused {
            self.store.relabel(Detail::UnnamedResult, Detail::UnusedResult);
        }
        has_answers || self.ops().any(|op| self.store.detail(op, Detail::Flag).is_some())
    }

    /// Decides whether the column `expected` of this name counts. `is_needed` is set if a `cas` cannot do without it.
    pub(super) fn settle_expected(&mut self, column: &str, is_needed: bool) -> bool {
        if is_needed {
            self.store.relabel(Detail::WithExpected, Detail::Value);
            return true;
        }

        // With independent keys all values are pairs, and that of a whole `cas` is `[key, [old, new]]`.
        let in_doubt = self.ops().filter(|op| self.store.detail(*op, Detail::WithExpected).is_some());
        if in_doubt.map(|op| self.events_of(op)).all(|[call, _]| is_pair(&call.value[1])) {
            return false;
        }

        // The pair of a `cas` is its old and its new value, unless the register holds pairs.
        let holds_pairs = self.ops().map(|op| self.events_of(op)).any(|[call, completion]| match Action::of(&call.f) {
            Some(Action::Overwrite) => is_pair(&call.value),
            Some(Action::Find) => completion.kind == Kind::Ok && is_pair(&completion.value),
            _ => false,
        });

        if holds_pairs {
            let statement = format!("`{column}` has the old value of each `cas`");
            self.assumed.push(Assumed::unless(&statement, Choice::Without(Field::Expected)));
            self.store.relabel(Detail::WithExpected, Detail::Value);
        } else {
            let mapped = Choice::Column(column.to_owned(), Field::Expected);
            self.assumed.push(Assumed::unless("the value of each `cas` is `[old, new]`", mapped));
        }
        holds_pairs
    }

    fn answers(&self) -> AnswerColumn {
        let written = self.written_parts();
        let mut values = Cells::default();
        let mut results = Cells::default();
        let mut all_results = Cells::default();

        let mut reads_have_codes = true;
        let mut updates_have_codes = false;
        let mut has_two_numbers = false;
        let mut has_conflict = false;
        let mut has_like_types = false;
        let mut is_remark_on_writes = false;

        for row in self.successes() {
            // Its `value` is its argument, so only `result` can have its answer.
            if row.action == Some(Action::Test) && row.result.is_boolean() && !row.value.is_boolean() {
                return AnswerColumn::Result;
            }

            all_results.push(&row.result, &written);
            if row.may_answer_in_value() {
                values.push(&row.value, &written);
                results.push(&row.result, &written);
                reads_have_codes &= row.result.is_null() || is_http_code(&row.result);
                has_two_numbers |= row.value.is_number() && row.result.is_number();
                has_conflict |= !is_call_of(&row.value, &row.result);
                has_like_types |= row.result.is_null() || discriminant(&row.value) == discriminant(&row.result);
            } else if row.action.is_some_and(Action::takes_data) {
                updates_have_codes |= is_http_code(&row.result);
                is_remark_on_writes |= !row.result.is_null() && !is_status(&row.result) && row.result != row.value;
            }
        }

        let has_only_statuses = self.has_only_statuses();
        if has_only_statuses && !results.has_written {
            // If reads have nothing else, `false` or 200 may also be what they have found.
            let are_words = results.first.as_ref().is_some_and(Value::is_string);
            if !values.are_empty() || are_words {
                return AnswerColumn::Value;
            }
            return if all_results.varies { AnswerColumn::Either } else { AnswerColumn::ValueOrInitial };
        }

        // A column with the same cell for reads and writes alike tells nothing of the data.
        let is_uniform = !all_results.varies && (is_remark_on_writes || has_only_statuses || all_results.are_empty());
        if has_conflict && is_uniform {
            return AnswerColumn::Value;
        }

        // An update may write 200 by chance, so finding that number does not prove that the codes are answers.
        if reads_have_codes && ((has_only_statuses && updates_have_codes) || has_two_numbers) {
            return AnswerColumn::Either;
        }
        if !has_conflict {
            // If all reads have the same word or code and nobody has written it, nothing shows that it is data. But sums
            // and appended texts are never written as they are read.
            let is_word_or_code = results.first.as_ref().is_some_and(|cell| cell.is_string() || is_http_code(cell));
            let may_be_data = results.has_written || self.ops().any(|op| self.action(op) == Some(Action::Add));
            let may_be_status = values.are_empty() && is_word_or_code && !results.varies && !may_be_data;
            return if may_be_status { AnswerColumn::ResultOrStatus } else { AnswerColumn::Result };
        }

        // A cell that never changes beside one that does is a placeholder, such as 0 in a column of numbers.
        let is_placeholder = !values.varies && results.varies;
        match (values.has_written, results.has_written) {
            (false, true) => AnswerColumn::Result,
            (true, false) if is_remark_on_writes || !has_like_types => AnswerColumn::Value,
            (true, true) | (false, false) if is_placeholder => AnswerColumn::Result,
            _ => AnswerColumn::Either,
        }
    }

    /// Returns true if each `result` is the status of its call. A number such as 404 is one only if updates have codes, too.
    fn has_only_statuses(&self) -> bool {
        if self.successes().all(|row| is_status(&row.result)) {
            return true;
        }

        self.successes().all(|row| is_status(&row.result) || (row.may_answer_in_value() && is_http_code(&row.result)))
            && self.successes().any(|row| row.has_code_of_update())
    }

    /// Returns the operations that have succeeded, but for the updates whose `result` only says whether they have.
    fn successes(&self) -> impl Iterator<Item = Row> {
        let is_open = |op: &OpId| self.op(*op).outcome == Kind::Ok && self.store.detail(*op, Detail::Flag).is_none();
        let mut completion = Event::empty();

        self.ops().filter(is_open).map(move |op| {
            self.fill(op, true, &mut completion);
            let result = details::value_of(self.store.details(op), Detail::UnnamedResult).unwrap_or_default();
            Row { action: self.action(op), value: completion.value.take(), result }
        })
    }

    /// Returns all numbers and texts that occur in the arguments of updates.
    fn written_parts(&self) -> FxHashSet<Value> {
        let has_argument = |action: Action| {
            action.takes_data() || matches!(action, Action::Transact | Action::Release | Action::Change)
        };
        let mut written = FxHashSet::default();
        let mut call = Event::empty();

        for op in self.ops().filter(|op| self.action(*op).is_some_and(has_argument)) {
            self.fill(op, false, &mut call);
            any_part(&call.value, &mut |part| {
                written.insert(part.clone());
                false
            });
        }
        written
    }

    /// Returns what an operation does, if its name says that.
    #[doc(hidden)]
    #[must_use]
    pub fn action(&self, op: OpId) -> Option<Action> {
        Action::of(self.store.names.name(self.op(op).f))
    }
}

/// Returns true if `holds` is true of a number, text or Boolean within a value.
fn any_part(value: &Value, holds: &mut dyn FnMut(&Value) -> bool) -> bool {
    match value {
        Value::Null => false,
        Value::Array(items) => items.iter().any(|item| any_part(item, holds)),
        Value::Object(members) => members.values().any(|member| any_part(member, holds)),
        _ => holds(value),
    }
}

/// Returns true if a value says nothing that an answer does not: `["r", 1, null]` beside `["r", 1, 5]`.
fn is_call_of(value: &Value, answer: &Value) -> bool {
    match (value, answer) {
        (Value::Null, _) => true,
        (Value::Array(asked), Value::Array(answered)) => {
            asked.len() <= answered.len() && asked.iter().zip(answered).all(|(one, other)| is_call_of(one, other))
        }
        (_, Value::Array(answered)) => answered.contains(value),
        _ => value == answer,
    }
}

fn is_status(cell: &Value) -> bool {
    match cell {
        Value::Bool(_) => true,
        Value::Number(number) => matches!(number.as_u64(), Some(200..=204)),
        Value::String(text) => {
            let is_word = SUCCESSES.iter().chain(&["true", "false"]).any(|word| word.eq_ignore_ascii_case(text));
            is_word || matches!(text.parse::<u16>(), Ok(200..=204))
        }
        _ => false,
    }
}

fn is_http_code(cell: &Value) -> bool {
    matches!(cell.as_u64(), Some(100..=599))
}

pub(super) fn is_pair(value: &Value) -> bool {
    value.as_array().is_some_and(|list| list.len() == 2)
}
