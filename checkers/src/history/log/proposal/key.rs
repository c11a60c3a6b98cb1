//! Finds the unused columns that may name the objects of files that have no keys.
//!
//! The name or the cells of a column have to suggest that. Any column at all would split a history into parts with other verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use std::ops::ControlFlow;

use rustc_hash::{FxBuildHasher, FxHashMap};
use serde_json::Value;

use super::columns;
use crate::history::log::mapping::{Field, Mapping};
use crate::history::log::survey::Survey;
use crate::history::log::table::{self, Extent, LogFile};
use crate::history::{Action, text};

/// So many different values, each found only under a label with which it was written, are no coincidence.
const CONVINCING_VALUES: usize = 16;

/// The operations that have the same cell in a column.
#[derive(Default)]
struct Group {
    written: BTreeSet<String>,
    found: BTreeSet<String>,
}

/// Returns the names of such columns. The survey is that of the first file.
pub(in crate::history::log) fn plausible_keys<'s>(
    survey: &'s Survey,
    files: &[&dyn LogFile],
    mapping: &Mapping,
) -> BTreeSet<&'s str> {
    let lone_id = survey.binding.get(Field::Id).filter(|_| !survey.has_column(Field::After));
    let mut plausible = BTreeSet::new();
    let mut named = Vec::new();

    for at in survey.binding.unused.iter().copied().chain(lone_id) {
        let name = survey.columns[at].as_str();
        if columns::is_of_client_or_body(name) {
            // Replicas that never exchange their writes look just like keys.
            continue;
        }

        if columns::is_named_like(name, Field::Key) {
            named.push(NamedColumn::new(name));
        } else if behaves_like_keys(&groups(survey, mapping, at)) {
            plausible.insert(name);
        }
    }

    if let Some(f) = survey.binding.get(Field::F) {
        files.iter().for_each(|file| read_labels(*file, mapping, &survey.columns[f], &mut named));
    }
    plausible.extend(named.iter().filter(|column| column.is_plausible()).map(|column| column.name));
    plausible
}

/// A column whose name suggests keys, and what its cells have shown so far.
struct NamedColumn<'s> {
    name: &'s str,
    names_objects: bool,
    /// The first operation with each label, both as hashes.
    first_operations: FxHashMap<u64, u64>,
    /// True if operations of two kinds have the same label, unlike the id of a request or the path of an endpoint.
    has_shared_label: bool,
}

impl<'s> NamedColumn<'s> {
    fn new(name: &'s str) -> Self {
        let names_objects = columns::names_objects(name);
        NamedColumn { name, names_objects, first_operations: FxHashMap::default(), has_shared_label: false }
    }

    fn push(&mut self, label: &str, operation: &str) {
        if !label.is_empty() && !operation.is_empty() {
            let [label, operation] = [label, operation].map(|cell| FxBuildHasher.hash_one(cell));
            self.has_shared_label |= *self.first_operations.entry(label).or_insert(operation) != operation;
        }
    }

    fn is_plausible(&self) -> bool {
        self.first_operations.len() > 1 && (self.names_objects || self.has_shared_label)
    }
}

/// Reads a file until all these columns are plausible. A key may come again only in the last row.
fn read_labels(file: &dyn LogFile, mapping: &Mapping, f: &str, named: &mut [NamedColumn<'_>]) {
    if named.iter().all(NamedColumn::is_plausible) {
        return;
    }

    // The check itself has reported any error.
    let _ = table::read(file, mapping, Extent::Whole { keyed: Some(false) }, &mut |row| {
        let cell = |name: &str| row.columns.get_index_of(name).map(|at| row.text(at)).unwrap_or_default();
        let written = cell(f);
        let operation = mapping.operation(&written).map_or(&*written, |(_, name)| name);

        for column in named.iter_mut().filter(|column| !column.is_plausible()) {
            column.push(&cell(column.name), operation);
        }
        Ok(if named.iter().all(NamedColumn::is_plausible) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    });
}

fn behaves_like_keys(groups: &BTreeMap<&str, Group>) -> bool {
    let all_written = BTreeSet::from_iter(groups.values().flat_map(|group| &group.written));
    let own: usize = groups.values().map(|group| group.found.intersection(&group.written).count()).sum();
    let mut strays = groups.values().flat_map(|group| group.found.difference(&group.written));
    let has_strays = strays.any(|value| all_written.contains(value));

    // A label with only one value may be a property of that value, such as its hash.
    let has_changing_value = groups.values().filter(|group| group.found.len() > 1).count() > 1;
    !has_strays && own >= CONVINCING_VALUES && has_changing_value
}

fn groups<'s>(survey: &'s Survey, mapping: &Mapping, at: usize) -> BTreeMap<&'s str, Group> {
    let cells = |fields: [Field; 2]| {
        let column = fields.into_iter().find_map(|field| survey.binding.get(field));
        survey.column(column.unwrap_or(usize::MAX))
    };
    let values = cells([Field::Argument, Field::Value]).zip(cells([Field::Result, Field::Value]));

    let mut groups: BTreeMap<&str, Group> = BTreeMap::new();
    for ((label, written), (argument, answer)) in survey.column(at).zip(cells([Field::F; 2])).zip(values) {
        if label.is_empty() {
            continue;
        }

        let name = mapping.operation(written).map_or(written, |(_, name)| name);
        let group = groups.entry(label).or_default();

        match Action::of(name) {
            Some(Action::Overwrite | Action::Insert) => group.written.extend(shown(&parsed(argument))),
            Some(Action::Swap) => group.written.extend(shown(&parsed(argument)[1])),
            Some(Action::Find | Action::Take) => group.found.extend(shown(&parsed(answer))),
            _ => {}
        }
    }
    groups
}

/// A survey cuts long cells off, which then count as text.
fn parsed(cell: &str) -> Value {
    let mut value = Value::Null;
    text::refill_value(&mut value, cell).map_or_else(|_| cell.into(), |()| value)
}

fn shown(value: &Value) -> Option<String> {
    (!value.is_null()).then(|| value.to_string())
}
