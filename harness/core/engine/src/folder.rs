//! The folder of a run, in any world.

use std::path::Path;

use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Verdict;
use grudge_reports::Results;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::{self, RunFolder};
use jiff::Timestamp;

/// A run that has ended with a verdict.
#[derive(Debug)]
#[non_exhaustive]
pub struct FinishedRun {
    /// The verdict, with the results of all checks.
    pub results: Results,
    /// The folder with its test, history, logs and report.
    pub folder: RunFolder,
}

impl FinishedRun {
    pub fn new(results: Results, folder: RunFolder) -> FinishedRun {
        FinishedRun { results, folder }
    }
}

/// When the report of a run is written.
#[derive(Clone, Copy)]
pub enum Report {
    Now,
    /// The process that has made the folder has more to add, and writes it then.
    Later,
}

/// Creates the folder of a run below `store`, with its test.
pub fn create(store: &Path, backend: BackendKind, spec: &TestSpec, started: Timestamp) -> Result<RunFolder, Failure> {
    let folder = RunFolder::create(store, &format!("{}{}", backend.folder_prefix(), spec.name()), started)?;
    spec.write(&folder.test())?;
    Ok(folder)
}

/// Writes the results and the report. The folder must have the lanes by now, since the report reads them there.
pub fn finish(
    folder: RunFolder,
    results: Results,
    history: &PairedHistory<'_>,
    report: Report,
) -> Result<FinishedRun, Failure> {
    if results.verdict == Verdict::Valid {
        store::exchanges::discard_operations(folder.path());
    }

    match report {
        Report::Later => results.write_json(&folder)?,
        Report::Now => results.write_paired(&folder, history)?,
    }
    Ok(FinishedRun { results, folder })
}
