//! Makes tests of the most urgent points of a checklist, and tells it what has come of them.

use std::collections::{BTreeMap, VecDeque};

use grudge_testbed::nemesis::episodes::{Palette, Tempo};
use grudge_testbed::nemesis::{Step, Trigger};
use grudge_testbed::spec::TestSpec;
use rand_chacha::ChaCha8Rng;

use super::warm_up::WarmUp;
use super::{Attempt, Checklist, ItemId};
use crate::explore::chance::draw_seed;
use crate::explore::knowledge::Knowledge;
use crate::explore::recording::Essence;
use crate::explore::sources::{TestId, siblings};

/// A checklist with the attempts that are under way.
pub(in crate::explore) struct PointTests {
    pub(in crate::explore) checklist: Checklist,
    attempts: BTreeMap<TestId, Vec<Attempt>>,
    /// The tests that are drawn and not handed out, with their attempts.
    siblings: VecDeque<(TestSpec, Vec<Attempt>)>,
}

/// A script with the points that it sets out for.
struct Draft {
    script: Vec<Step>,
    attempts: Vec<Attempt>,
}

/// What all episodes of a test are drawn with.
#[derive(Clone, Copy)]
struct Groundwork<'a> {
    palette: Palette<'a>,
    warm_up: WarmUp,
}

impl PointTests {
    pub(in crate::explore) fn new(checklist: Checklist) -> PointTests {
        PointTests { checklist, attempts: BTreeMap::new(), siblings: VecDeque::new() }
    }

    /// Draws a test with the settings under which the most urgent points were seen, after `adapt` has changed them.
    pub(in crate::explore) fn next(
        &mut self,
        id: TestId,
        known: &Knowledge,
        rng: &mut ChaCha8Rng,
        adapt: impl FnOnce(TestSpec) -> TestSpec,
    ) -> Option<TestSpec> {
        if self.siblings.is_empty() {
            self.draw(known, rng, adapt)?;
        }

        let (spec, attempts) = self.siblings.pop_front()?;
        self.attempts.insert(id, attempts);
        Some(spec)
    }

    pub(in crate::explore) fn has_siblings(&self) -> bool {
        !self.siblings.is_empty()
    }

    fn draw(
        &mut self,
        known: &Knowledge,
        rng: &mut ChaCha8Rng,
        adapt: impl FnOnce(TestSpec) -> TestSpec,
    ) -> Option<()> {
        let (settings, mut items) = self.checklist.most_urgent(&known.fatal_kinds)?;

        // Only the repetition of an earlier run is sure to reach some points.
        let (spec, tempo) = match self.checklist.earlier_run(items[0]).cloned() {
            Some(earlier) => {
                items.truncate(1);
                let tempo = known.palette(&earlier).tempo;
                (earlier, tempo)
            }
            None => {
                items.retain(|item| self.checklist.earlier_run(*item).is_none());
                (adapt(TestSpec { seed: draw_seed(rng), ..settings.to_spec(&known.space) }), Tempo::Fast)
            }
        };

        let drafts = self.drafts(&spec, Palette { tempo, ..known.palette(&spec) }, &items, known, rng);
        let (scripts, attempts): (_, Vec<_>) = drafts.into_iter().map(|draft| (draft.script, draft.attempts)).unzip();

        self.siblings = siblings::with_scripts(&spec, scripts, known).into_iter().zip(attempts).collect();
        Some(())
    }

    /// Adds the episodes of as many of these points to the script of a test as fit into a run. Returns that script, and
    /// those of its siblings.
    fn drafts(
        &mut self,
        spec: &TestSpec,
        palette: Palette<'_>,
        items: &[ItemId],
        known: &Knowledge,
        rng: &mut ChaCha8Rng,
    ) -> Vec<Draft> {
        let groundwork = Groundwork { palette, warm_up: WarmUp::of(spec, palette.scale, &known.space.effort) };

        let mut draft = Draft { script: spec.script.clone(), attempts: Vec::new() };
        for item in items {
            let before = rng.clone();
            let script = self.continued(&draft.script, *item, groundwork, rng);

            let episode = &script[draft.script.len()..];
            if !draft.attempts.is_empty()
                && palette.length(&draft.script) + palette.length(episode) > known.length(spec)
            {
                break;
            }

            let siblings = match known.space.world.has_snapshots() {
                true => self.other_accidents(*item, &script, draft.script.len(), groundwork, &before),
                false => Vec::new(),
            };

            draft.attempts.push(self.checklist.begin_attempt(*item, draft.script.len()..script.len()));
            draft.script = script;
            if !siblings.is_empty() {
                return [draft].into_iter().chain(siblings).collect();
            }
        }
        vec![draft]
    }

    /// Returns a script with the episode of a point at its end.
    fn continued(&self, script: &[Step], item: ItemId, groundwork: Groundwork<'_>, rng: &mut ChaCha8Rng) -> Vec<Step> {
        let mut episode = self.checklist.episode(item, groundwork.palette, rng);

        // The repetition of an earlier run has to keep its times.
        if script.is_empty() && self.checklist.earlier_run(item).is_none() {
            groundwork.warm_up.apply_to(&mut episode[0]);
        }
        [script, &episode].concat()
    }

    /// Returns the scripts that have another accident while the last call of this one is held. Its last episode has begun
    /// at the step `first`, and was drawn from `rng`.
    fn other_accidents(
        &mut self,
        item: ItemId,
        script: &[Step],
        first: usize,
        groundwork: Groundwork<'_>,
        rng: &ChaCha8Rng,
    ) -> Vec<Draft> {
        let Some(call) = script.iter().rposition(|step| matches!(step.when, Trigger::File(_))) else {
            return Vec::new();
        };

        let mut drafts = Vec::new();
        for neighbour in self.checklist.neighbours(item, groundwork.palette.scale.recovery()) {
            let other = self.continued(&script[..first], neighbour, groundwork, &mut rng.clone());

            if siblings::are_siblings(script, &other, call) {
                let attempt = self.checklist.begin_attempt(neighbour, first..other.len());
                drafts.push(Draft { script: other, attempts: vec![attempt] });
            }
        }
        drafts
    }

    pub(in crate::explore) fn conclude(&mut self, id: TestId, run: Option<&Essence>) {
        let checked = run.filter(|run| run.doubt.is_none());
        for attempt in self.attempts.remove(&id).unwrap_or_default() {
            self.checklist.conclude(attempt, checked.map(|run| &run.schedule));
        }
    }
}
