//! The search itself: draws tests, runs them, and learns from each.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::TestSpec;

use super::announcer::Announcer;
use super::coverage::Coverage;
use super::discovery::Discovery;
use super::planner::Planner;
use super::recording::{Essence, Recording};
use super::{Exploration, Progress};
use crate::campaign::symptom::Symptom;
use crate::lab::{Budget, Campaign, Job, Lab, Trial};

/// Where runs repeat exactly, so many tests are drawn before any is learned from. That number does not depend on the
/// machine, and so neither does the search.
const BATCH: usize = 32;
/// The search ends when so many more tests have failed to start than have been run. A few that fail at its
/// beginning say nothing about the rest.
const MAX_EXCESS_FAILURES: u64 = 32;
/// So many tests with a number of nodes must fail to start, and none succeed, before that number is given up. One
/// may have been bad luck.
const MAX_FAILED_STARTS: u32 = 2;
/// The corpus is saved so often, and with each discovery. A search that is killed loses no more.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);

/// A search that is under way.
pub(super) struct Search<'a> {
    settings: &'a Exploration<'a>,
    announcer: Announcer,
    pub(super) planner: Planner,
    pub(super) coverage: Coverage,
    pub(super) discoveries: Vec<Discovery>,
    /// The folder for runs that are kept.
    store: &'a Path,
    /// The file of the corpus, unless that is not kept.
    corpus_file: Option<PathBuf>,
    saved: Instant,
    began: Instant,
    /// The time for the search once it has found something. The rest is for shrinking.
    with_discoveries: Budget,
    /// The number of tests that are left to be drawn.
    runs_left: u64,
    /// The tests whose clusters did not start, by their number of nodes.
    failed_starts: BTreeMap<usize, u32>,
    batch: Batch,
}

/// Tests that were drawn together, and are learned from together.
#[derive(Default)]
struct Batch {
    /// Those that have not begun.
    waiting: VecDeque<TestSpec>,
    /// The number of all.
    size: usize,
    ended: Vec<EndedTest>,
}

struct EndedTest {
    spec: TestSpec,
    outcome: Result<Essence, Failure>,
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
        let with_discoveries = settings.budget.saturating_sub(settings.time_for_shrinking());
        Search {
            settings,
            announcer,
            planner,
            coverage: Coverage::default(),
            discoveries: Vec::new(),
            store,
            corpus_file,
            saved: began,
            began,
            with_discoveries: Budget::of(with_discoveries.saturating_sub(began.elapsed())),
            runs_left: settings.runs.unwrap_or(u64::MAX),
            failed_starts: BTreeMap::new(),
            batch: Batch::default(),
        }
    }

    pub(super) fn run(&mut self, lab: &mut Lab, budget: Budget) -> Result<(), Failure> {
        lab.run(self, budget)?;
        self.learn_from_batch()
    }

    /// Learns from the tests of the batch that have ended, and gives up the others.
    fn learn_from_batch(&mut self) -> Result<(), Failure> {
        for EndedTest { spec, outcome } in std::mem::take(&mut self.batch).ended {
            let essence = match outcome {
                Ok(essence) => essence,
                Err(failure) => {
                    self.fail(&spec, failure)?;
                    continue;
                }
            };

            // With few runs, each cue has to get its crash in turn.
            if !self.planner.space.abilities().is_cheap {
                self.planner.cues.count_crashes(&essence.schedule, spec.time.unsigned_abs());
            }
            self.learn(essence, Instant::now())?;
        }
        Ok(())
    }

    fn next_test(&mut self) -> Option<TestSpec> {
        if self.runs_left == 0 || self.is_over() {
            return None;
        }

        self.runs_left -= 1;
        Some(self.planner.next())
    }

    /// Learns from a run, and keeps it if it is the first with a symptom.
    pub(super) fn learn(&mut self, mut essence: Essence, ended: Instant) -> Result<(), Failure> {
        self.planner.learn(&essence.samples);

        // Variations of a failing test would mostly fail again, and crowd out the search for other defects.
        let is_new = essence.symptoms.is_empty() && self.planner.corpus.absorb(&essence);
        self.announcer.announce(&essence.symptoms, &essence.warnings, &essence.spec, self.settings.on_progress);
        self.coverage.add(&essence, is_new);

        let is_known =
            |symptom: &&Symptom| self.discoveries.iter().any(|discovery| symptom.is_among(&discovery.symptoms));
        let new: Vec<_> = essence.symptoms.iter().filter(|symptom| !is_known(symptom)).cloned().collect();

        if let Some(failed) = essence.failed.take().filter(|_| !new.is_empty()) {
            let run = failed.keep(self.store)?;

            self.planner.corpus.add_failure(&essence.spec);
            self.save_corpus()?;
            self.discoveries.push(Discovery::new(new, essence, run, self.coverage.runs, ended - self.began));
        } else if let Some(symptom) = essence.symptoms.first() {
            for discovery in self.discoveries.iter_mut().filter(|discovery| symptom.is_among(&discovery.symptoms)) {
                discovery.runs += 1;
            }
        }

        if self.saved.elapsed() > SAVE_INTERVAL {
            self.save_corpus()?;
        }

        let features = self.planner.corpus.features();
        (self.settings.on_progress)(Progress::Searching {
            runs: self.coverage.runs,
            features,
            findings: self.discoveries.len(),
        });
        Ok(())
    }

    pub(super) fn save_corpus(&mut self) -> anyhow::Result<()> {
        self.saved = Instant::now();
        match &self.corpus_file {
            Some(file) => self.planner.corpus.save(file),
            None => Ok(()),
        }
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

        if self.coverage.failed_starts() > MAX_EXCESS_FAILURES + self.coverage.runs {
            return Err(failure);
        }
        Ok(())
    }
}

impl<'a> Campaign for Search<'a> {
    type Essence = Essence;

    fn next(&mut self) -> Option<Job> {
        if !self.planner.space.abilities().repeats_exactly {
            return self.next_test().map(Recording::job);
        }

        if self.batch.size == 0 {
            self.batch.waiting = (0..BATCH).map_while(|_| self.next_test()).collect();
            self.batch.size = self.batch.waiting.len();
        }
        self.batch.waiting.pop_front().map(Recording::job)
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<Essence, Failure> + Send + use<'a> {
        let scale = self.planner.scale;
        let cues = self.planner.cues.clone();
        move |run| Ok(Recording::of(run)?.into_essence(scale, &cues))
    }

    fn absorb(&mut self, job: Job, outcome: Result<Essence, Failure>) -> Result<(), Failure> {
        let has_failed = outcome.as_ref().is_ok_and(|essence| !essence.symptoms.is_empty());
        self.batch.ended.push(EndedTest { spec: job.spec, outcome });

        if self.batch.ended.len() >= self.batch.size || has_failed && self.settings.until_failure {
            self.learn_from_batch()?;
        }
        Ok(())
    }

    fn is_over(&self) -> bool {
        !self.discoveries.is_empty() && (self.settings.until_failure || !self.with_discoveries.fits(Duration::ZERO))
    }
}
