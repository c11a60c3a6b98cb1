//! Finds the column of each field.
//!
//! A mapping file is refused if it names a column that a file lacks, or a JSON member that no record has. With `--map`,
//! a missing column only gets a warning.
//!
//! If a mapping names `f` and a time, and translates operations or outcomes, these columns do not count by their names:
//! a third time, `value` beside `argument` and `result`, and `version` unless the model needs it.

use rustc_hash::FxHashMap;

use super::mapping::{Field, Mapping, TimeUnit};
use super::table::{Columns, TableKind};
use super::times::unit_of_column;
use super::widening;
use crate::{USED_EXTRAS, clients};

/// The columns of Grudge's exports that only describe the run.
const DESCRIPTIONS: [&str; 1] = ["faults"];

/// The places of the fields among some columns.
#[derive(Clone, Debug, Default)]
pub(super) struct Binding {
    places: [Option<usize>; Field::ALL.len()],
    /// The units that the mapping or the names of the columns give.
    units: [Option<TimeUnit>; Field::ALL.len()],
    /// The column `result`, if it [may not have the answers](super::unnamed_columns).
    pub(super) unnamed_result: Option<usize>,
    /// The further columns of the key.
    pub(super) key_parts: Vec<usize>,
    /// The column with the names of clients that were numbered in a conversion.
    pub(super) client_names: Option<usize>,
    /// The columns that tell how a conversion has widened an operation.
    pub(super) widening: [Option<usize>; widening::FIELDS.len()],
    /// The columns that the rules of the mapping name.
    pub(super) of_rules: FxHashMap<String, usize>,
    /// The columns that have the name of a field, and that the mapping keeps from standing for it.
    pub(super) switched_off: Vec<usize>,
    /// The columns that no field has, and that checkers read by their names.
    pub(super) extras: Vec<usize>,
    /// The columns that no event needs, in increasing order.
    pub(super) unused: Vec<usize>,
    /// The number of the columns.
    pub(super) width: usize,
}

impl Binding {
    pub(super) fn new(columns: &Columns, mapping: &Mapping, kind: TableKind) -> Binding {
        let mut binding = Binding::default();
        for (field, name) in &mapping.columns {
            binding.places[*field as usize] = place(columns, name).filter(|_| !name.is_empty());
        }
        binding.key_parts = mapping.key_parts.iter().filter_map(|name| place(columns, name)).collect();
        binding.of_rules =
            mapping.rule_columns().filter_map(|name| Some((name.clone(), place(columns, name)?))).collect();

        // A column that the mapping names does not stand for the field of its own name, too.
        let taken = binding.places;
        let free = |name: &&str| place(columns, name).filter(|at| !taken.contains(&Some(*at)));
        for field in Field::ALL {
            let own_name = field.to_string();
            let mut names = [own_name.as_str()].into_iter().chain(other_names(field, kind).iter().copied());
            let namesake = names.find_map(|name| free(&name));

            if counts_by_name(field, mapping) {
                binding.places[field as usize] = namesake;
            } else {
                binding.switched_off.extend(namesake);
            }
        }

        // If another column is mapped to `value`, the one of that name is left with the arguments.
        if binding.get(Field::Argument).is_none()
            && mapping.names(Field::Value)
            && counts_by_name(Field::Argument, mapping)
        {
            binding.places[Field::Argument as usize] = free(&"value");
        }
        if binding.get(Field::Id).is_none() && !mapping.columns.contains_key(&Field::After) {
            binding.places[Field::After as usize] = None;
        }

        // A record need not have all members, so `value` may still come.
        let are_records = matches!(kind, TableKind::Json | TableKind::Spans | TableKind::Events);
        let is_named = [Field::Argument, Field::Result].iter().any(|field| mapping.columns.contains_key(field));
        if !is_named && (are_records || binding.get(Field::Value).is_some()) {
            binding.unnamed_result = binding.get(Field::Result);
        }

        for field in [Field::Start, Field::End, Field::Time, Field::Duration] {
            let stated = if field == Field::Duration { mapping.duration_unit } else { mapping.time_unit };
            binding.units[field as usize] = stated.or_else(|| unit_of_column(&columns[binding.get(field)?]));
        }

        let by_name = |name| columns.get_index_of(name).filter(|_| !mapping.only_named_columns);
        binding.widening = widening::FIELDS.map(by_name);
        binding.client_names = by_name(clients::NAME);
        binding.add_others(columns, mapping);
        binding
    }

    /// Returns true if a column has been added that may have a meaning, so that all have to be bound again.
    pub(super) fn is_outdated(&self, columns: &Columns, mapping: &Mapping, kind: TableKind) -> bool {
        let may_count = |column: &str| {
            let is = |name: &str| is_same(column, name);
            let is_field = |field: &Field| is(&field.to_string()) || other_names(*field, kind).iter().copied().any(is);
            let mut named = mapping.field_columns().chain(mapping.rule_columns());
            Field::ALL.iter().any(is_field)
                || named.any(|name| name == column || is(name))
                || column == clients::NAME
                || widening::FIELDS.contains(&column)
        };
        self.width == 0 || (self.width..columns.len()).any(|at| may_count(&columns[at]))
    }

    /// Takes the columns that have been added, as far as no field has them.
    pub(super) fn add_others(&mut self, columns: &Columns, mapping: &Mapping) {
        for at in std::mem::replace(&mut self.width, columns.len())..columns.len() {
            let name = columns[at].as_str();
            let is_extra = USED_EXTRAS.contains(&name) && !self.switched_off.contains(&at);

            if self.has_meaning(at) || name.trim().is_empty() || DESCRIPTIONS.contains(&name) {
                continue;
            } else if is_extra && !mapping.only_named_columns {
                self.extras.push(at);
            } else {
                self.switched_off.extend(is_extra.then_some(at));
                self.unused.push(at);
            }
        }
    }

    pub(super) fn get(&self, field: Field) -> Option<usize> {
        self.places[field as usize]
    }

    pub(super) fn unit(&self, field: Field) -> Option<TimeUnit> {
        self.units[field as usize]
    }

    /// Returns true if the column at this place has an effect.
    pub(super) fn uses(&self, at: usize) -> bool {
        self.has_meaning(at) || self.of_rules.values().any(|place| *place == at)
    }

    fn has_meaning(&self, at: usize) -> bool {
        self.places.contains(&Some(at))
            || self.key_parts.contains(&at)
            || self.extras.contains(&at)
            || self.client_names == Some(at)
            || self.widening.contains(&Some(at))
    }
}

/// Returns true if a field has the column of its own name.
fn counts_by_name(field: Field, mapping: &Mapping) -> bool {
    let times = [Field::Start, Field::End, Field::Duration];
    match field {
        _ if mapping.only_named_columns || mapping.columns.contains_key(&field) => false,
        _ if !mapping.is_of_foreign_log() => true,

        // In the log of a service it is mostly the version of a program or of an API.
        Field::Version => false,
        Field::Value => !(mapping.names(Field::Argument) && mapping.names(Field::Result)),
        Field::Start | Field::End | Field::Duration | Field::Time => {
            times.iter().filter(|it| mapping.names(**it)).count() < 2
        }
        _ => true,
    }
}

/// Finds a column by its name, in any case.
pub(super) fn place(columns: &Columns, name: &str) -> Option<usize> {
    columns.get_index_of(name).or_else(|| columns.iter().position(|column| is_same(column, name)))
}

fn is_same(column: &str, name: &str) -> bool {
    column.trim().trim_start_matches(':').eq_ignore_ascii_case(name.trim())
}

/// Returns the names that a field has with a unit, in Grudge's exports, and in spans.
fn other_names(field: Field, kind: TableKind) -> &'static [&'static str] {
    match (field, kind) {
        (Field::Start, _) => &["start_ns", "start_us", "start_ms", "start_s", "startTimeUnixNano"],
        (Field::End, _) => &["end_ns", "end_us", "end_ms", "end_s", "endTimeUnixNano"],
        (Field::Type, TableKind::Spans) => &["outcome", "status"],
        (Field::Type, _) => &["outcome"],
        (Field::F, TableKind::Spans) => &["name"],
        (Field::Id, TableKind::Spans) => &["spanId"],
        _ => &[],
    }
}
