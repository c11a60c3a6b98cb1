//! What is known of all files of a log together, and whether they fit each other.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::binding::place;
use super::bodies::Bodies;
use super::causes::Causes;
use super::mapping::{ANY, Field, IGNORE, Mapping};
use super::resolution::Resolutions;
use super::table::Columns;
use super::times::TimeForms;
use super::{OperationLog, units};

const HALF_A_DAY: i64 = 12 * 3600 * 1_000_000_000;

#[derive(Default)]
pub(super) struct Totals {
    /// For each name of a client, its first number and file.
    pub(super) clients: FxHashMap<String, (u32, usize)>,
    pub(super) causes: Causes,
    pub(super) times: TimeForms,
    pub(super) has_keys: bool,
    /// A file whose operations have keys, and one in which none has.
    pub(super) keyed_file: Option<String>,
    pub(super) keyless_file: Option<String>,
    /// Sentences about single files.
    pub(super) file_notes: Vec<String>,
    /// Those of each file, with its name.
    pub(super) bodies: Vec<(String, Bodies)>,
    /// Those of each file.
    pub(super) resolutions: Vec<Resolutions>,
    pub(super) namesakes: BTreeSet<String>,
    pub(super) conditional_writes: usize,
    pub(super) columns: Columns,
    pub(super) unused_columns: BTreeSet<String>,
    /// The columns that only their name makes those of results, and whether there is a column `value` beside them.
    pub(super) result_columns: BTreeSet<String>,
    pub(super) has_values: bool,
    /// The columns that only their name makes those of expected values, and whether a `cas` cannot do without.
    pub(super) expected_columns: BTreeSet<String>,
    pub(super) needs_expected: bool,
    pub(super) used_operations: BTreeSet<String>,
    pub(super) ignored: BTreeMap<String, usize>,
}

impl Totals {
    pub(super) fn check(&self, log: &OperationLog, mapping: &Mapping) -> Result<(), String> {
        // The spans of a lock have no values. Where others lack theirs, each is counted.
        let optional = mapping.columns.get(&Field::Value).filter(|_| mapping.empty_is_unlogged);
        let missing =
            mapping.field_columns().find(|name| Some(*name) != optional && place(&self.columns, name).is_none());
        if let Some(name) = missing.filter(|_| !self.columns.is_empty()) {
            let found: Vec<&str> = self.columns.iter().map(String::as_str).collect();
            return Err(format!("no row has the member `{name}`; the members are: {}", found.join(", ")));
        }

        if let (Some(keyed), Some(keyless)) = (&self.keyed_file, &self.keyless_file) {
            return Err(format!("the operations of {keyed} have keys, and those of {keyless} have none"));
        }

        let TimeForms { has_dates, has_times_of_day, has_bare_numbers, .. } = self.times;
        if [has_dates, has_times_of_day, has_bare_numbers].into_iter().filter(|has| *has).count() > 1 {
            return Err("the times cannot be compared: some have a date, and others have none or no unit".to_owned());
        }

        let starts = || log.timed_ops().map(|op| op.start);
        if has_times_of_day && starts().max().zip(starts().min()).is_some_and(|(last, first)| last - first > HALF_A_DAY)
        {
            return Err(
                "the times have no date and lie more than 12 hours apart, so midnight may be among them".to_owned()
            );
        }
        units::check(log, self, mapping)
    }

    pub(super) fn notes(&self, mapping: &Mapping, dangling: usize) -> Vec<String> {
        let ignored: Vec<String> = self.ignored.iter().map(|(name, count)| format!("{count} {name}")).collect();
        let unused = mapping.operations.keys().filter(|name| {
            *name != ANY && mapping.operations[*name] != IGNORE && !self.used_operations.contains(*name)
        });
        let unused: Vec<&str> = unused.map(String::as_str).collect();

        let absent: BTreeSet<&str> =
            mapping.rule_columns().map(String::as_str).filter(|name| place(&self.columns, name).is_none()).collect();
        let absent = Vec::from_iter(absent).join(", ");
        let namesakes = Vec::from_iter(self.namesakes.iter().cloned()).join(", ");
        let conditional = self.conditional_writes;

        let notes = [
            (!absent.is_empty())
                .then(|| format!("warning: rules of the mapping name members that no row has: {absent}")),
            (!namesakes.is_empty()).then(|| {
                format!(
                    "columns that count by their own names: {namesakes}; `only-named-columns = true` leaves them out"
                )
            }),
            (conditional > 0).then(|| format!("writes that expect a value, and were taken for `cas`: {conditional}")),
            (!ignored.is_empty()).then(|| format!("left out by the mapping: {}", ignored.join(", "))),
            (!unused.is_empty()).then(|| format!("operations of the mapping that no row has: {}", unused.join(", "))),
            (dangling > 0).then(|| format!("causes that are in none of the files, and were left out: {dangling}")),
        ];
        notes.into_iter().flatten().chain(self.file_notes.iter().cloned()).collect()
    }
}
