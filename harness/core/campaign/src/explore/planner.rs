//! Draws the next test of a search from the source whose turn it is, and passes on what each run has shown.

use std::collections::BTreeMap;

use grudge_testbed::spec::TestSpec;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::chance::draw_seed;
use super::knowledge::Knowledge;
use super::recording::Essence;
use super::scheduler::{Bill, Scheduler, SourceTally, Turn};
use super::sources::{self, Claim, Source, SourceName, SourceReports, TestId};
use super::{Exploration, Mechanism};

/// So many tests in a row have the same seed for their start. That also decides the processors and the first leader.
const TESTS_PER_START: usize = 32;

pub(super) struct Planner {
    pub(super) known: Knowledge,
    sources: Vec<Box<dyn Source>>,
    scheduler: Scheduler,
    /// The turns of the tests that have not ended.
    turns: BTreeMap<TestId, Turn>,
    rng: ChaCha8Rng,
}

impl Planner {
    pub(super) fn new(mut known: Knowledge, settings: &Exploration<'_>) -> Planner {
        let rng = ChaCha8Rng::seed_from_u64(known.space.base().seed);
        let sources = sources::all(&mut known, settings);
        Planner { known, sources, scheduler: Scheduler::default(), turns: BTreeMap::new(), rng }
    }

    /// Draws a test; none if no source has one.
    pub(super) fn next(&mut self, id: TestId) -> Option<TestSpec> {
        let claim_of = |source: &dyn Source| Some((source.name(), source.claim(&self.known)?));
        let mut claims: Vec<(SourceName, Claim)> = self.sources.iter().filter_map(|it| claim_of(it.as_ref())).collect();

        loop {
            let turn = self.scheduler.choose(&claims, self.known.uses(Mechanism::Feedback))?;
            let source = self.sources.iter_mut().find(|source| source.name() == turn.source)?;

            if let Some(spec) = source.next(id, &mut self.known, &mut self.rng) {
                let spec = if turn.source == SourceName::Regressions { spec } else { self.with_shared_start(spec, id) };
                self.turns.insert(id, turn);
                return Some(spec);
            }

            claims.retain(|(name, _)| *name != turn.source);
            self.scheduler.cancel(&turn);
        }
    }

    /// Lets a new test begin as its neighbours do, so that their cluster has to start only once.
    fn with_shared_start(&self, spec: TestSpec, TestId(number): TestId) -> TestSpec {
        let space = &self.known.space;
        if !space.world.has_snapshots() {
            return spec;
        }

        let mut rng = ChaCha8Rng::seed_from_u64(space.base().seed);
        rng.set_stream(1 + (number / TESTS_PER_START) as u64);
        TestSpec { start_seed: spec.start_seed.or(Some(draw_seed(&mut rng))), ..spec }
    }

    /// Returns true if all tests of its sources have been run.
    pub(super) fn is_exhausted(&self) -> bool {
        self.turns.is_empty() && self.sources.iter().all(|source| source.claim(&self.known).is_none())
    }

    /// Returns the source of a test that has not ended.
    pub(super) fn source_of(&self, id: TestId) -> Option<SourceName> {
        self.turns.get(&id).map(|turn| turn.source)
    }

    /// Tells the source of a test what has become of it. There is no run if it could not be started.
    pub(super) fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        let name = self.source_of(id);
        if let Some(source) = self.sources.iter_mut().find(|source| Some(source.name()) == name) {
            source.conclude(id, run);
        }
    }

    /// Charges the source of a test with its run.
    pub(super) fn settle(&mut self, id: TestId, bill: &Bill) {
        if let Some(turn) = self.turns.remove(&id) {
            self.scheduler.settle(turn, bill);
        }
    }

    /// Learns from any run. Returns true if it has reached a new site.
    pub(super) fn learn(&mut self, run: &mut Essence) -> bool {
        let has_news = self.known.learn(run);
        for source in &mut self.sources {
            source.learn(run, &self.known);
        }
        has_news
    }

    /// Adds the measurements, and how far the sources have got, to the corpus, for the next search.
    pub(super) fn update_corpus(&mut self) {
        let Knowledge { corpus, space, log, .. } = &mut self.known;
        corpus.keep_measurements(space, log.medians());

        for source in &self.sources {
            source.save(corpus);
        }
    }

    pub(super) fn reports(&self) -> SourceReports {
        let mut reports = SourceReports::default();
        for source in &self.sources {
            source.report(&self.known, &mut reports);
        }
        reports
    }

    pub(super) fn tallies(&self) -> BTreeMap<String, SourceTally> {
        self.scheduler.tallies()
    }

    pub(super) fn next_seed(&mut self) -> u64 {
        draw_seed(&mut self.rng)
    }
}
