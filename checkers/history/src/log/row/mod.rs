//! The fields of one row, by the mapping of its file.

mod interval;
mod values;

use std::borrow::Cow;

pub(super) use interval::RowInterval;
use serde_json::Value;

use super::LogReading;
use super::binding::Binding;
use super::details::{Detail, pack};
use super::mapping::{Field, Rule, Status};
use super::pattern::Pattern;
use super::table::{TableKind, TableRow};
use crate::{Kind, ReadError, clients, text};

/// The advice for a log that has no outcomes. They are not guessed, since a failed write would then count as done.
const WITHOUT_OUTCOMES: &str = " (if every row has succeeded, a mapping can say `\"*\" = \"ok\"` under [outcomes])";

/// A row with the meaning of its columns.
pub(super) struct MappedRow<'r> {
    pub(super) row: &'r TableRow<'r>,
    pub(super) binding: &'r Binding,
    pub(super) reading: &'r LogReading,
}

impl<'r> MappedRow<'r> {
    /// Most fields have no column, and each row asks for all of them.
    #[inline(always)]
    pub(super) fn text(&self, field: Field) -> Cow<'r, str> {
        match self.binding.get(field) {
            None => Cow::Borrowed(""),
            Some(at) if self.may_rewrite() => self.rewritten(field, at).unwrap_or_else(|| self.row.text(at)),
            Some(at) => self.row.text(at),
        }
    }

    fn may_rewrite(&self) -> bool {
        !self.reading.mapping.parts.is_empty() || !self.reading.mapping.missing.is_empty()
    }

    /// Returns the cell of a field if the mapping empties it, or takes a part of it.
    fn rewritten(&self, field: Field, at: usize) -> Option<Cow<'r, str>> {
        let mapping = self.may_rewrite().then_some(&self.reading.mapping)?;
        let whole = self.row.text(at);
        let part = mapping.parts.get(&field).and_then(|pattern| pattern.part(&whole)).map(|part| &whole[part]);
        if self.is_missing(part.unwrap_or(&whole)) {
            return Some(Cow::Borrowed(""));
        }
        part.map(|part| Cow::Owned(part.to_owned()))
    }

    fn is_missing(&self, text: &str) -> bool {
        self.reading.mapping.missing.iter().any(|sign| sign == text)
    }

    /// Returns what the first rule says that applies to the row, of those that say it, with the number of the rule.
    pub(super) fn by_rule<T>(&self, says: impl Fn(&'r Rule) -> Option<T>) -> Option<(usize, T)> {
        let matches = |(column, pattern): (&String, &Pattern)| {
            let cell = self.binding.of_rules.get(column).map(|at| self.row.text(*at)).unwrap_or_default();
            pattern.matches_whole(if self.is_missing(&cell) { "" } else { &cell })
        };

        (1..).zip(&self.reading.mapping.rules).find_map(|(number, rule)| {
            let said = says(rule)?;
            (rule.when.iter().all(matches) && !rule.unless.iter().any(matches)).then_some((number, said))
        })
    }

    /// Returns the key. One of several columns is written as a list, so that no two sets of cells give the same text.
    pub(super) fn key(&self) -> Cow<'r, str> {
        if self.binding.key_parts.is_empty() {
            return self.text(Field::Key);
        }

        let parts = self.binding.key_parts.iter().map(|at| self.row.text(*at));
        let cells = Vec::from_iter(parts.chain(self.binding.get(Field::Key).map(|_| self.text(Field::Key))));
        if cells.iter().all(|cell| cell.is_empty()) { Cow::Borrowed("") } else { Value::from(cells).to_string().into() }
    }

    pub(super) fn client(&self) -> Cow<'r, str> {
        let name = self.binding.client_names.map(|at| self.row.text(at)).filter(|name| !name.is_empty());
        let name = name.unwrap_or_else(|| self.text(Field::Process));
        match text::natural(&name) {
            Some(_) => name,
            None if clients::is_missing(&name) => Cow::Borrowed(""),

            // A spreadsheet may have added a point to a number.
            None => name
                .strip_suffix(".0")
                .filter(|it| text::natural(it).is_some())
                .map(|it| it.to_owned().into())
                .unwrap_or(name),
        }
    }

    pub(super) fn status(&self, operation: &str) -> Result<Status, ReadError> {
        let mapping = &self.reading.mapping;
        let written = self.text(Field::Type);
        let by_rule = self.by_rule(|rule| rule.outcome).map(|(_, status)| status);
        if let Some(status) = by_rule.or_else(|| mapping.outcome(operation, &written)) {
            return Ok(status);
        }

        match (text::kind(&written), self.binding.get(Field::Type), &*written) {
            (Ok(Kind::Invoke), ..) => Ok(Status::Invoke),
            (Ok(Kind::Ok), ..) => Ok(Status::Ok),
            (Ok(Kind::Fail), ..) => Ok(Status::Fail),
            (Ok(Kind::Info), ..) => Ok(Status::Info),
            (_, _, "unset") if self.row.kind == TableKind::Spans => Ok(Status::Ok),
            (_, _, "error") if self.row.kind == TableKind::Spans => Ok(Status::Info),
            (Err(_), None, _) => Err(match mapping.columns.get(&Field::Type) {
                Some(name) => self.no_column(name),
                None => self.no_column_with_advice("type", WITHOUT_OUTCOMES),
            }),
            (Err(problem), at, _) => {
                Err(self.row.error(at, problem + "; a mapping can name its outcome under [outcomes]"))
            }
        }
    }

    /// Packs what pairs a call with its completion, unless their client does.
    pub(super) fn pack_bond(&self, details: &mut Vec<u8>, client: &str) {
        let is_named = self.reading.mapping.names(Field::Id);
        let has_name = self.binding.client_names.is_some_and(|at| !self.row.text(at).is_empty());
        let id = self.text(Field::Id);

        // A conversion gives further processes to a client that has several calls pending.
        if !id.is_empty() && (is_named || client.is_empty() && !has_name) {
            pack(details, Detail::Bond, &id);
        } else if has_name {
            pack(details, Detail::Process, &self.text(Field::Process));
        }
    }

    /// Returns the field that has the argument or the result.
    pub(super) fn value_field(&self, field: Field) -> Option<Field> {
        [field, Field::Value].into_iter().find(|field| self.binding.get(*field).is_some())
    }

    /// Returns the field that has the answer, unless a column `result` [turns out](super::unnamed_columns) to have it.
    pub(super) fn answer_field(&self) -> Option<Field> {
        self.value_field(if self.binding.unnamed_result.is_some() { Field::Value } else { Field::Result })
    }

    /// Returns the fields that may have the answer.
    pub(super) fn answer_fields(&self) -> impl Iterator<Item = Field> {
        self.answer_field().into_iter().chain(self.binding.unnamed_result.map(|_| Field::Result))
    }

    /// Returns the error for a column that the file lacks.
    pub(super) fn no_column(&self, name: &str) -> ReadError {
        self.no_column_with_advice(name, "")
    }

    fn no_column_with_advice(&self, name: &str, advice: &str) -> ReadError {
        let found: Vec<&str> = self.row.columns.iter().map(String::as_str).collect();
        let line = if self.row.kind == TableKind::Csv { 1 } else { self.row.line };
        ReadError::new(line, None, format!("no column `{name}`{advice}; the columns are: {}", found.join(", ")))
    }
}
