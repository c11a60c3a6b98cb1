//! The search itself: draws tests, runs them, and learns from each.
//!
//! Without `--jobs`, simulations run one to a core and at most 32 at a time, and real clusters up to twelve to a core.
//! The corpus is saved every minute and with each finding. Of the inconclusive runs, the first for each of up to eight
//! reasons is kept.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use grudge_lab::{Budget, Campaign, Halt, HaltCause, Job, Lab, Trial};
use grudge_run::client_programs;
use grudge_run::runner::caveats::UNKNOWN_OUTCOMES;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;

use super::announcer::Announcer;
use super::circumstances::Circumstances;
use super::coverage::Coverage;
use super::discovery::Discovery;
use super::failed_starts::FailedStarts;
use super::fallback::{self, Halts, Obstacle};
use super::planner::Planner;
use super::queue::{Basis, Queue};
use super::real_try::RealTry;
use super::recording::{Essence, Recording};
use super::scheduler::Bill;
use super::sources::{SourceName, TestId};
use super::{Exploration, Progress};

/// The search ends when so many more tests have failed to start than have been run. A few that fail at its
/// beginning say nothing about the rest.
const MAX_EXCESS_FAILURES: u64 = 32;
/// The corpus is saved so often, and with each discovery. A search that is killed loses no more.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// A run of programs that hardly advances is waited for at least so long.
const MIN_PATIENCE: Duration = Duration::from_secs(30);
/// The most tests of crowded runs that are repeated alone. That takes time beyond the budget.
const MAX_CROWDED: usize = 2;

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
    /// The [patience](grudge_lab::Study::patience) with each run. A system whose control was slow gets more.
    patience: Duration,
    pub(super) budget: Budget,
    /// The time for the search once it has found something. The rest is for shrinking.
    with_discoveries: Budget,
    failed_starts: FailedStarts,
    queue: Queue,
    /// What was known when the test that has last begun was drawn.
    basis: Option<Arc<Basis>>,
    /// They are noted only if there is another world to fall back on.
    halts: Halts,
    /// The tests whose failure was put down to other runs on the machine.
    crowded: Vec<TestSpec>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        settings: &'a Exploration<'a>,
        planner: Planner,
        store: &'a Path,
        corpus_file: Option<PathBuf>,
        began: Instant,
    ) -> Search<'a> {
        let with_discoveries = settings.budget.saturating_sub(settings.time_for_shrinking());
        Search {
            settings,
            announcer: Announcer::new(),
            planner,
            coverage: Coverage::default(),
            discoveries: Vec::new(),
            store,
            corpus_file,
            saved: began,
            patience: began.elapsed().max(MIN_PATIENCE),
            began,
            with_discoveries: Budget::of(with_discoveries.saturating_sub(began.elapsed())),
            budget: Budget::of(settings.budget_after(began.elapsed())),
            failed_starts: FailedStarts::default(),
            queue: Queue::default(),
            basis: None,
            halts: Halts::default(),
            crowded: Vec::new(),
        }
    }

    /// Goes on until the search is over, or has drawn so many tests in all.
    pub(super) fn run(&mut self, lab: &mut Lab, runs: u64) -> Result<(), Failure> {
        self.queue.set_limit(self.settings.runs.map_or(runs, |limit| limit.min(runs)));
        self.queue.refill(&mut self.planner);
        let budget = self.budget.firm();
        lab.run(self, budget)
    }

    /// Learns from the run without faults.
    pub(super) fn take_control(&mut self, recording: Recording) -> Result<(), Failure> {
        self.coverage.measuring_runs += 1;

        // The runs with faults would have the same doubt, and the summary has no room for its remedy.
        if let Some(doubt) = recording.doubt.as_ref().filter(|_| !interrupt::requested()) {
            tracing::warn!("even the run without faults has no verdict: {doubt}");
        }

        let essence = recording.into_essence(self.planner.known.scale(), &self.planner.known.cues);
        self.learn(essence, None).map(drop)
    }

    /// Gives real processes the tests that the simulation could not judge, unless the search has found a defect.
    ///
    /// # Errors
    /// The search has to go on there.
    pub(super) fn try_suspects(&mut self, lab: &Lab) -> Result<Vec<RealTry>, Obstacle> {
        if !self.discoveries.is_empty() {
            return Ok(Vec::new());
        }

        self.halts.note_end_of_search(Instant::now());
        std::mem::take(&mut self.halts).try_suspects(lab, self.settings.on_progress)
    }

    /// Runs the tests of crowded runs again, each alone. A node that spins for ever keeps the machine busy, and so
    /// brings about its own excuse.
    pub(super) fn repeat_crowded(&mut self, lab: &mut Lab) -> Result<(), Failure> {
        for spec in std::mem::take(&mut self.crowded) {
            if !self.discoveries.is_empty() || interrupt::requested() {
                break;
            }

            match lab.run_one(spec.clone()).and_then(Recording::of) {
                Ok(recording) => self.take_recording(recording)?,
                Err(failure) => self.fail(&spec, failure)?,
            }
        }
        Ok(())
    }

    /// Counts a run that did not come from the queue, and learns from it.
    pub(super) fn take_recording(&mut self, recording: Recording) -> Result<(), Failure> {
        self.take(recording.into_essence(self.planner.known.scale(), &self.planner.known.cues), None).map(drop)
    }

    /// Counts a run that should have faults, and learns from it.
    fn take(&mut self, essence: Essence, source: Option<SourceName>) -> Result<Bill, Failure> {
        let has_fault = essence.schedule.faults.iter().any(|fault| fault.done.is_some());
        self.coverage.runs_with_faults += u64::from(has_fault && essence.doubt.is_none());

        if let Some(halt) = essence.halt.as_ref().filter(|_| !interrupt::requested()) {
            self.note_halt(halt, &essence.spec);
        }

        let may_move = self.settings.has_fallback && self.discoveries.is_empty() && essence.symptoms.is_empty();
        if may_move && source == Some(SourceName::Outages) {
            self.halts.note_outage(essence.work, essence.length);
        }
        self.learn(essence, source)
    }

    /// Leaves preemptions out once a test with them has halted. A thread may spin for ever while another is preempted.
    fn stop_preempting_after(&mut self, halted: &TestSpec) {
        let space = &mut self.planner.known.space;
        if fallback::has_preemptions(halted) && !space.is_named(FaultKind::Preempt) && space.kinds().len() > 1 {
            space.remove_faults(&[FaultKind::Preempt], "the simulation could not finish a run with it");
        }
    }

    fn note_halt(&mut self, halt: &Halt, spec: &TestSpec) {
        if matches!(halt.cause, HaltCause::Spin | HaltCause::Limit) {
            self.stop_preempting_after(spec);
        }
        if self.settings.has_fallback && self.discoveries.is_empty() {
            self.halts.add(halt, spec, self.coverage.drawn_runs());
        }
    }

    /// Learns from a run, and keeps it if it is the first with a symptom.
    fn learn(&mut self, mut essence: Essence, source: Option<SourceName>) -> Result<Bill, Failure> {
        let ended = self.began.elapsed();
        tracing::debug!("{}", essence.outline(source));

        let mut bill = Bill {
            has_news: self.planner.learn(&mut essence),
            cost: essence.work,
            took: essence.took,
            has_failed: !essence.symptoms.is_empty(),
            has_finding: false,
        };

        if essence.was_crowded && self.crowded.len() < MAX_CROWDED {
            self.crowded.push(essence.spec.clone());
        }

        // The user need not hear of an option that the search has chosen.
        if self.planner.known.space.base().value_size.is_none() {
            essence.warnings.retain(|warning| !client_programs::is_about_ignored("value-size", warning));
        }

        // An outage is meant to outlast the timeouts of the clients.
        if source == Some(SourceName::Outages) {
            essence.warnings.retain(|warning| warning.topic != UNKNOWN_OUTCOMES);
        }

        // Variations of a failing test would mostly fail again, and crowd out the search for other defects.
        let is_new = essence.symptoms.is_empty() && self.planner.known.corpus.absorb(&essence);
        self.announcer.announce(&essence.symptoms, &essence.warnings, &essence.spec, self.settings.on_progress);
        self.coverage.add(&essence, is_new);
        self.keep_if_new_doubt(&mut essence);

        if !self.planner.known.space.effort.tells_circumstances_apart {
            essence.circumstances = Circumstances::default();
        }

        let mut new = essence.symptoms.clone();
        new.retain(|symptom| !self.discoveries.iter().any(|known| known.explains(symptom, &essence.circumstances)));

        if let Some(failed) = essence.trial.take()
            && !new.is_empty()
        {
            let run = failed.keep(self.store)?;
            (self.settings.on_progress)(Progress::Kept { run: &store::relative(run.folder.path()) });

            self.planner.known.corpus.add_failure(&essence.spec);
            self.save_corpus()?;
            self.discoveries.push(Discovery { source, ..Discovery::new(new, essence, run, self.coverage.runs, ended) });
            bill.has_finding = true;
        } else if let Some(symptom) = essence.symptoms.first()
            && let Some(discovery) =
                self.discoveries.iter_mut().find(|known| known.explains(symptom, &essence.circumstances))
        {
            discovery.runs += 1;
        }

        if self.saved.elapsed() > SAVE_INTERVAL {
            self.save_corpus()?;
        }

        (self.settings.on_progress)(Progress::Searching {
            runs: self.coverage.runs,
            sites: self.planner.known.sites.latest_point().sites,
            findings: self.discoveries.len(),
        });
        Ok(bill)
    }

    /// Keeps the first run that has proven nothing for its reason, so that the user can see why.
    fn keep_if_new_doubt(&mut self, essence: &mut Essence) {
        let doubt = essence.doubt.as_ref().filter(|_| essence.symptoms.is_empty() && !interrupt::requested());
        let Some(setback) = doubt.and_then(|doubt| self.coverage.new_doubt(doubt)) else { return };

        match essence.trial.take().map(|trial| trial.keep(self.store)).transpose() {
            Ok(run) => setback.run = run.map(|run| store::relative(run.folder.path())),
            Err(failure) => tracing::warn!("an inconclusive run could not be kept: {failure}"),
        }
    }

    pub(super) fn save_corpus(&mut self) -> anyhow::Result<()> {
        self.saved = Instant::now();
        self.planner.update_corpus();

        match &self.corpus_file {
            Some(file) => self.planner.known.corpus.save(file),
            None => Ok(()),
        }
    }

    /// Counts a test that could not be run. That ends the search only if most cannot.
    fn fail(&mut self, spec: &TestSpec, failure: Failure) -> Result<(), Failure> {
        tracing::info!("{} could not be run: {failure}", spec.name());
        self.coverage.add_error(&failure);

        if matches!(failure, Failure::Harness(_)) {
            self.failed_starts.add(spec, &self.coverage, &mut self.planner.known.space);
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
        let (mut job, basis) = self.queue.pop(&mut self.planner)?;
        job.study.patience = Some(self.patience);
        job.study.audits_branch = self.settings.audits_branches;
        self.basis = Some(basis);

        if self.settings.has_fallback {
            self.halts.note_begin(&job, Instant::now());
        }
        Some(job)
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<Essence, Failure> + Send + use<'a> {
        let basis = self.basis.clone().expect("a test has begun");
        move |run| Ok(Recording::of(run)?.into_essence(basis.scale, &basis.cues))
    }

    fn absorb(&mut self, job: Job, outcome: Result<Essence, Failure>) -> Result<(), Failure> {
        let checked = outcome.as_ref().ok().filter(|essence| essence.doubt.is_none());
        self.halts.note_end(&job, checked.map_or(Duration::ZERO, |essence| essence.took));

        let id = TestId(job.label);
        self.queue.end();
        self.planner.conclude(id, outcome.as_ref().ok());

        let bill = match outcome {
            Ok(essence) => self.take(essence, self.planner.source_of(id))?,
            Err(failure) => self.fail(&job.spec, failure).map(|()| Bill::default())?,
        };
        self.planner.settle(id, &bill);

        if !self.is_over() && self.budget.fits(Duration::ZERO) {
            self.queue.refill(&mut self.planner);
        }
        Ok(())
    }

    /// Keeps a violation although the time is up. Any other run that was cut short says nothing.
    fn absorb_late(&mut self, job: Job, essence: Essence) -> Result<(), Failure> {
        let has_enough = self.settings.until_failure && !self.discoveries.is_empty();
        if essence.symptoms.is_empty() || has_enough { Ok(()) } else { self.absorb(job, Ok(essence)) }
    }

    fn is_over(&self) -> bool {
        let has_found_enough = !self.discoveries.is_empty()
            && (self.settings.until_failure || !self.with_discoveries.fits(Duration::ZERO));
        has_found_enough || self.halts.ends_simulation()
    }
}
