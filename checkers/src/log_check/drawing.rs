//! The graph of a log with the order that was found, as DOT and as JSON.

use std::fmt::Write as _;
use std::io;

use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::{Edge, ExplicitOrder, OpId};
use grudge_checkers_history::{Kind, Tape};
use grudge_checkers_linearizability::graph::dot_string;
use serde::Serializer as _;
use serde_json::{Value, json};

use super::JudgedLog;

impl JudgedLog {
    /// Returns the events in an order that follows the clocks, to be plotted.
    #[must_use]
    pub fn events(&self) -> impl Tape {
        Timeline::loose(&self.log, self.log.ops(), 0)
    }

    /// Returns the graph as JSON: its `operations`, the `edges` whose paths say what happened before what, the
    /// `waypoints` through which some of them lead, the legal `orders` that were found, and the operations of the
    /// `counterexample`.
    #[must_use]
    pub fn graph_json(&self) -> Value {
        let mut text = Vec::new();
        self.write_graph_json(&mut text).expect("memory takes everything");
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// Writes the same without keeping it in memory.
    ///
    /// # Errors
    /// The sink's own.
    pub fn write_graph_json(&self, sink: &mut dyn io::Write) -> io::Result<()> {
        let order = self.log.happened_before(self.skew);
        let ExplicitOrder { edges, nodes } = ExplicitOrder::of(&order);

        let edge = |Edge { from, to, relation }| json!({ "from": from, "to": to, "relation": relation.to_string() });
        let waypoint = |id| json!({ "id": id, "place": self.log.has_node(id).then(|| self.log.place(id)) });
        let lists: [(&str, &mut dyn Iterator<Item = Value>); 5] = [
            ("operations", &mut self.log.ops().map(|op| self.operation_json(op))),
            ("waypoints", &mut (self.log.ops().end..nodes).map(waypoint)),
            ("edges", &mut edges.into_iter().map(edge)),
            ("orders", &mut self.evidence.orders.iter().map(|order| json!(order))),
            ("counterexample", &mut self.evidence.shown.iter().map(|op| json!(op))),
        ];

        write!(sink, r#"{{"verdict":"{}","clock_skew_ns":{}"#, self.judged.judgement.verdict.name(), self.skew)?;
        for (name, items) in lists {
            write!(sink, r#","{name}":"#)?;
            serde_json::Serializer::new(&mut *sink).collect_seq(items)?;
        }
        writeln!(sink, "}}")
    }

    /// Returns the graph in the language of Graphviz. The order that was found is blue, and a counterexample red.
    #[must_use]
    pub fn graph_dot(&self) -> String {
        self.dot(&self.log.happened_before(self.skew).ops().collect::<Vec<_>>(), &self.evidence.orders)
    }

    /// Returns the graph of the counterexample alone.
    #[must_use]
    pub fn counterexample_dot(&self) -> String {
        self.dot(&self.evidence.sorted(), &[])
    }

    fn dot(&self, ops: &[OpId], orders: &[Vec<OpId>]) -> String {
        let mut dot = String::from("digraph history {\n  node [shape=box]\n");
        for op in ops {
            let colour = if self.evidence.shown.contains(op) { ", color=red" } else { "" };
            if !self.log.has_node(*op) {
                let _ = writeln!(dot, "  {op} [shape=point]");
                continue;
            }

            let label = if self.log.is_relay(*op) { self.log.place(*op) } else { self.label(*op) };
            let _ = writeln!(dot, "  {op} [label={}{colour}]", dot_string(&label));
        }

        let ExplicitOrder { edges, nodes } = ExplicitOrder::of(&self.log.happened_before(self.skew).restricted_to(ops));
        let name = |node: OpId| ops.get(node as usize).map_or_else(|| format!("moment{node}"), OpId::to_string);
        for moment in ops.len() as OpId..nodes {
            let _ = writeln!(dot, "  {} [shape=point]", name(moment));
        }

        for Edge { from, to, relation } in edges {
            let _ = writeln!(dot, "  {} -> {} [label=\"{relation}\"]", name(from), name(to));
        }
        for pair in orders.iter().flat_map(|order| order.windows(2)) {
            let _ = writeln!(dot, "  {} -> {} [color=blue, style=dashed]", pair[0], pair[1]);
        }
        dot + "}\n"
    }

    fn label(&self, op: OpId) -> String {
        let [call, completion] = self.log.events_of(op);
        let client = self.log.client_name(self.log.op(op).client).map(|name| name + ": ").unwrap_or_default();
        let key = call.key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();

        let value = if completion.value.is_null() { &call.value } else { &completion.value };
        let outcome = if completion.kind == Kind::Ok { String::new() } else { format!(" ({})", completion.kind) };
        format!("{client}{}{key} {value}{outcome}\n{}", call.f, self.log.place(op))
    }

    fn operation_json(&self, op: OpId) -> Value {
        let [call, completion] = self.log.events_of(op);
        json!({
            "id": op, "place": self.log.place(op), "client": self.log.client_name(self.log.op(op).client),
            "f": call.f, "key": call.key, "argument": call.value, "result": completion.value,
            "outcome": completion.kind, "start_ns": call.time, "end_ns": completion.time,
        })
    }
}
