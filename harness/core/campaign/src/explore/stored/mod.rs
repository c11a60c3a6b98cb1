//! A finished search as its folder has it, which may be that of an earlier release or of another machine.
//!
//! It is shown on a [screen], as a [page], and as [Markdown](markdown) for the summary of a CI job. Each begins with the
//! defects.

mod markdown;
mod page;
mod screen;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_reports::Results;
use grudge_reports::explanation::{Explanation, Tries};
use grudge_testbed::console::exit::Exit;
use grudge_testbed::console::names::{capitalized, counted, quoted};
use grudge_testbed::console::program;
use grudge_testbed::store::{self, RunFolder, SEARCH_RESULTS};
use jiff::Timestamp;
use serde::Deserialize;

use super::coverage::{Coverage, Outlook};
use super::scheduler::SourceTally;
use super::sources::checklist::PointReport;
use super::sources::outages::OutageMatrix;
use super::summary;
use crate::suite::shard::Shard;

/// A search that has ended.
pub struct StoredSearch {
    /// The text of its `explore.json`.
    pub json: String,
    folder: PathBuf,
    record: SearchRecord,
}

/// What is shown of `explore.json`. Its paths are those under which the search has known its files.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct SearchRecord {
    system: String,
    simulated: bool,
    started: Timestamp,
    seed: u64,
    seconds: f64,
    shard: Option<Shard>,
    folder: PathBuf,
    doubt: Option<String>,
    #[serde(default)]
    notes: Vec<String>,
    defects: Vec<DefectRecord>,
    coverage: Coverage,
    outlook: Outlook,
    #[serde(default)]
    sources: BTreeMap<String, SourceTally>,
    outages: Option<OutageMatrix>,
    crash_points: Option<PointReport>,
    first_starts: Option<PointReport>,
    message_faults: Option<PointReport>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct DefectRecord {
    signs: Vec<SignRecord>,
    small: Option<SmallTestRecord>,
    real_tries: Option<Tries>,
}

#[derive(Deserialize)]
struct SignRecord {
    symptoms: Vec<SymptomRecord>,
    workload: String,
    source: Option<String>,
    runs: u64,
    run: PathBuf,
}

#[derive(Deserialize)]
struct SymptomRecord {
    check: String,
    name: Option<String>,
    reason: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct SmallTestRecord {
    file: PathBuf,
    run: PathBuf,
    real_tries: Option<Tries>,
    explanation: Option<Explanation>,
    #[serde(default)]
    outline: Vec<String>,
    command: Option<String>,
    #[serde(default)]
    is_out_of_time: bool,
}

/// A defect with the run that shows it best.
struct ShownDefect<'s> {
    number: usize,
    record: &'s DefectRecord,
    /// The folder of that run, relative to that of the search.
    run: PathBuf,
    /// Absent if the run has been pruned.
    results: Option<Results>,
}

impl StoredSearch {
    /// Reads the search in a folder.
    ///
    /// # Errors
    /// Its results are missing or malformed.
    pub fn read(folder: &Path) -> Result<StoredSearch> {
        let file = folder.join(SEARCH_RESULTS);
        let json = std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
        let record = serde_json::from_slice(json.as_bytes());
        let record = record.with_context(|| format!("{} is no report of a search", file.display()))?;

        Ok(StoredSearch { json, folder: folder.to_owned(), record })
    }

    pub fn system(&self) -> &str {
        &self.record.system
    }

    pub fn started(&self) -> Timestamp {
        self.record.started
    }

    pub fn exit(&self) -> Exit {
        match self.record.doubt {
            _ if !self.record.defects.is_empty() => Exit::Invalid,
            Some(_) => Exit::Unknown,
            None => Exit::Valid,
        }
    }

    /// Returns the name that the verdict of a run would have.
    pub fn verdict(&self) -> &'static str {
        match self.exit() {
            Exit::Invalid => "invalid",
            Exit::Valid => "valid",
            _ => "unknown",
        }
    }

    /// Says in a sentence what it has found.
    pub fn headline(&self) -> String {
        let runs = counted(self.record.coverage.drawn_runs(), "run");
        match (self.record.defects.len(), &self.record.doubt) {
            (0, None) => format!("No defect was found in {runs}."),
            (0, Some(doubt)) => format!("No defect was found in {runs}, but that says little: {doubt}."),
            (count, _) => format!("{} found in {runs}.", counted(count, "defect")),
        }
    }

    /// Returns the folder of the run that shows the first defect best.
    pub fn first_failure(&self) -> Option<PathBuf> {
        Some(self.folder.join(self.inside(self.record.defects.first()?.best_run()?)))
    }

    pub fn page_file(&self) -> PathBuf {
        self.folder.join("report.html")
    }

    /// Writes its page.
    pub fn write_page(&self) -> Result<()> {
        store::write(&self.page_file(), self.page().as_bytes())
    }

    /// Says where and for how long it has run.
    fn circumstances(&self) -> String {
        let SearchRecord { simulated, seconds, seed, coverage, shard, .. } = &self.record;
        let place = if *simulated { "in simulation" } else { "on real processes" };
        let shard = shard.map(|shard| format!(", shard {shard}")).unwrap_or_default();
        format!("{place}: {} in {seconds:.0} s, seed {seed}{shard}", counted(coverage.drawn_runs(), "run"))
    }

    /// Returns its outage matrix, if it has tried any outage.
    fn outages(&self) -> Option<&OutageMatrix> {
        self.record.outages.as_ref().filter(|matrix| !matrix.is_untried())
    }

    /// Says how much it has tried.
    fn effort(&self) -> String {
        let Coverage { workloads, operations, faults, .. } = &self.record.coverage;
        format!(
            "{}, {}, {}",
            counted(workloads.len(), "workload"),
            counted(*operations, "successful operation"),
            counted(faults.values().sum::<u64>(), "fault")
        )
    }

    fn defects(&self) -> Vec<ShownDefect<'_>> {
        let mut defects = Vec::new();
        for (record, number) in self.record.defects.iter().zip(1..) {
            let Some(run) = record.best_run().map(|run| self.inside(run)) else { continue };
            let results = RunFolder::open(&self.folder.join(&run)).and_then(|folder| Results::read(&folder)).ok();
            defects.push(ShownDefect { number, record, run, results });
        }
        defects
    }

    /// Returns a path of its record as one that begins at its folder, and does not lead out of that.
    fn inside(&self, recorded: &Path) -> PathBuf {
        let below = recorded.strip_prefix(&self.record.folder).unwrap_or(recorded);
        below.components().filter(|part| matches!(part, std::path::Component::Normal(_))).collect()
    }

    /// Returns a path of its record as an argument of a command in the current folder.
    fn argument(&self, recorded: &Path) -> String {
        quoted(&store::relative(&self.folder.join(self.inside(recorded))))
    }

    /// Returns the command that runs the small test of a defect, or else the one that makes such a test.
    fn command_for(&self, defect: &ShownDefect<'_>) -> NextCommand {
        let program = program::name();
        let Some(small) = &defect.record.small else {
            let real = if self.record.simulated { "" } else { " --real" };
            let line = format!("{program} shrink {}{real}", self.argument(&defect.run));
            return NextCommand { label: "no small test yet; to make one", line };
        };

        let command = small.command.as_deref().unwrap_or(if self.record.simulated { "sim" } else { "test" });
        NextCommand { label: "small test", line: format!("{program} {command} {}", self.argument(&small.file)) }
    }
}

/// A command that a reader may want to run.
struct NextCommand {
    label: &'static str,
    line: String,
}

impl DefectRecord {
    fn best_run(&self) -> Option<&Path> {
        self.small.as_ref().map(|small| &*small.run).or_else(|| Some(&self.signs.first()?.run))
    }

    fn symptom(&self) -> Option<&SymptomRecord> {
        self.signs.first()?.symptoms.first()
    }

    /// Returns the name of its finding, as `--known` takes it.
    fn name(&self) -> &str {
        self.symptom().map_or("", SymptomRecord::name)
    }

    fn runs(&self) -> u64 {
        self.signs.iter().map(|sign| sign.runs).sum()
    }

    /// Returns the lines about its small test.
    fn outline(&self) -> Vec<String> {
        self.small.as_ref().map(|small| small.outline.clone()).unwrap_or_default()
    }

    /// Returns the sentences about what had to happen for it.
    fn explanation(&self) -> Vec<String> {
        self.small.iter().flat_map(|small| &small.explanation).flat_map(Explanation::lines).collect()
    }
}

impl SymptomRecord {
    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(&self.check)
    }
}

impl ShownDefect<'_> {
    fn headline(&self) -> String {
        let reason = || self.record.symptom().map(|symptom| symptom.reason.clone()).unwrap_or_default();
        let what = self.results.as_ref().map_or_else(reason, Results::headline);

        // A reader of a simulated failure wants to know first whether the simulation is to blame.
        match self.record.real_tries.or_else(|| self.record.small.as_ref()?.real_tries) {
            Some(tries) => format!("{what} {}.", capitalized(&summary::confirmation(tries))),
            None if self.is_of_simulated_programs() => format!("{what} It was not tried on real processes."),
            None => what,
        }
    }

    fn is_of_simulated_programs(&self) -> bool {
        self.results.as_ref().is_some_and(|results| results.environment.world.is_some())
    }
}
