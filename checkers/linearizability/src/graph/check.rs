//! Linearizability under the edges of a graph.

use std::collections::BTreeMap;

use grudge_checkers_core::judgement::{Decider, Judgement, Linearization};
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::order::{ANY_SKEW, Edge, HappenedBefore, Interval, NEVER, OWN_CLOCK, OpId, Relation};
use grudge_checkers_history::{Event, History, Operation, Outcome};
use petgraph::visit::EdgeRef;

use super::{Bounds, Found, GAVE_UP, GraphSearch, HistoryGraph, Objects};
use crate::linearizability;
use crate::models::Model;

impl HistoryGraph<'_> {
    /// Judges whether one legal order of all operations keeps all edges, apart from those of [`Relation::ReadsFrom`].
    /// A graph that is only the real-time order of its history is given to the faster algorithms for intervals.
    #[must_use]
    pub fn judge<M: Model + 'static>(&self, model: M, limits: &Limits) -> Judgement {
        if !self.has_intervals {
            return self.search(Objects::new(model, self.graph.node_count()), limits);
        }

        let (history, positions) = self.history();
        let mut judgement = linearizability::judge(&history, &model, limits);
        for order in judgement.orders.iter_mut().chain(&mut judgement.prefix) {
            order.order.iter_mut().for_each(|position| *position = positions[*position]);
        }
        judgement
    }

    /// Returns the events of its operations, and their positions in the whole history.
    fn history(&self) -> (History, Vec<usize>) {
        let mut events: BTreeMap<usize, &Event> = BTreeMap::new();
        for operation in self.graph.node_weights() {
            events.insert(operation.call, operation.invoke);
            events.extend(operation.ret.zip(operation.completion));
        }
        (events.values().copied().cloned().collect(), events.into_keys().collect())
    }

    fn search(&self, mut objects: Objects, limits: &Limits) -> Judgement {
        let operations: Vec<Operation<'_>> = self.graph.node_weights().copied().collect();
        let unknown = |reason: String| Judgement::bare(Verdict::Unknown { reason }, operations.len());

        let ordering =
            petgraph::visit::EdgeFiltered::from_fn(&self.graph, |edge| *edge.weight() != Relation::ReadsFrom);
        if petgraph::algo::toposort(&ordering, None).is_err() {
            return unknown("the edges of the graph form a cycle".to_owned());
        }

        for operation in &operations {
            if let Err(reason) = objects.push(operation) {
                return unknown(format!("{}: {reason}", operation.events()));
            }
        }

        let order = self.happened_before();
        let bounds = Bounds::from_now(limits);
        let mut search = GraphSearch::new(&order, objects);
        let found = match search.quick(bounds.half()) {
            Found::Nothing => search.thorough(bounds),
            found => found,
        };

        let mut judgement = Judgement::bare(Verdict::Valid, operations.len());
        judgement.deciders.insert(Decider::Graph, 1);
        let of = |ops: &[OpId]| ops.iter().map(|op| operations[*op as usize]).collect::<Vec<_>>();
        match found {
            Found::Order(ops) => judgement.orders = by_key(&of(&ops)),
            Found::Contradiction(ops) => {
                judgement.verdict = Verdict::Invalid { witness: search.witness(&ops, &of(&ops)) }
            }
            Found::Nothing => return unknown(GAVE_UP.to_owned()),
        }
        judgement
    }

    /// Returns the order of its edges. The positions of the events only suggest what to try first.
    fn happened_before(&self) -> HappenedBefore {
        let interval = |operation: &Operation<'_>| {
            let end = operation.ret.filter(|_| operation.outcome() == Outcome::Ok);
            Interval { start: operation.call as i64, end: end.map_or(NEVER, |end| end as i64), clock: OWN_CLOCK }
        };

        let edges = self.graph.edge_references().filter(|edge| *edge.weight() != Relation::ReadsFrom).map(|edge| {
            Edge { to: edge.target().index() as OpId, from: edge.source().index() as OpId, relation: *edge.weight() }
        });
        HappenedBefore::new(self.graph.node_weights().map(interval).collect(), ANY_SKEW, edges.collect())
    }
}

fn by_key(order: &[Operation<'_>]) -> Vec<Linearization> {
    let mut keys: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
    order.iter().for_each(|operation| keys.entry(operation.key()).or_default().push(operation.call));
    keys.into_iter().map(|(key, order)| Linearization { key: key.map(str::to_owned), order }).collect()
}
