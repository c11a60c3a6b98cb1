//! Constraint solver: propagates forced edges until none is left, and only then branches on a choice between two edges.

use std::time::Instant;

use super::constraints::{Constraints, Edge, Requirement};
use super::reach::Reach;

/// Result of the solver.
pub(super) enum Solution {
    /// Points in an order that satisfies all constraints.
    Order(Vec<u32>),
    /// No order satisfies them.
    Contradiction(Refutation),
    /// The limits of time or memory were reached.
    GaveUp,
}

/// Evidence that no order satisfies the constraints.
pub(super) struct Refutation {
    /// Forced edges in the order in which they were derived, each with the conflict that forced it.
    pub(super) forced: Vec<(Edge, u32)>,
    /// Conflict of which neither edge is possible; none if the required edges have a cycle.
    pub(super) last: Option<u32>,
    /// True if propagation alone was enough.
    pub(super) is_direct: bool,
}

/// Limits of time and memory, in bytes.
#[derive(Clone, Copy)]
pub(super) struct SolverLimits {
    pub(super) deadline: Instant,
    pub(super) memory: usize,
}

/// A choice between two edges, with the state to return to.
struct ChoicePoint {
    mark: usize,
    open: usize,
    /// The alternative edge, until it is tried.
    other: Option<Edge>,
}

struct Solver<'c> {
    constraints: &'c Constraints,
    reach: Reach,
    /// Conflicts; the first `open` are undecided.
    conflicts: Vec<u32>,
    open: usize,
    choices: Vec<ChoicePoint>,
    forced: Vec<(Edge, u32)>,
}

/// State of a conflict under the current edges.
enum ConflictState {
    Settled,
    Open([Edge; 2]),
    Waiting,
    Forced(Edge),
    Impossible,
}

/// Result of propagating forced edges.
enum Propagation {
    /// No conflict needs another edge.
    Solved,
    /// Nothing more is forced, and one of these edges has to be chosen.
    Choice([Edge; 2]),
    /// This conflict cannot be satisfied; none if a forbidden path exists instead.
    Contradiction(Option<u32>),
    TimedOut,
}

/// Searches for an order that satisfies the constraints.
pub(super) fn solve(constraints: &Constraints, limits: SolverLimits) -> Solution {
    let points = constraints.points();
    if Reach::bytes(points) > limits.memory {
        return Solution::GaveUp;
    }

    // A cycle among the required edges refutes the level before any conflict is looked at.
    let edges: Vec<Edge> = constraints.edges.iter().map(|(edge, _)| *edge).collect();
    let bare = |is_direct| Solution::Contradiction(Refutation { forced: Vec::new(), last: None, is_direct });
    let Some(reach) = Reach::new(points, &edges) else { return bare(true) };

    let conflicts: Vec<u32> = (0..constraints.conflicts.len() as u32).collect();
    let open = conflicts.len();
    let mut solver = Solver { constraints, reach, conflicts, open, choices: Vec::new(), forced: Vec::new() };

    loop {
        match solver.propagate(limits) {
            Propagation::TimedOut => return Solution::GaveUp,
            Propagation::Solved => return Solution::Order(solver.order()),

            // Nothing was guessed, so the forced edges are a proof.
            Propagation::Contradiction(last) if solver.choices.is_empty() => {
                return Solution::Contradiction(Refutation { forced: solver.forced, last, is_direct: true });
            }

            Propagation::Contradiction(_) => {
                if !solver.backtrack() {
                    return bare(false);
                }
            }

            // Guess the first edge, and keep the other for backtracking.
            Propagation::Choice([first, other]) => {
                solver.choices.push(ChoicePoint { mark: solver.reach.mark(), open: solver.open, other: Some(other) });
                solver.reach.add(first.from, first.to);
            }
        }

        if Reach::bytes(points) + solver.reach.undo_bytes() > limits.memory {
            return Solution::GaveUp;
        }
    }
}

impl Solver<'_> {
    fn state(&self, conflict: u32) -> ConflictState {
        // An edge is impossible if it would close a cycle.
        let blocked = |edge: Edge| edge.from == edge.to || self.reach.has(edge.to, edge.from);
        match self.constraints.requirement(&self.constraints.conflicts[conflict as usize]) {
            Requirement::Either([one, other]) => {
                if self.reach.has(one.from, one.to) || self.reach.has(other.from, other.to) {
                    return ConflictState::Settled;
                }

                match (blocked(one), blocked(other)) {
                    (true, true) => ConflictState::Impossible,
                    (true, false) => ConflictState::Forced(other),
                    (false, true) => ConflictState::Forced(one),
                    (false, false) => ConflictState::Open([one, other]),
                }
            }

            // An implication forces nothing until its path exists, and is void once the path cannot exist.
            Requirement::After { path, edge } => match self.reach.has(path.from, path.to) {
                _ if self.reach.has(edge.from, edge.to) || blocked(path) => ConflictState::Settled,
                true if blocked(edge) => ConflictState::Impossible,
                true => ConflictState::Forced(edge),
                false => ConflictState::Waiting,
            },
        }
    }

    /// Adds forced edges until none is left.
    fn propagate(&mut self, limits: SolverLimits) -> Propagation {
        loop {
            let mut has_changed = false;
            let mut choice = None;
            let mut at = 0;
            while at < self.open {
                if at % CLOCK_INTERVAL == 0 && Instant::now() > limits.deadline {
                    return Propagation::TimedOut;
                }

                let conflict = self.conflicts[at];
                match self.state(conflict) {
                    ConflictState::Impossible => return Propagation::Contradiction(Some(conflict)),
                    ConflictState::Open(edges) => choice = choice.or(Some(edges)),
                    ConflictState::Waiting => {}
                    ConflictState::Settled => {
                        self.close_conflict(at);
                        continue;
                    }
                    ConflictState::Forced(edge) => {
                        self.reach.add(edge.from, edge.to);

                        // Edges forced before the first choice are never undone, and belong to the proof.
                        if self.choices.is_empty() {
                            self.forced.push((edge, conflict));
                            self.reach.discard_undo();
                        }

                        has_changed = true;
                        self.close_conflict(at);
                        continue;
                    }
                }

                at += 1;
            }

            // A new edge may force conflicts that were passed earlier, so only a pass without one is final.
            if !has_changed {
                if self.constraints.never.iter().any(|(path, _)| self.reach.has(path.from, path.to)) {
                    return Propagation::Contradiction(None);
                }
                return choice.map_or(Propagation::Solved, Propagation::Choice);
            }
        }
    }

    /// Moves a conflict behind the undecided ones. Restoring `open` is then enough to reopen it.
    fn close_conflict(&mut self, at: usize) {
        self.open -= 1;
        self.conflicts.swap(at, self.open);
    }

    /// Backtracks to the last choice with an untried alternative. Returns false if there is none.
    fn backtrack(&mut self) -> bool {
        while let Some(choice) = self.choices.last_mut() {
            self.reach.reset(choice.mark);
            self.open = choice.open;

            match choice.other.take() {
                Some(other) => {
                    if self.reach.add(other.from, other.to) {
                        return true;
                    }
                }
                None => {
                    self.choices.pop();
                }
            }
        }

        false
    }

    /// Returns the points in an order that agrees with all edges.
    fn order(&self) -> Vec<u32> {
        // In a transitive closure, a point has more predecessors than any point that precedes it.
        let points = 0..self.constraints.points() as u32;
        let mut order: Vec<(u32, u32)> = points.map(|point| (self.reach.count_before(point), point)).collect();
        order.sort_unstable();
        order.into_iter().map(|(_, point)| point).collect()
    }
}

/// Number of conflicts examined between two looks at the clock.
const CLOCK_INTERVAL: usize = 1 << 12;
