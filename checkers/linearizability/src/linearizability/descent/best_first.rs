//! The search for a way through one leg, which always continues the order with the best score.
//!
//! The score is the number of returns that an order has passed, less a penalty for each unlikely step. The use of a call
//! of unknown outcome is such a step: it would repair almost any wrong choice, and then be missing where it is needed.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::super::budget::Budget;
use super::call::Effect;
use super::leg::{Leg, Pending, Position, Step};
use crate::models::Datum;

/// The number of penalties by which the score may fall below its best before the search gives up.
const MAX_SETBACK: usize = 8;
/// The tasks that the search earns with each return that it passes, for each pending call.
const CREDIT_PER_CALL: usize = 8;
/// The most tasks that it can save up for a hard place.
const MAX_CREDIT: usize = 200_000;
/// The bytes of an entry among the visited positions, with the room that their table keeps free.
const VISIT_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct BestFirst {
    nodes: Vec<Node>,
    /// The tasks of each score. The last one is done first.
    tasks: Vec<Vec<Task>>,
    /// For each position, the time from which on a last write allows more than those with which it was reached.
    visited: FxHashMap<Visit, u32>,
    credit: usize,
    /// The time of the first return that no order has passed.
    pub(super) obstacle: u32,
}

struct Node {
    position: Position,
    /// The node before it, and the step from there.
    origin: Option<(u32, Step)>,
}

#[derive(Clone, Copy)]
enum Task {
    Take { from: u32, step: Step },
    OfferUnlikely { from: u32 },
}

#[derive(PartialEq, Eq, Hash)]
struct Visit {
    rank: u32,
    held: Datum,
    placed: u64,
}

impl BestFirst {
    /// Returns the steps from a position to the end of a leg, unless it gives up.
    pub(super) fn way_through(&mut self, leg: &Leg<'_>, start: Position, budget: &mut Budget<'_>) -> Option<Vec<Step>> {
        if start.rank == leg.returns() {
            return Some(Vec::new());
        }

        let penalty = penalty(leg);
        let wage = CREDIT_PER_CALL * leg.concurrency();
        let mut score = (MAX_SETBACK + 1) * penalty;
        let mut best = score;
        let mut furthest = start.rank;

        self.clear(score + leg.returns());
        self.credit += wage * score;
        self.enter(leg, Node { position: start, origin: None }, score, budget)?;

        while score + MAX_SETBACK * penalty > best {
            self.credit = self.credit.min(MAX_CREDIT).checked_sub(1)?;
            budget.count_steps(1).ok()?;

            match self.tasks[score].pop() {
                None => score -= 1,
                Some(Task::OfferUnlikely { from }) => self.offer_unlikely(leg, from, score),
                Some(Task::Take { from, step }) => {
                    let mut position = self.nodes[from as usize].position;
                    let rank_before = position.rank;
                    leg.take(&mut position, step);
                    leg.advance(&mut position, |_| {});

                    if position.rank == leg.returns() {
                        return Some(self.way_to(from, step));
                    }
                    if !self.is_new(&position) {
                        continue;
                    }

                    score += position.rank - rank_before;
                    best = best.max(score);
                    self.credit += wage * position.rank.saturating_sub(furthest);
                    furthest = furthest.max(position.rank);
                    self.enter(leg, Node { position, origin: Some((from, step)) }, score, budget)?;
                }
            }
        }
        None
    }

    fn clear(&mut self, highest_score: usize) {
        self.nodes.clear();
        self.visited.clear();
        self.tasks.iter_mut().for_each(Vec::clear);
        self.tasks.resize(highest_score + 1, Vec::new());
    }

    fn is_new(&mut self, &Position { rank, held, placed, overwritten, .. }: &Position) -> bool {
        let latest = self.visited.entry(Visit { rank: rank as u32, held, placed }).or_default();
        let is_new = *latest <= overwritten;
        *latest = overwritten.saturating_add(1).max(*latest);
        is_new
    }

    /// Adds a node with the tasks that continue it.
    fn enter(&mut self, leg: &Leg<'_>, node: Node, score: usize, budget: &mut Budget<'_>) -> Option<()> {
        self.obstacle = self.obstacle.max(leg.pending(&node.position)[0].call.end);

        let from = self.nodes.len() as u32;
        likely_steps(leg, &node.position, |step| self.tasks[score].push(Task::Take { from, step }));
        if !leg.spare.is_empty() {
            self.tasks[score - penalty(leg)].push(Task::OfferUnlikely { from });
        }

        let capacity = self.nodes.capacity();
        budget.push(&mut self.nodes, node).ok()?;
        budget.reserve_bytes((self.nodes.capacity() - capacity) * VISIT_BYTES).ok()
    }

    /// Adds the steps that use a call of unknown outcome, or can only prepare the use of one.
    fn offer_unlikely(&mut self, leg: &Leg<'_>, from: u32, score: usize) {
        let position = &self.nodes[from as usize].position;
        let now = leg.pending(position)[0].call.end;

        for (index, _) in legal_changes(leg, position).filter(|(_, effect)| !is_awaited(leg, position, *effect)) {
            self.tasks[score].push(Task::Take { from, step: Step::Pending(index) });
        }

        let mut offered: SmallVec<[Effect; 16]> = SmallVec::new();
        for (index, call) in (0..).zip(&leg.spare).take_while(|(_, call)| call.start < now) {
            let is_usable = position.spent >> index & 1 == 0 && call.effect.is_legal(position.held);
            if is_usable && !offered.contains(&call.effect) {
                offered.push(call.effect);
                let score = if is_awaited(leg, position, call.effect) { score } else { score - penalty(leg) };
                self.tasks[score].push(Task::Take { from, step: Step::Spare(index) });
            }
        }
    }

    fn way_to(&self, from: u32, last: Step) -> Vec<Step> {
        let origins = std::iter::successors(Some((from, last)), |(node, _)| self.nodes[*node as usize].origin);
        let mut steps: Vec<Step> = origins.map(|(_, step)| step).collect();
        steps.reverse();
        steps
    }
}

/// A wrong choice mostly shows before all calls that were pending at its time have returned.
fn penalty(leg: &Leg<'_>) -> usize {
    leg.concurrency()
}

/// Offers the steps that need no call of unknown outcome, the most promising one last.
fn likely_steps(leg: &Leg<'_>, position: &Position, mut offer: impl FnMut(Step)) {
    let returning = leg.pending(position)[0].call;

    // A write that no call waits for can be placed when it returns.
    for (index, effect) in legal_changes(leg, position).rev().filter(|(index, it)| *index > 0 && it.overwrites()) {
        if is_awaited(leg, position, effect) {
            offer(Step::Pending(index));
        }
    }

    if returning.effect.overwrites() {
        if returning.start < position.overwritten {
            offer(Step::Unobserved);
        }
        offer(Step::Pending(0));
    } else {
        let mut changes = legal_changes(leg, position);
        let enabler = changes.find(|(_, it)| it.leaves.is_some_and(|value| returning.effect.is_legal(value)));
        enabler.into_iter().for_each(|(index, _)| offer(Step::Pending(index)));
    }

    // A compare-and-set may not find its value again.
    for (index, _) in legal_changes(leg, position).rev().filter(|(_, effect)| !effect.overwrites()) {
        offer(Step::Pending(index));
    }
}

/// Returns the pending calls that can change the value next, with their indices.
fn legal_changes(leg: &Leg<'_>, position: &Position) -> impl DoubleEndedIterator<Item = (u8, Effect)> {
    let unplaced = leg.pending(position).iter().enumerate().filter(|(_, it)| position.placed & it.bit == 0);
    let effects = unplaced.map(|(index, it)| (index as u8, it.call.effect));
    effects.filter(|(_, effect)| effect.is_legal(position.held))
}

/// Returns true if a pending call still has to find the value that an effect leaves.
fn is_awaited(leg: &Leg<'_>, position: &Position, effect: Effect) -> bool {
    let left = effect.leaves.unwrap_or(position.held);
    let awaits = |Pending { call, bit }: &Pending| {
        (position.placed & bit == 0) & !call.effect.overwrites() & call.effect.is_legal(left)
    };
    leg.pending(position).iter().any(awaits)
}
