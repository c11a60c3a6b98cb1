//! The paths to the configurations, in twelve bytes for each use of a call.

use super::super::budget::{Budget, BudgetExhausted};

/// Stands for the node of the initial configuration.
pub(super) const BEGINNING: u32 = u32::MAX;

/// The use of a call to change the state.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallUse {
    /// The node before it, which is always older.
    before: u32,
    /// The rank of the return that was next.
    pub(super) rank: u32,
    /// The kind of the call; the reconstruction chooses the call.
    pub(super) kind: u32,
}

#[derive(Default)]
pub(super) struct PathTree {
    nodes: Vec<CallUse>,
    /// Number of nodes above which unused ones are collected.
    threshold: usize,
}

impl PathTree {
    pub(super) fn push(
        &mut self,
        before: u32,
        rank: usize,
        kind: u32,
        budget: &mut Budget<'_>,
    ) -> Result<u32, BudgetExhausted> {
        budget.push(&mut self.nodes, CallUse { before, rank: rank as u32, kind })?;
        Ok(self.nodes.len() as u32 - 1)
    }

    /// Returns the uses on the path to this node.
    pub(super) fn to(&self, mut node: u32) -> Vec<CallUse> {
        let mut uses = Vec::new();
        while node != BEGINNING {
            let one = self.nodes[node as usize];
            uses.push(one);
            node = one.before;
        }

        uses.reverse();
        uses
    }

    pub(super) fn is_long(&self) -> bool {
        const MIN_NODES: usize = 1 << 14;
        self.nodes.len() > self.threshold.max(MIN_NODES)
    }

    /// Removes the nodes that lead to none of these ends, and renumbers the others.
    pub(super) fn collect<'e>(
        &mut self,
        ends: impl Iterator<Item = &'e mut u32>,
        budget: &mut Budget<'_>,
    ) -> Result<(), BudgetExhausted> {
        let bytes = self.nodes.len() * size_of::<u32>();
        budget.reserve_bytes(bytes)?;
        let ends: Vec<&mut u32> = ends.filter(|end| **end != BEGINNING).collect();

        // Nodes are marked from the ends. A node's predecessor is older, so one backward pass reaches all of them.
        const UNSEEN: u32 = 0;
        let mut numbers = vec![UNSEEN; self.nodes.len()];
        ends.iter().for_each(|end| numbers[**end as usize] = 1);

        for at in (0..self.nodes.len()).rev() {
            let before = self.nodes[at].before;
            if numbers[at] != UNSEEN && before != BEGINNING {
                numbers[before as usize] = 1;
            }
        }

        // The marked nodes move to the front, and each mark is replaced by the new number of its node.
        let mut kept = 0;
        for at in 0..self.nodes.len() {
            if numbers[at] == UNSEEN {
                continue;
            }

            let mut node = self.nodes[at];
            if node.before != BEGINNING {
                node.before = numbers[node.before as usize];
            }

            self.nodes[kept] = node;
            numbers[at] = kept as u32;
            kept += 1;
        }

        self.nodes.truncate(kept);
        self.threshold = 2 * kept;
        ends.into_iter().for_each(|end| *end = numbers[*end as usize]);

        drop(numbers);
        budget.release_bytes(bytes);
        Ok(())
    }
}
