//! What `grudge sim` finds of the rows, with their programs in deterministic time.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Exhibit, check_names};

/// The table `[museum.simulated]` of a suite file. The suite does not measure it, since that takes hours.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SimulatedRows {
    /// The most seeds that were tried for a row, from 0 on.
    pub seeds: u32,
    /// The number of times that a run with the finding was made again.
    pub repeats: u32,
    /// The number of seeds with which each control was run.
    pub controls: u32,
    /// The rows whose finding a seed has shown.
    pub found: BTreeMap<String, SimulatedRow>,
    /// The rows whose finding none has shown.
    #[serde(default)]
    pub missed: BTreeSet<String>,
    /// Why each of those is missed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reasons: BTreeMap<String, String>,
}

/// A row that was found in simulation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SimulatedRow {
    /// The first seed that has shown its finding.
    pub seed: u64,
    /// The CPU time of that command, in seconds.
    pub seconds: u32,
    /// The number of repetitions that had the same digest and history.
    pub repeated: u32,
    /// The number of runs of its control that were valid.
    pub clean: u32,
}

impl SimulatedRows {
    /// Fails if it names a row that does not exist or one row twice, or explains a row that is not missed.
    pub(super) fn check(&self, rows: &[Exhibit]) -> Result<(), String> {
        if let Some(row) = self.reasons.keys().find(|row| !self.missed.contains(*row)) {
            return Err(format!("`simulated` has a reason for `{row}`, which is not under `missed`"));
        }
        check_names("simulated", self.found.keys(), &self.missed, rows)
    }

    /// Returns the cell of a row on the page.
    pub(super) fn cell(&self, row: &str) -> String {
        match self.found.get(row) {
            Some(SimulatedRow { seed, seconds, repeated, clean }) if self.has_further_runs() => {
                format!("seed {seed}, {seconds} s; {repeated} of {}; {clean} of {}", self.repeats, self.controls)
            }
            Some(SimulatedRow { seed, seconds, .. }) => format!("seed {seed}, {seconds} s"),
            None if self.missed.contains(row) => "missed".to_owned(),
            None => "–".to_owned(),
        }
    }

    /// Returns the paragraph that explains its column.
    pub(super) fn method(&self, rows: &[&Exhibit]) -> String {
        let found = rows.iter().filter(|row| self.found.contains_key(&row.name)).count();
        let missed = rows.iter().filter(|row| self.missed.contains(&row.name)).count();
        let further_runs = if self.has_further_runs() {
            " Then come the repetitions that had the same history, and the seeds with which the control was valid."
        } else {
            ""
        };

        format!(
            "*In simulation* has the first of {} seeds with which `grudge sim ROW` showed the same finding, and the CPU time of that\n\
             command, which runs a failure twice.{further_runs}\n\
             It found {found} of the {} rows and missed {missed}; {} were not measured. Other machines may need other seeds.\n\
             This column is copied from the suite's file, since its runs take hours.",
            self.seeds,
            rows.len(),
            rows.len() - found - missed,
        )
    }

    fn has_further_runs(&self) -> bool {
        self.repeats > 0 || self.controls > 0
    }
}
