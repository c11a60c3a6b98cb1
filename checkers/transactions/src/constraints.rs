//! Constraints that a level with ordered conflicting writes puts on some transactions, as required edges and choices
//! between two edges (Tan et al., "Cobra", 2020; Huang et al., "PolySI", 2023).
//!
//! Take a reader, the writer of the value that it read, and another writer of the key. Under serializability the other
//! writer comes before the first or after the reader. Under snapshot isolation a transaction has two points, its
//! snapshot and its commit: the other writer commits either before the first takes its snapshot, or after the reader
//! has taken its own; and of two writers of a key, one commits before the other takes its snapshot. Under parallel
//! snapshot isolation there is no common state: one of two writers of a key is visible to the other, together with all
//! that precedes it, and a reader reads the last of the writers visible to it. Cursor stability requires the same as
//! serializability, but only for reads of a key that their transaction also writes.
//!
//! A subset of the transactions has fewer constraints than all of them, since a read without its writer adds none. So
//! if no order explains the subset, none explains the history.

use super::anomaly::Scope;
use super::facts::{Facts, INITIAL, ReadFrom};
use super::isolation::{DataModel, Isolation};
use super::sessions;
use super::txn_store::{Key, Txn, number};

/// Reader of a conflict between two writers alone.
pub(super) const NO_READER: Txn = Txn::MAX;

/// Two writers of a key in unknown order, and a reader of the first one's value, if there is one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Conflict {
    pub(super) key: Key,
    pub(super) reader: Txn,
    pub(super) writer: Txn,
    pub(super) other: Txn,
}

/// An edge from one point to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
}

impl Edge {
    pub(super) fn new(from: u32, to: u32) -> Edge {
        Edge { from, to }
    }

    /// Returns the edge in the opposite direction.
    pub(super) fn reversed(self) -> Edge {
        Edge { from: self.to, to: self.from }
    }
}

/// Constraint that follows from a conflict.
#[derive(Clone, Copy, Debug)]
pub(super) enum Requirement {
    /// One of these edges must exist.
    Either([Edge; 2]),
    /// If the path exists, so must the edge.
    After { path: Edge, edge: Edge },
}

/// Reason for an edge that is required from the beginning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EdgeReason {
    /// Process order or real-time order.
    ClientOrder,
    /// The second transaction read the first one's write of this key.
    WriteRead(Key),
    /// Both wrote this key, in known order.
    WriteWrite(Key),
    /// The first transaction read the key before the second wrote it.
    ReadWrite(Key),
}

/// Constraints on the order of some transactions.
pub(super) struct Constraints {
    model: DataModel,
    txns: u32,
    pub(super) edges: Vec<(Edge, EdgeReason)>,
    /// Forbidden paths.
    pub(super) never: Vec<(Edge, Key)>,
    pub(super) conflicts: Vec<Conflict>,
}

impl Constraints {
    /// Derives the constraints; none if there are more than `max`.
    pub(super) fn of(facts: &Facts, level: Isolation, max: usize) -> Option<Constraints> {
        let model = level.model();
        let txns = number(facts.txns.len());
        let mut constraints = Constraints { model, txns, edges: Vec::new(), never: Vec::new(), conflicts: Vec::new() };

        // A transaction takes its snapshot before it commits.
        if model == DataModel::Snapshot {
            constraints.edges.extend((0..txns).map(|txn| (Edge::new(2 * txn, 2 * txn + 1), EdgeReason::ClientOrder)));
        }

        constraints.add_client_order(facts, level.order());

        // The pairs of writers are counted before they are made.
        let keys = 0..number(facts.keys.len());
        let free = keys.clone().map(|key| facts.writers(key).len() - facts.known(key) as usize);
        if constraints.separates_writers() && free.map(|free| free * free.saturating_sub(1) / 2).sum::<usize>() > max {
            return None;
        }
        keys.for_each(|key| constraints.add_key(facts, key));

        for txn in 0..txns {
            constraints.add_reads(facts, txn);
            if constraints.count() > max {
                return None;
            }
        }

        (constraints.count() <= max).then_some(constraints)
    }

    /// Returns the number of all constraints.
    pub(super) fn count(&self) -> usize {
        self.edges.len() + self.never.len() + self.conflicts.len()
    }

    /// Only snapshot levels need a choice for each pair of writers: elsewhere any total order keeps them apart.
    fn separates_writers(&self) -> bool {
        matches!(self.model, DataModel::Snapshot | DataModel::ParallelSnapshot)
    }

    /// Returns the number of points.
    pub(super) fn points(&self) -> usize {
        if self.model == DataModel::Snapshot { 2 * self.txns as usize } else { self.txns as usize }
    }

    /// Returns the transaction of a point.
    pub(super) fn txn(&self, point: u32) -> Txn {
        if self.model == DataModel::Snapshot { point / 2 } else { point }
    }

    /// Returns the point at which a transaction takes its snapshot.
    fn begin(&self, place: Txn) -> u32 {
        if self.model == DataModel::Snapshot { 2 * place } else { place }
    }

    /// Returns the point at which a transaction commits.
    fn end(&self, place: Txn) -> u32 {
        if self.model == DataModel::Snapshot { 2 * place + 1 } else { place }
    }

    /// Returns the constraint that a conflict imposes under this level.
    pub(super) fn requirement(&self, conflict: &Conflict) -> Requirement {
        let Conflict { reader, writer, other, .. } = *conflict;
        let other_first = Edge::new(self.end(other), self.begin(writer));

        match reader {
            // Two writers of a key may not overlap.
            NO_READER => Requirement::Either([other_first, Edge::new(self.end(writer), self.begin(other))]),

            // If the reader sees the other writer, the value that it read must be the later one.
            _ if self.model == DataModel::ParallelSnapshot => {
                Requirement::After { path: Edge::new(other, reader), edge: other_first }
            }

            // The other write may not fall between the write that was read and the read.
            _ => Requirement::Either([other_first, Edge::new(self.begin(reader), self.end(other))]),
        }
    }

    /// Requires that `one` commits before `other` begins.
    fn add_edge(&mut self, one: Txn, other: Txn, why: EdgeReason) {
        if one != other {
            self.edges.push((Edge::new(self.end(one), self.begin(other)), why));
        }
    }

    /// Adds process order or real-time order.
    fn add_client_order(&mut self, facts: &Facts, scope: Scope) {
        if scope != Scope::Data {
            let txns = (0..).zip(&facts.txns);
            sessions::direct_pairs(txns, scope, |before, txn| self.add_edge(before, txn, EdgeReason::ClientOrder));
        }
    }

    /// Adds the constraints among the writers of a key.
    fn add_key(&mut self, facts: &Facts, key: Key) {
        let (known, free) = facts.writers(key).split_at(facts.known(key) as usize);
        for pair in known.windows(2) {
            self.add_edge(pair[0], pair[1], EdgeReason::WriteWrite(key));
        }

        // Appends that no read returned follow all those that were read.
        if let Some(&last) = known.last() {
            free.iter().for_each(|&writer| self.add_edge(last, writer, EdgeReason::WriteWrite(key)));
        }

        if self.separates_writers() {
            for (at, &writer) in free.iter().enumerate() {
                let others = free[at + 1..].iter();
                self.conflicts.extend(others.map(|&other| Conflict { key, reader: NO_READER, writer, other }));
            }
        }
    }

    /// Adds the constraints of a transaction's reads.
    fn add_reads(&mut self, facts: &Facts, reader: Txn) {
        for read in facts.reads(reader) {
            if read.source != INITIAL {
                self.add_edge(read.source, reader, EdgeReason::WriteRead(read.key));
            }

            // Cursor stability protects a read only if its transaction goes on to write the key.
            if self.model != DataModel::CursorStability || read.is_overwritten {
                self.add_missed_writers(facts, reader, *read);
            }
        }
    }

    /// Adds the constraints on writers that a read did not see.
    fn add_missed_writers(&mut self, facts: &Facts, reader: Txn, ReadFrom { key, source, .. }: ReadFrom) {
        let (known, free) = facts.writers(key).split_at(facts.known(key) as usize);
        let place = if source == INITIAL { None } else { facts.place(source, key).map(|place| place as usize) };

        // If the next version is known, the reader precedes its writer. If the version read is itself unordered, each
        // other writer poses a choice.
        let next = match place {
            None => known.first(),
            Some(place) if place < known.len() => known.get(place + 1),
            Some(_) => {
                let others = free.iter().filter(|&&other| other != source && other != reader);
                self.conflicts.extend(others.map(|&other| Conflict { key, reader, writer: source, other }));
                return;
            }
        };

        // A read of the last known version precedes all unordered writers.
        for &other in next.map_or(free, std::slice::from_ref).iter().filter(|other| **other != reader) {
            match self.model {
                // Without a common order of commits, it is only required that the reader does not see them.
                DataModel::ParallelSnapshot => self.never.push((Edge::new(other, reader), key)),
                _ => self.edges.push((Edge::new(self.begin(reader), self.end(other)), EdgeReason::ReadWrite(key))),
            }
        }
    }
}
