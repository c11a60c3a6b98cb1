//! What `grudge explore` finds of the rows when it is not given their scripts.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Exhibit, check_names};

/// The table `[museum.explored]` of a suite file. The suite does not measure it, since that takes hours.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExploredRows {
    /// The budget of each search.
    pub minutes: u32,
    /// The rows whose finding a search has shown, with the seconds until then.
    pub found: BTreeMap<String, u32>,
    /// The rows whose finding it has not shown.
    #[serde(default)]
    pub missed: BTreeSet<String>,
}

impl ExploredRows {
    /// Fails if it names a row that does not exist, or one row twice.
    pub(super) fn check(&self, rows: &[Exhibit]) -> Result<(), String> {
        check_names("explored", self.found.keys(), &self.missed, rows)
    }

    /// Returns the cell of a row on the page.
    pub(super) fn cell(&self, row: &str) -> String {
        match self.found.get(row) {
            Some(seconds) => format!("{seconds} s"),
            None if self.missed.contains(row) => "missed".to_owned(),
            None => "–".to_owned(),
        }
    }

    /// Returns the paragraph that explains its column.
    pub(super) fn method(&self, rows: &[&Exhibit]) -> String {
        let found = rows.iter().filter(|row| self.found.contains_key(&row.name)).count();
        let missed = rows.iter().filter(|row| self.missed.contains(&row.name)).count();

        // A row that needs no fault leaves nothing to search for.
        let is_unsearched = |row: &Exhibit| !self.found.contains_key(&row.name) && !self.missed.contains(&row.name);
        let unsearched = rows.iter().filter(|row| row.steps > 0 && is_unsearched(row)).count();

        format!(
            "*Without script* is the time in which the latest search by `grudge explore ROW` showed the same finding. It\n\
             keeps the row's workload and settings, and chooses the faults. It has one core, and a run counts only if the\n\
             control does not fail its test in the same way. Within {} minutes each, it found {found} of the \
             {} rows\nthat have a script; {missed} were missed, and {unsearched} were not searched for that long. This column is\n\
             copied from the suite's file, since its searches take hours.",
            self.minutes,
            found + missed + unsearched,
        )
    }
}
