//! A series: one test on real processes with many seeds.

use std::ops::Range;
use std::path::Path;

use grudge_checkers::verdict::Verdict;
use serde::Serialize;

use super::clusters::{self, Campaign, Clusters, Job};
use super::trials::Budget;
use crate::console::exit::Failure;
use crate::report::Triage;
use crate::run::FinishedRun;
use crate::spec::TestSpec;
use crate::store;

/// A series ends when so many seeds in a row could not be run.
const MAX_ERRORS_IN_A_ROW: usize = 3;

/// The settings of a series, and its results so far.
pub(crate) struct Series<'a> {
    /// The test; its own seed is not used.
    pub(crate) spec: &'a TestSpec,
    /// The seeds that have not begun.
    pub(crate) seeds: Range<u64>,
    /// Ends the series with the first run that is invalid.
    pub(crate) until_failure: bool,
    /// Further arguments of each `grudge test`.
    pub(crate) arguments: Vec<String>,
    /// The folder below which the runs that are not valid are kept.
    pub(crate) store: &'a Path,
    pub(crate) on_result: &'a dyn Fn(&SeriesRun),
    pub(crate) on_error: &'a dyn Fn(&SeriesError),
    pub(crate) results: SeriesResults,
}

/// The results of all seeds that have ended.
#[derive(Default)]
pub(crate) struct SeriesResults {
    pub(crate) runs: Vec<SeriesRun>,
    pub(crate) errors: Vec<SeriesError>,
    errors_in_a_row: usize,
}

/// A seed that has no verdict, since the harness has failed.
#[derive(Serialize)]
pub(crate) struct SeriesError {
    pub(crate) seed: u64,
    pub(crate) error: String,
}

/// The result of one seed.
#[derive(Serialize)]
pub(crate) struct SeriesRun {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) verdict: Verdict,
    pub(crate) triage: Option<Triage>,
    /// Its folder, unless it is valid.
    pub(crate) run: Option<String>,
}

impl Series<'_> {
    /// Runs the seeds, so many at a time. Ctrl-C ends the series early.
    pub(crate) fn run(mut self, jobs: usize) -> Result<SeriesResults, Failure> {
        Clusters::new(self.store, Some(jobs))?.run(&mut self, Budget::UNLIMITED)?;
        Ok(self.results)
    }
}

impl Campaign for Series<'_> {
    fn next(&mut self) -> Option<Job> {
        let seed = self.seeds.next()?;
        let spec = TestSpec { seed, ..self.spec.clone() };
        Some(Job { arguments: self.arguments.clone(), ..Job::new(spec, 0) })
    }

    fn absorb(&mut self, job: Job, outcome: Result<FinishedRun, Failure>) -> Result<(), Failure> {
        let run = match outcome {
            Ok(run) => run,
            Err(failure @ Failure::BadArguments(_)) => return Err(failure),
            Err(failure) => {
                let error = SeriesError { seed: job.spec.seed, error: failure.to_string() };
                (self.on_error)(&error);
                self.results.errors.push(error);

                self.results.errors_in_a_row += 1;
                if self.results.errors_in_a_row == MAX_ERRORS_IN_A_ROW {
                    self.seeds.start = self.seeds.end;
                }
                return Ok(());
            }
        };

        self.results.errors_in_a_row = 0;
        let verdict = run.results.verdict.clone();

        // The first failure has cut the other runs short, so they are `unknown` for no reason of their own.
        if self.is_over() && matches!(verdict, Verdict::Unknown { .. }) {
            return Ok(());
        }

        let folder = (verdict != Verdict::Valid).then(|| clusters::keep(&run, self.store)).transpose()?;
        let folder = folder.map(|folder| store::relative(folder.path()));
        let result = SeriesRun { seed: job.spec.seed, verdict, triage: run.results.triage, run: folder };
        (self.on_result)(&result);
        self.results.runs.push(result);
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.until_failure && self.results.runs.iter().any(|run| matches!(run.verdict, Verdict::Invalid { .. }))
    }
}
