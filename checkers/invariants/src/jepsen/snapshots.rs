//! Reads of several objects that only move forward, of which no two need to read the same objects.
//!
//! A read that found an object at an earlier stage than another read did comes before that one. If all reads are
//! snapshots of one sequence of states, this order has no cycle. The graph has a node between each two stages of an
//! object, so that it has as many edges as the reads have values.

use std::collections::BTreeMap;

use petgraph::algo::{astar, kosaraju_scc};
use petgraph::graph::{DiGraph, NodeIndex};

/// One object as a read has found it.
pub(super) struct Sighting<'a> {
    /// The number of the read.
    pub(super) read: usize,
    pub(super) object: &'a str,
    /// A number that grows with each change of the object.
    pub(super) stage: i64,
}

/// Returns the numbers of reads of which each is behind the next in some object, and the last behind the first.
pub(super) fn cycle<'a>(reads: usize, sightings: impl Iterator<Item = Sighting<'a>>) -> Option<Vec<usize>> {
    let mut objects: BTreeMap<&str, BTreeMap<i64, Vec<NodeIndex>>> = BTreeMap::new();
    for Sighting { read, object, stage } in sightings {
        objects.entry(object).or_default().entry(stage).or_default().push(NodeIndex::new(read));
    }

    let mut graph = DiGraph::<(), ()>::new();
    for _ in 0..reads {
        graph.add_node(());
    }

    for stages in objects.values() {
        let mut last_change = None;
        for (earlier, later) in stages.values().zip(stages.values().skip(1)) {
            let change = graph.add_node(());
            graph.extend_with_edges(earlier.iter().chain(&last_change).map(|before| (*before, change)));
            graph.extend_with_edges(later.iter().map(|after| (change, *after)));
            last_change = Some(change);
        }
    }

    // The nodes of the reads have the lowest numbers, and every cycle has some of them.
    let start = kosaraju_scc(&graph).into_iter().filter(|part| part.len() > 1).flatten().min()?;
    let is_read = |node: &NodeIndex| node.index() < reads;
    let cost =
        |edge: petgraph::graph::EdgeReference<'_, ()>| usize::from(is_read(&petgraph::visit::EdgeRef::target(&edge)));
    let (_, path) = astar(&graph, start, |node| !is_read(&node) && graph.contains_edge(node, start), cost, |_| 0)?;
    Some(path.into_iter().filter(is_read).map(NodeIndex::index).collect())
}
