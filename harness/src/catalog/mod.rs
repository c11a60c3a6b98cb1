//! All runs and suites of a store, in short: for `grudge serve` and `grudge prune`.

pub(crate) mod prune;
pub(crate) mod serve;

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use rayon::prelude::*;

use crate::campaign::suite::report::SuiteReport;
use crate::report::{Results, Triage};
use crate::store::{self, RunFolder};

/// The verdict of a run without results: it still runs, was killed, or Grudge has failed.
pub(crate) const UNFINISHED: &str = "unfinished";

/// A run in short.
#[derive(Clone, Debug)]
pub(crate) struct RunEntry {
    /// Its folder, relative to the store.
    pub path: PathBuf,
    /// Its name in its suite, or else that of the folder of its test.
    pub test: String,
    /// Its system and workload, which all runs of a defect share.
    pub family: String,
    /// Its result in a sentence.
    pub headline: Option<String>,
    pub started: Timestamp,
    pub verdict: &'static str,
    pub triage: Option<Triage>,
    pub seconds: f64,
    /// The second of its violation.
    pub moment: Option<f64>,
}

impl RunEntry {
    /// Returns the day of its start in UTC.
    pub(crate) fn day(&self) -> jiff::civil::Date {
        jiff::tz::Offset::UTC.to_datetime(self.started).date()
    }
}

/// The runs that have failed with one fingerprint.
pub(crate) struct Defect<'a> {
    pub triage: &'a Triage,
    /// Never empty, and the newest first.
    pub runs: Vec<&'a RunEntry>,
}

impl<'a> Defect<'a> {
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

        let mut suite_rows = HashMap::new();
        for (folder, suite) in &suites {
            suite_rows.extend(suite.tests.iter().filter_map(|row| Some((folder.join(row.run.as_ref()?), row))));
        }

        let finished: HashMap<_, _> =
            self.runs.iter().filter(|run| run.verdict != UNFINISHED).map(|run| (&run.path, run)).collect();
        let run = |path: &PathBuf| {
            let run = finished.get(path).map_or_else(|| read_run(store, path), |run| RunEntry::clone(run));

            // Only its suite knows the name of a test, and why the harness failed in a run without results.
            let Some(row) = suite_rows.get(path) else { return run };
            RunEntry { test: row.name.clone(), triage: run.triage.or_else(|| row.triage.clone()), ..run }
        };

        let mut runs: Vec<_> = found.runs.par_iter().map(run).collect();
        runs.sort_by(|one, other| other.started.cmp(&one.started).then_with(|| one.path.cmp(&other.path)));
        Catalog { runs, suites }
    }

    /// Groups the failed runs by their fingerprints. The defect that was seen last comes first.
    pub(crate) fn defects(&self) -> Vec<Defect<'_>> {
        let mut defects = BTreeMap::new();
        for run in &self.runs {
            let Some(triage) = &run.triage else { continue };
            let defect = defects.entry(&triage.fingerprint).or_insert(Defect { triage, runs: Vec::new() });
            defect.runs.push(run);
        }

        let mut defects: Vec<_> = defects.into_values().collect();
        defects.sort_by_key(|defect| std::cmp::Reverse(defect.last_seen().started));
        defects
    }
}

/// Reads the run at a path relative to the store. One without readable results counts as unfinished.
fn read_run(store: &Path, path: &Path) -> RunEntry {
    let folder = store.join(path);
    let results = RunFolder::open(&folder).and_then(|folder| Results::read(&folder)).ok();

    // Without results, the time of the folder stands for the start.
    let modified = || Timestamp::try_from(folder.metadata().ok()?.modified().ok()?).ok();
    RunEntry {
        path: path.to_owned(),
        test: folder.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy().into_owned(),
        started: results.as_ref().map(|results| results.started).or_else(modified).unwrap_or_else(Timestamp::now),
        family: results.as_ref().map(|results| results.test.clone()).unwrap_or_default(),
        headline: results.as_ref().map(Results::headline),
        verdict: results.as_ref().map_or(UNFINISHED, |results| results.verdict.name()),
        seconds: results.as_ref().map_or(0.0, |results| results.seconds),
        moment: results.as_ref().and_then(Results::moment),
        triage: results.and_then(|results| results.triage),
    }
}
