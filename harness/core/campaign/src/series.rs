//! A series: one test with many seeds, and its failures grouped by their fingerprints.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use grudge_checkers::verdict::Verdict;
use grudge_lab::{Job, Lab, Snapshots, Study, Trial, World};
use grudge_reports::{CheckRecord, Triage};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::{self, Stopper};
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::{self, RunFolder};
use serde::{Deserialize, Serialize};

/// A series ends when so many seeds in a row could not be run.
const MAX_ERRORS_IN_A_ROW: usize = 3;
/// Of runs that can be repeated exactly, so many failures are kept, and then only the first of each fingerprint.
const MAX_KEPT: usize = 20;

/// The settings of a series.
pub struct Series<'a> {
    /// The test; its own seed is not used.
    pub spec: &'a TestSpec,
    /// Ends the series with the first run that is invalid.
    pub until_failure: bool,
    /// Further arguments of each `grudge test`.
    pub arguments: Vec<String>,
    /// The folder below which the runs that are not valid are kept.
    pub store: &'a Path,
    /// Called at once for each seed that has a verdict. It gets the results of the checks unless that is `valid`.
    pub on_result: &'a dyn Fn(&SeedResult, &[CheckRecord]),
    pub on_error: &'a dyn Fn(&SeedError),
}

/// The results of all seeds that have ended, in the order in which they were absorbed.
#[derive(Default)]
pub struct SeriesResults {
    pub runs: Vec<SeedResult>,
    pub errors: Vec<SeedError>,
}

/// A seed that has no verdict, since the harness has failed.
#[derive(Serialize)]
pub struct SeedError {
    pub seed: u64,
    pub error: String,
}

/// The result of one seed.
pub struct SeedResult {
    pub seed: u64,
    pub verdict: Verdict,
    pub findings: Findings,
    pub triage: Option<Triage>,
    /// The run folder, if it was kept.
    pub folder: Option<RunFolder>,
    pub operations: u64,
    /// Its length by the clock of its world.
    pub length: Duration,
    digest: Option<u32>,
}

/// The seeds that fail alike.
pub struct FailureGroup<'a> {
    pub triage: &'a Triage,
    /// Never empty.
    pub seeds: Vec<&'a SeedResult>,
}

/// The output of `grudge sim --seeds --json`.
#[derive(Serialize, Deserialize)]
pub struct SweepSummary {
    pub failures: Vec<FailedSeeds>,
    /// The number of seeds that were run.
    pub seeds: u64,
    pub(crate) test: String,
}

/// A [`FailureGroup`] in a [`SweepSummary`].
#[derive(Serialize, Deserialize)]
pub struct FailedSeeds {
    /// The folder of the first that was kept.
    pub run: Option<String>,
    pub seeds: Vec<u64>,
    pub(crate) triage: Triage,
}

/// A series that is under way.
struct Progress<'a> {
    series: &'a Series<'a>,
    world: World,
    /// Starts no further seed, and cuts short those that are under way.
    stopper: Stopper,
    /// Starts no further seed either, but lets those end that are under way.
    has_given_up: &'a Cell<bool>,
    results: SeriesResults,
    errors_in_a_row: usize,
    /// The number of runs that were not valid, by fingerprint.
    failures: BTreeMap<String, usize>,
    has_stopped: bool,
}

/// The result of a seed, with its run unless that is valid.
struct Examined {
    result: SeedResult,
    failed: Option<Trial>,
}

impl Series<'_> {
    /// Runs the seeds. Ctrl-C ends the series early.
    pub fn run(&self, lab: &mut Lab, seeds: Range<u64>) -> Result<SeriesResults, Failure> {
        let (stopper, stop) = stop::pair();
        let has_given_up = Cell::new(false);
        let mut progress = Progress {
            series: self,
            world: lab.world(),
            stopper,
            has_given_up: &has_given_up,
            results: SeriesResults::default(),
            errors_in_a_row: 0,
            failures: BTreeMap::new(),
            has_stopped: false,
        };

        let jobs = seeds.take_while(|_| !has_given_up.get()).map(|seed| self.job(seed));
        lab.run_each_until(&stop, jobs, examine, |job, outcome| match outcome {
            Ok(examined) => progress.count_run(examined),
            Err(failure) => progress.count_error(job.spec.seed, failure),
        })?;
        Ok(progress.results)
    }

    fn job(&self, seed: u64) -> Job {
        let snapshots = if self.spec.start_seed.is_some() { Snapshots::AtStart } else { Snapshots::None };
        let study = Study { snapshots, ..Study::default() };
        Job { arguments: self.arguments.clone(), study, ..Job::from(TestSpec { seed, ..self.spec.clone() }) }
    }
}

impl SeriesResults {
    /// Groups the seeds that are not valid by their fingerprints.
    pub fn groups(&self) -> Vec<FailureGroup<'_>> {
        let mut groups = BTreeMap::new();
        for result in &self.runs {
            let Some(triage) = &result.triage else { continue };
            let new = FailureGroup { triage, seeds: Vec::new() };
            groups.entry((triage.class, &triage.shape)).or_insert(new).seeds.push(result);
        }
        groups.into_values().collect()
    }

    pub fn summary(&self, spec: &TestSpec) -> SweepSummary {
        let mut failures = Vec::new();
        for FailureGroup { triage, seeds } in self.groups() {
            let folder = seeds.iter().find_map(|result| result.folder.as_ref());
            failures.push(FailedSeeds {
                run: folder.map(|folder| store::relative(folder.path())),
                seeds: seeds.iter().map(|result| result.seed).collect(),
                triage: triage.clone(),
            });
        }

        SweepSummary { failures, seeds: self.runs.len() as u64, test: spec.name() }
    }

    /// Returns a checksum of all histories that can be repeated, by which two series can be compared.
    pub fn checksum(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        for digest in self.runs.iter().filter_map(|result| result.digest) {
            hasher.update(&digest.to_be_bytes());
        }
        hasher.finalize()
    }

    /// Counts the verdicts in words.
    pub fn verdicts(&self) -> String {
        let count = |verdict: &str| self.runs.iter().filter(|run| run.verdict.name() == verdict).count();
        let verdicts = format!("{} valid, {} invalid, {} unknown", count("valid"), count("invalid"), count("unknown"));
        if self.errors.is_empty() { verdicts } else { format!("{verdicts}, {} not run", self.errors.len()) }
    }

    pub fn worst_verdict(&self) -> Verdict {
        self.runs.iter().map(|run| run.verdict.clone()).fold(Verdict::Valid, Verdict::worst)
    }
}

impl Progress<'_> {
    /// Counts a seed that has a verdict, and keeps its run if that is wanted.
    fn count_run(&mut self, Examined { mut result, failed }: Examined) -> Result<(), Failure> {
        self.errors_in_a_row = 0;

        // The first failure has cut the other runs short, so they are `unknown` for no reason of their own.
        if self.has_stopped && matches!(result.verdict, Verdict::Unknown { .. }) {
            return Ok(());
        }

        let mut judgements = Vec::new();
        if let Some(trial) = failed {
            judgements = trial.judgements().to_vec();
            if self.count_failure(result.triage.as_ref()) {
                result.folder = Some(trial.keep(self.series.store)?.folder);
            }
        }

        if self.series.until_failure && matches!(result.verdict, Verdict::Invalid { .. }) {
            self.has_stopped = true;
            self.stopper.stop();
        }

        (self.series.on_result)(&result, &judgements);
        self.results.runs.push(result);
        Ok(())
    }

    /// Counts a seed that could not be run. That ends the series if the other seeds would fare no better.
    fn count_error(&mut self, seed: u64, failure: Failure) -> Result<(), Failure> {
        if !self.world.is_transient(&failure) {
            return Err(failure);
        }

        let error = SeedError { seed, error: failure.to_string() };
        (self.series.on_error)(&error);
        self.results.errors.push(error);

        self.errors_in_a_row += 1;
        if self.errors_in_a_row == MAX_ERRORS_IN_A_ROW {
            self.has_given_up.set(true);
        }
        Ok(())
    }

    /// Counts a run that is not valid, and returns true if it is to be kept.
    fn count_failure(&mut self, triage: Option<&Triage>) -> bool {
        let fingerprint = triage.map(|triage| triage.fingerprint.clone()).unwrap_or_default();
        let alike = self.failures.entry(fingerprint).or_default();
        *alike += 1;

        *alike == 1 || !self.world.repeats_exactly() || self.failures.values().sum::<usize>() <= MAX_KEPT
    }
}

fn examine(trial: Trial) -> Result<Examined, Failure> {
    let result = SeedResult {
        seed: trial.spec.seed,
        verdict: trial.verdict(),
        findings: Findings::of(trial.judgements()),
        triage: trial.triage(),
        folder: None,
        operations: trial.operations(),
        length: trial.length(),
        digest: trial.digest()?,
    };

    let failed = if result.verdict == Verdict::Valid { None } else { Some(trial) };
    Ok(Examined { result, failed })
}
