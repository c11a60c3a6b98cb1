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

/// The tests of so many turns in a row have the same seed for their start. That also decides the processors and the first leader.
const TURNS_PER_START: u64 = 32;

pub(super) struct Planner {
    pub(super) known: Knowledge,
    sources: Vec<Box<dyn Source>>,
    scheduler: Scheduler,
    /// The turns of the tests that have not ended.
    turns: BTreeMap<TestId, Turn>,
    last_turn: Option<Turn>,
    /// The number of all turns so far, without those of siblings.
    turns_begun: u64,
    rng: ChaCha8Rng,
}

impl Planner {
    pub(super) fn new(mut known: Knowledge, settings: &Exploration<'_>) -> Planner {
        let rng = ChaCha8Rng::seed_from_u64(known.space.base().seed);
        let sources = sources::all(&mut known, settings);
        Planner {
            known,
            sources,
            scheduler: Scheduler::default(),
            turns: BTreeMap::new(),
            last_turn: None,
            turns_begun: 0,
            rng,
        }
    }

    /// Draws a test; none if no source has one.
    pub(super) fn next(&mut self, id: TestId) -> Option<TestSpec> {
        let (turn, spec) = self.next_sibling(id).or_else(|| self.next_in_turn(id))?;
        self.turns.insert(id, turn);
        self.last_turn = Some(turn);

        // A regression has to begin as it did when it failed.
        let shares_start = self.known.space.world.has_snapshots() && turn.source != SourceName::Regressions;
        Some(TestSpec { start_seed: spec.start_seed.or(shares_start.then(|| self.start_seed())), ..spec })
    }

    fn next_sibling(&mut self, id: TestId) -> Option<(Turn, TestSpec)> {
        let last = self.last_turn?;
        let source = self.sources.iter_mut().find(|source| source.name() == last.source && source.has_siblings())?;

        let spec = source.next(id, &mut self.known, &mut self.rng)?;
        Some((self.scheduler.prolong(&last), spec))
    }

    fn next_in_turn(&mut self, id: TestId) -> Option<(Turn, TestSpec)> {
        let claim_of = |source: &dyn Source| Some((source.name(), source.claim(&self.known)?));
        let mut claims: Vec<(SourceName, Claim)> = self.sources.iter().filter_map(|it| claim_of(it.as_ref())).collect();

        loop {
            let turn = self.scheduler.choose(&claims, self.known.uses(Mechanism::Feedback))?;
            let source = self.sources.iter_mut().find(|source| source.name() == turn.source)?;

            if let Some(spec) = source.next(id, &mut self.known, &mut self.rng) {
                self.turns_begun += 1;
                return Some((turn, spec));
            }

            claims.retain(|(name, _)| *name != turn.source);
            self.scheduler.cancel(&turn);
        }
    }

    /// Returns the seed with which new tests start their cluster at present, so that this has to start only once.
    fn start_seed(&self) -> u64 {
        let mut rng = ChaCha8Rng::seed_from_u64(self.known.space.base().seed);
        rng.set_stream(1 + self.turns_begun / TURNS_PER_START);
        draw_seed(&mut rng)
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
