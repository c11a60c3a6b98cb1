//! Tests that lose, delay and repeat each type of messages in turn, under the faults that make nodes send it.

use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::checklist::{Checklist, MessageReport, PointFaults, PointTests};
use super::episodes::detects_failures;
use super::{Claim, Source, SourceName, SourceReports, TestId};
use crate::explore::corpus::Corpus;
use crate::explore::drawn_test::DrawnTest;
use crate::explore::knowledge::Knowledge;
use crate::explore::recording::Essence;
use crate::suite::shard::Shard;

/// Its share until each point has had its turn, and afterwards.
const SHARE_AT_FIRST: u32 = 2;
const SHARE_LATER: u32 = 1;

pub(super) struct Messages(PointTests);

impl Messages {
    pub(super) fn new(Knowledge { space, corpus, .. }: &Knowledge, shard: Shard) -> Messages {
        let faults = PointFaults { effects: space.message_effects().to_vec(), ..PointFaults::default() };
        Messages(PointTests::new(Checklist::new(faults, shard, corpus.attempts.clone())))
    }
}

impl Source for Messages {
    fn name(&self) -> SourceName {
        SourceName::Messages
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        let checklist = &self.0.checklist;
        let share = if checklist.has_open_points() { SHARE_AT_FIRST } else { SHARE_LATER };
        (!checklist.is_empty()).then_some(Claim::Share(share * known.space.effort.weight_of_chance.div_ceil(2)))
    }

    fn next(&mut self, id: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        self.0.next(id, known, rng, |spec| spec)
    }

    fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        self.0.conclude(id, run);
    }

    fn learn(&mut self, run: &mut Essence, _: &Knowledge) {
        if detects_failures(&run.spec) {
            return;
        }

        let settings = DrawnTest::settings_of(&run.spec);
        for seen in run.sightings.extract_if(.., |seen| !seen.place.is_call()) {
            self.0.checklist.learn(seen, &settings);
        }
    }

    fn save(&self, corpus: &mut Corpus) {
        corpus.attempts.extend(self.0.checklist.attempts());
    }

    fn report(&self, _: &Knowledge, reports: &mut SourceReports) {
        let checklist = &self.0.checklist;
        reports.message_faults =
            (!checklist.is_empty()).then(|| MessageReport { types: checklist.places(), points: checklist.report() });
    }
}
