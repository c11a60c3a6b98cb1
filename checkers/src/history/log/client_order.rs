//! The order of a client's operations, where one begins so soon after the other that the times cannot tell.
//!
//! A client that never shows two calls at once is taken to have none then, either. If its operations had to be
//! [widened](super::resolution), its calls may overlap unseen, and that order is *doubtful*.

use super::OperationLog;
use super::store::NONE;
use super::times::LATEST;
use crate::graph::{Edge, OpId, Relation};
use crate::history::Kind;

/// The most widened operations with the same times that are linked to those that follow.
const MAX_ALIKE: usize = 8;

/// An operation or relay with its times as they were written.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Call {
    start: i64,
    end: i64,
    node: OpId,
}

impl OperationLog {
    /// Returns true if its clients order more once they are [trusted](OperationLog::trust_clients).
    pub(crate) fn has_doubtful_client_order(&self) -> bool {
        self.sequential_clients.is_none() && self.margin() > 0 && !self.edges_of_clients(|margin| margin > 0).is_empty()
    }

    /// Sets whether a doubtful order counts. What the mapping says counts before that.
    pub(crate) fn trust_clients(&mut self, trusts_clients: bool) {
        self.trusts_clients = trusts_clients;
    }

    pub(super) fn client_edges(&self) -> Vec<Edge> {
        self.edges_of_clients(|margin| self.sequential_clients.unwrap_or(margin == 0 || self.trusts_clients))
    }

    /// Returns the edges of the clients whose margin is wanted.
    fn edges_of_clients(&self, is_wanted: impl Fn(i64) -> bool) -> Vec<Edge> {
        if self.are_calls_apart() {
            return Vec::new();
        }

        let mut edges = Vec::new();
        for (calls, margin) in self.calls_by_client(is_wanted) {
            self.link(&self.in_turn(calls, margin), margin, &mut edges);
        }
        edges
    }

    /// Returns the sorted calls of each client whose margin is wanted, with that margin.
    fn calls_by_client(&self, is_wanted: impl Fn(i64) -> bool) -> impl Iterator<Item = (Vec<Call>, i64)> {
        let mut by_client = vec![Vec::new(); self.clients.len()];
        for (node, op) in (0..).zip(self.nodes()).filter(|(_, op)| op.client != NONE) {
            by_client[op.client as usize].push(node);
        }

        let margins = (0..).map(|client| self.widening(client).margin);
        margins.zip(by_client).filter(move |(margin, _)| is_wanted(*margin)).map(|(margin, nodes)| {
            let mut calls = Vec::from_iter(nodes.into_iter().map(|node| self.call(node, margin)));
            calls.sort();
            (calls, margin)
        })
    }

    /// Returns the earliest start that a call of the same client can have if it has waited for this operation.
    pub(super) fn earliest_next_start(&self, node: OpId) -> i64 {
        let op = self.node(node);
        op.start.max(op.end.saturating_sub(self.widening(op.client).leeway))
    }

    fn call(&self, node: OpId, margin: i64) -> Call {
        let op = self.node(node);
        let is_relay_without_end = op.end == LATEST && self.relay(node).is_some();
        let end = if is_relay_without_end { op.start } else { op.start.max(op.end - margin) };
        Call { start: op.start, end, node }
    }

    /// Returns true if each row of a client begins after the one before it has ended, as in most logs with fine times.
    fn are_calls_apart(&self) -> bool {
        let mut ends = vec![i64::MIN; self.clients.len()];
        let mut of_clients = self.nodes().filter(|op| op.client != NONE);
        of_clients.all(|op| std::mem::replace(&mut ends[op.client as usize], op.end) < op.start)
    }

    /// Names the two successive calls of one client that overlap the most, if any do. The clients of the `preferred`
    /// operations come first.
    pub(crate) fn overlapping_calls(&self, preferred: &[OpId]) -> Option<String> {
        let worst = self.calls_by_client(|_| true).filter_map(|(mut calls, margin)| {
            calls.retain(|call| self.relay(call.node).is_none());
            self.overlaps(&calls, margin).max_by_key(|[earlier, later]| earlier.end - later.start)
        });

        let is_preferred = |call: &Call| preferred.iter().any(|op| self.op(*op).client == self.op(call.node).client);
        let [earlier, later] = worst.max_by_key(|[earlier, later]| (is_preferred(later), earlier.end - later.start))?;
        Some(format!("{} and {}", self.place(earlier.node), self.place(later.node)))
    }

    /// Returns the sorted calls of a client, or none if two of them overlap.
    fn in_turn(&self, mut calls: Vec<Call>, margin: i64) -> Vec<Call> {
        let overlap = |calls: &[Call]| self.overlaps(calls, margin).next().is_some();

        // A row that is left out may contain several calls, as a parent span does.
        if !self.relays.is_empty() && overlap(&calls) {
            calls.retain(|call| self.relay(call.node).is_none());
        }
        if overlap(&calls) { Vec::new() } else { calls }
    }

    /// Returns the successive calls that overlap.
    fn overlaps(&self, calls: &[Call], margin: i64) -> impl Iterator<Item = [Call; 2]> {
        // Calls within one coarse step only seem to overlap.
        let slack = (margin - self.tick()).max(0);

        // The end of an operation without an answer is when its client gave up, if the log has that.
        let timed = calls.iter().filter(|call| call.start < call.end || self.has_end(call));
        let pairs = timed.clone().zip(timed.skip(1)).map(|(earlier, later)| [*earlier, *later]);
        pairs.filter(move |[earlier, later]| earlier.end - slack > later.start)
    }

    fn has_end(&self, call: &Call) -> bool {
        let op = self.node(call.node);
        op.outcome != Kind::Info && op.end != LATEST
    }

    fn link(&self, calls: &[Call], margin: i64, edges: &mut Vec<Edge>) {
        // The calls that have ended as they are written, and whose last tick has not passed.
        let mut ended: Vec<Call> = Vec::new();

        // Operations that took no time at the same moment have no order among them.
        for alike in calls.chunk_by(|one, other| (one.start, one.end) == (other.start, other.end)) {
            ended.retain(|call| self.node(call.node).end >= alike[0].start);
            if margin > 0 {
                ended.drain(..ended.len().saturating_sub(MAX_ALIKE));
            }

            for (earlier, later) in ended.iter().flat_map(|earlier| alike.iter().map(move |later| (earlier, later))) {
                // The other order has to be impossible, whether the starts or the ends were written.
                let are_apart =
                    later.end - earlier.start >= margin || earlier.start < later.start && earlier.end < later.end;
                if self.earliest_next_start(earlier.node) <= later.start
                    && are_apart
                    && self.node(earlier.node).clock == self.node(later.node).clock
                {
                    edges.push(Edge { to: later.node, from: earlier.node, relation: Relation::Process });
                }
            }
            ended.extend(alike.iter().filter(|call| self.has_end(call)));
        }
    }
}
