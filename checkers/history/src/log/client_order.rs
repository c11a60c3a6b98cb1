//! The order of a client's operations, where one begins so soon after the other that the times cannot tell.
//!
//! A client that never shows two calls at once is taken to have none then, either. If its operations had to be
//! [widened](super::resolution), its calls may overlap unseen, and that order is *doubtful*. So is the order of a client
//! that has overlapping calls at another time.

use std::ops::Range;

use rustc_hash::FxHashSet;

use super::OperationLog;
use super::store::NONE;
use super::times::LATEST;
use super::widening::Widening;
use crate::Kind;
use crate::order::{Edge, Interval, OpId, Relation};
use crate::shared_sort::SharedSort;

/// The most calls from which edges lead directly to one that follows. More are joined by a [hub](ClientOrder::hubs).
const MAX_DIRECT: usize = 16;

/// The clients that are taken to wait for their answers, unless the mapping says whether they do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientTrust {
    /// Those whose times are fine enough to show any overlap, and show none.
    #[default]
    Proven,
    /// Those whose times show no overlap.
    Unrefuted,
    /// All, in each run of touching calls that shows no overlap. This can only raise a doubt.
    Suspected,
}

/// The order within clients that their clocks do not show.
#[derive(Default)]
pub(super) struct ClientOrder {
    pub(super) edges: Vec<Edge>,
    /// Nodes behind those of the log, each of which follows many calls and precedes many others. They keep the number of
    /// the edges linear. Each spans the times of the calls that it follows, so that it orders nothing else.
    pub(super) hubs: Vec<Hub>,
}

impl ClientOrder {
    fn add_edge(&mut self, from: OpId, to: OpId) {
        self.edges.push(Edge { to, from, relation: Relation::Process });
    }
}

/// The calls that a hub follows.
pub(super) struct Hub(Vec<OpId>);

impl Hub {
    /// Returns its interval, given those of the calls.
    pub(super) fn interval(&self, intervals: &[Interval]) -> Interval {
        let calls = self.0.iter().map(|call| intervals[*call as usize]);
        let span =
            |all: Interval, it: Interval| Interval { start: all.start.min(it.start), end: all.end.max(it.end), ..all };
        calls.reduce(span).expect("a hub follows many calls")
    }
}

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

/// The calls of a client that share a coarse time, each no earlier than the one before it. A later call follows a prefix
/// of them, which a binary search finds.
struct Step(Vec<Call>);

impl Step {
    fn last(&self) -> &Call {
        self.0.last().expect("no step is empty")
    }
}

/// Some successive calls of the step that begins with this node.
#[derive(Clone, PartialEq, Eq)]
struct StepPart {
    step: OpId,
    places: Range<usize>,
}

impl OperationLog {
    /// Returns true if its clients order more once they are all [suspected](ClientTrust::Suspected) to wait.
    #[doc(hidden)]
    pub fn has_doubtful_client_order(&self) -> bool {
        let edge_count = |trust| self.client_order(trust).edges.len();
        self.sequential_clients.is_none() && edge_count(ClientTrust::Suspected) > edge_count(self.client_trust)
    }

    /// Sets which doubtful order counts. What the mapping says counts before that.
    #[doc(hidden)]
    pub fn trust_clients(&mut self, trust: ClientTrust) {
        self.client_trust = trust;
    }

    /// Warns if the mapping says that each client waits for its answers, and the times say otherwise.
    #[doc(hidden)]
    pub fn note_on_client_that_overlaps(&self) -> Option<String> {
        let may_be_wrong = self.sequential_clients == Some(true) && !self.are_calls_apart();
        let calls = may_be_wrong.then(|| self.overlapping_calls(&[])).flatten()?;
        Some(format!(
            "warning: `sequential-clients` says that each client waits for its answers, but some calls of a client overlap \
             (such as {calls}); only the others were ordered"
        ))
    }

    pub(super) fn client_order(&self, trust: ClientTrust) -> ClientOrder {
        let mut order = ClientOrder::default();
        if self.are_calls_apart() {
            return order;
        }

        let is_wanted =
            |is_widened: bool| self.sequential_clients.unwrap_or(!is_widened || trust != ClientTrust::Proven);
        for calls in self.calls_by_client(is_wanted) {
            // A start that is coarser than the ends is not widened, but may hide an overlap all the same.
            let may_overlap = |pair: &[Call]| pair[0].end > pair[1].start && pair[1].widening.leeway > 0;
            if !is_wanted(calls.windows(2).any(may_overlap)) {
                continue;
            }

            let calls = self.without_parents(calls);
            let overlaps = FxHashSet::from_iter(self.overlaps(&calls).map(|pair| pair.map(|call| call.node)));

            if overlaps.is_empty() || self.sequential_clients == Some(true) {
                self.link(&calls, &overlaps, &mut order);
            } else if trust == ClientTrust::Suspected {
                let in_turn = self.runs(&calls).into_iter().filter(|run| self.overlaps(run).next().is_none());
                in_turn.for_each(|run| self.link(run, &overlaps, &mut order));
            }
        }
        order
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
    #[doc(hidden)]
    pub fn overlapping_calls(&self, preferred: &[OpId]) -> Option<String> {
        let length = |[one, other]: &[Call; 2]| one.end.min(other.end) - one.start.max(other.start);
        let worst = self.calls_by_client(|_| true).filter_map(|mut calls| {
            calls.retain(|call| self.relay(call.node).is_none());
            self.overlaps(&calls).max_by_key(length)
        });

        let is_preferred = |call: &Call| preferred.iter().any(|op| self.op(*op).client == self.op(call.node).client);
        let mut pair = worst.max_by_key(|pair| (is_preferred(&pair[0]), length(pair)))?;
        pair.shared_sort_by_key(|call| call.start);

        let [earlier, later] = pair.map(|call| self.place(call.node));
        Some(format!("{earlier} and {later}"))
    }

    /// Leaves out the relays of a client whose calls overlap. Such a row may contain several calls, as a parent span does.
    fn without_parents(&self, mut calls: Vec<Call>) -> Vec<Call> {
        if !self.relays.is_empty() && self.overlaps(&calls).next().is_some() {
            calls.retain(|call| self.relay(call.node).is_none());
        }
        calls
    }

    /// Divides the sorted calls of a client wherever it has certainly had none pending.
    fn runs<'c>(&self, calls: &'c [Call]) -> Vec<&'c [Call]> {
        let singles = Vec::from_iter(calls.chunks(1));
        let mut runs = Vec::new();
        let mut first = 0;
        let mut latest_end = i64::MIN;

        for (place, (call, earliest_start)) in calls.iter().zip(self.earliest_starts(&singles)).enumerate() {
            if latest_end < earliest_start.min(self.node(call.node).start) {
                runs.push(&calls[first..place]);
                first = place;
            }
            latest_end = latest_end.max(if self.has_end(call) { self.node(call.node).end } else { call.end });
        }

        runs.push(&calls[first..]);
        runs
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

            // A duration may have been rounded up, and that tick must not add up over many calls. An end without a
            // margin is exact, however late its call began.
            let Widening { margin, leeway, .. } = later.widening;
            delay = overlap.min(leeway).min(margin).saturating_sub(self.tick()).max(0);

            // Calls within one coarse step only seem to overlap.
            let slack = earlier.widening.margin.max(margin) - self.tick();
            overlap > slack.max(leeway)
        })
    }

    fn has_end(&self, call: &Call) -> bool {
        let op = self.node(call.node);
        op.outcome != Kind::Info && op.end != LATEST
    }

    /// Orders the sorted calls of a client that waits for its answers, apart from some pairs that overlap nevertheless.
    fn link(&self, calls: &[Call], overlaps: &FxHashSet<[OpId; 2]>, order: &mut ClientOrder) {
        let overlapping = FxHashSet::from_iter(overlaps.iter().map(|[_, later]| *later));

        // The calls that have ended as they are written, and whose last tick has not passed.
        let mut ended: Vec<Step> = Vec::new();
        // The last hub, with the parts of those steps that it follows.
        let mut shared: Option<(Vec<StepPart>, OpId)> = None;

        // Operations that took no time at the same moment have no order among them.
        let groups = Vec::from_iter(calls.chunk_by(|one, other| (one.start, one.end) == (other.start, other.end)));

        for (alike, earliest_start) in groups.iter().zip(self.earliest_starts(&groups)) {
            // The clock orders calls that are apart even as they were widened.
            let first_start = alike.iter().map(|call| self.node(call.node).start).min().expect("no group is empty");

            // A call without an end may rank before one that began earlier, and that still needs these.
            if alike.iter().any(|call| self.has_end(call)) {
                ended.retain(|step| self.node(step.last().node).end >= earliest_start);
            }

            for later in *alike {
                let parts = Vec::from_iter(ended.iter().map(|step| self.followed_part(step, later, first_start)));
                let is_usual = !overlapping.contains(&later.node);
                let followed = Vec::from_iter(parts.iter().filter(|part| !part.places.is_empty()).cloned());

                // The calls of one coarse step mostly follow the same ones.
                if let Some((_, hub)) = shared.as_ref().filter(|(known, _)| is_usual && *known == followed) {
                    order.add_edge(*hub, later.node);
                    continue;
                }

                let sources = ended.iter().zip(parts).flat_map(|(step, part)| &step.0[part.places]);
                let sources = sources.map(|call| call.node).filter(|source| !overlaps.contains(&[*source, later.node]));
                if let Some(hub) = self.add_edges(sources.collect(), later.node, order).filter(|_| is_usual) {
                    shared = Some((followed, hub));
                }
            }

            for call in alike.iter().filter(|call| self.has_end(call)) {
                match ended.iter_mut().rfind(|step| self.continues(step, call)) {
                    Some(step) => step.0.push(*call),
                    None => ended.push(Step(vec![*call])),
                }
            }
        }
    }

    /// Returns true if a call can be the next of a step.
    fn continues(&self, step: &Step, call: &Call) -> bool {
        let last = step.last();
        let [last_op, op] = [last, call].map(|call| self.node(call.node));

        let shares_time = last.start == call.start || last.end == call.end;
        let is_no_earlier = last.start <= call.start && last.end <= call.end && last_op.end <= op.end;
        shares_time && is_no_earlier && last.widening == call.widening && last_op.clock == op.clock
    }

    /// Returns the calls of a step that a later one follows, without those that have ended before `first_start`.
    fn followed_part(&self, step: &Step, later: &Call, first_start: i64) -> StepPart {
        let has_same_clock = self.node(step.last().node).clock == self.node(later.node).clock;
        let first = step.0.partition_point(|call| self.node(call.node).end < first_start);
        let end = step.0.partition_point(|call| has_same_clock && later.follows(call));
        StepPart { step: step.0[0].node, places: first..end.max(first) }
    }

    /// Lets a call follow others. Returns the hub that joins them, if they are many.
    fn add_edges(&self, sources: Vec<OpId>, to: OpId, order: &mut ClientOrder) -> Option<OpId> {
        if sources.len() <= MAX_DIRECT {
            sources.into_iter().for_each(|from| order.add_edge(from, to));
            return None;
        }

        let hub = self.ops().end + (self.relays.len() + order.hubs.len()) as OpId;
        sources.iter().for_each(|from| order.add_edge(*from, hub));
        order.add_edge(hub, to);
        order.hubs.push(Hub(sources));
        Some(hub)
    }

    /// Returns true for the node of an operation or a relay, and false for a hub.
    #[doc(hidden)]
    pub fn has_node(&self, node: OpId) -> bool {
        self.ops().contains(&node) || self.is_relay(node)
    }

    #[doc(hidden)]
    pub fn is_relay(&self, node: OpId) -> bool {
        self.relay(node).is_some()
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
