//! The search itself: draws tests, runs them, and learns from each.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::announcer::Announcer;
use super::coverage::Coverage;
use super::discovery::Discovery;
use super::lab::Lab;
use super::planner::Planner;
use super::trial::{Recording, Trial};
use super::{Exploration, Progress};
use crate::campaign::clusters::{self, Campaign, Job};
use crate::campaign::symptom::Symptom;
use crate::campaign::trials::{self, Budget};
use crate::console::exit::Failure;
use crate::run::{FinishedRun, sim};
use crate::spec::TestSpec;
use crate::store::RunFolder;

/// The number of simulations that are drawn before any is learned from. It does not depend on the machine, and so
/// neither does the search.
const BATCH: u64 = 32;
/// So many tests with a number of nodes must fail to start, and none succeed, before that number is given up.
const MAX_FAILED_STARTS: u32 = 2;
/// The corpus is saved so often, and with each discovery. A search that is killed loses no more.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// A search that is under way.
pub(super) struct Search<'a> {
    settings: &'a Exploration<'a>,
    announcer: Announcer,
    pub(super) planner: Planner,
    pub(super) coverage: Coverage,
    pub(super) findings: Vec<Discovery>,
    /// The folder for runs that are kept.
    store: &'a Path,
    /// The file of the corpus, unless that is not kept.
    corpus_file: Option<PathBuf>,
    saved: Instant,
    began: Instant,
    /// The time for the search once it has found something. The rest is for shrinking.
    with_findings: Budget,
    /// The number of tests that are left to be drawn.
    runs_left: u64,
    /// The tests whose clusters did not start, by their number of nodes.
    failed_starts: BTreeMap<usize, u32>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        settings: &'a Exploration<'a>,
        announcer: Announcer,
        planner: Planner,
        store: &'a Path,
        corpus_file: Option<PathBuf>,
        began: Instant,
    ) -> Search<'a> {
        let with_findings = settings.budget.saturating_sub(settings.time_for_shrinking());
        Search {
            settings,
            announcer,
            planner,
            coverage: Coverage::default(),
            findings: Vec::new(),
            store,
            corpus_file,
            saved: began,
            began,
            with_findings: Budget::of(with_findings.saturating_sub(began.elapsed())),
            runs_left: settings.runs.unwrap_or(u64::MAX),
            failed_starts: BTreeMap::new(),
        }
    }

    pub(super) fn run(&mut self, lab: &mut Lab, budget: Budget) -> Result<(), Failure> {
        match lab {
            Lab::Simulation { jobs } => self.simulate(*jobs, budget),
            Lab::Processes(clusters) => clusters.run(self, budget),
        }
    }

    fn simulate(&mut self, jobs: usize, budget: Budget) -> Result<(), Failure> {
        let scale = self.planner.scale;
        while budget.fits(Duration::ZERO) {
            let batch: Vec<TestSpec> = (0..BATCH).map_while(|_| self.next_test()).collect();
            if batch.is_empty() {
                break;
            }

            let cues = &self.planner.cues;
            let until_failure = self.settings.until_failure;
            let outcomes = trials::run(0..batch.len() as u64, jobs, budget, |index| {
                let recording = Recording::simulate(batch[index as usize].clone());
                let outcome = recording.map(|recording| recording.into_trial(scale, cues));

                let is_last = until_failure && outcome.as_ref().is_ok_and(|trial| !trial.symptoms.is_empty());
                Ok(if is_last { ControlFlow::Break(outcome) } else { ControlFlow::Continue(outcome) })
            })?;

            for (spec, outcome) in batch.iter().zip(outcomes) {
                match outcome {
                    Ok(trial) => self.learn(trial, Instant::now(), || Ok(None))?,
                    Err(failure) => self.fail(spec, failure)?,
                }
            }
        }
        Ok(())
    }

    fn next_test(&mut self) -> Option<TestSpec> {
        self.runs_left = self.runs_left.checked_sub(1).filter(|_| !self.is_over())?;
        Some(self.planner.next())
    }

    /// Learns from a run. `keep` is called if it is the first with a symptom, and returns its folder if it has one.
    pub(super) fn learn(
        &mut self,
        trial: Trial,
        ended: Instant,
        keep: impl FnOnce() -> anyhow::Result<Option<RunFolder>>,
    ) -> Result<(), Failure> {
        self.planner.learn(&trial.samples);

        // Variations of a failing test would mostly fail again, and crowd out the search for other defects.
        let is_new = trial.symptoms.is_empty() && self.planner.corpus.absorb(&trial);
        self.announcer.announce(&trial.symptoms, &trial.warnings, &trial.spec, self.settings.on_progress);
        self.coverage.add(&trial, is_new);

        let is_known = |symptom: &&Symptom| self.findings.iter().any(|discovery| symptom.is_among(&discovery.symptoms));
        let new: Vec<_> = trial.symptoms.iter().filter(|symptom| !is_known(symptom)).cloned().collect();

        if !new.is_empty() {
            // A simulated run is repeated, to write its folder.
            let folder = match keep()? {
                Some(folder) => folder,
                None => sim::run(&trial.spec)?.save(&trial.spec, Timestamp::now(), self.store)?.folder,
            };

            self.planner.corpus.add_failure(&trial.spec);
            self.save_corpus()?;
            self.findings.push(Discovery::new(new, trial, folder, self.coverage.runs, ended - self.began));
        } else if let Some(symptom) = trial.symptoms.first() {
            let same = self.findings.iter_mut().filter(|discovery| symptom.is_among(&discovery.symptoms));
            same.for_each(|discovery| discovery.runs += 1);
        }

        if self.saved.elapsed() > SAVE_INTERVAL {
            self.save_corpus()?;
        }

        let features = self.planner.corpus.features();
        (self.settings.on_progress)(Progress::Searching {
            runs: self.coverage.runs,
            features,
            findings: self.findings.len(),
        });
        Ok(())
    }

    pub(super) fn save_corpus(&mut self) -> anyhow::Result<()> {
        self.saved = Instant::now();
        self.corpus_file.iter().try_for_each(|file| self.planner.corpus.save(file))
    }

    /// Counts a test that could not be run. That ends the search only if most cannot.
    fn fail(&mut self, spec: &TestSpec, failure: Failure) -> Result<(), Failure> {
        tracing::info!("{} could not be run: {failure}", spec.name());
        self.coverage.add_error(&failure);

        let failed = self.failed_starts.entry(spec.nodes).or_default();
        *failed += u32::from(matches!(failure, Failure::Harness(_)));

        let space = &mut self.planner.space;
        let is_hopeless = *failed >= MAX_FAILED_STARTS && !self.coverage.nodes.contains_key(&spec.nodes);
        if is_hopeless && spec.nodes != space.base().nodes && space.nodes.iter().any(|(nodes, _)| *nodes == spec.nodes)
        {
            space.nodes.retain(|(nodes, _)| *nodes != spec.nodes);
            space.leave_out(vec![format!("{} nodes", spec.nodes)], "the system does not start with them");
        }

        match self.coverage.failed_starts() > BATCH + self.coverage.runs {
            true => Err(failure),
            false => Ok(()),
        }
    }
}

impl Campaign for Search<'_> {
    fn next(&mut self) -> Option<Job> {
        self.next_test().map(|spec| Job::new(spec, 0))
    }

    fn absorb(&mut self, job: Job, outcome: Result<FinishedRun, Failure>) -> Result<(), Failure> {
        let run = match outcome {
            Ok(run) => run,
            Err(failure) => return self.fail(&job.spec, failure),
        };

        let trial = Recording::read(job.spec, &run)?.into_trial(self.planner.scale, &self.planner.cues);
        self.planner.cues.count_crashes(&trial.schedule, trial.spec.time.unsigned_abs());

        let store = self.store;
        self.learn(trial, Instant::now(), || clusters::keep(&run, store).map(Some))
    }

    fn is_over(&self) -> bool {
        !self.findings.is_empty() && (self.settings.until_failure || !self.with_findings.fits(Duration::ZERO))
    }
}
