//! "Happened before" (Lamport, "Time, clocks, and the ordering of events in a distributed system", 1978), in a form
//! that takes a few bytes for each operation however many others overlap it.
//!
//! One operation comes before another if it ended before that began by the same clock, if it did so by more than the
//! skew by different clocks, or if an edge says so; and through any chain of these.

use petgraph::csr::Csr;
use rustc_hash::{FxHashMap, FxHashSet};

use super::Relation;

/// The number of an operation.
pub type OpId = u32;

/// The end of an operation of unknown outcome. It may take effect at any later time, so it precedes nothing.
pub const NEVER: i64 = i64::MAX;
/// The clock of an operation that shares it with no other.
pub const OWN_CLOCK: u32 = u32::MAX;
/// A skew at which different clocks say nothing about each other.
pub const ANY_SKEW: i64 = i64::MAX / 4;

/// The times of an operation by its clock, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub struct Interval {
    pub start: i64,
    pub end: i64,
    pub clock: u32,
}

impl Interval {
    pub(crate) fn shares_clock(&self, other: &Interval) -> bool {
        self.clock == other.clock && self.clock != OWN_CLOCK
    }
}

/// An edge. Its ends may have numbers beyond those of the operations, for steps that only pass the order on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Edge {
    pub to: OpId,
    pub from: OpId,
    pub relation: Relation,
}

/// A partial order of operations.
#[derive(Debug)]
pub struct HappenedBefore {
    intervals: Vec<Interval>,
    /// The most by which two clocks differ.
    pub skew: i64,
    /// The edges, each from the later operation to the earlier one.
    predecessors: Csr<(), Relation>,
}

impl HappenedBefore {
    pub fn new(intervals: Vec<Interval>, skew: i64, mut edges: Vec<Edge>) -> HappenedBefore {
        edges.sort_unstable();
        let precedes_nothing = |op: OpId| intervals.get(op as usize).is_none_or(|interval| interval.end == NEVER);
        let into =
            |op: OpId| edges[edges.partition_point(|edge| edge.to < op)..].iter().take_while(move |it| it.to == op);

        // What precedes nothing itself still passes on the order of its own predecessors.
        let mut direct = Vec::new();
        for edge in edges.iter().filter(|edge| (edge.to as usize) < intervals.len()) {
            let mut open = vec![edge.from];
            let mut passed = FxHashSet::default();
            while let Some(from) = open.pop() {
                if !precedes_nothing(from) {
                    direct.push((edge.to, from, edge.relation));
                } else if passed.insert(from) {
                    open.extend(into(from).map(|edge| edge.from));
                }
            }
        }

        direct.sort_unstable();
        direct.dedup_by_key(|(to, from, _)| (*to, *from));
        let predecessors = Csr::from_sorted_edges(&direct).expect("they are sorted and distinct");
        HappenedBefore { intervals, skew, predecessors }
    }

    pub fn ops(&self) -> std::ops::Range<OpId> {
        0..self.intervals.len() as OpId
    }

    pub fn interval(&self, op: OpId) -> &Interval {
        &self.intervals[op as usize]
    }

    pub fn has_edges(&self) -> bool {
        self.predecessors.edge_count() > 0
    }

    /// Returns true if two operations have been timed by the same clock.
    pub fn has_shared_clocks(&self) -> bool {
        let mut seen = FxHashSet::default();
        self.intervals.iter().any(|interval| interval.clock != OWN_CLOCK && !seen.insert(interval.clock))
    }

    /// Returns true if one clock has timed all these operations.
    pub fn has_one_clock(&self, ops: impl IntoIterator<Item = OpId>) -> bool {
        let mut intervals = ops.into_iter().map(|op| self.interval(op));
        intervals.next().is_none_or(|first| intervals.all(|interval| interval.shares_clock(first)))
    }

    /// Returns the most by which the clocks of two operations differ.
    pub fn skew_between(&self, one: OpId, other: OpId) -> i64 {
        if self.interval(one).shares_clock(self.interval(other)) { 0 } else { self.skew }
    }

    /// Returns the operations from which an edge leads to this one, in the order of their numbers.
    pub fn sources(&self, op: OpId) -> &[OpId] {
        if (op as usize) < self.predecessors.node_count() { self.predecessors.neighbors_slice(op) } else { &[] }
    }

    /// Returns the reason why one operation comes before another, if the clocks or a single edge show that.
    pub fn relation(&self, first: OpId, second: OpId) -> Option<Relation> {
        if self.interval(first).end.saturating_add(self.skew_between(first, second)) < self.interval(second).start {
            return Some(Relation::RealTime);
        }

        let place = self.sources(second).binary_search(&first).ok()?;
        Some(self.predecessors.edges_slice(second)[place])
    }

    /// Returns the order among some operations, which are given in increasing order and numbered anew. It lacks only
    /// what follows from edges through other operations.
    pub fn restricted_to(&self, ops: &[OpId]) -> HappenedBefore {
        let mut edges = Vec::new();
        for (to, op) in (0..).zip(ops) {
            for source in self.sources(*op) {
                let Ok(from) = ops.binary_search(source) else { continue };
                edges.extend(self.relation(*source, *op).map(|relation| Edge { to, from: from as OpId, relation }));
            }
        }

        HappenedBefore::new(ops.iter().map(|op| *self.interval(*op)).collect(), self.skew, edges)
    }

    /// Returns the order of the same edges with other times, by one clock.
    pub fn with_intervals(&self, interval: impl Fn(OpId, Interval) -> Interval) -> HappenedBefore {
        let intervals = self.ops().map(|op| interval(op, *self.interval(op))).collect();
        HappenedBefore { intervals, skew: 0, predecessors: self.predecessors.clone() }
    }

    /// Returns true if one operation comes before another, through any chain. It takes O(n log n) unless one step shows it.
    pub fn precedes(&self, first: OpId, second: OpId) -> bool {
        if self.relation(first, second).is_some() {
            return true;
        }
        if !self.has_edges() {
            return false;
        }

        let mut earlier = Progress::new(self);
        earlier.finish_earlier(second, |_| {});
        earlier.is_done(first)
    }

    /// Returns the order in which each operation comes before those that it follows in this one.
    pub fn reversed(&self) -> HappenedBefore {
        let mirrored = |it: &Interval| Interval { start: -it.end, end: -it.start, clock: it.clock };
        let edges = self.ops().flat_map(|op| {
            self.sources(op).iter().map(move |source| Edge { to: *source, from: op, relation: Relation::Cause })
        });
        HappenedBefore::new(self.intervals.iter().map(mirrored).collect(), self.skew, edges.collect())
    }

    /// Returns for each operation the place of the first member of a chain that it comes before, or else the length of
    /// the chain. Each member has to come before the next.
    pub fn first_followers(&self, chain: &[OpId]) -> Vec<usize> {
        let mut progress = Progress::new(self);
        let mut places = vec![chain.len(); self.intervals.len()];
        for (place, member) in chain.iter().enumerate() {
            progress.finish_earlier(*member, |op| places[op as usize] = place);
        }
        places
    }

    /// Returns true if some operations can take effect in this sequence, and all others somewhere between them.
    pub fn allows(&self, sequence: &[OpId]) -> bool {
        let mut progress = Progress::new(self);
        sequence.iter().all(|op| {
            let is_in_time = !progress.is_done(*op);
            progress.finish_earlier(*op, |_| {});
            progress.finish(*op);
            is_in_time
        })
    }
}

/// A set of operations that are done, which tells in constant time what another one still waits for.
pub struct Progress<'o> {
    order: &'o HappenedBefore,
    is_done: Vec<bool>,
    all: EndQueue,
    by_clock: FxHashMap<u32, EndQueue>,
}

/// Operations in the order of their ends.
#[derive(Default)]
struct EndQueue {
    ops: Vec<OpId>,
    /// All before this place are done.
    first: usize,
}

impl EndQueue {
    fn earliest(&mut self, is_done: &[bool]) -> Option<OpId> {
        self.first += self.ops[self.first..].iter().take_while(|op| is_done[**op as usize]).count();
        self.ops.get(self.first).copied()
    }

    fn reopen(&mut self, op: OpId, order: &HappenedBefore) {
        let key = |op: OpId| (order.interval(op).end, op);
        self.first -= self.ops[..self.first].iter().rev().take_while(|other| key(**other) >= key(op)).count();
    }
}

impl<'o> Progress<'o> {
    pub fn new(order: &'o HappenedBefore) -> Progress<'o> {
        let mut ops: Vec<OpId> = order.ops().filter(|op| order.interval(*op).end != NEVER).collect();
        ops.sort_by_key(|op| order.interval(*op).end);

        let mut by_clock: FxHashMap<u32, EndQueue> = FxHashMap::default();
        for op in ops.iter().filter(|op| order.skew > 0 && order.interval(**op).clock != OWN_CLOCK) {
            by_clock.entry(order.interval(*op).clock).or_default().ops.push(*op);
        }

        Progress { order, is_done: vec![false; order.ops().len()], all: EndQueue { ops, first: 0 }, by_clock }
    }

    pub fn is_done(&self, op: OpId) -> bool {
        self.is_done[op as usize]
    }

    /// Returns the operation with the earliest end among those that have one and are not done.
    pub fn earliest(&mut self) -> Option<OpId> {
        self.all.earliest(&self.is_done)
    }

    /// Returns an operation that comes before this one and is not done.
    pub fn waits_for(&mut self, op: OpId) -> Option<OpId> {
        let order = self.order;
        let Interval { start, clock, .. } = *order.interval(op);

        let by_own_clock = self.by_clock.get_mut(&clock).and_then(|queue| queue.earliest(&self.is_done));
        by_own_clock
            .filter(|other| order.interval(*other).end < start)
            .or_else(|| self.earliest().filter(|other| order.interval(*other).end.saturating_add(order.skew) < start))
            .or_else(|| order.sources(op).iter().copied().find(|source| !self.is_done(*source)))
    }

    pub fn finish(&mut self, op: OpId) {
        self.is_done[op as usize] = true;
    }

    /// Finishes all operations that come before this one, and passes on those that were not yet done.
    fn finish_earlier(&mut self, op: OpId, mut each: impl FnMut(OpId)) {
        let mut open = vec![op];
        while let Some(later) = open.pop() {
            while let Some(earlier) = self.waits_for(later) {
                self.finish(earlier);
                each(earlier);
                open.push(earlier);
            }
        }
    }

    pub fn undo(&mut self, op: OpId) {
        self.is_done[op as usize] = false;
        self.all.reopen(op, self.order);
        if let Some(queue) = self.by_clock.get_mut(&self.order.interval(op).clock) {
            queue.reopen(op, self.order);
        }
    }
}
