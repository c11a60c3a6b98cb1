//! Levels that constrain visibility and leave the order of conflicting writes open: monotonic atomic view, read atomic
//! and causal.
//!
//! If a transaction sees one writer of a key but read the value of another, the other wrote later. The level requires
//! no other edges: if they make no cycle with visibility, every order that agrees with them is valid, so the check is
//! complete (Biswas and Enea, "On the complexity of checking transactional consistency", 2019). They are found as by
//! Møldrup and Pavlogiannis ("AWDIT", 2025): for each transaction read from, the shorter of two lists is scanned, the
//! reader's reads or the writer's writes, which takes n^1.5 steps for n micro-operations. For visibility over several
//! transactions see [`vector_clocks`](super::vector_clocks).
//!
//! A list contains all earlier appends, so its reader has seen all their writers.

use super::anomaly::Scope;
use super::dependencies::{Dependency, Graph, GraphBuilder};
use super::facts::{Facts, INITIAL, ReadFrom};
use super::isolation::{DataModel, Isolation};
use super::sessions;
use super::txn_store::{Key, Txn, number};
use super::vector_clocks::VectorClocks;

/// An implied order of two writers of a key: `reader` sees `seen` but read the value of `read`, so `read` wrote later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ImpliedOrder {
    pub(super) seen: Txn,
    /// [`INITIAL`] if the reader found the initial state, which is a contradiction.
    pub(super) read: Txn,
    pub(super) reader: Txn,
    pub(super) key: Key,
}

/// Collects the visibility edges: write-read dependencies and the order of clients.
pub(super) fn visible(facts: &Facts, scope: Scope) -> GraphBuilder {
    let mut builder = GraphBuilder::default();
    match scope {
        Scope::Data => {}
        Scope::Process => sessions::process_order(&facts.txns, |_| true, &mut builder),
        Scope::RealTime => sessions::real_time(&facts.txns, |_| true, &mut builder),
    }

    // The reader of a list sees all writers up to its last element: one hub per element collects them.
    let mut hubs = vec![0; facts.keys.len()];
    for (key, first) in (0..).zip(&mut hubs) {
        for (place, &writer) in (0..facts.known(key)).zip(facts.writers(key)) {
            let hub = builder.add_hub();
            if place == 0 {
                *first = hub;
            } else {
                builder.add_edge(hub - 1, hub, Dependency::Onward);
            }

            builder.add_edge(writer, hub, Dependency::Wr);
        }
    }

    for reader in 0..number(facts.txns.len()) {
        for &ReadFrom { key, source, .. } in facts.reads(reader).iter().filter(|read| read.source != INITIAL) {
            match facts.place(source, key).filter(|place| *place < facts.known(key)) {
                Some(place) => builder.add_edge(hubs[key as usize] + place, reader, Dependency::Onward),
                None => builder.add_edge(source, reader, Dependency::Wr),
            }
        }
    }

    builder
}

/// Derives all orders of writes that a level implies; none if time runs out.
pub(super) fn implied_orders(
    facts: &Facts,
    level: Isolation,
    deadline: std::time::Instant,
) -> Option<Vec<ImpliedOrder>> {
    let mut implied = Vec::new();
    if level.model() != DataModel::Causal {
        directly_implied(facts, level.model(), &mut implied);
    }

    // These levels also make transactions visible that were not read from directly.
    if level.model() == DataModel::Causal || (level.model() == DataModel::ReadAtomic && level.order() != Scope::Data) {
        VectorClocks::of(facts, level).implied_orders(facts, deadline, &mut implied)?;
    }
    Some(implied)
}

/// Latest read of a key: the reader, and the writer of the value.
#[derive(Clone, Copy)]
struct LastRead {
    reader: Txn,
    source: Txn,
}

/// Derives the orders implied by direct write-read dependencies.
fn directly_implied(facts: &Facts, model: DataModel, implied: &mut Vec<ImpliedOrder>) {
    let mut found = vec![LastRead { reader: INITIAL, source: INITIAL }; facts.keys.len()];
    for reader in 0..number(facts.txns.len()) {
        let reads = facts.reads(reader);

        // It takes two reads to see one write of a transaction and miss another.
        if reads.len() < 2 {
            continue;
        }

        // Under read atomic, earlier reads have to agree with a later one as well.
        if model == DataModel::ReadAtomic {
            reads.iter().for_each(|&ReadFrom { key, source, .. }| found[key as usize] = LastRead { reader, source });
        }

        // Goes backwards: reads after this one have to agree with it.
        for &ReadFrom { key, source, .. } in reads.iter().rev() {
            if source != INITIAL {
                // The reader of a list has seen the writers of all its elements.
                let place = facts.place(source, key).unwrap_or_default();
                let others = if place < facts.known(key) { &facts.writers(key)[..place as usize] } else { &[] };
                for &seen in others.iter().chain([&source]) {
                    let written = facts.written(seen);
                    let mut check = |key: Key| {
                        let LastRead { reader: known_reader, source: read } = found[key as usize];
                        if known_reader == reader
                            && read != seen
                            && seen != reader
                            && !facts.is_earlier(key, seen, read)
                        {
                            implied.push(ImpliedOrder { seen, read, reader, key });
                        }
                    };

                    // Scanning the shorter of the two lists gives the bound of n^1.5 steps.
                    if written.len() <= reads.len() {
                        written.iter().for_each(|written| check(written.key));
                    } else {
                        let keys = reads.iter().map(|read| read.key);
                        keys.filter(|&key| facts.place(seen, key).is_some()).for_each(check);
                    }
                }
            }

            found[key as usize] = LastRead { reader, source };
        }
    }
}

/// Builds the graph of visibility and the order of writes, both as shown by lists and as implied by the level.
pub(super) fn with_writes(facts: &Facts, level: Isolation, implied: &[ImpliedOrder]) -> Graph {
    let mut builder = visible(facts, level.order());
    known_writes(facts, &mut builder);
    implied.iter().for_each(|implied| builder.add_edge(implied.seen, implied.read, Dependency::Ww));

    let (graph, ..) = builder.graph(facts.txns.len());
    graph
}

/// Adds the order of writes that lists show.
fn known_writes(facts: &Facts, builder: &mut GraphBuilder) {
    for key in 0..number(facts.keys.len()) {
        let (known, free) = facts.writers(key).split_at(facts.known(key) as usize);
        known.windows(2).for_each(|pair| builder.add_edge(pair[0], pair[1], Dependency::Ww));
        if let Some(&last) = known.last() {
            free.iter().for_each(|&writer| builder.add_edge(last, writer, Dependency::Ww));
        }
    }
}
