//! A segment tree: adds to ranges of numbers and finds small ones.

use std::ops::Range;

/// Adding to a range and finding a small number take O(log n) steps, with recursion no deeper than that.
pub(super) struct SegmentTree {
    /// For each node the minimum below it, without what `raised` of the nodes above adds.
    minimum: Vec<i32>,
    raised: Vec<i32>,
    leaves: usize,
}

/// A number raised by this much counts as removed.
pub(super) const OUT: i32 = i32::MAX / 4;

/// A node, and the range of numbers below it.
type Node = (usize, Range<usize>);

impl SegmentTree {
    pub(super) fn new(numbers: impl ExactSizeIterator<Item = i32>) -> SegmentTree {
        let leaves = numbers.len().next_power_of_two();
        let mut minimum = vec![OUT; 2 * leaves];
        minimum[leaves..].iter_mut().zip(numbers).for_each(|(leaf, number)| *leaf = number);

        for node in (1..leaves).rev() {
            minimum[node] = minimum[2 * node].min(minimum[2 * node + 1]);
        }
        SegmentTree { minimum, raised: vec![0; 2 * leaves], leaves }
    }

    /// Adds `by` to each number of the range.
    pub(super) fn raise(&mut self, range: Range<usize>, by: i32) {
        if !range.is_empty() {
            self.raise_below((1, 0..self.leaves), &range, by);
        }
    }

    fn raise_below(&mut self, (node, below): Node, range: &Range<usize>, by: i32) {
        if range.end <= below.start || below.end <= range.start {
            return;
        }

        // A node that lies wholly within the range records the addition for all numbers below it.
        if range.start <= below.start && below.end <= range.end {
            self.minimum[node] += by;
            self.raised[node] += by;
            return;
        }

        let [left, right] = halves((node, below));
        self.raise_below(left, range, by);
        self.raise_below(right, range, by);
        self.minimum[node] = self.minimum[2 * node].min(self.minimum[2 * node + 1]) + self.raised[node];
    }

    /// Returns the first place in the range at which the number is below the bound.
    pub(super) fn first_below(&self, range: Range<usize>, bound: i32) -> Option<usize> {
        if range.is_empty() {
            return None;
        }
        self.first_of((1, 0..self.leaves), &range, bound)
    }

    fn first_of(&self, (node, below): Node, range: &Range<usize>, bound: i32) -> Option<usize> {
        if range.end <= below.start || below.end <= range.start || self.minimum[node] >= bound {
            return None;
        }
        if below.len() == 1 {
            return Some(below.start);
        }

        // The minima of the children do not include what was added to this node.
        let bound = bound - self.raised[node];
        let [left, right] = halves((node, below));
        self.first_of(left, range, bound).or_else(|| self.first_of(right, range, bound))
    }
}

fn halves((node, below): Node) -> [Node; 2] {
    let middle = below.start.midpoint(below.end);
    [(2 * node, below.start..middle), (2 * node + 1, middle..below.end)]
}

#[cfg(test)]
mod tests {
    use rand::RngExt;
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::SeedableRng;

    use super::*;

    #[test]
    fn the_tree_agrees_with_a_plain_vector() {
        for seed in 0..200 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut row: Vec<i32> = (0..rng.random_range(1..20)).map(|_| rng.random_range(0..5)).collect();
            let mut tree = SegmentTree::new(row.iter().copied());
            for _ in 0..50 {
                let one = rng.random_range(0..=row.len());
                let other = rng.random_range(0..=row.len());
                let range = one.min(other)..one.max(other);
                let by = rng.random_range(-2..3);
                let bound = rng.random_range(-3..6);

                tree.raise(range.clone(), by);
                row[range.clone()].iter_mut().for_each(|number| *number += by);
                let expected = range.clone().find(|&at| row[at] < bound);
                assert_eq!(tree.first_below(range.clone(), bound), expected, "seed {seed}: {range:?} of {row:?}");

                let everywhere = (0..row.len()).find(|&at| row[at] < bound);
                assert_eq!(tree.first_below(0..row.len(), bound), everywhere, "seed {seed}: {row:?}");
            }
        }
    }
}
