//! Dependencies between transactions: their kinds, their collection key by key, and their graph.
//!
//! If each of several transactions precedes each of several others, *hubs* connect them: extra nodes that keep the
//! number of edges linear instead of quadratic. A path leaves a hub by [`Dependency::Onward`]; its meaning is that of
//! the edge into the first hub.

use std::collections::BTreeMap;

use super::anomaly::Anomaly;
use super::txn_store::{Position, Txn, number};
use super::write_index::DuplicateWrite;

/// Reason why one transaction precedes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub(super) enum Dependency {
    /// Write-write: it wrote the previous version.
    Ww,
    /// Write-read: it wrote the version that the other read.
    Wr,
    /// Read-write (anti-dependency): it read a version older than the one that the other wrote.
    Rw,
    /// Read-write by a transaction that also wrote the same object.
    Update,
    /// Process order.
    Process,
    /// Real-time order: it completed before the invocation of the other.
    RealTime,
    /// Link from a hub to the next one, or to a transaction.
    Onward,
}

/// A set of dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DependencySet(u8);

impl DependencySet {
    pub(super) const fn of(relations: &[Dependency]) -> Self {
        let mut bits = 0;
        let mut at = 0;
        while at < relations.len() {
            bits |= 1 << relations[at] as u8;
            at += 1;
        }

        DependencySet(bits)
    }

    pub(super) const fn and(self, other: DependencySet) -> Self {
        DependencySet(self.0 | other.0)
    }

    pub(super) const fn has(self, relation: Dependency) -> bool {
        self.0 & 1 << relation as u8 != 0
    }
}

/// `from` precedes `to`. Nodes below the number of transactions are transactions, the others are hubs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DependencyEdge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) relation: Dependency,
}

/// Earliest anomaly of a class, and the number of anomalies of that class.
#[derive(Clone, Debug)]
pub(super) struct AnomalyRecord {
    pub(super) count: usize,
    pub(super) at: Position,
    /// The transactions that `words` calls T1, T2, ...
    pub(super) txns: Vec<Txn>,
    pub(super) words: String,
}

/// Anomalies other than cycles.
#[derive(Debug, Default)]
pub(super) struct AnomalyRecords(pub(super) BTreeMap<Anomaly, AnomalyRecord>);

impl AnomalyRecords {
    /// Counts an anomaly. It is described only if it is the earliest so far.
    pub(super) fn record(
        &mut self,
        class: impl Into<Anomaly>,
        at: Position,
        describe: impl FnOnce() -> (Vec<Txn>, String),
    ) {
        let class = class.into();
        let known = self.0.get_mut(&class);
        let count = known.as_ref().map_or(0, |known| known.count) + 1;
        match known {
            Some(known) if known.at <= at => known.count = count,
            _ => {
                let (txns, words) = describe();
                self.0.insert(class, AnomalyRecord { count, at, txns, words });
            }
        }
    }

    /// Adds the counts of other keys, and keeps the earliest example of each class.
    fn merge(&mut self, other: AnomalyRecords) {
        for (class, record) in other.0 {
            let count = record.count + self.0.get(&class).map_or(0, |known| known.count);
            let first = match self.0.remove(&class) {
                Some(known) if known.at <= record.at => known,
                _ => record,
            };
            self.0.insert(class, AnomalyRecord { count, ..first });
        }
    }
}

/// Flag of a hub's number until all hubs have been counted.
const HUB: u32 = 1 << 31;

/// Collects the dependencies and anomalies of some keys.
#[derive(Debug, Default)]
pub(super) struct GraphBuilder {
    pub(super) edges: Vec<DependencyEdge>,
    pub(super) anomalies: AnomalyRecords,
    /// Keys that cannot be checked, each with its ambiguous value.
    pub(super) unclear: Vec<DuplicateWrite>,
    hubs: u32,
}

impl GraphBuilder {
    pub(super) fn add_edge(&mut self, from: Txn, to: Txn, relation: Dependency) {
        if from != to {
            self.edges.push(DependencyEdge { from, to, relation });
        }
    }

    /// Adds edges so that each source precedes each target except itself. The targets are distinct.
    ///
    /// Uses two chains of hubs: from the i-th hub, one chain reaches the first i targets, the other the i-th and all
    /// later ones. A source that is itself the i-th target is linked to both chains next to its own place, any other
    /// source to the end of the first.
    pub(super) fn connect_all(&mut self, sources: &[(Txn, Dependency)], targets: &[Txn]) {
        // With a small side, direct edges are already linear in number.
        if sources.len() <= 2 || targets.len() <= 2 {
            for &(source, relation) in sources {
                targets.iter().for_each(|&target| self.add_edge(source, target, relation));
            }
            return;
        }

        let count = number(targets.len());
        let first = HUB | self.hubs;
        self.hubs += 2 * count;

        let upto = |at: u32| first + at;
        let since = |at: u32| first + count + at;
        for (at, &target) in (0..).zip(targets) {
            self.add_edge(upto(at), target, Dependency::Onward);
            self.add_edge(since(at), target, Dependency::Onward);
            if at > 0 {
                self.add_edge(upto(at), upto(at - 1), Dependency::Onward);
                self.add_edge(since(at - 1), since(at), Dependency::Onward);
            }
        }

        let mut places: Vec<(Txn, u32)> = targets.iter().copied().zip(0..).collect();
        places.sort_unstable();

        for &(source, relation) in sources {
            let Ok(place) = places.binary_search_by_key(&source, |&(target, _)| target) else {
                self.add_edge(source, upto(count - 1), relation);
                continue;
            };

            // The source is a target itself and must not reach itself, which would be a false cycle.
            let at = places[place].1;
            if at > 0 {
                self.add_edge(source, upto(at - 1), relation);
            }
            if at + 1 < count {
                self.add_edge(source, since(at + 1), relation);
            }
        }
    }

    /// Adds a hub.
    pub(super) fn add_hub(&mut self) -> u32 {
        self.hubs += 1;
        HUB | (self.hubs - 1)
    }

    /// Adds the dependencies and anomalies of other keys.
    pub(super) fn merge(&mut self, other: GraphBuilder) {
        // Both builders numbered their hubs from zero.
        let renumber = |node: u32| if node & HUB == 0 { node } else { node + self.hubs };
        let edges = other.edges.into_iter();
        self.edges.extend(edges.map(|edge| DependencyEdge {
            from: renumber(edge.from),
            to: renumber(edge.to),
            ..edge
        }));

        self.anomalies.merge(other.anomalies);
        self.unclear.extend(other.unclear);
        self.hubs += other.hubs;
    }

    /// Builds the graph of `txns` transactions; the hubs are numbered after them.
    pub(super) fn graph(self, txns: usize) -> (Graph, AnomalyRecords, Vec<DuplicateWrite>) {
        let txns = number(txns);
        let place = |node: u32| if node & HUB == 0 { node } else { (node & !HUB) + txns };
        let mut edges = self.edges;
        for edge in &mut edges {
            edge.from = place(edge.from);
            edge.to = place(edge.to);
        }

        (Graph::new((txns + self.hubs) as usize, &edges), self.anomalies, self.unclear)
    }
}

/// A directed graph; the edges of each node are in the order in which they were found.
#[derive(Debug)]
pub(super) struct Graph {
    starts: Vec<u32>,
    targets: Vec<u32>,
    relations: Vec<Dependency>,
}

impl Graph {
    pub(super) fn new(nodes: usize, edges: &[DependencyEdge]) -> Self {
        // A counting sort by source, which keeps the order of each node's edges.
        let mut starts = vec![0_u32; nodes + 1];
        edges.iter().for_each(|edge| starts[edge.from as usize + 1] += 1);
        for at in 0..nodes {
            starts[at + 1] += starts[at];
        }

        let mut next = starts.clone();
        let mut targets = vec![0; edges.len()];
        let mut relations = vec![Dependency::Onward; edges.len()];
        for edge in edges {
            let slot = next[edge.from as usize] as usize;
            next[edge.from as usize] += 1;
            targets[slot] = edge.to;
            relations[slot] = edge.relation;
        }

        Graph { starts, targets, relations }
    }

    pub(super) fn nodes(&self) -> usize {
        self.starts.len() - 1
    }

    pub(super) fn edges(&self) -> usize {
        self.targets.len()
    }

    /// Returns the numbers of the edges that leave a node.
    pub(super) fn out(&self, node: u32) -> std::ops::Range<usize> {
        self.starts[node as usize] as usize..self.starts[node as usize + 1] as usize
    }

    pub(super) fn target(&self, edge: usize) -> u32 {
        self.targets[edge]
    }

    pub(super) fn relation(&self, edge: usize) -> Dependency {
        self.relations[edge]
    }
}
