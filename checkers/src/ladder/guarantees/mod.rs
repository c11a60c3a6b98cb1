//! The session guarantees, and monotonic reads per user.
//!
//! Each guarantee says: of two operations of a session, one before the other, the version that the first read or wrote
//! is not newer than that of the second. With versions this is looked up ([`mod@by_versions`]).
//!
//! Without versions each such pair is an edge between writes, from old to new: the source of a read is the only write
//! of its value, or the initial state. Consider the strongly connected components of this graph. There is an order of
//! the writes that fits if and only if no component has two writes, or a write and the initial state before it: within
//! a component all nodes are equally new, writes are not, and components can be sorted topologically. (Two writes of
//! different registers in a component are a contradiction as well, because the order includes all writes.) The edges
//! are those of the guarantee and of the stronger ones that hold. The number of steps is linear in the number of
//! operations.
//!
//! To keep the number of edges small, the past of a session is a chain of nodes: each node is as new as the newest
//! operation before it, whatever the order is, so chains rule out no order.

mod by_versions;

use std::collections::VecDeque;

use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_linearizability::model::Datum;
use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::EdgeRef;
use rustc_hash::{FxHashMap, FxHashSet};

use super::Level;
use super::record::{CallEvent, RegisterAccess, RegisterCall, RegisterRecord};
use super::versions::Versions;

/// The verdicts, in the order of the levels.
pub(super) struct GuaranteeVerdicts {
    pub(super) verdicts: Vec<(Level, Verdict)>,
}

/// The version that an operation read, or the one that it wrote.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VersionSide {
    Read,
    Written,
}

impl VersionSide {
    /// Returns true if the call has such a version. A call that may not have happened may have written a value, but is
    /// not known to have read any.
    fn has(self, call: &RegisterCall<'_>) -> bool {
        match self {
            VersionSide::Read => call.happened && call.access.observes().is_some(),
            VersionSide::Written => call.access.produces().is_some(),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SessionScope {
    Session,
    User,
}

/// The rule that the version of the earlier operation is not newer than that of the later one.
#[derive(Clone, Copy)]
struct Guarantee {
    level: Level,
    before: VersionSide,
    after: VersionSide,
    /// True if it applies to each key separately.
    by_key: bool,
    scope: SessionScope,
}

const GUARANTEES: [Guarantee; 5] = {
    use Level::{MonotonicPerUser, MonotonicReads, MonotonicWrites, ReadYourWrites, WritesFollowReads};
    use SessionScope::{Session, User};
    use VersionSide::{Read, Written};
    [
        Guarantee { level: ReadYourWrites, before: Written, after: Read, by_key: true, scope: Session },
        Guarantee { level: MonotonicReads, before: Read, after: Read, by_key: true, scope: Session },
        Guarantee { level: MonotonicWrites, before: Written, after: Written, by_key: false, scope: Session },
        Guarantee { level: WritesFollowReads, before: Read, after: Written, by_key: false, scope: Session },
        Guarantee { level: MonotonicPerUser, before: Read, after: Read, by_key: true, scope: User },
    ]
};

impl GuaranteeVerdicts {
    pub(super) fn by_versions(record: &RegisterRecord<'_>, versions: &Versions<'_, '_>) -> GuaranteeVerdicts {
        GuaranteeVerdicts { verdicts: by_versions::judge(record, versions) }
    }

    pub(super) fn by_values(record: &RegisterRecord<'_>) -> GuaranteeVerdicts {
        GuaranteeVerdicts { verdicts: ValueOrder::new(record).judge(&GUARANTEES) }
    }

    /// Returns the verdict on one guarantee.
    pub(super) fn verdict(&self, level: Level) -> Verdict {
        let found = self.verdicts.iter().find(|(other, _)| *other == level);
        found.map_or(Verdict::Valid, |(_, verdict)| verdict.clone())
    }

    /// Returns the first violation within the session of one process, as the verdict on a stronger level. A sequential
    /// order contains an order of the writes that satisfies all guarantees.
    pub(super) fn refutation(&self) -> Option<Verdict> {
        let sessions = self.verdicts.iter().filter(|(level, _)| *level != Level::MonotonicPerUser);
        sessions.into_iter().find_map(|(level, verdict)| match verdict {
            Verdict::Invalid { witness } => {
                let reason = format!("not even {}: {}", level.words(), witness.reason);
                Some(Verdict::Invalid { witness: Witness { reason, ..witness.clone() } })
            }
            Verdict::Valid | Verdict::Unknown { .. } => None,
        })
    }
}

/// Judges a guarantee without regard to the others. Returns nothing for another level, or if versions fix the order.
pub(super) fn by_itself(record: &RegisterRecord<'_>, level: Level) -> Option<Verdict> {
    let guarantee = GUARANTEES.into_iter().find(|guarantee| guarantee.level == level && !record.versioned)?;
    ValueOrder::new(record).judge(&[guarantee]).pop().map(|(_, verdict)| verdict)
}

/// The order of the operations to which a guarantee applies.
#[derive(Default)]
struct SessionOrder {
    /// The chains of past operations.
    links: Vec<ChainLink>,
    /// Later calls, each with the last link before it.
    uses: Vec<(usize, usize)>,
}

/// A call in the past of a session.
struct ChainLink {
    call: usize,
    /// The link before it.
    before: Option<usize>,
    /// The last link that was complete when the call began, if the guarantee compares the call with that.
    follows: Option<usize>,
}

impl Guarantee {
    fn session_order(&self, record: &RegisterRecord<'_>) -> SessionOrder {
        let mut order = SessionOrder::default();
        let mut heads: FxHashMap<(usize, usize), usize> = FxHashMap::default();
        let mut waiting: FxHashMap<usize, usize> = FxHashMap::default();
        for (_, moment) in record.moments() {
            let (CallEvent::Call(at) | CallEvent::Return(at)) = moment;
            let call = &record.calls[at];
            let session = if self.scope == SessionScope::User { call.user } else { call.session };
            let place = (session, if self.by_key { call.key } else { 0 });

            // A call comes after all that its session had completed when it began. One of unknown outcome has no return
            // to wait for.
            if moment == CallEvent::Call(at) {
                let before = heads.get(&place).copied().filter(|_| self.after.has(call));
                match (before, call.happened) {
                    (Some(before), true) => {
                        waiting.insert(at, before);
                    }
                    (Some(before), false) => order.uses.push((at, before)),
                    (None, _) => {}
                }

                continue;
            }

            // An operation joins the past of its session only when it returns.
            let follows = waiting.remove(&at);
            order.uses.extend(follows.map(|before| (at, before)));
            if self.before.has(call) {
                let link = ChainLink { call: at, before: heads.get(&place).copied(), follows };
                heads.insert(place, order.links.len());
                order.links.push(link);
            }
        }

        order
    }

    fn reason(&self, record: &RegisterRecord<'_>, before: usize, after: usize) -> String {
        let first = record.describe(before);
        let then = record.describe_effect(after);
        let other = record.calls[after].operation.process();
        match record.calls[before].session == record.calls[after].session {
            true => format!("{first}, and then {then}"),
            false => format!("{first}, and then the same user as process {other} {then}"),
        }
    }
}

/// The write from which a read has its value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadOrigin {
    Nothing,
    Write(usize),
    /// The value was not written, or several times.
    Unknown,
}

/// A history without versions.
struct ValueOrder<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    /// For each call the source of the value that it read.
    sources: Vec<ReadOrigin>,
    /// For each call the node of its write. The first nodes are the initial states of the keys.
    nodes: Vec<usize>,
    /// Number of nodes that are writes or initial states: no two of these are equally new.
    solid: usize,
    /// The reason why some reads were left out.
    left_out: Option<String>,
}

/// An edge from old to new, with the call that implies it.
#[derive(Clone, Copy)]
struct WriteEdge {
    from: usize,
    to: usize,
    because: Option<usize>,
}

/// The edges of the guarantees that hold.
#[derive(Clone, Default)]
struct WriteEdges {
    edges: Vec<WriteEdge>,
    nodes: usize,
}

impl<'r, 'h> ValueOrder<'r, 'h> {
    fn new(record: &'r RegisterRecord<'h>) -> Self {
        let mut producers: FxHashMap<(usize, Datum), Vec<usize>> = FxHashMap::default();
        let mut nodes = Vec::with_capacity(record.calls.len());
        let mut solid = record.keys.len();
        for (at, call) in record.calls.iter().enumerate() {
            nodes.push(solid);
            if let Some(value) = call.access.produces() {
                producers.entry((call.key, value)).or_default().push(at);
                solid += 1;
            }
        }

        let mut left_out = None;
        let sources = record.calls.iter().enumerate().map(|(at, call)| {
            let Some(value) = call.access.observes() else { return ReadOrigin::Unknown };
            let written = producers.get(&(call.key, value)).map_or(&[][..], Vec::as_slice);

            // A read has a known source only if its value was in the register exactly once.
            match (written, value == record.initial) {
                ([], true) => ReadOrigin::Nothing,
                ([source], false) => ReadOrigin::Write(*source),
                (written, _) => {
                    let why = if written.is_empty() {
                        "was never written (is a file missing?)"
                    } else {
                        "was there more than once"
                    };
                    let left = || format!("{}, which {why}, so its order is unknown", record.describe(at));
                    if call.happened {
                        left_out.get_or_insert_with(left);
                    }
                    ReadOrigin::Unknown
                }
            }
        });

        let sources = sources.collect();
        ValueOrder { record, sources, nodes, solid, left_out }
    }

    fn judge(&self, guarantees: &[Guarantee]) -> Vec<(Level, Verdict)> {
        let mut kept = WriteEdges { edges: self.initial_edges(), nodes: self.solid };
        let mut judge = |guarantee: Guarantee| {
            if let Some(witness) = self.reads_own_later_write(&guarantee) {
                return Verdict::Invalid { witness };
            }

            // The edges of a guarantee are kept only if it holds, so that all that hold share one order of the writes.
            let mut edges = kept.clone();
            self.add(&guarantee, &mut edges);
            if let Some(cycle) = self.cycle(&edges) {
                return Verdict::Invalid { witness: self.witness(&cycle) };
            }

            kept = edges;
            match &self.left_out {
                Some(reason) => Verdict::Unknown { reason: reason.clone() },
                None => Verdict::Valid,
            }
        };
        guarantees.iter().map(|guarantee| (guarantee.level, judge(*guarantee))).collect()
    }

    /// Returns the edges from the initial state of each key to its writes.
    fn initial_edges(&self) -> Vec<WriteEdge> {
        let calls = self.record.calls.iter().enumerate();
        let writes = calls.filter(|(_, call)| call.access.produces().is_some());
        writes.map(|(at, call)| WriteEdge { from: call.key, to: self.nodes[at], because: None }).collect()
    }

    fn node(&self, side: VersionSide, call: usize) -> Option<usize> {
        match (side, self.sources[call]) {
            (VersionSide::Written, _) => Some(self.nodes[call]),
            (VersionSide::Read, ReadOrigin::Nothing) => Some(self.record.calls[call].key),
            (VersionSide::Read, ReadOrigin::Write(write)) => Some(self.nodes[write]),
            (VersionSide::Read, ReadOrigin::Unknown) => None,
        }
    }

    /// Adds the chains and edges of a guarantee.
    fn add(&self, guarantee: &Guarantee, edges: &mut WriteEdges) {
        let SessionOrder { links, uses } = guarantee.session_order(self.record);
        let first = edges.nodes;
        for (at, ChainLink { call, before, .. }) in links.iter().enumerate() {
            let to = first + at;
            edges.edges.extend(before.map(|before| WriteEdge { from: first + before, to, because: None }));
            let from = self.node(guarantee.before, *call);
            edges.edges.extend(from.map(|from| WriteEdge { from, to, because: Some(*call) }));
        }

        edges.nodes += links.len();
        for (after, before) in uses {
            let to = self.node(guarantee.after, after);
            edges.edges.extend(to.map(|to| WriteEdge { from: first + before, to, because: Some(after) }));
        }

        // A compare-and-set is newer than the value that it replaced.
        if guarantee.level == Level::WritesFollowReads {
            let calls = self.record.calls.iter().enumerate();
            for (at, _) in calls.filter(|(_, call)| matches!(call.access, RegisterAccess::Cas(..)) && call.happened) {
                let from = self.node(VersionSide::Read, at);
                edges.edges.extend(from.map(|from| WriteEdge { from, to: self.nodes[at], because: Some(at) }));
            }
        }
    }

    /// Finds a session that read a value before it wrote it itself: a write must be newer than what was read before it,
    /// not equally new.
    fn reads_own_later_write(&self, guarantee: &Guarantee) -> Option<Witness> {
        if guarantee.level != Level::WritesFollowReads {
            return None;
        }

        let calls = self.record.calls.iter().enumerate();
        calls.filter(|(_, call)| call.happened).find_map(|(at, call)| {
            let ReadOrigin::Write(write) = self.sources[at] else { return None };
            let written = &self.record.calls[write];
            let before = call.session == written.session && call.precedes(written);
            (write == at || before).then(|| {
                let reason = match write == at {
                    true => format!("{}, which it wrote itself", self.record.describe(at)),
                    false => guarantee.reason(self.record, at, write),
                };
                self.record.witness(reason, [at, write])
            })
        })
    }

    /// Finds the shortest cycle with two nodes that cannot be equally new, in the first component that has such nodes.
    fn cycle(&self, edges: &WriteEdges) -> Option<Vec<WriteEdge>> {
        let list = edges.edges.iter().enumerate();
        let mut graph: DiGraph<(), usize> = DiGraph::with_capacity(edges.nodes, edges.edges.len());
        for _ in 0..edges.nodes {
            graph.add_node(());
        }

        for (at, edge) in list {
            graph.add_edge(NodeIndex::new(edge.from), NodeIndex::new(edge.to), at);
        }

        // All nodes of a component are equally new, which two writes or initial states cannot be.
        let solid = |component: &[NodeIndex]| component.iter().filter(|node| node.index() < self.solid).count();
        let components = kosaraju_scc(&graph).into_iter().filter(|component| solid(component) > 1);
        let first = |component: &Vec<NodeIndex>| component.iter().map(|node| node.index()).min();
        let component = components.min_by_key(first)?;
        let inside: FxHashSet<NodeIndex> = component.iter().copied().collect();
        let mut starts: Vec<NodeIndex> = component.into_iter().filter(|node| node.index() < self.solid).collect();

        starts.sort_unstable();
        let cycles = starts.into_iter().take(CYCLE_STARTS).filter_map(|start| self.cycle_from(&graph, &inside, start));
        let cycle = cycles.min_by_key(Vec::len)?;
        Some(cycle.into_iter().map(|at| edges.edges[at]).collect())
    }

    /// Finds the shortest cycle from a solid node through another one, breadth first: a node is visited twice at most,
    /// before and after the other.
    fn cycle_from(
        &self,
        graph: &DiGraph<(), usize>,
        inside: &FxHashSet<NodeIndex>,
        start: NodeIndex,
    ) -> Option<Vec<usize>> {
        let mut came: FxHashMap<(NodeIndex, bool), ((NodeIndex, bool), usize)> = FxHashMap::default();
        let mut queue = VecDeque::from([(start, false)]);
        while let Some((node, passed)) = queue.pop_front() {
            // The edges of a node are listed in the reverse order of their insertion.
            let mut leaving: Vec<_> = graph.edges(node).map(|edge| (*edge.weight(), edge.target())).collect();
            leaving.sort_unstable();

            for (at, target) in leaving.into_iter().filter(|(_, target)| inside.contains(target)) {
                let next = (target, passed || (target.index() < self.solid && target != start));
                if next == (start, false) || came.contains_key(&next) {
                    continue;
                }

                came.insert(next, ((node, passed), at));
                queue.push_back(next);

                if next == (start, true) {
                    let mut cycle = Vec::new();
                    let mut place = next;
                    while place != (start, false) {
                        let (before, at) = came[&place];
                        cycle.push(at);
                        place = before;
                    }

                    cycle.reverse();
                    return Some(cycle);
                }
            }
        }

        None
    }

    fn witness(&self, cycle: &[WriteEdge]) -> Witness {
        let because: Vec<usize> = cycle.iter().filter_map(|edge| edge.because).collect();
        let mut steps: Vec<String> = Vec::new();
        let mut calls = because.clone();
        for edge in cycle {
            let nodes = [edge.from, edge.to].into_iter().filter(|node| *node >= self.record.keys.len());
            calls.extend(nodes.filter(|node| *node < self.solid).filter_map(|node| self.writer(node)));
        }

        let mut at = 0;
        while at < cycle.len() {
            // From one solid node to the next.
            let end =
                cycle[at..].iter().position(|edge| edge.to < self.solid).map_or(cycle.len(), |more| at + more + 1);
            let calls_between: Vec<usize> = cycle[at..end].iter().filter_map(|edge| edge.because).collect();

            match calls_between[..] {
                [before, after] => {
                    steps.push(format!("{}, and then {}", self.record.describe(before), self.second(before, after)))
                }
                [only] => steps.push(self.record.describe(only)),
                _ => {}
            }

            at = end;
        }

        let reason = format!("no order of the writes explains this: {}", steps.join("; "));
        self.record.witness(reason, calls)
    }

    fn second(&self, before: usize, after: usize) -> String {
        match self.record.calls[before].session == self.record.calls[after].session {
            true => self.record.describe_effect(after),
            false => self.record.describe(after),
        }
    }

    /// Returns the call that made the write of this node.
    fn writer(&self, node: usize) -> Option<usize> {
        let last = self.nodes.partition_point(|other| *other <= node);
        // Calls that wrote nothing have the number of the next that does.
        let mut same = (0..last).rev().take_while(|&at| self.nodes[at] == node);
        same.find(|&at| self.record.calls[at].access.produces().is_some())
    }
}

/// Maximum number of writes of a component from which the shortest cycle is searched.
const CYCLE_STARTS: usize = 64;
