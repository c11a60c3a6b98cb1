//! Vector clocks for indirect visibility: transactions that precede a transaction in the order of clients and, for
//! causal consistency, all that was visible to those it sees.
//!
//! Sequential transactions form a *chain*: those of a session or, in real time, of all, that do not overlap. Each
//! transaction sees a prefix of each chain, so one number per chain is enough. The time is the number of
//! micro-operations times that of chains, as in AWDIT. Only a few chains are processed at a time, so that memory does
//! not grow with their number.

use std::time::Instant;

use super::anomaly::Scope;
use super::components::components;
use super::dependencies::{Dependency, DependencySet, Graph};
use super::facts::{Facts, INITIAL, ReadFrom};
use super::isolation::{DataModel, Isolation};
use super::sessions;
use super::txn_store::{Txn, number};
use super::visibility::{ImpliedOrder, visible};

/// Number of chains processed at a time.
const CHAINS_PER_PASS: usize = 16;

/// Length of the visible prefix of each chain.
type Row = [u32; CHAINS_PER_PASS];

/// A writer of a key, sorted by chain and place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ChainWriter {
    chain: u32,
    place: u32,
    txn: Txn,
}

/// The place of a transaction in its chain.
#[derive(Clone, Copy)]
struct ChainPlace {
    chain: u32,
    /// Counted from 1, so that 0 in a clock means that nothing of the chain is visible.
    place: u32,
}

/// The visibility graph, with its transactions divided into chains.
pub(super) struct VectorClocks {
    /// Place of each transaction.
    places: Vec<ChainPlace>,
    chains: u32,
    /// Start of each key's writers, and all writers by chain.
    starts: Vec<usize>,
    writers: Vec<ChainWriter>,
    graph: Graph,
    /// Nodes of the graph, each after those that it sees.
    order: Vec<u32>,
    relations: DependencySet,
}

impl VectorClocks {
    pub(super) fn of(facts: &Facts, level: Isolation) -> VectorClocks {
        let (graph, ..) = visible(facts, level.order()).graph(facts.txns.len());

        // Only causal consistency makes visibility transitive through reads.
        let orders = [Dependency::Process, Dependency::RealTime, Dependency::Onward];
        let relations = match level.model() {
            DataModel::Causal => DependencySet::of(&orders).and(DependencySet::of(&[Dependency::Wr])),
            _ => DependencySet::of(&orders),
        };

        let order = components(&graph, relations).order;
        let (places, chains) = chains(facts, level.order());
        let mut starts = vec![0];
        let mut writers = Vec::new();

        for key in 0..number(facts.keys.len()) {
            let first = writers.len();
            writers.extend(facts.writers(key).iter().map(|&txn| {
                let ChainPlace { chain, place } = places[txn as usize];
                ChainWriter { chain, place, txn }
            }));

            writers[first..].sort_unstable();
            starts.push(writers.len());
        }

        VectorClocks { places, chains, starts, writers, graph, order, relations }
    }

    /// Derives the orders of writes implied by visibility; none if time runs out.
    pub(super) fn implied_orders(
        &self,
        facts: &Facts,
        deadline: Instant,
        implied: &mut Vec<ImpliedOrder>,
    ) -> Option<()> {
        let mut rows: Vec<Row> = Vec::new();
        for first in (0..self.chains).step_by(CHAINS_PER_PASS) {
            rows.clear();
            rows.resize(self.graph.nodes(), [0; CHAINS_PER_PASS]);

            // In topological order, a node's clock is complete before it is passed on.
            for (at, &node) in self.order.iter().enumerate() {
                if at % CLOCK_INTERVAL == 0 && Instant::now() > deadline {
                    return None;
                }

                let mut row = rows[node as usize];

                // Hubs only pass clocks on. A transaction checks its reads, and then adds itself to the clock.
                if let Some(&ChainPlace { chain, place }) = self.places.get(node as usize) {
                    self.reads_of(facts, node, first, &row, implied);
                    if let Some(own) = row.get_mut(chain.wrapping_sub(first) as usize) {
                        *own = (*own).max(place);
                    }
                }

                for edge in self.graph.out(node).filter(|&edge| self.relations.has(self.graph.relation(edge))) {
                    let target = &mut rows[self.graph.target(edge) as usize];
                    target.iter_mut().zip(&row).for_each(|(known, new)| *known = (*known).max(*new));
                }
            }
        }

        Some(())
    }

    /// Compares each read with the writers that its transaction sees in the chains from `first` on.
    fn reads_of(&self, facts: &Facts, reader: Txn, first: u32, row: &Row, implied: &mut Vec<ImpliedOrder>) {
        // Under read atomic with sessions, a transaction sees only the chains of its session.
        let mut visible = (first..).zip(row).filter(|(_, seen)| **seen > 0).map(|(chain, _)| chain);
        let Some(lowest) = visible.next() else { return };
        let highest = visible.last().unwrap_or(lowest);

        for &ReadFrom { key, source: read, .. } in facts.reads(reader) {
            let writers = &self.writers[self.starts[key as usize]..self.starts[key as usize + 1]];
            let from = writers.partition_point(|writer| writer.chain < lowest);
            let mut rest = &writers[from..];

            // Of each chain only the last visible writer matters: the earlier ones precede it anyway.
            while let Some(chain) = rest.first().map(|writer| writer.chain).filter(|&chain| chain <= highest) {
                let seen = row[(chain - first) as usize];
                let count = prefix_len(rest, |writer| writer.chain == chain);
                let last = prefix_len(&rest[..count], |writer| writer.place <= seen);
                if let Some(writer) = last.checked_sub(1).map(|at| rest[at]) {
                    self.compare(facts, ImpliedOrder { seen: writer.txn, read, reader, key }, implied);
                }

                rest = &rest[count..];
            }
        }
    }

    /// Records an implied order, unless it is trivial or already known.
    fn compare(&self, facts: &Facts, candidate: ImpliedOrder, implied: &mut Vec<ImpliedOrder>) {
        let ImpliedOrder { seen, read, reader, key } = candidate;
        if seen == read || seen == reader {
            return;
        }

        if read != INITIAL {
            let one = self.places[seen as usize];
            let other = self.places[read as usize];
            if (one.chain == other.chain && one.place < other.place) || facts.is_earlier(key, seen, read) {
                return;
            }
        }

        implied.push(candidate);
    }
}

/// Returns the length of the prefix that satisfies the predicate; no later writer may satisfy it.
fn prefix_len(writers: &[ChainWriter], predicate: impl Fn(&ChainWriter) -> bool) -> usize {
    // The prefix is mostly short, so a scan comes before the binary search.
    let few = writers.len().min(8);
    match writers[..few].iter().position(|writer| !predicate(writer)) {
        Some(at) => at,
        None => few + writers[few..].partition_point(predicate),
    }
}

/// Number of nodes processed between two looks at the clock.
const CLOCK_INTERVAL: usize = 1 << 14;

/// Assigns each transaction a chain and a place there; also returns the number of chains.
fn chains(facts: &Facts, scope: Scope) -> (Vec<ChainPlace>, u32) {
    let mut lengths: Vec<u32> = Vec::new();
    let places = Vec::from_iter(sessions::chains(&facts.txns, scope).into_iter().map(|chain| {
        lengths.resize(lengths.len().max(chain as usize + 1), 0);
        lengths[chain as usize] += 1;
        ChainPlace { chain, place: lengths[chain as usize] }
    }));

    (places, number(lengths.len()))
}
