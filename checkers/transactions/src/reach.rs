//! Reachability in a growing graph: one bit per pair of nodes, with undo.

use super::constraints::Edge;

/// Transitive closure of an acyclic graph.
pub(super) struct Reach {
    nodes: usize,
    words: usize,
    /// One row of bits per node for the nodes reachable from it, followed by one row per node for those that reach it.
    bits: Vec<u64>,
    /// Previous values of changed words.
    undo: Vec<(usize, u64)>,
}

impl Reach {
    /// Returns the size in bytes for a number of nodes.
    pub(super) fn bytes(nodes: usize) -> usize {
        2 * nodes * nodes.div_ceil(64) * size_of::<u64>()
    }

    /// Computes the closure; none if there is a cycle.
    pub(super) fn new(nodes: usize, edges: &[Edge]) -> Option<Reach> {
        let words = nodes.div_ceil(64);
        let mut reach = Reach { nodes, words, bits: vec![0; 2 * nodes * words], undo: Vec::new() };

        let order = topological_order(nodes, edges)?;
        let mut places = vec![0; nodes];
        order.iter().zip(0..).for_each(|(&node, place)| places[node as usize] = place);

        let mut edges = edges.to_vec();
        edges.sort_unstable_by_key(|&Edge { from, to }| (places[from as usize], to));
        edges.dedup();

        // In reverse topological order, the row of an edge's target is complete before its source takes it over.
        for &Edge { from, to } in edges.iter().rev() {
            reach.join(reach.row_after(from), reach.row_after(to), to);
        }

        // The rows of predecessors are filled in the same way, in topological order.
        edges.sort_unstable_by_key(|&Edge { to, .. }| places[to as usize]);
        for &Edge { from, to } in &edges {
            reach.join(reach.row_before(to), reach.row_before(from), from);
        }

        Some(reach)
    }

    fn row_after(&self, node: u32) -> usize {
        node as usize * self.words
    }

    fn row_before(&self, node: u32) -> usize {
        (self.nodes + node as usize) * self.words
    }

    /// Adds a node, and the content of its row, to another row.
    fn join(&mut self, row: usize, other: usize, node: u32) {
        for word in 0..self.words {
            self.bits[row + word] |= self.bits[other + word];
        }
        self.bits[row + node as usize / 64] |= 1 << (node % 64);
    }

    /// Tells whether there is a path.
    pub(super) fn has(&self, from: u32, to: u32) -> bool {
        self.bits[self.row_after(from) + to as usize / 64] >> (to % 64) & 1 != 0
    }

    /// Returns the number of nodes from which this one is reachable.
    pub(super) fn count_before(&self, node: u32) -> u32 {
        let back = self.row_before(node);
        self.bits[back..back + self.words].iter().map(|word| word.count_ones()).sum()
    }

    /// Adds an edge. Returns false, and changes nothing, if it would close a cycle.
    pub(super) fn add(&mut self, from: u32, to: u32) -> bool {
        if from == to || self.has(to, from) {
            return false;
        }
        if self.has(from, to) {
            return true;
        }

        // Now `from` and all that reaches it reach `to` and all that it reaches.
        let with = |row: &[u64], node: u32| {
            let mut set = row.to_vec();
            set[node as usize / 64] |= 1 << (node % 64);
            set
        };

        let sources = with(&self.bits[self.row_before(from)..][..self.words], from);
        let targets = with(&self.bits[self.row_after(to)..][..self.words], to);
        for source in members(&sources) {
            // A node that already reached `to` also reaches everything after it.
            if !self.has(source, to) {
                self.extend(self.row_after(source), &targets);
            }
        }

        for target in members(&targets) {
            self.extend(self.row_before(target), &sources);
        }

        true
    }

    /// Adds bits to a row, and remembers the previous value of each word that changes.
    fn extend(&mut self, row: usize, more: &[u64]) {
        for (place, more) in (row..).zip(more) {
            let old = self.bits[place];
            if old | more != old {
                self.undo.push((place, old));
                self.bits[place] = old | more;
            }
        }
    }

    /// Marks the current state for [`Reach::reset`].
    pub(super) fn mark(&self) -> usize {
        self.undo.len()
    }

    /// Restores a marked state.
    pub(super) fn reset(&mut self, mark: usize) {
        for (place, old) in self.undo.drain(mark..).rev() {
            self.bits[place] = old;
        }
    }

    /// Makes all changes permanent.
    pub(super) fn discard_undo(&mut self) {
        self.undo.clear();
    }

    /// Returns the size in bytes of the undo information.
    pub(super) fn undo_bytes(&self) -> usize {
        self.undo.capacity() * size_of::<(usize, u64)>()
    }
}

/// Returns the numbers of the bits that are set.
fn members(set: &[u64]) -> impl Iterator<Item = u32> {
    (0..).zip(set).flat_map(|(word, &bits)| {
        let mut left = bits;
        std::iter::from_fn(move || {
            let bit = left.trailing_zeros();
            (left != 0).then(|| {
                left &= left - 1;
                64 * word + bit
            })
        })
    })
}

/// Sorts the nodes topologically (Kahn's algorithm); none if there is a cycle.
fn topological_order(nodes: usize, edges: &[Edge]) -> Option<Vec<u32>> {
    let mut starts = vec![0_u32; nodes + 1];
    let mut in_degrees = vec![0_u32; nodes];
    for &Edge { from, to } in edges {
        starts[from as usize + 1] += 1;
        in_degrees[to as usize] += 1;
    }

    for at in 0..nodes {
        starts[at + 1] += starts[at];
    }

    let mut next = starts.clone();
    let mut targets = vec![0; edges.len()];
    for &Edge { from, to } in edges {
        targets[next[from as usize] as usize] = to;
        next[from as usize] += 1;
    }

    // A node is ready when all its predecessors are placed. Nodes on a cycle never get ready.
    let mut order: Vec<u32> = (0..nodes as u32).filter(|&node| in_degrees[node as usize] == 0).collect();
    let mut at = 0;
    while let Some(&node) = order.get(at) {
        at += 1;
        for &to in &targets[starts[node as usize] as usize..starts[node as usize + 1] as usize] {
            in_degrees[to as usize] -= 1;
            if in_degrees[to as usize] == 0 {
                order.push(to);
            }
        }
    }

    (order.len() == nodes).then_some(order)
}
