//! Strongly connected components (Tarjan, "Depth-first search and linear graph algorithms", 1972). The stack is
//! explicit, since paths of a million transactions are common.

use super::dependencies::{DependencyEdge, DependencySet, Graph};

/// Strongly connected components of a graph, and a topological order.
pub(super) struct Components {
    /// Components of more than one node, each with its nodes in ascending order.
    pub(super) cyclic: Vec<Vec<u32>>,
    /// All nodes; outside of cycles, each stands before its successors.
    pub(super) order: Vec<u32>,
}

/// Low-link of a node that the search has not reached.
const UNVISITED: u32 = u32::MAX;
/// Low-link of a node whose component is closed.
const DONE: u32 = u32::MAX - 1;

/// Computes the components with regard to some dependencies, in time linear in nodes plus edges.
pub(super) fn components(graph: &Graph, relations: DependencySet) -> Components {
    let nodes = graph.nodes();
    // For a node on the stack, the lowest number known to be reachable from it.
    let mut lowlink = vec![UNVISITED; nodes];
    let mut numbered = 0;
    let mut stack: Vec<u32> = Vec::new();
    let mut path: Vec<TarjanFrame> = Vec::new();
    let mut found = Components { cyclic: Vec::new(), order: Vec::with_capacity(nodes) };

    for root in 0..nodes as u32 {
        if lowlink[root as usize] != UNVISITED {
            continue;
        }

        let mut enter = Some(root);
        loop {
            // Enter a node. `path` stands in for the call stack of the recursive algorithm.
            if let Some(node) = enter.take() {
                lowlink[node as usize] = numbered;
                path.push(TarjanFrame { node, number: numbered, next: graph.out(node).start });
                stack.push(node);
                numbered += 1;
            }

            let Some(visit) = path.last_mut() else { break };
            let node = visit.node;

            // Scan the node's edges until one leads to an unvisited node.
            while enter.is_none() && visit.next < graph.out(node).end {
                let edge = visit.next;
                visit.next += 1;
                if !relations.has(graph.relation(edge)) {
                    continue;
                }

                match lowlink[graph.target(edge) as usize] {
                    UNVISITED => enter = Some(graph.target(edge)),
                    // An edge into a closed component cannot lie on a cycle.
                    DONE => {}
                    low => lowlink[node as usize] = lowlink[node as usize].min(low),
                }
            }

            if enter.is_some() {
                continue;
            }

            // All edges are scanned: return to the parent, which reaches whatever this node reaches.
            let TarjanFrame { number, .. } = path.pop().expect("it was seen above");
            let low = lowlink[node as usize];
            if let Some(parent) = path.last() {
                let parent = &mut lowlink[parent.node as usize];
                *parent = (*parent).min(low);
            }

            // A node that reaches no earlier node on the stack is the root of a component.
            if low == number {
                found.close(node, &mut stack, &mut lowlink);
            }
        }
    }

    // Tarjan's algorithm closes components in reverse topological order.
    found.order.reverse();
    found
}

/// A node on the current path of the depth-first search.
struct TarjanFrame {
    node: u32,
    number: u32,
    /// Number of its next edge.
    next: usize,
}

impl Components {
    /// Closes the component of a root: all nodes on the stack since the root was entered.
    fn close(&mut self, root: u32, stack: &mut Vec<u32>, lowlink: &mut [u32]) {
        let first = stack.iter().rposition(|&node| node == root).expect("it waits since it was entered");
        stack[first..].iter().for_each(|&node| lowlink[node as usize] = DONE);
        self.order.extend_from_slice(&stack[first..]);

        let mut component = stack.split_off(first);
        if component.len() > 1 {
            component.sort_unstable();
            self.cyclic.push(component);
        }
    }
}

/// Builds the subgraph of some nodes, numbered in the order of the list. `places` has an entry for each node of the
/// whole graph, all [`u32::MAX`] before and after the call.
pub(super) fn part(graph: &Graph, nodes: &[u32], places: &mut [u32]) -> Graph {
    for (place, &node) in (0..).zip(nodes) {
        places[node as usize] = place;
    }

    let mut edges = Vec::new();
    for (from, &node) in (0..).zip(nodes) {
        for edge in graph.out(node) {
            let to = places[graph.target(edge) as usize];
            if to != u32::MAX {
                edges.push(DependencyEdge { from, to, relation: graph.relation(edge) });
            }
        }
    }

    // Resetting only the entries used keeps the cost proportional to the subgraph.
    nodes.iter().for_each(|&node| places[node as usize] = u32::MAX);
    Graph::new(nodes.len(), &edges)
}
