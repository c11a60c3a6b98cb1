//! The values and further fields of a row, packed as [details](crate::log::details).

use std::borrow::Cow;

use serde_json::Value;

use super::MappedRow;
use crate::log::details::{Detail, pack, pack_extra};
use crate::log::mapping::{Field, ValueForm};
use crate::log::table::ValueCell;
use crate::log::unnamed_columns::is_pair;
use crate::{Action, ReadError, csv, rules, spelling, text};

impl MappedRow<'_> {
    pub(in crate::log) fn pack_values(&self, details: &mut Vec<u8>, name: &str) -> Result<(), ReadError> {
        let action = Action::of(name);
        match self.fields_of_cas(name) {
            None => self.pack_own_values(details, action)?,
            Some((expected, new)) if self.may_be_whole_cas(expected, new) => {
                // A further column may have any text.
                let old = self.parsed(expected).unwrap_or_else(|_| Value::String(self.text(expected).into_owned()));
                let pair = Value::Array(vec![old, self.parsed(new)?]);
                self.pack_own_values(details, action)?;
                pack(details, Detail::WithExpected, &pair.to_string());
            }
            Some((expected, new)) => {
                let pair = Value::Array(vec![self.parsed(expected)?, self.parsed(new)?]);
                pack(details, Detail::Value, &pair.to_string());
            }
        }

        // An answer would take the place of the argument that a write lacks.
        let is_empty_write = action == Some(Action::Overwrite) && self.is_blank(self.value_field(Field::Argument));
        if !(is_empty_write && self.has_answer_without_data(action)) {
            self.pack_further_answer(details, action);
        }
        Ok(())
    }

    /// Packs the argument and the result as their columns have them.
    fn pack_own_values(&self, details: &mut Vec<u8>, action: Option<Action>) -> Result<(), ReadError> {
        let argument = self.value_field(Field::Argument);
        let result = self.answer_field();
        if argument == result || self.has_answer_without_data(action) {
            return self.pack_value(details, argument, Detail::Value);
        }

        self.pack_value(details, argument, Detail::Argument)?;
        self.pack_value(details, result, Detail::Result)
    }

    /// What a service answers to a write is no value of the object.
    fn has_answer_without_data(&self, action: Option<Action>) -> bool {
        matches!(action, Some(Action::Overwrite | Action::Swap))
            && self.binding.get(Field::Argument).is_some()
            && self.binding.get(Field::Value).is_none()
    }

    /// Packs the cell of `result` if it says whether an update was accepted, or if it may turn out to be the answer.
    pub(in crate::log) fn pack_further_answer(&self, details: &mut Vec<u8>, action: Option<Action>) {
        if let Some(flag) = action.and_then(|action| self.flag(action)) {
            pack(details, Detail::Flag, if flag { "true" } else { "false" });
            return;
        }
        if self.binding.unnamed_result.is_none() || self.has_answer_without_data(action) {
            return;
        }

        // A further column may have any text, and an empty cell is an answer, too.
        let length = details.len();
        if self.pack_value(details, Some(Field::Result), Detail::UnnamedResult).is_err() {
            pack(details, Detail::PlainText, "");
            pack(details, Detail::UnnamedResult, &self.text(Field::Result));
        } else if details.len() == length {
            pack(details, Detail::UnnamedResult, "");
        }
    }

    /// Returns the `false` with which an update may have been refused, or the `true` that a set has answered.
    pub(in crate::log) fn flag(&self, action: Action) -> Option<bool> {
        self.binding.get(Field::Result).filter(|_| action.effect().writes())?;
        let result = self.text(Field::Result);
        match action {
            // What was taken out may be a text.
            Action::Take => self.parsed(Field::Result).ok()?.as_bool().filter(|flag| !flag),
            Action::Add | Action::Remove
                if self.binding.unnamed_result.is_some() && result.eq_ignore_ascii_case("true") =>
            {
                Some(true)
            }
            _ => result.eq_ignore_ascii_case("false").then_some(false),
        }
    }

    /// Returns true for a `cas` whose old value can only be in `expected`.
    pub(in crate::log) fn needs_expected(&self, name: &str) -> bool {
        self.fields_of_cas(name).is_some_and(|(expected, new)| !self.may_be_whole_cas(expected, new))
    }

    /// Returns the field `expected` and that of the argument, if the row is a `cas` and has both.
    fn fields_of_cas(&self, name: &str) -> Option<(Field, Field)> {
        self.binding.get(Field::Expected).filter(|_| Action::of(name) == Some(Action::Swap))?;
        Some((Field::Expected, self.value_field(Field::Argument)?))
    }

    /// Returns true if the `value` of a `cas` may be `[old, new]` already, so that `expected` is a further column.
    fn may_be_whole_cas(&self, expected: Field, new: Field) -> bool {
        let is_named = self.reading.mapping.columns.contains_key(&Field::Expected);
        if is_named || new != Field::Value {
            return false;
        }

        // Two different pairs are the old and the new value of a register that holds pairs.
        let pair = |field| self.parsed(field).ok().filter(is_pair);
        pair(new).is_some_and(|new| pair(expected).is_none_or(|expected| expected == new))
    }

    pub(in crate::log) fn pack_value(
        &self,
        details: &mut Vec<u8>,
        field: Option<Field>,
        detail: Detail,
    ) -> Result<(), ReadError> {
        let Some((field, at)) = field.and_then(|field| Some((field, self.binding.get(field)?))) else { return Ok(()) };
        let part = self.rewritten(field, at);

        match (self.cell(at, part.as_deref()), self.reading.mapping.values) {
            (ValueCell::Untyped("") | ValueCell::Typed(Value::Null), _) => {}
            (ValueCell::Typed(value), ValueForm::Json) => pack(details, detail, &value.to_string()),
            (ValueCell::Untyped(written), ValueForm::Json) => {
                // Only what begins like a list, a map or a string can fail to be read.
                if written.trim_start().starts_with(['[', '{', '"']) {
                    self.parsed(field)?;
                }
                pack(details, detail, written);
            }
            (cell, ValueForm::Text) => {
                let written = if let ValueCell::Untyped(written) = cell {
                    csv::unguard(written).into()
                } else {
                    self.row.text(at)
                };

                if !written.is_empty() {
                    pack(details, Detail::PlainText, "");
                    pack(details, detail, &written);
                }
            }
        }
        Ok(())
    }

    pub(in crate::log) fn parsed(&self, field: Field) -> Result<Value, ReadError> {
        let mut value = Value::Null;
        let Some(at) = self.binding.get(field) else { return Ok(value) };
        let part = self.rewritten(field, at);

        match (self.cell(at, part.as_deref()), self.reading.mapping.values) {
            (_, ValueForm::Text) => value = Some(self.text(field)).filter(|text| !text.is_empty()).into(),
            (ValueCell::Typed(typed), _) => value.clone_from(typed),
            (ValueCell::Untyped(written), _) => {
                text::refill_value(&mut value, written).map_err(|problem| self.row.error(Some(at), problem))?;
            }
        }
        Ok(value)
    }

    fn cell<'c>(&'c self, at: usize, part: Option<&'c str>) -> ValueCell<'c> {
        part.map_or_else(|| self.row.value(at), ValueCell::Untyped)
    }

    /// Returns true if the cell of a field is empty, or has the dash by which access logs say so.
    pub(in crate::log) fn is_blank(&self, field: Option<Field>) -> bool {
        field.is_none_or(|field| matches!(&*self.text(field), "" | "-"))
    }

    /// Packs the fields beside the values.
    pub(in crate::log) fn pack_others(&self, details: &mut Vec<u8>) -> Result<(), ReadError> {
        for (field, detail) in [(Field::Node, Detail::Node), (Field::Error, Detail::Error)] {
            let written = self.text(field);
            if !written.is_empty() {
                pack(details, detail, &written);
            }
        }

        let version = self.text(Field::Version);
        if !version.is_empty() {
            let number = version
                .parse::<i64>()
                .ok()
                .or_else(|| spelling::whole(&version, self.row.separator()).ok()?.try_into().ok());
            let problem =
                || self.row.error(self.binding.get(Field::Version), format!("expected an integer, found `{version}`"));
            pack(details, Detail::Version, &number.ok_or_else(problem)?.to_string());
        }

        let keeps_all = self.reading.keeps_all_columns;
        let kept: &[Field] = if keeps_all {
            &[Field::User, Field::Snapshot, Field::Clock, Field::Id, Field::After]
        } else {
            &[Field::User, Field::Snapshot]
        };
        for field in kept.iter().filter(|field| !self.text(**field).is_empty()) {
            pack_extra(details, &field.to_string(), &self.text(*field));
        }

        let filled = keeps_all.then(|| self.row.filled()).into_iter().flatten();
        let unused = filled.filter(|at| self.binding.unused.binary_search(at).is_ok());
        for at in self.binding.extras.iter().copied().chain(unused) {
            let name = &self.row.columns[at];
            let written = self.row.text(at);

            // The converted history is read without the mapping, so a column must not have the name of a field there.
            let name = if self.binding.switched_off.contains(&at) {
                Cow::Owned(format!("unused-{name}"))
            } else {
                Cow::Borrowed(name)
            };
            if !written.is_empty() && !rules::is_declaration(&name) {
                pack_extra(details, &name, &written);
            }
        }
        Ok(())
    }
}
