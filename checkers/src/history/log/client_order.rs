//! The order of a client's operations, where one begins so soon after the other that the times cannot tell.
//!
//! A client that never shows two calls at once is taken to have none then, either. If its operations had to be
//! [widened](super::resolution), its calls may overlap unseen, and that order is *doubtful*.

use super::OperationLog;
use super::store::NONE;
use super::times::LATEST;
use super::widening::Widening;
use crate::graph::{Edge, OpId, Relation};
use crate::history::Kind;

/// The most widened operations with the same times that are linked to those that follow.
const MAX_ALIKE: usize = 8;

/// An operation or relay with its times as they were written.
#[derive(Clone, Copy)]
struct Call {
    start: i64,
    end: i64,
    node: OpId,
    widening: Widening,
}

impl Call {
    /// Returns its rank among the calls of a client that waits: the sum of its latest start and its earliest end. Either
    /// alone may mislead, if it rests on a coarse time and a duration.
    fn rank(&self) -> (i128, i64, OpId) {
        let latest_start = i128::from(self.start) + i128::from(self.widening.leeway);
        (latest_start + i128::from(self.end), self.start, self.node)
    }

    /// Returns true if it must have followed a call of a lower rank, provided that its client waits.
    fn follows(&self, earlier: &Call) -> bool {
        let is_possible = earlier.end - self.start <= self.widening.leeway;

        // The other order has to be impossible. Without a leeway, the margin limits how late a call may have begun.
        let Widening { margin, leeway, .. } = earlier.widening;
        let distance = self.end - earlier.start;
        let are_apart = if leeway > 0 { distance > leeway } else { distance >= margin };

        // Times of one kind and resolution show that too, whether starts or ends were written.
        let are_times_in_order =
            self.widening == earlier.widening && earlier.start < self.start && earlier.end < self.end;
        is_possible && (are_apart || are_times_in_order)
    }
}

impl OperationLog {
    /// Returns true if its clients order more once they are [trusted](OperationLog::trust_clients).
    pub(crate) fn has_doubtful_client_order(&self) -> bool {
        self.sequential_clients.is_none()
            && self.margin() > 0
            && !self.edges_of_clients(|is_widened| is_widened).is_empty()
    }

    /// Sets whether a doubtful order counts. What the mapping says counts before that.
    pub(crate) fn trust_clients(&mut self, trusts_clients: bool) {
        self.trusts_clients = trusts_clients;
    }

    pub(super) fn client_edges(&self) -> Vec<Edge> {
        self.edges_of_clients(|is_widened| self.sequential_clients.unwrap_or(!is_widened || self.trusts_clients))
    }

    /// Returns the edges of the clients that are wanted, given whether any of their calls was widened.
    fn edges_of_clients(&self, is_wanted: impl Fn(bool) -> bool) -> Vec<Edge> {
        if self.are_calls_apart() {
            return Vec::new();
        }

        let mut edges = Vec::new();
        for calls in self.calls_by_client(is_wanted) {
            self.link(&self.in_turn(calls), &mut edges);
        }
        edges
    }

    /// Returns the sorted calls of each client that is wanted, given whether any of them was widened.
    fn calls_by_client(&self, is_wanted: impl Fn(bool) -> bool) -> impl Iterator<Item = Vec<Call>> {
        let mut by_client = vec![Vec::new(); self.clients.len()];
        for (node, op) in (0..).zip(self.nodes()).filter(|(_, op)| op.client != NONE) {
            by_client[op.client as usize].push(node);
        }

        let wanted = by_client.into_iter().filter(move |nodes| is_wanted(nodes.iter().any(|it| self.is_widened(*it))));
        wanted.map(|nodes| {
            let mut calls = Vec::from_iter(nodes.into_iter().map(|node| self.call(node)));
            calls.sort_by_key(Call::rank);
            calls
        })
    }

    fn is_widened(&self, node: OpId) -> bool {
        self.widening(self.node(node)).margin > 0
    }

    fn call(&self, node: OpId) -> Call {
        let op = self.node(node);
        let Widening { margin, lead, leeway } = self.widening(op);

        // A converted file may declare any widening, and a start beyond the end would rank a call against real time.
        let start = op.start + lead.min(op.end - op.start);
        let widening = Widening { margin, lead, leeway: leeway.min(op.end - start) };

        let is_relay_without_end = op.end == LATEST && self.relay(node).is_some();
        let end = if is_relay_without_end { start } else { start.max(op.end.saturating_sub((margin - lead).max(0))) };
        Call { start, end, node, widening }
    }

    /// Returns the written start of an operation, and the earliest one of a call that has waited for it and is written
    /// alike.
    pub(super) fn own_and_next_start(&self, op: OpId) -> [i64; 2] {
        let Call { start, end, widening, .. } = self.call(op);
        [start, start.max(end - widening.leeway)]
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
        let length = |[one, other]: &[Call; 2]| one.end.min(other.end) - one.start.max(other.start);
        let worst = self.calls_by_client(|_| true).filter_map(|mut calls| {
            calls.retain(|call| self.relay(call.node).is_none());
            self.overlaps(&calls).max_by_key(length)
        });

        let is_preferred = |call: &Call| preferred.iter().any(|op| self.op(*op).client == self.op(call.node).client);
        let mut pair = worst.max_by_key(|pair| (is_preferred(&pair[0]), length(pair)))?;
        pair.sort_by_key(|call| call.start);

        let [earlier, later] = pair.map(|call| self.place(call.node));
        Some(format!("{earlier} and {later}"))
    }

    /// Returns the sorted calls of a client, or none if two of them overlap.
    fn in_turn(&self, mut calls: Vec<Call>) -> Vec<Call> {
        let overlap = |calls: &[Call]| self.overlaps(calls).next().is_some();

        // A row that is left out may contain several calls, as a parent span does.
        if !self.relays.is_empty() && overlap(&calls) {
            calls.retain(|call| self.relay(call.node).is_none());
        }
        if overlap(&calls) { Vec::new() } else { calls }
    }

    /// Returns the successive calls that overlap.
    fn overlaps(&self, calls: &[Call]) -> impl Iterator<Item = [Call; 2]> {
        // The end of an operation without an answer is when its client gave up, if the log has that.
        let timed = calls.iter().filter(|call| call.start < call.end || self.has_end(call));
        let pairs = timed.clone().zip(timed.skip(1)).map(|(earlier, later)| [*earlier, *later]);

        // How much later than written the earlier call must have run, to have waited for those before it.
        let mut delay: i64 = 0;
        pairs.filter(move |[earlier, later]| {
            let overlap = (earlier.end - later.start).saturating_add(delay);

            // A duration may have been rounded up, and that tick must not add up over many calls.
            delay = overlap.min(later.widening.leeway).saturating_sub(self.tick()).max(0);

            // Calls within one coarse step only seem to overlap.
            let slack = earlier.widening.margin.max(later.widening.margin) - self.tick();
            overlap > slack.max(0)
        })
    }

    fn has_end(&self, call: &Call) -> bool {
        let op = self.node(call.node);
        op.outcome != Kind::Info && op.end != LATEST
    }

    fn link(&self, calls: &[Call], edges: &mut Vec<Edge>) {
        let is_widened = calls.iter().any(|call| self.is_widened(call.node));

        // The calls that have ended as they are written, and whose last tick has not passed.
        let mut ended: Vec<Call> = Vec::new();

        // Operations that took no time at the same moment have no order among them.
        let groups = Vec::from_iter(calls.chunk_by(|one, other| (one.start, one.end) == (other.start, other.end)));

        for (alike, earliest_start) in groups.iter().zip(self.earliest_starts(&groups)) {
            // The clock orders calls that are apart even as they were widened.
            let first_start = alike.iter().map(|call| self.node(call.node).start).min();
            let is_in_last_tick = |call: &Call| Some(self.node(call.node).end) >= first_start;

            // A call without an end may rank before one that began earlier, and that still needs these.
            if alike.iter().any(|call| self.has_end(call)) {
                ended.retain(|call| self.node(call.node).end >= earliest_start);
            }
            if is_widened {
                ended.drain(..ended.len().saturating_sub(MAX_ALIKE));
            }

            let touching = ended.iter().filter(|call| is_in_last_tick(call));
            for (earlier, later) in touching.flat_map(|earlier| alike.iter().map(move |later| (earlier, later))) {
                if later.follows(earlier) && self.node(earlier.node).clock == self.node(later.node).clock {
                    edges.push(Edge { to: later.node, from: earlier.node, relation: Relation::Process });
                }
            }
            ended.extend(alike.iter().filter(|call| self.has_end(call)));
        }
    }

    /// Returns for each group the earliest start of a call with an end, in it or in a later one. A call with coarse times
    /// may rank after finer ones that began later than it was widened to.
    fn earliest_starts(&self, groups: &[&[Call]]) -> Vec<i64> {
        let mut starts = vec![i64::MAX; groups.len()];
        let mut earliest = i64::MAX;

        for (start, group) in starts.iter_mut().zip(groups).rev() {
            let with_end = group.iter().filter(|call| self.has_end(call));
            earliest = with_end.map(|call| self.node(call.node).start).fold(earliest, i64::min);
            *start = earliest;
        }
        starts
    }
}
