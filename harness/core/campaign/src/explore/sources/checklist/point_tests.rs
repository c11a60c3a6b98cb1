//! Makes tests of the most urgent points of a checklist, and tells it what has come of them.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_testbed::nemesis::Trigger;
use grudge_testbed::nemesis::episodes::{Palette, Tempo};
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::{Attempt, Checklist, ItemId};
use crate::explore::chance::draw_seed;
use crate::explore::knowledge::Knowledge;
use crate::explore::recording::Essence;
use crate::explore::sources::TestId;

/// A checklist with the attempts that are under way.
pub(in crate::explore) struct PointTests {
    pub(in crate::explore) checklist: Checklist,
    attempts: BTreeMap<TestId, Vec<Attempt>>,
}

impl PointTests {
    pub(in crate::explore) fn new(checklist: Checklist) -> PointTests {
        PointTests { checklist, attempts: BTreeMap::new() }
    }

    /// Draws a test with the settings under which the most urgent points were seen, after `adapt` has changed them.
    pub(in crate::explore) fn next(
        &mut self,
        id: TestId,
        known: &Knowledge,
        rng: &mut ChaCha8Rng,
        adapt: impl FnOnce(TestSpec) -> TestSpec,
    ) -> Option<TestSpec> {
        let (settings, mut items) = self.checklist.most_urgent(&known.fatal_kinds)?;

        let spec = match self.checklist.earlier_run(items[0]).cloned() {
            Some(earlier) => self.after_earlier_run(id, earlier, items[0], known, rng),
            None => {
                items.retain(|item| self.checklist.earlier_run(*item).is_none());
                let spec = adapt(TestSpec { seed: draw_seed(rng), ..settings.to_spec(&known.space) });
                self.with_episodes(id, spec, &items, known, rng)
            }
        };

        let estimate = known.palette(&spec).length(&spec.script);
        Some(known.space.fitted_to_script(spec, estimate))
    }

    /// Adds the episodes of as many of these points as fit into a run.
    fn with_episodes(
        &mut self,
        id: TestId,
        mut spec: TestSpec,
        items: &[ItemId],
        known: &Knowledge,
        rng: &mut ChaCha8Rng,
    ) -> TestSpec {
        let length = known.length(&spec);
        let palette = Palette { tempo: Tempo::Fast, ..known.palette(&spec) };

        for item in items {
            let mut episode = self.checklist.episode(*item, palette, rng);
            if spec.script.is_empty() {
                // A node that has stored nothing yet can lose nothing.
                if let Trigger::Calm(wait) = &mut episode[0].when {
                    *wait = Duration::from_secs(palette.scale.recovery().as_secs() + 1).max(*wait);
                }
            } else if palette.length(&spec.script) + palette.length(&episode) > length {
                break;
            }

            let first = spec.script.len();
            spec.script.extend(episode);
            self.begin_attempt(id, *item, first..spec.script.len());
        }
        spec
    }

    /// Adds the episode of a point that only the repetition of an earlier run is sure to reach.
    fn after_earlier_run(
        &mut self,
        id: TestId,
        mut spec: TestSpec,
        item: ItemId,
        known: &Knowledge,
        rng: &mut ChaCha8Rng,
    ) -> TestSpec {
        let first = spec.script.len();
        spec.script.extend(self.checklist.episode(item, known.palette(&spec), rng));

        self.begin_attempt(id, item, first..spec.script.len());
        spec
    }

    fn begin_attempt(&mut self, id: TestId, item: ItemId, steps: std::ops::Range<usize>) {
        self.attempts.entry(id).or_default().push(self.checklist.begin_attempt(item, steps));
    }

    pub(in crate::explore) fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        let checked = run.filter(|run| run.doubt.is_none());
        for attempt in self.attempts.remove(&id).unwrap_or_default() {
            self.checklist.conclude(attempt, checked.map(|run| &run.schedule));
        }
    }
}
