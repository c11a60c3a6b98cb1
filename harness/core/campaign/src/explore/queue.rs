//! The tests of a search that have been drawn and have not ended.
//!
//! Where runs repeat exactly, a test is drawn once a fixed number of runs have been learned from, however many of them
//! the machine makes at a time. So the search does not depend on the machine.

use std::collections::VecDeque;
use std::sync::Arc;

use grudge_lab::{Job, Snapshots};
use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::episodes::cues::Cues;

use super::Mechanism;
use super::planner::Planner;
use super::recording::Recording;
use super::sources::TestId;

/// The most tests that are drawn ahead, and so the most simulations at a time.
const MAX_AHEAD: usize = 32;
/// A lookahead that grows begins with so many tests, and has one more for every so many that have ended.
const FIRST_AHEAD: usize = 3;
const RUNS_PER_FURTHER_TEST: usize = 4;

/// The way in which tests are drawn before their runs can begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookahead {
    /// Each is drawn only when it begins, with all that is known by then.
    None,
    /// Few at first, since the first runs teach the most.
    Growing,
    /// Few at first, and then many at once when all earlier ones have ended. They share one copy of the knowledge.
    Batches,
}

/// What the search knew when it drew a test. Its run is examined on that basis.
pub(super) struct Basis {
    pub(super) scale: TimeScale,
    pub(super) cues: Cues,
}

#[derive(Default)]
pub(super) struct Queue {
    waiting: VecDeque<(Job, Arc<Basis>)>,
    drawn: usize,
    ended: usize,
    /// The most tests to draw.
    limit: usize,
}

impl Queue {
    pub(super) fn set_limit(&mut self, limit: u64) {
        self.limit = usize::try_from(limit).unwrap_or(usize::MAX);
    }

    /// Draws the tests that are due at the beginning, or after a run has been learned from.
    pub(super) fn refill(&mut self, planner: &mut Planner) {
        let open = self.drawn - self.ended;
        let wanted = match planner.known.space.effort.lookahead {
            Lookahead::Growing => MAX_AHEAD.min(FIRST_AHEAD + self.ended / RUNS_PER_FURTHER_TEST),
            Lookahead::Batches if open == 0 => self.ended.clamp(FIRST_AHEAD, MAX_AHEAD),
            Lookahead::Batches | Lookahead::None => 0,
        };
        self.draw(wanted.saturating_sub(open), planner);
    }

    /// Hands out the next test.
    pub(super) fn pop(&mut self, planner: &mut Planner) -> Option<(Job, Arc<Basis>)> {
        if planner.known.space.effort.lookahead == Lookahead::None {
            self.draw(1, planner);
        }

        let (mut job, basis) = self.waiting.pop_front()?;
        if planner.known.space.world.has_snapshots() && planner.known.uses(Mechanism::Snapshots) {
            job.study.snapshots = Snapshots::for_sibling(&job.spec, self.waiting.front().map(|(next, _)| &next.spec));
        }
        Some((job, basis))
    }

    /// Notes the end of a test.
    pub(super) fn end(&mut self) {
        self.ended += 1;
    }

    fn draw(&mut self, count: usize, planner: &mut Planner) {
        let count = count.min(self.limit - self.drawn);
        if count == 0 {
            return;
        }

        let basis = Arc::new(Basis { scale: planner.known.scale(), cues: planner.known.cues.clone() });
        for label in self.drawn..self.drawn + count {
            let Some(spec) = planner.next(TestId(label)) else { return };

            let job = Job { label, ..Recording::job(spec, planner.known.records_functions()) };
            self.waiting.push_back((job, Arc::clone(&basis)));
            self.drawn += 1;
        }
    }
}
