//! Tests that repeat the episode which has led to a rare moment, each time with other faults from there on.

use grudge_testbed::cluster::Observation;
use grudge_testbed::nemesis::Step;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::episodes::filled;
use super::{Claim, Source, SourceName, TestId};
use crate::explore::corpus::Entry;
use crate::explore::knowledge::Knowledge;

/// It is small, since a variation only goes on from a moment that is known.
const SHARE: u32 = 1;

pub(super) struct Variations;

impl Source for Variations {
    fn name(&self) -> SourceName {
        SourceName::Variations
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        (known.corpus.tests() > 0).then_some(Claim::Share(SHARE * known.space.effort.weight_of_chance))
    }

    fn next(&mut self, _: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        let Knowledge { corpus, cues, space, .. } = known;
        let fits = |Entry { test, approach, .. }: &Entry| {
            let mut awaited = approach.steps.iter().flat_map(Step::triggers).filter_map(Cue::of);
            let is_known = |cue: Cue| cues.has(&cue) || matches!(cue, Cue::Observed(Observation::Operation(..)));
            let can_wait = cues.has(&approach.cue) && awaited.all(is_known);
            approach.is_whole() && can_wait && space.allows_script(&approach.steps) && test.fits(space)
        };

        let entry = corpus.choose(fits, rng)?;
        Some(filled(entry.test.to_spec(space), known, rng, |palette, rng| palette.sequel(&entry.approach, rng)))
    }
}
