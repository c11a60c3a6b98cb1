//! Tests that repeat the episode which has led to a rare moment, each time with other faults from there on.
//!
//! Where runs have snapshots, several [siblings] get to that moment once. Elsewhere one test repeats the episode throughout.

use std::collections::VecDeque;

use grudge_testbed::cluster::Observation;
use grudge_testbed::nemesis::Step;
use grudge_testbed::nemesis::episodes::Palette;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::episodes::{filled, renewed, with_drawn_palette};
use super::{Claim, Source, SourceName, TestId, siblings};
use crate::explore::corpus::Entry;
use crate::explore::knowledge::Knowledge;

/// It is small, since a variation only goes on from a moment that is known.
const SHARE: u32 = 1;

/// The most siblings, and the scripts that are drawn to find them. Many differ from the first before their moment.
const MAX_SIBLINGS: usize = 6;
const DRAWS_FOR_SIBLINGS: usize = 10 * MAX_SIBLINGS;

#[derive(Default)]
pub(super) struct Variations {
    siblings: VecDeque<TestSpec>,
}

impl Source for Variations {
    fn name(&self) -> SourceName {
        SourceName::Variations
    }

    fn claim(&self, known: &Knowledge) -> Option<Claim> {
        (known.corpus.tests() > 0).then_some(Claim::Share(SHARE * known.space.effort.weight_of_chance))
    }

    fn next(&mut self, _: TestId, known: &mut Knowledge, rng: &mut ChaCha8Rng) -> Option<TestSpec> {
        if let Some(sibling) = self.siblings.pop_front() {
            return Some(sibling);
        }

        let Knowledge { corpus, cues, space, .. } = known;
        let fits = |Entry { test, approach, .. }: &Entry| {
            let mut awaited = approach.steps.iter().flat_map(Step::triggers).filter_map(Cue::of);
            let is_known = |cue: Cue| cues.has(&cue) || matches!(cue, Cue::Observed(Observation::Operation(..)));
            let can_wait = cues.has(&approach.cue) && awaited.all(is_known);
            approach.is_whole() && can_wait && space.allows_script(&approach.steps) && test.fits(space)
        };

        let entry = corpus.choose(fits, rng)?;
        let spec = entry.test.to_spec(space);
        let draw = |palette: Palette<'_>, rng: &mut ChaCha8Rng| palette.sequel(&entry.approach, rng);
        if !space.world.has_snapshots() {
            return Some(filled(spec, known, rng, draw));
        }

        let mut scripts = vec![with_drawn_palette(&spec, known, rng, draw)];
        for _ in 0..DRAWS_FOR_SIBLINGS {
            let script = with_drawn_palette(&spec, known, rng, draw);
            let is_sibling = |other: &Vec<Step>| siblings::are_siblings(other, &script, entry.approach.steps.len());

            if scripts.len() < MAX_SIBLINGS && scripts.iter().all(is_sibling) {
                scripts.push(script);
            }
        }

        self.siblings = siblings::with_scripts(&renewed(spec, known, rng), scripts, known).into();
        self.siblings.pop_front()
    }

    fn has_siblings(&self) -> bool {
        !self.siblings.is_empty()
    }
}
