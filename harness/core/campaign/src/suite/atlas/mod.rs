//! The atlas: one table that compares all systems of a suite under the same script of faults.
//!
//! Each row is [measured](measure) from the history of a run. Its [levels] are also checked in further runs, for
//! built-in systems in [simulated ones](refute). The table is [rendered](render) for the terminal, as Markdown and as a
//! picture.

mod levels;
mod measure;
mod refute;
mod render;

use std::path::{Path, PathBuf};

use anyhow::Result;
use grudge_lab::{self as lab, Budget, Lab};
use grudge_linux::kernel::procfs::{CpuInfo, Current, KernelVersion, Meminfo};
use grudge_reports::Results;
use grudge_run::runner::history_file;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::store::{self, RunFolder};
use grudge_testbed::system::SystemRef;
use serde::{Deserialize, Serialize};

use self::measure::AtlasRow;
use self::render::Detail;
use super::outcome::TestOutcome;
use super::report::{SuiteReport, TestRow};
use super::{Suite, SuiteTest};

/// The default of [`AtlasSettings::simulations`].
const DEFAULT_SEEDS: u64 = 100;

/// The table `[atlas]` of a suite file.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AtlasSettings {
    /// The `file` of the tests that are rows. Each of its steps needs a `hold`. Required.
    pub script: PathBuf,
    /// A title for each step. Required.
    pub columns: Vec<String>,
    /// A path for a copy of `atlas.md`, written if all tests have ended as expected.
    ///
    /// Its folder must exist, and all tests must have been selected.
    pub page: Option<PathBuf>,
    /// The number of further simulated runs that check each built-in replica's consistency (default 100).
    ///
    /// Each takes 15 simulated seconds, with default options and no planted bug. They count towards `budget`.
    #[serde(default = "default_seeds")]
    pub simulations: u64,
}

fn default_seeds() -> u64 {
    DEFAULT_SEEDS
}

/// A run on real processes.
pub struct AtlasRun {
    pub folder: PathBuf,
    /// The command that makes such a run.
    pub command: String,
}

impl AtlasRun {
    fn row(&self) -> Option<AtlasRow> {
        let folder = RunFolder::open(&self.folder).ok()?;
        let results = Results::read(&folder).ok()?;
        let history = history_file::read(&folder.history()).ok()?;
        AtlasRow::of(&results, &history, &self.command)
    }
}

/// The table, as `suite.json` holds it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Atlas {
    columns: Vec<String>,
    rows: Vec<AtlasRow>,
}

impl Atlas {
    /// Measures the runs in these folders, without simulated ones. One that did not finish has no row, and those of one
    /// system and workload share one.
    pub fn measure(settings: &AtlasSettings, runs: impl Iterator<Item = PathBuf>) -> Atlas {
        let runs = runs.map(|folder| AtlasRun { command: format!("grudge replay {}", folder.display()), folder });
        Atlas::of_runs(settings, runs)
    }

    /// Does the same for runs whose commands are known.
    pub fn of_runs(settings: &AtlasSettings, runs: impl Iterator<Item = AtlasRun>) -> Atlas {
        let mut rows: Vec<AtlasRow> = Vec::new();

        for row in runs.filter_map(|run| run.row()) {
            match rows.iter_mut().find(|earlier| (&earlier.system, &earlier.workload) == (&row.system, &row.workload)) {
                Some(earlier) => earlier.add_run(row.findings),
                None => rows.push(row),
            }
        }
        Atlas { columns: settings.columns.clone(), rows }
    }

    /// Adds simulated runs to the rows of the built-in replicas that these tests name, `jobs` at a time, as far as
    /// the budget allows.
    ///
    /// # Errors
    /// The harness failed.
    pub fn simulate(
        &mut self,
        settings: &AtlasSettings,
        tests: &[SuiteTest],
        lab: &mut Lab,
        budget: Budget,
    ) -> Result<(), Failure> {
        let status = StatusLine::new("simulating");

        for row in self.rows.iter_mut().filter(|row| levels::has_promises(&row.workload)) {
            // A file may give its own system the name of a built-in one.
            let name = SystemRef::from(row.system.as_str());
            if !tests.iter().any(|test| test.spec.system == name) || name.replica().is_none() {
                continue;
            }

            status.set_step(format!("simulating {name}"));
            for findings in refute::simulate(&*name.description()?, &row.workload, settings.simulations, lab, budget)? {
                row.add_run(Some(findings));
            }
        }
        Ok(())
    }

    /// Writes the page, and the picture beside it. `notes` are lines about the tests that were not valid.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, page: &Path, origin: &str, notes: &[String]) -> Result<()> {
        self.write_page(page, origin, Detail::OfRun { notes })
    }

    fn write_page(&self, page: &Path, origin: &str, detail: Detail<'_>) -> Result<()> {
        let picture = page.with_extension("svg");
        store::write(&picture, self.svg().as_bytes())?;

        let picture_name = picture.file_name().unwrap_or_default().to_string_lossy();
        store::write(page, self.markdown(&picture_name, origin, detail).as_bytes())
    }
}

/// Writes the atlas of a report, if it has one, into the suite's folder. The suite ran `jobs` tests in parallel.
pub fn publish(suite: &Suite, report: &SuiteReport, jobs: usize, folder: &Path) -> Result<()> {
    let Some(settings) = &suite.atlas else { return Ok(()) };
    let Some(atlas) = &report.atlas else { return Ok(()) };

    let script = settings.script.display();
    let file = report.file.as_ref().unwrap_or(&suite.name);
    let command = format!("grudge suite {file} --seed {} --jobs {jobs}", suite.seed);
    let day = report.started.strftime("%Y-%m-%d");
    let machine = hardware();
    let origin = format!(
        "Each system ran on real processes under the script `{script}`, and built-in ones in simulation, too.\n\
         Written by `{command}` on {day},\n\
         with {machine}."
    );

    let notes: Vec<String> = report.tests.iter().filter_map(note).collect();
    atlas.write(&folder.join("atlas.md"), &origin, &notes)?;

    // The further page outlasts this run, so a partial or failed suite must not replace it.
    let is_complete = report.tests.len() == suite.tests.len() && report.exit() == Exit::Valid;
    match &settings.page {
        Some(page) if is_complete => atlas.write_page(page, &origin, Detail::Lasting),
        _ => Ok(()),
    }
}

/// Returns the line about a test that was not valid.
fn note(row: &TestRow) -> Option<String> {
    match &row.outcome {
        TestOutcome::Valid => None,
        TestOutcome::Invalid { check, .. } => Some(format!("`{}`: {} ({check})", row.name, row.verdict())),
        _ => Some(format!("`{}`: {}", row.name, row.verdict())),
    }
}

/// Describes this machine's processors, memory and kernel. It omits what cannot be read.
#[must_use]
pub fn hardware() -> String {
    let mut text = format!("{} cores", lab::all_cores());

    if let Ok(cpus) = CpuInfo::current()
        && let Some(model) = cpus.model_name(0)
    {
        text += &format!(" of {model}");
    }
    if let Ok(memory) = Meminfo::current() {
        text += &format!(", {} GiB", memory.mem_total.div_ceil(1 << 30));
    }
    if let Ok(kernel) = KernelVersion::current() {
        text += &format!(", Linux {}.{}", kernel.major, kernel.minor);
    }

    text
}
