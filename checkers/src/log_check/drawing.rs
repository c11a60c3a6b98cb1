//! The graph of a log with the order that was found, as DOT and as JSON.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::JudgedLog;
use crate::graph::{Edge, OpId, dot_string};
use crate::history::log::Timeline;
use crate::history::{Event, Kind, Tape};

impl JudgedLog {
    /// Returns the events in an order that follows the clocks, to be plotted.
    #[must_use]
    pub fn events(&self) -> impl Tape {
        Timeline::loose(&self.log, self.log.ops(), 0)
    }

    /// Returns the graph as JSON: its `operations`, the `edges` whose paths say what happened before what, the legal
    /// `orders` that were found, and the operations of the `counterexample`.
    #[must_use]
    pub fn graph_json(&self) -> Value {
        let edge = |Edge { from, to, relation }| json!({ "from": from, "to": to, "relation": relation.to_string() });
        json!({
            "verdict": self.judged.judgement.verdict.name(),
            "clock_skew_ns": self.skew,
            "operations": self.log.ops().map(|op| self.operation_json(op)).collect::<Value>(),
            "edges": self.log.happened_before(self.skew).edges().into_iter().map(edge).collect::<Value>(),
            "orders": self.evidence.orders,
            "counterexample": self.evidence.shown,
        })
    }

    /// Returns the graph in the language of Graphviz. The order that was found is blue, and a counterexample red.
    #[must_use]
    pub fn graph_dot(&self) -> String {
        self.dot(&self.log.ops().collect::<Vec<_>>(), &self.evidence.orders)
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
            let _ = writeln!(dot, "  {op} [label={}{colour}]", dot_string(&self.label(*op)));
        }

        for Edge { from, to, relation } in self.log.happened_before(self.skew).restricted_to(ops).edges() {
            let _ = writeln!(dot, "  {} -> {} [label=\"{relation}\"]", ops[from as usize], ops[to as usize]);
        }
        for pair in orders.iter().flat_map(|order| order.windows(2)) {
            let _ = writeln!(dot, "  {} -> {} [color=blue, style=dashed]", pair[0], pair[1]);
        }
        dot + "}\n"
    }

    fn label(&self, op: OpId) -> String {
        let [call, completion] = self.call_and_completion(op);
        let client = self.log.client_name(self.log.op(op).client).map(|name| name + ": ").unwrap_or_default();
        let key = call.key.as_ref().map(|key| format!(" {key}")).unwrap_or_default();

        let value = if completion.value.is_null() { &call.value } else { &completion.value };
        let outcome = if completion.kind == Kind::Ok { String::new() } else { format!(" ({})", completion.kind) };
        format!("{client}{}{key} {value}{outcome}\n{}", call.f, self.log.place(op))
    }

    fn operation_json(&self, op: OpId) -> Value {
        let [call, completion] = self.call_and_completion(op);
        json!({
            "id": op, "place": self.log.place(op), "client": self.log.client_name(self.log.op(op).client),
            "f": call.f, "key": call.key, "argument": call.value, "result": completion.value,
            "outcome": completion.kind, "start_ns": call.time, "end_ns": completion.time,
        })
    }

    fn call_and_completion(&self, op: OpId) -> [Event; 2] {
        [false, true].map(|is_completion| {
            let mut event = Event::empty();
            self.log.fill(op, is_completion, &mut event);
            event
        })
    }
}
