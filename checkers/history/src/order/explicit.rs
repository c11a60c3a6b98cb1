//! A partial order as a list of edges, whose length is linear in the number of its operations.
//!
//! Where many operations end before many others begin, direct edges would be their product. They then lead through
//! *moments*, which are nodes with numbers behind those of the order.

use std::collections::{BTreeMap, VecDeque};

use super::{Edge, HappenedBefore, OWN_CLOCK, OpId, Relation};

/// Edges are direct as long as they are no more than so many for each operation, or so many in all.
const MAX_DIRECT_EACH: usize = 16;
const MAX_DIRECT: usize = 10_000;

/// Edges whose paths are a whole order.
pub struct ExplicitOrder {
    pub edges: Vec<Edge>,
    /// The number of the nodes, with the moments.
    pub nodes: OpId,
}

/// Operations that are ordered if one ends more than a margin before another begins.
struct Sweep<'o> {
    order: &'o HappenedBefore,
    margin: i64,
    by_start: Vec<OpId>,
    by_end: Vec<OpId>,
}

impl ExplicitOrder {
    pub fn of(order: &HappenedBefore) -> ExplicitOrder {
        let mut by_clock: BTreeMap<u32, Vec<OpId>> = BTreeMap::new();
        for op in order.ops().filter(|op| order.skew > 0 && order.interval(*op).clock != OWN_CLOCK) {
            by_clock.entry(order.interval(op).clock).or_default().push(op);
        }

        let mut explicit = ExplicitOrder { edges: Vec::new(), nodes: order.ops().end };
        explicit.add(&Sweep::new(order, order.ops().collect(), order.skew));
        by_clock.into_values().for_each(|ops| explicit.add(&Sweep::new(order, ops, 0)));

        for to in order.ops() {
            let edge = |from: &OpId| Some(Edge { to, from: *from, relation: order.relation(*from, to)? });
            explicit.edges.extend(order.sources(to).iter().filter_map(edge));
        }

        explicit.edges.sort_unstable();
        explicit.edges.dedup();
        explicit
    }

    fn add(&mut self, sweep: &Sweep<'_>) {
        let Some(direct) = sweep.direct_edges() else { return self.add_moments(sweep) };

        // Operations of one clock have a sweep of their own.
        let is_needed = |edge: &Edge| sweep.margin == 0 || !sweep.order.has_one_clock([edge.from, edge.to]);
        self.edges.extend(direct.into_iter().filter(is_needed));
    }

    fn add_moments(&mut self, sweep: &Sweep<'_>) {
        let mut ended = sweep.by_end.iter().copied().peekable();
        let mut moment = None;

        for op in &sweep.by_start {
            let newly_ended: Vec<OpId> =
                std::iter::from_fn(|| ended.next_if(|other| sweep.precedes(*other, *op))).collect();
            if !newly_ended.is_empty() {
                let previous = moment.replace(self.nodes);
                self.edges.extend(newly_ended.into_iter().chain(previous).map(|from| in_real_time(from, self.nodes)));
                self.nodes += 1;
            }
            self.edges.extend(moment.map(|moment| in_real_time(moment, *op)));
        }
    }
}

impl<'o> Sweep<'o> {
    fn new(order: &'o HappenedBefore, mut by_start: Vec<OpId>, margin: i64) -> Sweep<'o> {
        let mut by_end = by_start.clone();
        by_end.sort_by_key(|op| order.interval(*op).end);
        by_start.sort_by_key(|op| order.interval(*op).start);
        Sweep { order, margin, by_start, by_end }
    }

    fn precedes(&self, first: OpId, second: OpId) -> bool {
        self.order.interval(first).end.saturating_add(self.margin) < self.order.interval(second).start
    }

    /// Links each operation to those before it, unless that follows from other links. None if those are too many.
    fn direct_edges(&self) -> Option<Vec<Edge>> {
        let mut ended = self.by_end.iter().copied().peekable();
        let mut frontier = VecDeque::new();
        let mut edges = Vec::new();

        for to in &self.by_start {
            while let Some(next) = ended.next_if(|op| self.precedes(*op, *to)) {
                frontier.drain(..frontier.partition_point(|op| self.precedes(*op, next)));
                frontier.push_back(next);
            }

            edges.extend(frontier.iter().map(|from| in_real_time(*from, *to)));
            if edges.len() > MAX_DIRECT.max(MAX_DIRECT_EACH * self.by_start.len()) {
                return None;
            }
        }
        Some(edges)
    }
}

fn in_real_time(from: OpId, to: OpId) -> Edge {
    Edge { to, from, relation: Relation::RealTime }
}
