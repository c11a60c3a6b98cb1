//! All runs, suites and searches of a store, in short: for `grudge serve` and `grudge prune`.

pub(crate) mod prune;
#[cfg(feature = "serve")]
pub(crate) mod serve;
mod variant;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use grudge_campaign::explore::StoredSearch;
use grudge_campaign::suite::outcome::TestStatus;
use grudge_campaign::suite::report::SuiteReport;
use grudge_reports::{FailureClass, Results, Triage};
use grudge_testbed::store::{self, RunFolder};
use jiff::Timestamp;
use rayon::prelude::*;
use variant::VariantNames;

/// The verdict of a run without results: it still runs, was killed, or Grudge has failed.
pub(crate) const UNFINISHED: &str = "unfinished";

/// A run in short.
#[derive(Clone, Debug)]
pub(crate) struct RunEntry {
    /// Its folder, relative to the store.
    pub path: PathBuf,
    /// Its name in its suite, or else that of the folder of its test.
    pub test: String,
    /// Its system with its release, and its workload, which all runs of a defect share.
    pub family: String,
    /// The parameters and other choices that tell its test from others of that family, such as from a control.
    pub variant: String,
    /// Its result in a sentence.
    pub headline: Option<String>,
    pub started: Timestamp,
    pub verdict: &'static str,
    pub triage: Option<Triage>,
    pub seconds: f64,
    /// The second of its violation.
    pub moment: Option<f64>,
    /// Set if its suite has wanted it to end as it did.
    pub is_expected: bool,
}

/// A search in short.
#[derive(Clone, Debug)]
pub(crate) struct SearchEntry {
    pub system: String,
    pub started: Timestamp,
    pub verdict: &'static str,
    pub headline: String,
}

impl RunEntry {
    /// Returns the name of its test with its variant.
    pub(crate) fn title(&self) -> String {
        if self.variant.is_empty() { self.test.clone() } else { format!("{} ({})", self.test, self.variant) }
    }

    /// Returns the day of its start in UTC.
    pub(crate) fn day(&self) -> jiff::civil::Date {
        jiff::tz::Offset::UTC.to_datetime(self.started).date()
    }
}

/// The runs that did not pass, with one fingerprint.
pub(crate) struct FailureGroup<'a> {
    pub triage: &'a Triage,
    /// Never empty, and the newest first.
    pub runs: Vec<&'a RunEntry>,
}

impl<'a> FailureGroup<'a> {
    /// Returns true if its runs show something wrong with the system. The others have no verdict that can be trusted.
    pub(crate) fn is_defect(&self) -> bool {
        matches!(self.triage.class, FailureClass::Violation | FailureClass::Liveness)
    }

    /// Returns true if suites have asked for all its runs to fail, as they do for a planted bug.
    pub(crate) fn is_expected(&self) -> bool {
        self.runs.iter().all(|run| run.is_expected)
    }

    pub(crate) fn first_seen(&self) -> &'a RunEntry {
        self.runs[self.runs.len() - 1]
    }

    pub(crate) fn last_seen(&self) -> &'a RunEntry {
        self.runs[0]
    }
}

/// The contents of a store at one time.
#[derive(Default)]
pub(crate) struct Catalog {
    /// The newest first.
    pub runs: Vec<RunEntry>,
    /// By their folders, relative to the store.
    pub suites: BTreeMap<PathBuf, Arc<SuiteReport>>,
    /// In the same way.
    pub searches: BTreeMap<PathBuf, SearchEntry>,
}

impl Catalog {
    /// Reads a store again. Finished runs and suites do not change, so only new ones are parsed.
    pub(crate) fn refreshed(&self, store: &Path) -> Catalog {
        let found = store::find(store);

        let suite = |path: PathBuf| {
            let read = || SuiteReport::read(&store.join(&path)).ok().map(Arc::new);
            let report = self.suites.get(&path).cloned().or_else(read)?;
            Some((path, report))
        };
        let suites: BTreeMap<_, _> = found.suites.into_par_iter().filter_map(suite).collect();

        let search = |path: PathBuf| {
            let entry = self.searches.get(&path).cloned().or_else(|| read_search(&store.join(&path)))?;
            Some((path, entry))
        };
        let searches = found.searches.into_iter().filter_map(search).collect();

        let mut suite_rows = HashMap::new();
        for (folder, suite) in &suites {
            suite_rows.extend(suite.tests.iter().filter_map(|row| Some((folder.join(row.run.as_ref()?), row))));
        }

        let variants = VariantNames::default();
        let finished: HashMap<_, _> =
            self.runs.iter().filter(|run| run.verdict != UNFINISHED).map(|run| (&run.path, run)).collect();
        let run = |path: &PathBuf| {
            let run = finished.get(path).map_or_else(|| read_run(store, path, &variants), |run| RunEntry::clone(run));

            // Only its suite knows the name of a test, and why the harness failed in a run without results.
            let Some(row) = suite_rows.get(path) else { return run };
            let is_expected = row.status() == TestStatus::AsExpected;
            RunEntry { test: row.name.clone(), triage: run.triage.or_else(|| row.triage.clone()), is_expected, ..run }
        };

        let mut runs: Vec<_> = found.runs.par_iter().map(run).collect();
        runs.sort_by(|one, other| other.started.cmp(&one.started).then_with(|| one.path.cmp(&other.path)));
        Catalog { runs, suites, searches }
    }

    /// Groups the runs that did not pass by their fingerprints. Violations come first, then failures to recover, then
    /// the other classes; within a class, what was seen last.
    pub(crate) fn failures(&self) -> Vec<FailureGroup<'_>> {
        let mut groups = BTreeMap::new();
        for run in &self.runs {
            let Some(triage) = &run.triage else { continue };
            let group = groups.entry(&triage.fingerprint).or_insert(FailureGroup { triage, runs: Vec::new() });
            group.runs.push(run);
        }

        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort_by_key(|group| (group.triage.class, std::cmp::Reverse(group.last_seen().started)));
        groups
    }
}

fn read_search(folder: &Path) -> Option<SearchEntry> {
    let search = StoredSearch::read(folder).ok()?;
    let system = search.system().to_owned();
    Some(SearchEntry { system, started: search.started(), verdict: search.verdict(), headline: search.headline() })
}

/// Reads the run at a path relative to the store. One without readable results counts as unfinished.
fn read_run(store: &Path, path: &Path, variants: &VariantNames) -> RunEntry {
    let folder = store.join(path);
    let results = RunFolder::open(&folder).and_then(|folder| Results::read(&folder)).ok();

    // Without results, the time of the folder stands for the start.
    let modified = || Timestamp::try_from(folder.metadata().ok()?.modified().ok()?).ok();
    RunEntry {
        path: path.to_owned(),
        test: folder.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy().into_owned(),
        started: results.as_ref().map(|results| results.started).or_else(modified).unwrap_or_else(Timestamp::now),
        family: results.as_ref().map(|results| results.test.clone()).unwrap_or_default(),
        variant: results.as_ref().map(|results| variants.of(&results.spec)).unwrap_or_default(),
        headline: results.as_ref().map(Results::headline),
        verdict: results.as_ref().map_or(UNFINISHED, |results| results.verdict.name()),
        seconds: results.as_ref().map_or(0.0, |results| results.seconds),
        moment: results.as_ref().and_then(Results::moment),
        is_expected: false,
        triage: results.and_then(|results| results.triage),
    }
}
