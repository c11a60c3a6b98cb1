//! Minimises a violation to a few transactions that violate the level by themselves.
//!
//! Starts from the transactions of the evidence, found by tracing back from the contradiction through the conflicts
//! that forced its edges. Then removes transactions as long as the rest still violates the level. Fewer transactions
//! have fewer constraints, so if no order explains the rest, none explains the whole history.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use grudge_checkers_history::by_number;

use super::components::components;
use super::constraints::{Conflict, Constraints, Edge, NO_READER, Requirement};
use super::cycles::ALL;
use super::decide::{Cause, Decision, decide};
use super::dependencies::{DependencySet, Graph};
use super::facts::{Facts, INITIAL};
use super::isolation::Isolation;
use super::solver::{Refutation, SolverLimits};
use super::txn_store::{Txn, number};
use super::visibility::{self, ImpliedOrder};

/// Time limit for the whole minimisation.
const TIME_LIMIT: Duration = Duration::from_secs(1);
/// Time limit for deciding one subset.
const ATTEMPT_LIMIT: Duration = Duration::from_millis(200);

/// Returns a few transactions that violate the level.
pub(super) fn core(facts: &Facts, level: Isolation, cause: &Cause, memory: usize) -> Vec<Txn> {
    let all = || (0..number(facts.txns.len())).collect::<Vec<_>>();
    let found = match cause {
        Cause::Visibility(implied) => of_visibility(facts, level, implied),
        Cause::NoOrder(proof) => of_refutation(facts, level, proof, memory),
    };

    let is_violated = |txns: &[Txn]| {
        let limits = SolverLimits { deadline: Instant::now() + ATTEMPT_LIMIT, memory };
        matches!(decide(&facts.restrict_to(txns), level, limits), Decision::Violated(_))
    };

    // The evidence is only a first guess. If it does not violate the level by itself, start from all transactions.
    let mut core = found.filter(|core| is_violated(core)).unwrap_or_else(all);

    // Try to remove chunks of transactions, and halve their size after each pass.
    let deadline = Instant::now() + TIME_LIMIT;
    let mut size = core.len().div_ceil(2);
    while size > 0 {
        let mut at = 0;
        while at < core.len() && Instant::now() < deadline {
            let end = (at + size).min(core.len());
            let rest = [&core[..at], &core[end..]].concat();
            if is_violated(&rest) {
                core = rest;
            } else {
                at = end;
            }
        }

        size = if size == 1 { 0 } else { size.div_ceil(2) };
    }

    core
}

/// Returns the transactions on a cycle of visibility and implied write order, with the readers involved.
fn of_visibility(facts: &Facts, level: Isolation, implied: &[ImpliedOrder]) -> Option<Vec<Txn>> {
    let txns = facts.txns.len();
    let (visible, ..) = visibility::visible(facts, level.order()).graph(txns);
    let mut found = BTreeSet::new();

    // An implied order rests on both writers, the reader, and the path by which the reader sees the first writer.
    let mut take = |order: &ImpliedOrder| {
        found.extend([order.seen, order.reader]);
        found.extend(Some(order.read).filter(|read| *read != INITIAL));
        found.extend(path(&visible, order.seen, order.reader)?.into_iter().filter(|node| (*node as usize) < txns));
        Some(())
    };

    // No write precedes the initial state, so such an order is a contradiction by itself.
    if let Some(order) = implied.iter().find(|order| order.read == INITIAL) {
        take(order)?;
        return Some(found.into_iter().collect());
    }

    // Otherwise close a cycle through an implied order, in the smallest component.
    let graph = visibility::with_writes(facts, level, implied);
    let cyclic = components(&graph, ALL).cyclic.into_iter().min_by_key(Vec::len)?;
    let inside = |txn: Txn| cyclic.binary_search(&txn).is_ok();
    let first = implied.iter().find(|order| inside(order.seen) && inside(order.read))?;
    let mut cycle = path(&graph, first.read, first.seen)?;
    cycle.push(first.read);

    for pair in cycle.windows(2) {
        if let Some(order) = implied.iter().find(|order| [order.seen, order.read] == *pair) {
            take(order)?;
        }
    }

    take(first)?;
    found.extend(cycle.into_iter().filter(|node| (*node as usize) < txns));
    Some(found.into_iter().collect())
}

/// Returns the nodes of a shortest path.
fn path(graph: &Graph, from: u32, to: u32) -> Option<Vec<u32>> {
    let relations: DependencySet = ALL;
    let mut before = vec![u32::MAX; graph.nodes()];
    let mut queue = vec![from];
    let mut at = 0;
    before[from as usize] = from;

    while before[to as usize] == u32::MAX || from == to {
        let node = *queue.get(at)?;
        at += 1;

        for edge in graph.out(node).filter(|&edge| relations.has(graph.relation(edge))) {
            let target = graph.target(edge) as usize;
            if before[target] == u32::MAX {
                before[target] = node;
                queue.push(target as u32);
            }
        }
    }

    // Follow the predecessors back from the goal.
    let mut path = vec![to];
    while path[path.len() - 1] != from {
        path.push(before[path[path.len() - 1] as usize]);
    }

    path.reverse();
    Some(path)
}

/// Maximum number of paths traced back.
const MAX_PATHS: usize = 300;

/// Returns the transactions that a refutation rests on; none if it needed branching or is too large to trace.
fn of_refutation(facts: &Facts, level: Isolation, proof: &Refutation, memory: usize) -> Option<Vec<Txn>> {
    let constraints = Constraints::of(facts, level, memory / 64).filter(|_| proof.is_direct)?;
    let mut found = BTreeSet::new();

    // Paths that made an edge impossible or necessary, each with the number of edges forced by then.
    let mut open: Vec<(Edge, usize)> = Vec::new();
    let mut traced = BTreeSet::new();
    let involved = |conflict: &Conflict| {
        [conflict.writer, conflict.other, conflict.reader].into_iter().filter(|txn| *txn != NO_READER)
    };

    // Forced edges are numbered after the required ones, in the order in which they were derived.
    let base = constraints.edges.len();
    let mut edges: Vec<Edge> = constraints.edges.iter().map(|(edge, _)| *edge).collect();
    edges.extend(proof.forced.iter().map(|(edge, _)| *edge));
    let graph = EdgeIndex::new(constraints.points(), edges);

    // Start from the contradiction: a conflict that cannot be satisfied, or else a forbidden path.
    match proof.last.map(|last| &constraints.conflicts[last as usize]) {
        Some(conflict) => {
            found.extend(involved(conflict));
            let paths = match constraints.requirement(conflict) {
                Requirement::Either(edges) => edges.map(Edge::reversed),
                Requirement::After { path, edge } => [path, edge.reversed()],
            };
            open.extend(paths.map(|path| (path, proof.forced.len())));
        }
        None => {
            let &(path, _) = constraints.never.iter().find(|(path, _)| graph.path(*path, usize::MAX).is_some())?;
            found.extend([path.from, path.to]);
            open.push((path, proof.forced.len()));
        }
    }

    while let Some((path, forced)) = open.pop() {
        if path.from == path.to || !traced.insert(path) {
            continue;
        }
        if traced.len() > MAX_PATHS {
            return None;
        }

        // A path may use only edges that existed when it was relied on, or the argument would be circular.
        for edge in graph.path(path, base + forced)? {
            let step = graph.edges[edge];
            found.extend([constraints.txn(step.from), constraints.txn(step.to)]);

            // Required edges need no justification. A forced edge needs the path that forced it.
            let Some(place) = edge.checked_sub(base) else { continue };
            let conflict = &constraints.conflicts[proof.forced[place].1 as usize];
            found.extend(involved(conflict));

            let premise = match constraints.requirement(conflict) {
                Requirement::Either([one, other]) => (if one == step { other } else { one }).reversed(),
                Requirement::After { path, .. } => path,
            };
            open.push((premise, place));
        }
    }

    Some(found.into_iter().collect())
}

/// Edges, indexed by their start.
struct EdgeIndex {
    edges: Vec<Edge>,
    starts: Vec<u32>,
    out: Vec<u32>,
}

impl EdgeIndex {
    fn new(nodes: usize, edges: Vec<Edge>) -> EdgeIndex {
        let mut out: Vec<u32> = (0..number(edges.len())).collect();
        by_number::sort(&mut out, |&edge| edges[edge as usize].from);

        let start = |node: usize| number(out.partition_point(|&edge| (edges[edge as usize].from as usize) < node));
        let starts = (0..=nodes).map(start).collect();
        EdgeIndex { edges, starts, out }
    }

    /// Finds a shortest path that uses only the first `limit` edges.
    fn path(&self, Edge { from, to }: Edge, limit: usize) -> Option<Vec<usize>> {
        let mut by = vec![usize::MAX; self.starts.len()];
        let mut queue = vec![from];
        let mut at = 0;

        while by[to as usize] == usize::MAX {
            let node = *queue.get(at)? as usize;
            at += 1;

            for &edge in &self.out[self.starts[node] as usize..self.starts[node + 1] as usize] {
                let target = self.edges[edge as usize].to;
                if (edge as usize) < limit && by[target as usize] == usize::MAX && target != from {
                    by[target as usize] = edge as usize;
                    queue.push(target);
                }
            }
        }

        let mut path = Vec::new();
        let mut node = to;
        while node != from {
            path.push(by[node as usize]);
            node = self.edges[by[node as usize]].from;
        }

        Some(path)
    }
}
