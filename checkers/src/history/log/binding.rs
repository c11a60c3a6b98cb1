//! Finds the column of each field.

use super::mapping::{Field, Mapping, TimeUnit};
use super::table::{Columns, TableKind};
use super::times::unit_of_column;
use crate::history::{USED_EXTRAS, clients};

/// The columns of Grudge's exports that only describe the run.
const DESCRIPTIONS: [&str; 1] = ["faults"];

/// The places of the fields among some columns.
#[derive(Clone, Debug, Default)]
pub(super) struct Binding {
    places: [Option<usize>; Field::ALL.len()],
    /// The units that the mapping or the names of the columns give.
    units: [Option<TimeUnit>; Field::ALL.len()],
    /// The column with the names of clients that were numbered in a conversion.
    pub(super) client_names: Option<usize>,
    /// The columns that no field has, and that checkers read by their names.
    pub(super) extras: Vec<usize>,
    /// The columns without an effect.
    pub(super) unused: Vec<usize>,
    /// The number of the columns.
    pub(super) width: usize,
}

impl Binding {
    pub(super) fn new(columns: &Columns, mapping: &Mapping, kind: TableKind) -> Binding {
        let mut binding = Binding { width: columns.len(), ..Binding::default() };
        for (field, name) in &mapping.columns {
            binding.places[*field as usize] = place(columns, name);
        }

        // A column that the mapping names does not stand for the field of its own name, too.
        let taken = binding.places;
        let free = |name: &&str| place(columns, name).filter(|at| !taken.contains(&Some(*at)));
        for field in Field::ALL.into_iter().filter(|field| !mapping.columns.contains_key(field)) {
            let own_name = field.to_string();
            let mut names = [own_name.as_str()].into_iter().chain(other_names(field, kind).iter().copied());
            binding.places[field as usize] = names.find_map(|name| free(&name));
        }

        // If another column is mapped to `value`, the one of that name is left with the arguments.
        if binding.get(Field::Argument).is_none() && mapping.columns.contains_key(&Field::Value) {
            binding.places[Field::Argument as usize] = free(&"value");
        }
        if binding.get(Field::Id).is_none() && !mapping.columns.contains_key(&Field::After) {
            binding.places[Field::After as usize] = None;
        }

        for field in [Field::Start, Field::End, Field::Time, Field::Duration] {
            let stated = if field == Field::Duration { mapping.duration_unit } else { mapping.time_unit };
            binding.units[field as usize] = stated.or_else(|| unit_of_column(&columns[binding.get(field)?]));
        }

        binding.client_names = columns.get_index_of(clients::NAME);
        let others =
            (0..columns.len()).filter(|at| !binding.places.contains(&Some(*at)) && Some(*at) != binding.client_names);
        let others =
            others.filter(|at| !columns[*at].trim().is_empty() && !DESCRIPTIONS.contains(&columns[*at].as_str()));
        (binding.extras, binding.unused) = others.partition(|at| USED_EXTRAS.contains(&columns[*at].as_str()));
        binding
    }

    /// Takes the column of a field for one without an effect.
    pub(super) fn ignore(&mut self, field: Field) {
        self.unused.extend(self.places[field as usize].take());
    }

    pub(super) fn get(&self, field: Field) -> Option<usize> {
        self.places[field as usize]
    }

    pub(super) fn unit(&self, field: Field) -> Option<TimeUnit> {
        self.units[field as usize]
    }

    /// Returns true if a field has the column at this place.
    pub(super) fn uses(&self, at: usize) -> bool {
        self.places.contains(&Some(at)) || self.extras.contains(&at) || self.client_names == Some(at)
    }
}

/// Finds a column by its name, in any case.
pub(super) fn place(columns: &Columns, name: &str) -> Option<usize> {
    let is_same = |column: &String| column.trim().trim_start_matches(':').eq_ignore_ascii_case(name.trim());
    columns.get_index_of(name).or_else(|| columns.iter().position(is_same))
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
