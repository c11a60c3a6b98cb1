//! What has been read of one file.

use std::collections::{BTreeMap, BTreeSet};

use super::binding::place;
use super::bodies::Bodies;
use super::causes::Causes;
use super::lines::StrayLines;
use super::mapping::{Field, IGNORE, Resolution};
use super::resolution::{Resolutions, Timing};
use super::row::MappedRow;
use super::store::{LoggedOp, Names, Part, Store};
use super::table::{Columns, TableKind};
use super::times::TimeForms;
use super::unlogged::Unlogged;
use crate::time_jump::TimeWatch;
use crate::{Event, Kind, ReadError, rules};

/// The most names of ignored rows that are counted one by one.
const MAX_IGNORED_NAMES: usize = 8;

/// What was read of one file.
#[derive(Clone, Debug, Default)]
pub(super) struct FileContents {
    pub(super) kind: TableKind,
    pub(super) store: Store,
    pub(super) clients: Names,
    pub(super) causes: Causes,
    pub(super) nemesis: Vec<Event>,
    /// The fields of the first row that are about the whole history.
    pub(super) declarations: Vec<(String, String)>,
    pub(super) times: TimeForms,
    pub(super) resolutions: Resolutions,
    /// Watches the written times of events that are ordered by their rows. The index of an event is its line.
    pub(super) time_watch: TimeWatch,
    pub(super) bodies: Bodies,
    pub(super) unlogged: Unlogged,
    pub(super) strays: StrayLines,
    pub(super) columns: Columns,
    /// The columns of a foreign log that count by their own names.
    pub(super) namesakes: BTreeSet<String>,
    pub(super) has_keys: bool,
    /// True if the rows are events, and their times were adjusted to their order.
    pub(super) is_in_order_of_rows: bool,
    pub(super) unused_columns: BTreeSet<String>,
    pub(super) has_values: bool,
    /// The column `result`, if it [may not have the answers](super::unnamed_columns).
    pub(super) result_column: Option<String>,
    /// The column `expected`, unless the mapping names it.
    pub(super) expected_column: Option<String>,
    /// True if a `cas` has its old value only there.
    pub(super) needs_expected: bool,
    /// The number of rows that the mapping leaves out, by the names of their operations or by its rules.
    pub(super) ignored: BTreeMap<String, usize>,
    /// The keys of the mapping's operations that a row has had.
    pub(super) used_operations: BTreeSet<String>,
    /// The number of writes that were taken for a `cas`, since they expect a value.
    pub(super) conditional_writes: usize,
}

impl FileContents {
    pub(super) fn note_columns(&mut self, mapped: &MappedRow<'_>, is_first: bool) -> Result<(), ReadError> {
        let MappedRow { row, binding, reading } = *mapped;

        // Records need not have all members, so theirs are known only at the end.
        let mut named = reading.mapping.field_columns().chain(reading.mapping.rule_columns());
        let missing = named.find(|name| place(row.columns, name).is_none());
        if let Some(name) = missing.filter(|_| row.kind == TableKind::Csv) {
            return Err(mapped.no_column(name));
        }

        self.kind = row.kind;
        let has_key_column = binding.get(Field::Key).is_some() || !binding.key_parts.is_empty();
        self.has_keys |= has_key_column || row.kind == TableKind::Events;

        self.has_values |= binding.get(Field::Value).is_some();
        self.result_column = binding.unnamed_result.map(|at| row.columns[at].clone());

        let is_named = reading.mapping.columns.contains_key(&Field::Expected);
        self.expected_column = binding.get(Field::Expected).filter(|_| !is_named).map(|at| row.columns[at].clone());

        let extras = binding.extras.iter().map(|at| (row.columns[*at].clone(), row.text(*at).into_owned()));
        self.declarations
            .extend(extras.filter(|(name, text)| is_first && rules::is_declaration(name) && !text.is_empty()));

        // The tick is found anew for all files together.
        for (_, tick) in self.declarations.extract_if(.., |(name, _)| name == rules::RESOLUTION) {
            self.resolutions.declared = Resolution::try_from(format!("{tick}ns")).ok().map(|tick| tick.0);
        }
        Ok(())
    }

    /// Returns true if it was converted from a log, and the times of its events count.
    pub(super) fn is_timed(&self) -> bool {
        rules::are_among(rules::INTERVALS, &self.declarations)
    }

    pub(super) fn has_unlogged_writes(&self) -> bool {
        self.unlogged.writes > 0 || rules::are_among(rules::UNLOGGED_WRITES, &self.declarations)
    }

    /// Returns the name that the mapping gives to the operation of a row.
    pub(super) fn operation<'n>(&mut self, mapped: &MappedRow<'n>, written: &'n str) -> Result<&'n str, ReadError> {
        let mapping = &mapped.reading.mapping;
        let entry = mapping.operation(written);
        if let Some((key, _)) = entry.filter(|(key, _)| !self.used_operations.contains(*key)) {
            self.used_operations.insert(key.clone());
        }

        let by_rule = mapped.by_rule(|rule| rule.operation.as_deref());
        let is_conditional = || {
            mapping.names(Field::Expected) && !mapping.has_operation("cas") && !mapped.is_blank(Some(Field::Expected))
        };

        match (by_rule, entry.map(|(_, name)| name.as_str())) {
            (Some((number, IGNORE)), _) => Ok(self.ignore(format!("by rule {number}"))),
            (None, Some(IGNORE)) if written.is_empty() => Ok(self.ignore("without an operation".to_owned())),
            (None, Some(IGNORE)) => Ok(self.ignore(format!("`{written}`"))),
            (None, None) if written == IGNORE => Ok(self.ignore(format!("`{written}`"))),
            (None, Some("write")) if is_conditional() => {
                self.conditional_writes += 1;
                Ok("cas")
            }
            (Some((_, name)), _) | (None, Some(name)) => Ok(name),
            (None, None) if mapped.binding.get(Field::F).is_some() => Ok(written),
            (None, None) => Err(mapped.no_column(mapping.columns.get(&Field::F).map_or("f", String::as_str))),
        }
    }

    /// Counts a row that is left out, and returns the name of such rows.
    fn ignore(&mut self, label: String) -> &'static str {
        let is_counted = self.ignored.len() < MAX_IGNORED_NAMES || self.ignored.contains_key(&label);
        *self.ignored.entry(if is_counted { label } else { "`…`".to_owned() }).or_default() += 1;
        IGNORE
    }

    /// Returns the operation of a row as it is called, with an unknown outcome.
    pub(super) fn call(&mut self, mapped: &MappedRow<'_>, name: &str, client: &str, start: i64) -> LoggedOp {
        LoggedOp {
            start,
            end: start,
            details_end: 0,
            client: self.clients.number(client),
            clock: self.store.clocks.number(&mapped.text(Field::Clock)),
            f: self.store.names.number(name),
            key: self.store.keys.number(&mapped.key()),
            line: u32::try_from(mapped.row.line).unwrap_or(u32::MAX),
            outcome: Kind::Info,
            part: Part::Whole,
            timing: Timing::Unmeasured,
            widening: self.store.widenings.id(mapped.widening()),
        }
    }

    /// Records the causes of a row, and returns its number among the rows that have an id or causes.
    pub(super) fn add_causes(&mut self, mapped: &MappedRow<'_>) -> Option<u32> {
        // A later record may be the first with causes, while a table shows at once that it has none.
        if mapped.row.kind == TableKind::Csv && mapped.binding.get(Field::After).is_none() {
            return None;
        }

        let id = mapped.text(Field::Id);
        let after = mapped.text(Field::After);
        (!id.is_empty() || !after.is_empty()).then(|| self.causes.add(&id, &after))
    }

    pub(super) fn add(&mut self, op: LoggedOp, details: &[u8], id: Option<u32>) {
        let number = self.store.push(op, details);
        self.causes.assign(id, number);
    }
}
