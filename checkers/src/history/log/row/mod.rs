//! The fields of one row, by the mapping of its file.

mod interval;
mod values;

use std::borrow::Cow;

use super::LogReading;
use super::binding::Binding;
use super::mapping::{Field, Status};
use super::table::{TableKind, TableRow};
use crate::history::{Kind, ReadError, clients, text};

/// A row with the meaning of its columns.
pub(super) struct MappedRow<'r> {
    pub(super) row: &'r TableRow<'r>,
    pub(super) binding: &'r Binding,
    pub(super) reading: &'r LogReading,
}

impl<'r> MappedRow<'r> {
    pub(super) fn text(&self, field: Field) -> Cow<'r, str> {
        self.binding.get(field).map_or(Cow::Borrowed(""), |at| self.row.text(at))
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
        if let Some(status) = mapping.outcome(operation, &written) {
            return Ok(status);
        }

        match (text::kind(&written), self.binding.get(Field::Type), &*written) {
            (Ok(Kind::Invoke), ..) => Ok(Status::Invoke),
            (Ok(Kind::Ok), ..) => Ok(Status::Ok),
            (Ok(Kind::Fail), ..) => Ok(Status::Fail),
            (Ok(Kind::Info), ..) => Ok(Status::Info),
            (_, _, "unset") if self.row.kind == TableKind::Spans => Ok(Status::Ok),
            (_, _, "error") if self.row.kind == TableKind::Spans => Ok(Status::Info),
            (Err(_), None, _) => Err(self.no_column(mapping.columns.get(&Field::Type).map_or("type", String::as_str))),
            (Err(problem), at, _) => {
                Err(self.row.error(at, problem + "; a mapping can name its outcome under [outcomes]"))
            }
        }
    }

    /// Returns the id that pairs a call with its completion, unless their client does.
    pub(super) fn bond(&self, client: &str) -> Option<Cow<'r, str>> {
        let is_paired_by_id = self.reading.mapping.columns.contains_key(&Field::Id) || client.is_empty();
        Some(self.text(Field::Id)).filter(|id| is_paired_by_id && !id.is_empty())
    }

    /// Returns the column of the argument or of the result.
    pub(super) fn value_column(&self, field: Field) -> Option<usize> {
        self.binding.get(field).or(self.binding.get(Field::Value))
    }

    /// Returns the error for a column that the file lacks.
    pub(super) fn no_column(&self, name: &str) -> ReadError {
        let found: Vec<&str> = self.row.columns.iter().map(String::as_str).collect();
        let line = if self.row.kind == TableKind::Csv { 1 } else { self.row.line };
        ReadError::new(line, None, format!("no column `{name}`; the columns are: {}", found.join(", ")))
    }
}
