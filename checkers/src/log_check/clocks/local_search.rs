//! Moves offsets until they meet all constraints.
//!
//! Each step takes a constraint that is not met, and moves one of its clocks to its best place, alone or with those that
//! stand in its way. Where no such move helps, the constraint gets more weight (Morris, "The breakout method for escaping
//! from local minima", 1993).

use std::ops::Range;

use grudge_checkers_history::by_number;
use grudge_checkers_linearizability::graph::Bounds;
use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::constraint::{Constraint, NotBefore};
use super::dice::Dice;
use super::offsets::{Direction, Offsets, Stamp};

/// The most steps of one repair, for each clock.
const STEPS_PER_CLOCK: usize = 12;
/// The most clocks that one move pushes along, counted as often as they are pushed.
const MAX_PUSHES: usize = 40;
/// Smaller differences of costs come from rounding.
const NEGLIGIBLE: f64 = 1e-6;

pub(super) struct LocalSearch {
    pub(super) offsets: Offsets,
    constraints: IndexSet<Constraint, FxBuildHasher>,
    /// How often each constraint was learned. A wrong one is not learned again near a solution, and so is outweighed.
    counts: Vec<f64>,
    /// The count of each, or 0 if it was given up and has not been learned since.
    trust: Vec<f64>,
    /// The weight of each in the current repair.
    weights: Vec<f64>,
    /// The constraints that name each clock.
    by_clock: Vec<Vec<usize>>,
    dice: Dice,
}

/// The step in some direction from which on a term holds, or no longer holds.
struct Crossing {
    step: i64,
    /// The place of its constraint among those that the direction affects.
    place: usize,
    amount: i64,
}

impl LocalSearch {
    pub(super) fn new(offsets: Offsets) -> LocalSearch {
        let by_clock = vec![Vec::new(); offsets.clocks()];
        LocalSearch {
            offsets,
            constraints: IndexSet::default(),
            counts: Vec::new(),
            trust: Vec::new(),
            weights: Vec::new(),
            by_clock,
            dice: Dice::default(),
        }
    }

    pub(super) fn is_new(&self) -> bool {
        self.constraints.is_empty()
    }

    pub(super) fn learn(&mut self, constraint: Constraint) {
        let (number, is_new) = self.constraints.insert_full(constraint);
        if !is_new {
            self.counts[number] += 1.0;
            self.trust[number] = self.counts[number];
            return;
        }

        self.counts.push(1.0);
        self.trust.push(1.0);
        for clock in
            self.constraints[number].terms.iter().flat_map(|term| [term.claim.end.clock, term.claim.start.clock])
        {
            if self.by_clock[clock].last() != Some(&number) {
                self.by_clock[clock].push(number);
            }
        }
    }

    /// Moves to the best offsets that it finds, and returns true if they meet all constraints. It gives the others up.
    pub(super) fn repair(&mut self, bounds: Bounds) -> bool {
        self.weights.clone_from(&self.trust);
        let mut best = self.offsets.clone();
        let mut least_cost = f64::MAX;

        for _ in 0..STEPS_PER_CLOCK * self.offsets.clocks() {
            let unmet = self.unmet();
            let cost = self.cost(&unmet, &self.trust);
            if cost <= least_cost {
                least_cost = cost;
                best.clone_from(&self.offsets);
            }

            let Some(&number) = self.dice.pick(&unmet).filter(|_| !bounds.is_over()) else { break };
            if !self.improve(number, &unmet) {
                self.weights[number] += 1.0;
            }
        }

        self.offsets = best;
        self.weights.clone_from(&self.trust);
        self.centre();

        let unmet = self.unmet();
        unmet.iter().for_each(|number| self.trust[*number] = 0.0);
        unmet.is_empty()
    }

    fn unmet(&self) -> Vec<usize> {
        (0..self.constraints.len()).filter(|number| self.shortfall(*number) > 0.0).collect()
    }

    fn shortfall(&self, number: usize) -> f64 {
        if self.trust[number] == 0.0 { 0.0 } else { self.constraints[number].shortfall(&self.offsets) }
    }

    fn cost(&self, numbers: &[usize], weights: &[f64]) -> f64 {
        numbers.iter().map(|number| weights[*number] * self.shortfall(*number)).sum()
    }

    /// Moves each clock away from the bounds that are known, since those that are not yet known lie within them.
    fn centre(&mut self) {
        let count = self.offsets.knots().len();
        let single_knots = (0..count).filter(|_| count > 1).map(|knot| knot..knot + 1);

        for knots in single_knots.chain(std::iter::once(0..count)) {
            for clock in 0..self.offsets.clocks() {
                self.slide(&Direction { clocks: vec![clock], knots: knots.clone() });
            }
        }
        self.offsets.normalize();
    }

    /// Tries moves that bring one constraint nearer, and returns true if one lowers the cost.
    fn improve(&mut self, number: usize, unmet: &[usize]) -> bool {
        let Some(claim) = self.failing_claim(number, |_| true) else { return true };
        let knots = self.knots_near(claim.end.time);

        let signs = if self.dice.below(2) == 0 { [1, -1] } else { [-1, 1] };
        let clocks = signs.map(|sign| moved_side(claim, sign).clock);
        clocks.into_iter().any(|clock| self.slide(&Direction { clocks: vec![clock], knots: knots.clone() }))
            || signs.into_iter().any(|sign| self.push(claim, sign, &knots, unmet))
    }

    /// Chooses a claim of a constraint that does not hold, mostly the one that nearly does.
    fn failing_claim(&mut self, number: usize, is_wanted: impl Fn(&NotBefore) -> bool) -> Option<NotBefore> {
        let claims = self.constraints[number].terms.iter().map(|term| term.claim).filter(is_wanted);
        let failing: Vec<NotBefore> = claims.filter(|claim| claim.slack(&self.offsets) < 0).collect();

        match self.dice.below(2) {
            0 => self.dice.pick(&failing).copied(),
            _ => failing.into_iter().max_by_key(|claim| claim.slack(&self.offsets)),
        }
    }

    fn knots_near(&mut self, time: i64) -> Range<usize> {
        let count = self.offsets.knots().len();
        let knot = self.offsets.nearest_knot(time);
        match self.dice.below(5) {
            0 => 0..count,
            1 => 0..knot + 1,
            2 => knot..count,
            3 => (knot + 1).min(count - 1)..count,
            _ => knot..knot + 1,
        }
    }

    /// Moves a clock forwards or backwards until a claim holds, and then those that this has brought into conflict.
    /// Returns true if that lowers the cost, and otherwise takes it back.
    fn push(&mut self, claim: NotBefore, sign: i64, knots: &Range<usize>, unmet: &[usize]) -> bool {
        let before = self.offsets.clone();
        let anchor = moved_side(claim, -sign).clock;
        let mut group = Direction { clocks: Vec::new(), knots: knots.clone() };

        let mut claims = vec![claim];
        for _ in 0..MAX_PUSHES {
            claims.retain(|claim| claim.slack(&self.offsets) < 0);
            by_number::sort(&mut claims, |claim| -claim.slack(&self.offsets));
            let Some(claim) = claims.pop() else { break };

            let moved = self.fulfil(claim, sign, knots);
            for number in self.affected(&moved) {
                if self.shortfall(number) > 0.0 && unmet.binary_search(&number).is_err() {
                    let was_broken =
                        |claim: &NotBefore| claim.slack(&before) >= 0 && moved_side(*claim, sign).clock != anchor;
                    claims.extend(self.failing_claim(number, was_broken));
                }
            }
            group.clocks.extend(moved);
        }

        group.clocks.sort_unstable();
        group.clocks.dedup();
        self.slide(&group);

        let affected = self.affected(&group.clocks);
        let cost = self.cost(&affected, &self.weights);
        let after = std::mem::replace(&mut self.offsets, before);

        let is_better = cost < self.cost(&affected, &self.weights) - NEGLIGIBLE;
        if is_better {
            self.offsets = after;
        }
        is_better
    }

    /// Moves one clock just so far that a claim holds, if it may go so far. Returns all clocks that have moved.
    fn fulfil(&mut self, claim: NotBefore, sign: i64, knots: &Range<usize>) -> Vec<usize> {
        let Stamp { clock, time } = moved_side(claim, sign);
        let direction = Direction { clocks: vec![clock], knots: knots.clone() };

        let influence = self.offsets.influence(knots, time);
        let distance = -claim.slack(&self.offsets) + i64::from(influence < 1.0);
        let step = sign * (distance as f64 / influence).ceil() as i64;
        let steps = self.offsets.steps_within_drift(&direction);
        if steps.contains(&step) {
            return [self.offsets.advance(&direction, step), direction.clocks].concat();
        }

        // It drifts as much as it may, and makes the rest of the way at all knots.
        let whole = Direction { clocks: vec![clock], knots: 0..self.offsets.knots().len() };
        if !self.offsets.steps_within_drift(&whole).contains(&step) {
            return Vec::new();
        }

        let followers = self.offsets.advance(&direction, step.clamp(*steps.start(), *steps.end()));
        let rest = sign * (-claim.slack(&self.offsets)).max(0);
        [followers, self.offsets.advance(&whole, rest), whole.clocks].concat()
    }

    fn affected(&self, clocks: &[usize]) -> Vec<usize> {
        let mut numbers: Vec<usize> = clocks.iter().flat_map(|clock| &self.by_clock[*clock]).copied().collect();
        numbers.sort();
        numbers.dedup();
        numbers
    }

    /// Goes to the middle of the nearest range with the least cost in a direction. Returns true if that lowers the cost.
    fn slide(&mut self, direction: &Direction) -> bool {
        let mut is_moved = vec![false; self.offsets.clocks()];
        direction.clocks.iter().for_each(|clock| is_moved[*clock] = true);
        let (least, most) = self.offsets.steps(direction, &is_moved).into_inner();

        let affected = self.affected(&direction.clocks);
        let mut sums = vec![0; affected.len()];
        let mut crossings = Vec::new();
        let influence = |stamp: Stamp| {
            if is_moved[stamp.clock] { self.offsets.influence(&direction.knots, stamp.time) } else { 0.0 }
        };

        for (place, number) in affected.iter().enumerate() {
            for term in &self.constraints[*number].terms {
                let holding = holding_steps(
                    term.claim.slack(&self.offsets),
                    influence(term.claim.end) - influence(term.claim.start),
                );
                sums[place] += if holding.contains(&least) { term.amount } else { 0 };

                for (step, amount) in [(holding.start, term.amount), (holding.end, -term.amount)] {
                    crossings.extend((least < step && step <= most).then_some(Crossing { step, place, amount }));
                }
            }
        }

        let ranges = self.cost_ranges(least..most + 1, &affected, sums, crossings);
        let least_cost = ranges.iter().map(|(_, cost)| *cost).fold(f64::MAX, f64::min);
        let best = ranges.into_iter().filter(|(_, cost)| *cost < least_cost + NEGLIGIBLE).map(|(steps, _)| steps);
        let Some(steps) = best.min_by_key(|steps| 0.clamp(steps.start, steps.end - 1).abs()) else { return false };

        if !affected.is_empty() {
            self.offsets.advance(direction, steps.start.midpoint(steps.end - 1));
        }
        !steps.contains(&0)
    }

    /// Divides steps into ranges of equal cost, given the sums of the affected constraints at the first step.
    fn cost_ranges(
        &self,
        steps: Range<i64>,
        affected: &[usize],
        mut sums: Vec<i64>,
        mut crossings: Vec<Crossing>,
    ) -> Vec<(Range<i64>, f64)> {
        crossings.sort_unstable_by_key(|crossing| crossing.step);
        let mut ranges = Vec::new();
        let mut start = steps.start;
        let mut cost = 0.0;

        for at_once in crossings.chunk_by(|one, other| one.step == other.step) {
            let mut change = 0.0;
            for Crossing { place, amount, .. } in at_once {
                let constraint = &self.constraints[affected[*place]];
                let before = constraint.shortfall_of(sums[*place]);
                sums[*place] += amount;
                change += self.weights[affected[*place]] * (constraint.shortfall_of(sums[*place]) - before);
            }

            if change.abs() > NEGLIGIBLE {
                ranges.push((start..at_once[0].step, cost));
                start = at_once[0].step;
                cost += change;
            }
        }

        ranges.push((start..steps.end, cost));
        ranges
    }
}

/// Returns the side of a claim that makes it hold if it moves forwards, or for a negative sign backwards.
fn moved_side(claim: NotBefore, sign: i64) -> Stamp {
    if sign > 0 { claim.end } else { claim.start }
}

/// Returns the steps after which a claim holds, if each adds so much to its slack.
#[inline]
fn holding_steps(slack: i64, gain: f64) -> Range<i64> {
    if gain == 0.0 {
        return i64::MIN..if slack >= 0 { i64::MAX } else { i64::MIN };
    }

    let zero = -slack as f64 / gain;
    if gain > 0.0 { zero.ceil() as i64..i64::MAX } else { i64::MIN..(zero.floor() as i64).saturating_add(1) }
}
