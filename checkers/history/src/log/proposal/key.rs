//! Finds the unused columns that may name the objects of a file.
//!
//! Any column at all would split a history into parts with other verdicts. So its name has to suggest keys, or its cells
//! have to be used as keys are.

use std::borrow::Cow;
use std::hash::BuildHasher;
use std::ops::ControlFlow;

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::columns;
use crate::assumed::{Assumed, Choice};
use crate::log::mapping::{Field, Mapping};
use crate::log::survey::{self, Survey};
use crate::log::table::{self, Extent, LogFile, TableRow};
use crate::shared_sort::SharedSort;
use crate::{Action, Effect};

/// If clients come back to labels so often, a column hardly makes a history valid by chance.
const MIN_RETURNS: usize = 16;
/// The number of rows in which they have to do that.
const MAX_ROWS: usize = 10_000;
/// The most columns of which all combinations are tried. Each costs a check.
const MAX_COMBINED: usize = 4;

/// The question which columns of some files name their objects, where the user has not answered it.
pub struct KeyQuestion<'a> {
    files: &'a [&'a dyn LogFile],
    mapping: &'a Mapping,
    /// That of the first file.
    survey: Survey,
}

impl<'a> KeyQuestion<'a> {
    /// Returns none if the mapping settles it.
    pub fn of(files: &'a [&'a dyn LogFile], mapping: &'a Mapping) -> Option<KeyQuestion<'a>> {
        let names_keys = mapping.columns.contains_key(&Field::Key) || !mapping.key_parts.is_empty();
        if names_keys || mapping.only_named_columns || mapping.is_of_foreign_log() {
            return None;
        }
        Some(KeyQuestion { files, mapping, survey: Survey::of(*files.first()?, mapping) })
    }

    /// Returns the choice that confirms the keys as they were read.
    pub fn taken(&self) -> Choice {
        let of_column = |name: &str| Choice::Column(name.to_owned(), Field::Key);
        self.column_of(Field::Key).map_or(Choice::Without(Field::Key), of_column)
    }

    /// Says that all operations were taken for those of one object, if the name of an unused column suggests keys.
    pub fn by_names(&self) -> Option<Assumed> {
        let names = self.candidates().filter(|name| columns::is_named_like(name, Field::Key));
        let mut open = Vec::from_iter(names.map(NamedColumn::new));
        if open.is_empty() || self.survey.has_column(Field::Key) {
            return None;
        }

        // A key may come again only in the last row.
        self.read(&mut |row| {
            let operation = row.operation();
            for column in open.iter_mut().filter(|column| !column.is_plausible()) {
                column.push(&row.cell(column.name), &operation);
            }
            open.iter().any(|column| !column.is_plausible())
        });

        let plausible = Vec::from_iter(open.iter().filter(|column| column.is_plausible()).map(|column| column.name));
        let statement = format!("all operations are on one object, whatever their `{}` is", plausible.join("` or `"));
        (!plausible.is_empty()).then(|| Assumed::in_doubt(&statement, self.taken(), self.choices(&plausible)))
    }

    /// Returns the readings with the columns of any name that clients use as they use keys. Only the calls count
    /// that are `is_evidence`.
    pub fn by_cells(&self, is_evidence: impl Fn(Effect) -> bool) -> Vec<Choice> {
        let mut open = Vec::from_iter(self.candidates().map(RevisitedColumn::new));
        if open.is_empty() {
            return Vec::new();
        }

        let has_calls = self.survey.has_calls();
        let mut rows = 0;

        self.read(&mut |row| {
            let operation = row.operation();
            let is_call = !has_calls || survey::is_call(&row.field(Field::Type));

            if is_call && Action::of(&operation).is_some_and(|action| is_evidence(action.effect())) {
                let client = row.field(Field::Process);
                open.iter_mut().for_each(|column| column.push(&row.cell(column.name), &operation, &client));
            }

            rows += 1;
            rows < MAX_ROWS
        });

        let revisited = open.iter().filter(|column| column.returns >= MIN_RETURNS);
        self.choices(&Vec::from_iter(revisited.map(|column| column.name)))
    }

    /// Returns a reading for each of these columns, and those in which several name the objects together.
    fn choices(&self, names: &[&str]) -> Vec<Choice> {
        let alone = |name: &&str| match self.survey.has_column(Field::Key) {
            true => Choice::KeyParts(vec![(*name).to_owned()]),
            false => Choice::Column((*name).to_owned(), Field::Key),
        };

        // Each bit of a number stands for a column.
        let first = &names[..names.len().min(MAX_COMBINED)];
        let mut sets = Vec::from_iter((0..1_u32 << first.len()).filter(|set| set.count_ones() > 1));
        sets.shared_sort_by_key(|set| set.count_ones());

        let together = |set: u32| {
            let members = first.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1);
            Choice::KeyParts(members.map(|(_, name)| (*name).to_owned()).collect())
        };
        names.iter().map(alone).chain(sets.into_iter().map(together)).collect()
    }

    /// Returns the names of the unused columns. Those that tell who has made a call are left out, since replicas that
    /// never exchange their writes look just like keys.
    fn candidates(&self) -> impl Iterator<Item = &str> {
        let Survey { binding, columns: names, .. } = &self.survey;
        let lone_id = binding.get(Field::Id).filter(|_| !self.survey.has_column(Field::After));

        let unused = binding.unused.iter().copied().chain(lone_id).map(|at| names[at].as_str());
        unused.filter(|name| !columns::is_of_client_or_body(name))
    }

    fn column_of(&self, field: Field) -> Option<&str> {
        self.survey.binding.get(field).map(|at| self.survey.columns[at].as_str())
    }

    /// Passes the rows of all files to `each`, for as long as that returns true.
    fn read(&self, each: &mut dyn FnMut(&Row<'_>) -> bool) {
        let mut wants_more = true;
        for file in self.files {
            // The check itself has reported any error.
            let _ = table::read(*file, self.mapping, Extent::Whole { keyed: Some(false) }, &mut |cells| {
                wants_more = each(&Row { cells, question: self });
                Ok(if wants_more { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
            });

            if !wants_more {
                return;
            }
        }
    }
}

/// A row of any of the files, whose columns are found by the names that they have in the first.
struct Row<'r> {
    cells: &'r TableRow<'r>,
    question: &'r KeyQuestion<'r>,
}

impl<'r> Row<'r> {
    fn cell(&self, column: &str) -> Cow<'r, str> {
        self.cells.columns.get_index_of(column).map(|at| self.cells.text(at)).unwrap_or_default()
    }

    fn field(&self, field: Field) -> Cow<'r, str> {
        self.question.column_of(field).map(|column| self.cell(column)).unwrap_or_default()
    }

    /// Returns the name that the mapping gives to its operation.
    fn operation(&self) -> Cow<'r, str> {
        let written = self.field(Field::F);
        self.question.mapping.operation(&written).map_or(written, |(_, name)| name.into())
    }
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
            let [label, operation] = [label, operation].map(hash);
            self.has_shared_label |= *self.first_operations.entry(label).or_insert(operation) != operation;
        }
    }

    fn is_plausible(&self) -> bool {
        self.first_operations.len() > 1 && (self.names_objects || self.has_shared_label)
    }
}

/// A column of any name, and how often a client has come back to a label to repeat an operation.
///
/// That never happens with a property of a client, such as its region, with one of a value, such as its revision, or with
/// one of a period, such as the term of a leader. Each of those can make a wrong history look right.
struct RevisitedColumn<'s> {
    name: &'s str,
    /// The label of the last call of each client, both as hashes.
    last_labels: FxHashMap<u64, u64>,
    /// The hashes of the label, the operation and the client of each call.
    calls: FxHashSet<[u64; 3]>,
    returns: usize,
}

impl<'s> RevisitedColumn<'s> {
    fn new(name: &'s str) -> Self {
        RevisitedColumn { name, last_labels: FxHashMap::default(), calls: FxHashSet::default(), returns: 0 }
    }

    /// Takes the next call.
    fn push(&mut self, label: &str, operation: &str, client: &str) {
        if label.is_empty() {
            return;
        }

        let [label, operation, client] = [label, operation, client].map(hash);
        let has_changed = self.last_labels.insert(client, label).is_some_and(|last| last != label);
        let is_repeated = !self.calls.insert([label, operation, client]);
        self.returns += usize::from(has_changed && is_repeated);
    }
}

fn hash(cell: &str) -> u64 {
    FxBuildHasher.hash_one(cell)
}
