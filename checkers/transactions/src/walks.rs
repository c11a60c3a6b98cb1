//! Breadth-first search for a shortest closed walk through an edge, measured in transactions.
//!
//! Steps to a transaction cost one, steps to a hub nothing (0-1 BFS).

use std::collections::VecDeque;

use super::dependencies::{Dependency, DependencySet, Graph};

/// Rule for the dependencies on the walk back from the end of an edge to its beginning.
#[derive(Clone, Copy, Debug)]
pub(super) enum WalkRule {
    /// Any of these dependencies.
    Any(DependencySet),
    /// The edge is a read-write, and no two read-writes are adjacent.
    NonAdjacent(DependencySet),
    /// The same, with at least one more read-write.
    TwoNonAdjacent(DependencySet),
    /// The edge is a read-write, and two read-writes are adjacent.
    TwoAdjacent(DependencySet),
}

/// Flags for the walk so far. The search visits pairs of a node and these flags.
type WalkState = u32;

/// The last step was a read-write.
const AFTER_RW: WalkState = 1;
/// The rule's additional condition is met.
const SATISFIED: WalkState = 2;
const STATES: u32 = 4;

impl WalkRule {
    /// Returns the state after the starting edge.
    fn start(self) -> WalkState {
        match self {
            WalkRule::Any(_) => SATISFIED,
            WalkRule::NonAdjacent(_) => AFTER_RW | SATISFIED,
            WalkRule::TwoNonAdjacent(_) => AFTER_RW,
            WalkRule::TwoAdjacent(_) => 0,
        }
    }

    /// Returns the state after one more edge; none if the rule forbids that edge.
    fn step(self, state: WalkState, relation: Dependency) -> Option<WalkState> {
        let (WalkRule::Any(relations)
        | WalkRule::NonAdjacent(relations)
        | WalkRule::TwoNonAdjacent(relations)
        | WalkRule::TwoAdjacent(relations)) = self;

        if !relations.has(relation) {
            return None;
        }

        match (self, relation) {
            // Leaving a hub is no step of its own.
            (_, Dependency::Onward) | (WalkRule::Any(_), _) => Some(state),

            (WalkRule::NonAdjacent(_) | WalkRule::TwoNonAdjacent(_), Dependency::Rw) if state & AFTER_RW != 0 => None,
            (WalkRule::NonAdjacent(_) | WalkRule::TwoNonAdjacent(_), Dependency::Rw) => Some(AFTER_RW | SATISFIED),
            (WalkRule::NonAdjacent(_) | WalkRule::TwoNonAdjacent(_), _) => Some(state & !AFTER_RW),

            // The adjacent pair is made of the starting edge and the step that directly follows it.
            (WalkRule::TwoAdjacent(_), Dependency::Rw) => Some(SATISFIED),
            (WalkRule::TwoAdjacent(_), _) => Some(state).filter(|state| state & SATISFIED != 0),
        }
    }

    /// Tells whether a walk that is back at its beginning obeys the rule.
    fn accepts(self, state: WalkState) -> bool {
        // The walk continues with the starting edge, so a final read-write would be adjacent to it.
        let ends_with_rw = state & AFTER_RW != 0;
        state & SATISFIED != 0 && !ends_with_rw
    }
}

/// Budget of edges that a search may examine.
#[derive(Clone, Copy, Debug)]
pub(super) struct EdgeBudget {
    allowed: usize,
    left: usize,
}

impl EdgeBudget {
    pub(super) fn of(edges: usize) -> Self {
        EdgeBudget { allowed: edges, left: edges }
    }

    pub(super) fn spent(self) -> usize {
        self.allowed - self.left
    }

    pub(super) fn is_exhausted(self) -> bool {
        self.left == 0
    }

    /// Spends one edge. Returns false if the budget is exhausted.
    fn spend(&mut self) -> bool {
        self.left = self.left.saturating_sub(1);
        self.left > 0
    }
}

/// Repeated searches in one graph. Visited entries carry the number of their search, so none has to be cleared.
pub(super) struct WalkSearch<'g> {
    graph: &'g Graph,
    names: &'g [u32],
    txns: usize,
    round: u32,
    places: Vec<WalkNode>,
    /// Start node of each edge.
    origins: Vec<u32>,
    /// Entries to expand, each with its distance when it was queued.
    queue: VecDeque<(u32, u32)>,
}

#[derive(Clone, Copy)]
struct WalkNode {
    round: u32,
    distance: u32,
    /// Previous entry, and the edge from it.
    from: u32,
    by: u32,
}

const START: u32 = u32::MAX;

impl<'g> WalkSearch<'g> {
    /// Prepares searches. Nodes with names below the number of transactions are transactions.
    pub(super) fn new(graph: &'g Graph, names: &'g [u32], txns: usize) -> Self {
        let nowhere = WalkNode { round: 0, distance: 0, from: START, by: START };
        let places = vec![nowhere; graph.nodes() * STATES as usize];
        let mut origins = vec![0; graph.edges()];
        for node in 0..graph.nodes() as u32 {
            origins[graph.out(node)].fill(node);
        }

        WalkSearch { graph, names, txns, round: 0, places, origins, queue: VecDeque::new() }
    }

    /// Finds the shortest closed walk through an edge. Returns each node with the dependency by which it is left,
    /// starting at the edge's beginning.
    pub(super) fn shortest_through(
        &mut self,
        edge: usize,
        rule: WalkRule,
        budget: &mut EdgeBudget,
    ) -> Option<Vec<(u32, Dependency)>> {
        let goal = self.origins[edge];
        let first = self.graph.target(edge);
        self.round += 1;
        self.queue.clear();
        self.visit(first * STATES + rule.start(), 0, START, edge as u32);

        while let Some((place, distance)) = self.queue.pop_front() {
            // The entry was reached by a shorter walk after it had been queued.
            if self.places[place as usize].distance < distance {
                continue;
            }

            let node = place / STATES;
            let state = place % STATES;
            if node == goal && rule.accepts(state) {
                return Some(self.walk(place));
            }

            for edge in self.graph.out(node) {
                if !budget.spend() {
                    return None;
                }
                if let Some(state) = rule.step(state, self.graph.relation(edge)) {
                    self.visit(self.graph.target(edge) * STATES + state, distance, place, edge as u32);
                }
            }
        }

        None
    }

    /// Queues an entry, unless this search has already reached it by a walk that is no longer.
    fn visit(&mut self, place: u32, before: u32, from: u32, by: u32) {
        let is_hub = self.names[(place / STATES) as usize] as usize >= self.txns;
        let distance = before + u32::from(!is_hub);
        let known = &mut self.places[place as usize];
        if known.round == self.round && known.distance <= distance {
            return;
        }

        *known = WalkNode { round: self.round, distance, from, by };

        // A step to a hub is free, so it goes to the front to keep the queue sorted by distance.
        if is_hub {
            self.queue.push_front((place, distance));
        } else {
            self.queue.push_back((place, distance));
        }
    }

    /// Reconstructs the walk that ends at an entry.
    fn walk(&self, end: u32) -> Vec<(u32, Dependency)> {
        let mut walk = Vec::new();
        let mut at = end;
        while at != START {
            let WalkNode { from, by, .. } = self.places[at as usize];
            walk.push((self.origins[by as usize], self.graph.relation(by as usize)));
            at = from;
        }

        walk.reverse();
        walk
    }
}
