//! Looks at some rows of a file, without reading it as a history.

use std::ops::ControlFlow;

use super::binding::{Binding, place};
use super::mapping::{Field, Mapping};
use super::table::{self, Columns, Extent, LogFile, TableKind};
use super::{LogReading, proposal};
use crate::schema::COLUMNS;
use crate::{Kind, rules, text};

/// The number of rows that are looked at.
const SAMPLE_ROWS: usize = 200;

/// The beginning of a file.
#[derive(Debug, Default)]
pub struct Survey {
    pub(super) kind: TableKind,
    pub(super) columns: Columns,
    pub(super) binding: Binding,
    /// The cells of the first rows. Earlier rows may lack the last columns.
    rows: Vec<Vec<String>>,
}

impl Survey {
    /// Reads the first rows of a file, as far as they can be read.
    #[must_use]
    pub fn of(file: &dyn LogFile, mapping: &Mapping) -> Survey {
        let mut survey = Survey::default();

        // Errors are reported when the file is read as a whole.
        let _ = table::read(file, mapping, Extent::Beginning, &mut |row| {
            survey.kind = row.kind;
            if survey.columns.len() < row.columns.len() {
                survey.columns.clone_from(row.columns);
            }

            survey.rows.push((0..row.columns.len()).map(|at| row.text(at).chars().take(100).collect()).collect());
            Ok(if survey.rows.len() < SAMPLE_ROWS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        });

        survey.binding = Binding::new(&survey.columns, mapping, survey.kind);
        survey
    }

    /// Returns true if the file has to be read as a log, because its rows are not events in the order of time.
    #[must_use]
    pub fn is_log(&self) -> bool {
        let has = |field| self.binding.get(field).is_some();
        let has_calls = self.cells(self.binding.get(Field::Type)).any(is_call);
        let is_timed =
            self.cells(self.columns.get_index_of(rules::NAME)).next().is_some_and(|all| all.contains(rules::INTERVALS));

        // Only a log can have its answers in a column of their own.
        let has_results = self.cells(self.binding.get(Field::Result)).any(|cell| !cell.is_empty());

        is_timed
            || has_results
            || matches!(self.kind, TableKind::Decoded | TableKind::Spans)
            || !has_calls && (has(Field::Start) || has(Field::Duration))
    }

    /// Returns a mapping in TOML that may fit the file; none if its rows give no hint.
    #[must_use]
    pub fn proposal(&self, mapping: &Mapping) -> Option<String> {
        proposal::propose(self, mapping)
    }

    /// Returns a proposal with its one time taken for the end, if the rows have not shown that to be the start.
    #[doc(hidden)]
    #[must_use]
    pub fn with_time_as_end(proposal: &str) -> Option<String> {
        proposal::with_time_as_end(proposal)
    }

    /// Returns true if it has the column that a mapping names for a field.
    #[must_use]
    pub fn has_column(&self, field: Field) -> bool {
        self.binding.get(field).is_some()
    }

    /// Returns true if any column says that a row is a call.
    pub(super) fn has_calls(&self) -> bool {
        self.rows.iter().flatten().any(|cell| is_call(cell))
    }

    /// Returns a cell for each row.
    pub(super) fn column(&self, at: usize) -> impl Iterator<Item = &str> {
        self.rows.iter().map(move |row| row.get(at).map_or("", String::as_str))
    }

    pub(super) fn cells(&self, column: Option<usize>) -> impl Iterator<Item = &str> + Clone {
        self.rows.iter().filter_map(move |row| row.get(column?)).map(String::as_str)
    }
}

pub(super) fn is_call(cell: &str) -> bool {
    text::kind(cell) == Ok(Kind::Invoke)
}

/// Returns true if a file has rows, and none of them has the column that the mapping names for a field.
#[must_use]
pub fn lacks_column(file: &dyn LogFile, mapping: &Mapping, field: Field) -> bool {
    let Some(name) = mapping.columns.get(&field) else { return false };
    let mut is_lacking = false;
    let mut width = 0;

    let read = table::read(file, mapping, Extent::Whole { keyed: Some(false) }, &mut |row| {
        // An event has all fields of the schema, and its row only those that are set.
        let is_implied = row.kind == TableKind::Events && COLUMNS.contains(&name.as_str());
        if std::mem::replace(&mut width, row.columns.len()) < row.columns.len() {
            is_lacking = !is_implied && place(row.columns, name).is_none();
        }

        let may_come_later = is_lacking && row.kind != TableKind::Csv;
        Ok(if may_come_later { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    });
    read.is_ok() && is_lacking
}

/// A row as its file has it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WrittenRow {
    /// Its line, or its number in a format without lines.
    pub line: u64,
    /// What that number counts: `line`, `row`, `span` or `event`.
    pub unit: &'static str,
    /// The names of the columns that have a meaning, each with its cell.
    pub cells: Vec<(String, String)>,
}

/// Returns the rows of a file for which `is_wanted` holds, given their position from 0 and their line, up to `count`.
#[must_use]
pub fn written_rows(
    file: &dyn LogFile,
    reading: &LogReading,
    count: usize,
    is_wanted: &dyn Fn(usize, u64) -> bool,
) -> Vec<WrittenRow> {
    let mut rows = Vec::new();
    let mut position = 0;

    // A file that has changed since it was checked has fewer such rows.
    let _ = table::read(file, &reading.mapping, Extent::Whole { keyed: reading.keyed }, &mut |row| {
        if is_wanted(position, row.line) {
            let binding = Binding::new(row.columns, &reading.mapping, row.kind);
            let used = row.columns.iter().enumerate().filter(|(at, _)| binding.uses(*at));
            let cells = used.map(|(at, name)| (name.clone(), row.text(at).into_owned())).collect();
            rows.push(WrittenRow { line: row.line, unit: row.kind.unit(), cells });
        }

        position += 1;
        Ok(if rows.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    });
    rows
}
