//! Finds an unused column that may name the objects of a file that has no keys.
//!
//! Its name or its cells have to suggest that. Any column at all would split a history into parts with other verdicts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::columns;
use crate::history::log::mapping::{Field, Mapping};
use crate::history::log::survey::Survey;
use crate::history::{Action, text};

/// So many different values, each found only under a label with which it was written, are no coincidence.
const CONVINCING_VALUES: usize = 16;

/// The operations that have the same cell in a column.
#[derive(Default)]
struct Group {
    operations: BTreeSet<String>,
    written: BTreeSet<String>,
    found: BTreeSet<String>,
}

/// Returns the place of such a column.
pub(in crate::history::log) fn likely_key(survey: &Survey, mapping: &Mapping) -> Option<usize> {
    let lone_id = survey.binding.get(Field::Id).filter(|_| !survey.has_column(Field::After));
    let mut candidates = Vec::from_iter(survey.binding.unused.iter().copied().chain(lone_id));

    // The order of the columns must not decide.
    candidates.sort_by_key(|at| (!columns::is_named_like(&survey.columns[*at], Field::Key), &survey.columns[*at]));
    candidates.into_iter().find(|at| may_be_key(&survey.columns[*at], &groups(survey, mapping, *at)))
}

fn may_be_key(name: &str, groups: &BTreeMap<&str, Group>) -> bool {
    if groups.len() < 2 || groups.values().all(|group| group.operations.len() < 2) {
        return false;
    }

    let all_written = BTreeSet::from_iter(groups.values().flat_map(|group| &group.written));
    let own: usize = groups.values().map(|group| group.found.intersection(&group.written).count()).sum();
    let strays = groups.values().flat_map(|group| group.found.difference(&group.written));
    let strays = strays.filter(|value| all_written.contains(value)).count();

    if columns::is_named_like(name, Field::Key) {
        return strays <= own;
    }

    // A label with only one value may be a property of that value, such as its hash. And replicas that never exchange
    // their writes look just like keys.
    let has_changing_value = groups.values().filter(|group| group.found.len() > 1).count() > 1;
    strays == 0 && own >= CONVINCING_VALUES && has_changing_value && !columns::is_of_client_or_body(name)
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
        group.operations.insert(name.to_owned());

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
