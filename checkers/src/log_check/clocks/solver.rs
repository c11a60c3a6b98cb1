//! Asks the checker, learns from its counterexample, and moves the offsets, until they fit or nothing helps.

use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::OpId;
use grudge_checkers_linearizability::graph::Bounds;
use rustc_hash::FxHashMap;

use super::constraint::{Constraint, NotBefore};
use super::correlation;
use super::dice::Dice;
use super::flow::{certain_claims, transfers};
use super::lessons::Lesson;
use super::local_search::LocalSearch;
use super::offsets::Offsets;
use super::overtaking::Passages;
use super::stale_reads::Accesses;
use super::sums::Sums;
use super::times::Times;
use crate::checker::Checker;
use crate::ladder::Level;
use crate::log_check::outcome::Outcome;
use crate::log_check::spans;
use crate::log_check::trial::Trial;

/// The number of operations that are checked first.
const FIRST_REACH: usize = 64;
/// The values of queues are compared so many times as far as operations are checked, so that few checks fail.
const LOOKAHEAD: usize = 4;
/// The most that a clock gains or loses in a unit of time, unless the user has said less.
const ANY_DRIFT: f64 = 0.25;
/// So many repairs may fail, and two more for each clock, before the offsets get another knot.
const PATIENCE: usize = 6;
/// The most knots that are added without getting further in the log.
const MAX_FUTILE_KNOTS: usize = 8;
/// The most clocks that are solved for.
const MAX_CLOCKS: usize = 1000;
/// The most certain claims that are learned at the beginning.
const MAX_TIGHTEST: usize = 400;
/// The number of the places at which the overlap of an operation with its predecessor can be cut.
const CUTS: usize = 9;
/// The most times that such places are chosen anew.
const MAX_RECUTS: usize = 200;
/// The most operations on registers that are checked again for that, since a search on the graph needs no cuts.
const MAX_RECHECKED: usize = 5000;

pub(in crate::log_check) enum Solution {
    /// The checker says `valid` under offsets, which the outcome has, or `invalid` under any.
    Decided(Box<Outcome>),
    /// These offsets fit the times, but no sequence of events was found that also keeps the edges.
    WithoutEdges(Offsets),
    None,
}

/// Searches for offsets under which the checker says `valid`.
pub(in crate::log_check) fn solve(trial: &Trial<'_>, times: &Times<'_>, bounds: Bounds) -> Solution {
    if !(1..=MAX_CLOCKS).contains(&times.clocks.len()) {
        return Solution::None;
    }

    let max_drift = trial.max_drift.map_or(ANY_DRIFT, |drift| drift.min(ANY_DRIFT));
    let transfers = transfers(trial);
    let solver = Solver {
        trial,
        times,
        bounds,
        search: LocalSearch::new(Offsets::zero(times.clocks.len(), times.span[0], times.skew, max_drift)),
        certain: certain_claims(times, &transfers),
        passages: Passages::of(trial, times, transfers),
        sums: Sums::of(trial),
        accesses: Accesses::of(trial),
        error_of_estimate: i64::MAX,
        reach: if checks_beginnings(trial, times) { FIRST_REACH } else { times.by_start.len() },
        cuts: FxHashMap::default(),
        recuts: 0,
        dice: Dice::default(),
        failures: 0,
        futile_knots: 0,
        without_edges: None,
    };
    solver.run()
}

/// Returns true if a violation in the beginning of a history is one whatever follows.
fn checks_beginnings(trial: &Trial<'_>, times: &Times<'_>) -> bool {
    let is_safety = trial.criterion.checker().is_none_or(|checker| match checker {
        Checker::Linearizable(_) | Checker::Level(Level::Linearizable) => true,
        Checker::Set | Checker::Counter | Checker::Transactions(_) => true,
        other => other.needs_snapshots(),
    });
    is_safety && (ignores_clients(trial) || !times.order.has_edges())
}

fn ignores_clients(trial: &Trial<'_>) -> bool {
    trial.criterion.profile().order == OrderUse::RealTime
}

struct Solver<'a> {
    trial: &'a Trial<'a>,
    times: &'a Times<'a>,
    bounds: Bounds,
    search: LocalSearch,
    certain: Vec<NotBefore>,
    passages: Passages,
    sums: Sums,
    accesses: Accesses,
    error_of_estimate: i64,
    /// The number of the first operations that are checked.
    reach: usize,
    /// For an operation that overlaps one from which an edge leads to it, how late in that overlap it is taken to begin.
    cuts: FxHashMap<OpId, usize>,
    recuts: usize,
    dice: Dice,
    /// The number of repairs that have failed since it got further, or added a knot.
    failures: usize,
    futile_knots: usize,
    without_edges: Option<Offsets>,
}

impl Solver<'_> {
    fn run(mut self) -> Solution {
        while !self.bounds.is_over() {
            let lessons = match self.next_lessons() {
                Ok(lessons) => lessons,
                Err(Solution::None) => break,
                Err(solution) => return solution,
            };

            if !self.learn(lessons) {
                break;
            }
        }

        self.without_edges.map_or(Solution::None, Solution::WithoutEdges)
    }

    /// Returns for each clock the certain claim that it breaks most, on either side.
    fn broken_claims(&self) -> Vec<Constraint> {
        let offsets = &self.search.offsets;
        let mut worst: Vec<Option<NotBefore>> = vec![None; 2 * offsets.clocks()];

        for claim in self.certain.iter().filter(|claim| claim.slack(offsets) < 0) {
            for place in [2 * claim.end.clock, 2 * claim.start.clock + 1] {
                worst[place] =
                    worst[place].filter(|other| other.slack(offsets) <= claim.slack(offsets)).or(Some(*claim));
            }
        }
        worst.into_iter().flatten().filter_map(|claim| Constraint::one_of(vec![claim])).collect()
    }

    /// Checks more and more of the log under the present offsets, and returns the lessons of the first violation.
    ///
    /// # Errors
    /// The search is over.
    fn next_lessons(&mut self) -> Result<Vec<Constraint>, Solution> {
        let broken = self.broken_claims();
        if !broken.is_empty() {
            return Ok(broken);
        }

        // A sequence that keeps the edges orders more than they do, so its counterexamples may mislead.
        let puts_edges_off = self.times.order.has_edges() && ignores_clients(self.trial);
        loop {
            let Solver { trial, times, .. } = *self;
            let offsets = &self.search.offsets;
            let (ops, rest) = times.by_start.split_at(self.reach.min(times.by_start.len()));
            let until =
                rest.first().map_or(i64::MAX, |next| times.start(*next).time.saturating_add(offsets.least() - 1));

            let mut plain = self.accesses.lessons(times, offsets, ops, until);
            plain.extend(self.passages.lessons(times, offsets, LOOKAHEAD * ops.len()));
            if !plain.is_empty() {
                return Ok(plain);
            }

            // While stale reads can still teach, the checker is not asked.
            let is_checked = if rest.is_empty() { puts_edges_off } else { self.accesses.0.is_empty() };
            if is_checked {
                let timeline = Timeline::beginning(trial.log, ops, &|op| times.corrected(op, offsets), until);
                let outcome = Trial { verifies: false, ..*trial }.on_timeline(&timeline, self.bounds.half());
                if outcome.is_invalid() {
                    return Ok(self.lessons(&outcome.evidence.shown));
                }
            }
            if rest.is_empty() {
                break;
            }

            self.reach *= 2;
            self.futile_knots = 0;
            self.failures = 0;
        }

        self.without_edges = puts_edges_off.then(|| self.search.offsets.clone());
        self.counterexample_of_whole().map(|shown| self.lessons(&shown))
    }

    /// Checks the whole log with its edges, and returns the operations of a violation that other cuts have not removed.
    fn counterexample_of_whole(&mut self) -> Result<Vec<OpId>, Solution> {
        let has_edges = self.times.order.has_edges();
        loop {
            let shown = self.check_whole()?;
            if !has_edges || !self.cut_anew(&shown) || self.dice.below(CUTS) == 0 && !self.lessons(&shown).is_empty() {
                return Ok(shown);
            }

            self.recuts += 1;
            if self.recuts > MAX_RECUTS
                || self.bounds.is_over()
                || self.without_edges.is_some()
                    && self.trial.has_registers_on_graph()
                    && self.recuts * self.times.by_start.len() > MAX_RECHECKED
            {
                return Err(Solution::None);
            }
        }
    }

    fn check_whole(&self) -> Result<Vec<OpId>, Solution> {
        let Solver { trial, times, .. } = *self;
        let correction = |op| self.cut_times(op);
        let timeline = Timeline::corrected(trial.log, times.order, &correction);

        let outcome = Trial { verifies: false, ..*trial }.on_timeline(&timeline, self.bounds);
        if outcome.is_valid() && spans::is_any_delayed(trial, times.order, &timeline) {
            Err(Solution::None)
        } else if outcome.is_valid() {
            let outcome = if trial.verifies { trial.on_timeline(&timeline, self.bounds) } else { outcome };
            Err(Solution::Decided(Box::new(Outcome { offsets: Some(self.search.offsets.clone()), ..outcome })))
        } else if let Some(withdrawn) = outcome.withdrawn {
            Ok(withdrawn)
        } else if !outcome.is_invalid() {
            Err(Solution::None)
        } else if !trial.has_graph_search() && trial.is_certain(&outcome, &timeline, times.order) {
            Err(Solution::Decided(Box::new(outcome)))
        } else {
            Ok(outcome.evidence.shown)
        }
    }

    /// Returns the corrected times of an operation, which begins only when its predecessors are taken to have ended.
    fn cut_times(&self, op: OpId) -> [i64; 2] {
        let [start, end] = self.times.corrected(op, &self.search.offsets);
        let source_ends =
            self.times.order.sources(op).iter().map(|source| self.search.offsets.corrected(self.times.end(*source)));
        let Some(overlap) = source_ends.max().map(|latest| latest.clamp(start, end).saturating_sub(start)) else {
            return [start, end];
        };

        let cut = self.cuts.get(&op).copied().unwrap_or(CUTS / 2);
        [start + (i128::from(overlap) * cut as i128 / (CUTS - 1) as i128) as i64, end]
    }

    /// Chooses other cuts near a counterexample; false if there are none.
    fn cut_anew(&mut self, shown: &[OpId]) -> bool {
        let Solver { times, .. } = *self;
        let offsets = &self.search.offsets;
        let overlap =
            |one: OpId, other: OpId| !times.precedes(one, other, offsets) && !times.precedes(other, one, offsets);

        let mut has_cuts = false;
        for (op, other) in shown.iter().flat_map(|op| times.around(*op).iter().map(move |other| (*op, *other))) {
            if overlap(op, other) && times.order.sources(other).iter().any(|source| overlap(*source, other)) {
                self.cuts.insert(other, self.dice.below(CUTS));
                has_cuts = true;
            }
        }
        has_cuts
    }

    fn lessons(&self, shown: &[OpId]) -> Vec<Constraint> {
        let offsets = &self.search.offsets;
        let of_sums = self.sums.lessons(self.trial, self.times, offsets, shown);
        if !of_sums.is_empty() {
            return of_sums;
        }

        let lesson = Lesson::new(self.trial, self.times, offsets, shown);
        lesson.likely().or_else(|| lesson.cautious()).into_iter().collect()
    }

    /// Moves the offsets by some lessons, and returns false if the search is stuck.
    fn learn(&mut self, lessons: Vec<Constraint>) -> bool {
        let Some(time) = self.dice.pick(&lessons).map(Constraint::time) else {
            // No offsets help, which the whole log may prove.
            return std::mem::replace(&mut self.reach, usize::MAX) < self.times.by_start.len()
                && !self.trial.has_graph_search();
        };

        if self.search.is_new() {
            self.begin();
        }

        lessons.into_iter().for_each(|lesson| self.search.learn(lesson));
        self.search.offsets.set_radius(self.error_of_estimate.saturating_mul(1 + self.failures.pow(2) as i64));
        self.failures += usize::from(!self.search.repair(self.bounds));
        self.failures <= PATIENCE + 2 * self.times.clocks.len() || self.add_knot(time)
    }

    /// Takes what the values say about the clocks, once the times as they are written have failed.
    fn begin(&mut self) {
        let clocks = self.times.clocks.len();
        let mut tightest = self.certain.clone();
        tightest.sort_by_key(|claim| (claim.end.clock, claim.start.clock, claim.written_slack()));
        tightest.dedup_by_key(|claim| (claim.end.clock, claim.start.clock));

        // These keep each clock in the middle of its range. Of many clocks, only those are learned that are broken.
        for claim in tightest.iter().filter(|_| tightest.len() <= MAX_TIGHTEST) {
            Constraint::one_of(vec![*claim]).into_iter().for_each(|constraint| self.search.learn(constraint));
        }

        if tightest.len() < 2 * clocks - 2
            && let Some(estimate) = correlation::estimate(&self.accesses, self.times)
        {
            self.search.offsets.go_to(estimate.offsets);
            self.error_of_estimate = estimate.error;
        }
    }

    /// Lets the clocks drift: at first at one rate each, and then at rates that change near a time of trouble.
    fn add_knot(&mut self, trouble: i64) -> bool {
        self.failures = 0;
        self.futile_knots += 1;
        if self.futile_knots > MAX_FUTILE_KNOTS || self.trial.max_drift == Some(0.0) {
            return false;
        }

        let offsets = &mut self.search.offsets;
        let time = match offsets.knots() {
            [_] => self.times.span[1],
            knots => {
                let next = knots.partition_point(|knot| *knot < trouble).clamp(1, knots.len() - 1);
                knots[next - 1].midpoint(knots[next])
            }
        };
        offsets.add_knot(time)
    }
}
