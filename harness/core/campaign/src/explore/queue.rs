//! The tests of a search that have been drawn and have not ended.
//!
//! Where runs repeat exactly, a test is drawn once a fixed number of runs have been learned from, however many of them
//! the machine makes at a time. So the search does not depend on the machine.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use grudge_lab::Job;
use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::nemesis::episodes::cues::Cues;

use super::planner::{Plan, Planner};
use super::recording::Recording;
use super::tour::Visit;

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
    /// Many at once when all earlier ones have ended. They share one copy of the knowledge.
    Batches,
}

/// What the search knew when it drew a test. Its run is examined by that.
pub(super) struct Knowledge {
    pub(super) scale: TimeScale,
    pub(super) cues: Cues,
}

#[derive(Default)]
pub(super) struct Queue {
    waiting: VecDeque<(Job, Arc<Knowledge>)>,
    /// The points of the tour in each test that has not ended, by its label.
    open: BTreeMap<usize, Vec<Visit>>,
    drawn: usize,
    /// The most tests to draw.
    limit: usize,
}

impl Queue {
    pub(super) fn set_limit(&mut self, limit: u64) {
        self.limit = usize::try_from(limit).unwrap_or(usize::MAX);
    }

    /// Draws the tests that are due at the beginning, or after a run has been learned from.
    pub(super) fn refill(&mut self, planner: &mut Planner) {
        let ended = self.drawn - self.open.len();
        let wanted = match planner.space.effort.lookahead {
            Lookahead::Growing => MAX_AHEAD.min(FIRST_AHEAD + ended / RUNS_PER_FURTHER_TEST),
            Lookahead::Batches if self.open.is_empty() => MAX_AHEAD,
            Lookahead::Batches | Lookahead::None => 0,
        };
        self.draw(wanted.saturating_sub(self.open.len()), planner);
    }

    /// Hands out the next test.
    pub(super) fn pop(&mut self, planner: &mut Planner) -> Option<(Job, Arc<Knowledge>)> {
        if planner.space.effort.lookahead == Lookahead::None {
            self.draw(1, planner);
        }
        self.waiting.pop_front()
    }

    /// Notes the end of a test, and returns its points of the tour.
    pub(super) fn end(&mut self, job: &Job) -> Vec<Visit> {
        self.open.remove(&job.label).expect("a test ends once")
    }

    fn draw(&mut self, count: usize, planner: &mut Planner) {
        let count = count.min(self.limit - self.drawn);
        if count == 0 {
            return;
        }

        let knowledge = Arc::new(Knowledge { scale: planner.scale(), cues: planner.cues.clone() });
        for label in self.drawn..self.drawn + count {
            let Plan { spec, visits } = planner.next();
            self.open.insert(label, visits);
            self.waiting.push_back((
                Job { label, ..Recording::job(spec, planner.records_functions()) },
                Arc::clone(&knowledge),
            ));
        }
        self.drawn += count;
    }
}
