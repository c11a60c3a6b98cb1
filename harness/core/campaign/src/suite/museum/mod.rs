//! The museum: published defects of released systems, each found again by a test, and absent from its control.
//!
//! A [row](Exhibit) is a folder with a description and a test. A suite with a table `[museum]` runs each test and each
//! control several times. The runs are [counted](tally) by row, and [written](page) as a page.
//!
//! The [planted] bugs of the built-in replicas are rows, too.

mod explored;
mod page;
pub mod planted;
mod simulated;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Result;
pub use explored::ExploredRows;
pub(super) use grudge_testbed::spec::exhibit::ExhibitFiles;
pub use grudge_testbed::spec::exhibit::{Exhibit, ExhibitKind, PublicReport, RunRole};
use grudge_testbed::store;
use serde::{Deserialize, Serialize};
pub use simulated::SimulatedRows;
pub use tally::MuseumRun;

#[doc(hidden)]
pub use super::child::remove_data;
use super::outcome::Expect;
use super::report::SuiteReport;
use super::{Suite, SuiteTest};

/// The table `[museum]` of a suite file.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct MuseumSettings {
    /// A folder with a folder for each row, or `"planted"` for the planted bugs (default: Grudge's museum).
    ///
    /// In simulation, a planted bug's test and its control each run once, with the seed that is known to find the bug.
    /// On real processes, the rows that need a check or a trigger of the simulator are left out. The control of a
    /// planted bug may also be `unknown`: its test was reduced until it just fails, and may be too short for a verdict
    /// without the bug.
    pub rows: Option<PathBuf>,
    /// The number of runs of each row. Required.
    pub runs: u32,
    /// How many runs must show the row's finding. Required.
    pub hits: u32,
    /// The number of runs of each control, which must all be valid. Required.
    pub controls: u32,
    /// A path for a copy of `museum.md`, written if one command has run all tests.
    ///
    /// Its folder must exist.
    pub page: Option<PathBuf>,
    /// For the page: each `report` that no row finds, with `because`.
    #[serde(default)]
    pub out_of_reach: Vec<MissedReport>,
    /// For the page: the rows that searches have `found` and `missed`.
    pub explored: Option<ExploredRows>,
    /// For the page: the rows that simulated programs have `found` and `missed`.
    pub simulated: Option<SimulatedRows>,
}

/// A report that was tried, and not found again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MissedReport {
    /// The report.
    pub report: PublicReport,
    /// What was tried, and why that does not find it.
    pub because: String,
}

/// The museum of a suite, as `suite.json` holds it. The results are those of the suite's tests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Museum {
    /// The number of runs of a row that may lack its finding.
    pub allowed_misses: u32,
    /// The rows, in the order of their names.
    pub rows: Vec<Exhibit>,
    /// The reports that no row finds.
    pub out_of_reach: Vec<MissedReport>,
    /// What a search finds without the scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explored: Option<ExploredRows>,
    /// What the simulation of their programs finds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub simulated: Option<SimulatedRows>,
    /// The machine, and how many tests it has run at a time; empty before the suite is run.
    pub machine: String,
    /// Set if the suite was run under `--sim`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_simulated: bool,
}

impl MuseumSettings {
    /// Reads the rows that it names, in the order of their names. `folder` is that of the suite, and `is_on_disk` is
    /// set if the suite is a file there.
    pub(super) fn read_rows(&self, folder: &Path, is_on_disk: bool) -> Result<Vec<ExhibitFiles>, String> {
        let Some(rows) = &self.rows else { return ExhibitFiles::read_all(None) };

        // A folder of the user takes precedence over the rows with the same name.
        let own = folder.join(rows);
        let is_own = is_on_disk && own.is_dir();
        if rows == Path::new(planted::ROWS) && !is_own {
            return Ok(planted::all());
        }
        ExhibitFiles::read_all(Some(&own))
    }

    /// Returns the museum with these rows.
    pub(super) fn museum(&self, rows: Vec<Exhibit>) -> Result<Museum, String> {
        if !(1..=self.runs).contains(&self.hits) || self.controls == 0 {
            return Err("`hits` must be 1 to `runs`, and `controls` at least 1".to_owned());
        }

        if let Some(explored) = &self.explored {
            explored.check(&rows)?;
        }
        if let Some(simulated) = &self.simulated {
            simulated.check(&rows)?;
        }

        Ok(Museum {
            allowed_misses: self.runs - self.hits,
            rows,
            out_of_reach: self.out_of_reach.clone(),
            explored: self.explored.clone(),
            simulated: self.simulated.clone(),
            machine: String::new(),
            is_simulated: false,
        })
    }
}

/// Fails if a table of measurements names a row that does not exist, or has one row as both found and missed.
fn check_names<'a>(
    table: &str,
    mut found: impl Iterator<Item = &'a String> + Clone,
    missed: &'a BTreeSet<String>,
    rows: &[Exhibit],
) -> Result<(), String> {
    if let Some(unknown) = found.clone().chain(missed).find(|name| !rows.iter().any(|row| row.name == **name)) {
        return Err(format!("`{table}` names `{unknown}`, which is no row"));
    }

    match found.find(|name| missed.contains(*name)) {
        Some(both) => Err(format!("`{table}` has `{both}` under both `found` and `missed`")),
        None => Ok(()),
    }
}

/// Returns what the test of a row must find.
pub(super) fn expectation(row: &Exhibit) -> Expect {
    let names: Vec<String> = row.expect.iter().map(ToString::to_string).collect();
    Expect::Invalid(Some(names.join(Expect::OR)))
}

/// Spreads the tests of each system evenly over a suite, so that parallel jobs seldom start heavy clusters together.
pub(super) fn spread(tests: &mut [SuiteTest]) {
    let mut by_system: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for test in &*tests {
        by_system.entry(test.spec.system.name()).or_default().push(&test.name);
    }

    let mut places = BTreeMap::new();
    for names in by_system.values() {
        let place = |index: usize| (index as f64 + 0.5) / names.len() as f64;
        places.extend(names.iter().enumerate().map(|(index, name)| (String::clone(name), place(index))));
    }

    tests.sort_by(|one, other| places[&one.name].total_cmp(&places[&other.name]));
}

/// Writes the page of a report, if it has a museum.
pub(super) fn write_page(report: &SuiteReport, file: &Path) -> Result<()> {
    report.museum.as_ref().map_or(Ok(()), |museum| store::write(file, page::markdown(museum, report).as_bytes()))
}

/// Writes the page to the further place that the suite names. That outlasts this run, so only a run of all tests
/// replaces it.
pub fn publish(suite: &Suite, report: &SuiteReport) -> Result<()> {
    let is_complete = report.tests.iter().filter(|test| test.outcome.was_run()).count() == suite.tests.len();
    suite.museum_page.as_ref().filter(|_| is_complete).map_or(Ok(()), |page| write_page(report, page))
}
