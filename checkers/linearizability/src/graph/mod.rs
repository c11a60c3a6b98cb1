//! A history as a graph: operations are nodes, and edges are their order.
//!
//! * [`Relation::Process`]: a process makes its calls one after another.
//! * [`Relation::RealTime`]: one returned before the other was called. The graph contains only the edges that do not
//!   follow from others, about as many as operations times concurrency; the relation itself is all paths.
//! * [`Relation::ReadsFrom`]: one observed a value that only the other can have produced.
//! * [`Relation::Cause`]: one led to the other, as by a message.
//!
//! [`HistoryGraph::judge`] decides linearizability under any such graph. A log with millions of operations is searched
//! in the same way, but keeps its edges of time implicit ([`grudge_checkers_history::order`]).
//!
//! Operations that failed are left out: they did not happen. The graph is the same for the same history, node for node
//! and edge for edge, and a consistency model is a kind of cycle that it forbids (Adya, "Weak consistency", 1999).

mod check;
mod search;

use std::fmt::Write as _;

pub use grudge_checkers_history::order::Relation;
use grudge_checkers_history::{Operation, Outcome, Process};
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::FxHashMap;

#[doc(hidden)]
pub use self::search::{Bounds, Found, GAVE_UP, GraphSearch, Objects};
use crate::models::Datum;

/// The values that an operation produces and observes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataFlow {
    /// The value that it wrote.
    pub produces: Option<Datum>,
    /// The value that it read.
    pub observes: Option<Datum>,
}

/// The former name, for users of the crate.
pub use DataFlow as Access;

/// The call or the return of an operation.
struct Endpoint {
    position: usize,
    node: NodeIndex,
    is_return: bool,
}

/// Operations and their order.
#[derive(Clone, Debug)]
pub struct HistoryGraph<'h> {
    graph: DiGraph<Operation<'h>, Relation>,
    /// True if the edges say no more and no less than the positions of the events.
    has_intervals: bool,
}

impl<'h> HistoryGraph<'h> {
    /// Builds the graph of these operations, which are in the order of their calls, with process order and real-time
    /// order.
    #[must_use]
    pub fn new(operations: &[Operation<'h>]) -> Self {
        let mut this = HistoryGraph::of_processes(operations);
        this.add_real_time_order();
        HistoryGraph { has_intervals: true, ..this }
    }

    /// Builds the graph of these operations with process order alone, for a history without a common clock.
    #[must_use]
    pub fn of_processes(operations: &[Operation<'h>]) -> Self {
        let mut graph = DiGraph::new();
        for operation in operations.iter().filter(|operation| operation.outcome() != Outcome::Fail) {
            graph.add_node(*operation);
        }

        let mut this = HistoryGraph { graph, has_intervals: false };
        this.add_process_order();
        this
    }

    /// Adds that one operation came before another. One of unknown outcome may take effect at any later time, so it
    /// only passes on the order of those before it.
    ///
    /// # Panics
    /// A node is not in the graph.
    pub fn add_order(&mut self, first: NodeIndex, second: NodeIndex, relation: Relation) {
        self.graph.add_edge(first, second, relation);
        self.has_intervals = false;
    }

    /// Returns the nodes and edges. Node numbers follow the order of the calls.
    #[must_use]
    pub fn graph(&self) -> &DiGraph<Operation<'h>, Relation> {
        &self.graph
    }

    /// Adds an edge from each producer of a value to its observers, where only one operation can have produced the value.
    /// `flow` is called once for each node, in order; values of different keys must differ.
    pub fn add_reads_from(&mut self, mut flow: impl FnMut(&Operation<'h>) -> DataFlow) {
        let flows: Vec<DataFlow> = self.graph.node_weights().map(&mut flow).collect();
        let mut producers: FxHashMap<Datum, Option<NodeIndex>> = FxHashMap::default();
        for (node, flow) in self.graph.node_indices().zip(&flows) {
            if let Some(datum) = flow.produces {
                // A value with two producers has no known source.
                producers.entry(datum).and_modify(|producer| *producer = None).or_insert(Some(node));
            }
        }

        for (node, flow) in self.graph.node_indices().zip(&flows) {
            let producer = flow.observes.and_then(|datum| producers.get(&datum).copied().flatten());
            if let Some(producer) = producer.filter(|producer| *producer != node) {
                self.graph.add_edge(producer, node, Relation::ReadsFrom);
            }
        }
    }

    fn add_process_order(&mut self) {
        let mut last: FxHashMap<Process, NodeIndex> = FxHashMap::default();
        for node in self.graph.node_indices() {
            if let Some(before) = last.insert(self.graph[node].process(), node) {
                self.graph.add_edge(before, node, Relation::Process);
            }
        }
    }

    /// Goes through the events in order and keeps the returned operations that no other returned one follows: each new call
    /// comes after exactly these, and after all others through them.
    fn add_real_time_order(&mut self) {
        let mut events: Vec<Endpoint> = Vec::new();
        for node in self.graph.node_indices() {
            let operation = &self.graph[node];
            events.push(Endpoint { position: operation.call, node, is_return: false });

            // An operation of unknown outcome may take effect at any later time, so it precedes nothing.
            let returned = operation.ret.filter(|_| operation.outcome() == Outcome::Ok);
            events.extend(returned.map(|ret| Endpoint { position: ret, node, is_return: true }));
        }

        events.sort_unstable_by_key(|event| event.position);
        let mut frontier: Vec<NodeIndex> = Vec::new();
        for Endpoint { node, is_return, .. } in events {
            if is_return {
                // Those that returned before its call now precede later calls through it.
                let call = self.graph[node].call;
                frontier.retain(|before| self.graph[*before].ret.is_none_or(|ret| ret > call));
                frontier.push(node);
            } else {
                for before in &frontier {
                    self.graph.add_edge(*before, node, Relation::RealTime);
                }
            }
        }
    }

    /// Formats the graph in the language of Graphviz.
    ///
    /// Edges of process order that are edges of real-time order as well are not drawn twice.
    #[must_use]
    pub fn dot(&self) -> String {
        let mut dot = String::from("digraph history {\n");
        for node in self.graph.node_indices() {
            let operation = &self.graph[node];
            let value = operation.completion.unwrap_or(operation.invoke).value.to_string();
            let label = format!("{}: {} {value}", operation.process(), operation.f());
            writeln!(dot, "  {} [label={}]", node.index(), dot_string(&label)).expect("a string takes everything");
        }

        for edge in self.graph.edge_references() {
            let drawn = |other: petgraph::graph::EdgeReference<'_, Relation>| *other.weight() == Relation::RealTime;
            let twice = self.graph.edges_connecting(edge.source(), edge.target()).any(drawn);
            if *edge.weight() == Relation::Process && twice {
                continue;
            }

            let from = edge.source().index();
            let to = edge.target().index();
            writeln!(dot, "  {from} -> {to} [label=\"{}\"]", edge.weight()).expect("a string takes everything");
        }

        dot.push_str("}\n");
        dot
    }
}

/// Quotes a text for Graphviz, which knows no escapes but those of quotes, backslashes and line ends.
#[doc(hidden)]
pub fn dot_string(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    format!("\"{}\"", escaped.replace(char::is_control, " "))
}
