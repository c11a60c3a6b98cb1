//! Sets of configurations without superfluous ones.

use std::hash::Hasher;

use rustc_hash::FxHasher;

use super::super::budget::{Budget, BudgetExhausted};
use super::bits::Bits;

/// The state of the search after some order of calls, with all that is needed to continue it.
#[derive(Clone, Debug)]
pub(super) struct Configuration<B> {
    /// Pending calls that still have to be linearized.
    pub(super) owed: B,
    /// Pending calls that can still be used to change the state. Not all of them are owed: some can already have been
    /// linearized without an effect that others observe.
    pub(super) left: B,
    pub(super) state: u32,
    /// Number of uses of calls that are not counted.
    pub(super) cost: u32,
    /// The node of its path.
    pub(super) path: u32,
}

/// Replaces the state of a configuration that another made superfluous.
const DEAD: u32 = u32::MAX;

impl<B: Bits> Configuration<B> {
    /// True if each continuation of the other is one of this, at the same cost: in the same state less is owed and more
    /// is left.
    #[inline]
    fn covers(&self, other: &Self) -> bool {
        self.state == other.state
            && self.cost <= other.cost
            && self.owed.is_subset(&other.owed)
            && other.left.is_subset(&self.left)
    }

    #[inline]
    pub(super) fn is_dead(&self) -> bool {
        self.state == DEAD
    }
}

/// Configurations of which none covers another.
pub(super) struct Frontier<B> {
    pub(super) all: Vec<Configuration<B>>,
    /// Heap memory of the sets, in bytes.
    heap: usize,
    /// For large sets: the last configuration of each class, and for each configuration the one before it.
    table: Vec<u32>,
    before: Vec<u32>,
}

const NONE: u32 = u32::MAX;
/// Up to this number, configurations are compared one by one.
const MAX_LINEAR_SCAN: usize = 24;

impl<B: Bits> Frontier<B> {
    pub(super) fn new() -> Self {
        Frontier { all: Vec::new(), heap: 0, table: Vec::new(), before: Vec::new() }
    }

    pub(super) fn clear(&mut self, budget: &mut Budget<'_>) {
        budget.release_bytes(std::mem::take(&mut self.heap));
        self.all.clear();
        self.before.clear();
        self.table.clear();
    }

    /// Adds a configuration unless another covers it, and removes those that it covers. Returns its index.
    ///
    /// Configurations are compared within a class: those with the same state and the same hard calls, which are calls
    /// that can only be linearized or not, so that configurations that differ in them seldom cover each other.
    pub(super) fn insert(
        &mut self,
        new: Configuration<B>,
        hard: &B,
        budget: &mut Budget<'_>,
    ) -> Result<Option<usize>, BudgetExhausted> {
        if self.all.len() < MAX_LINEAR_SCAN {
            budget.count_steps(1)?;
            for old in &mut self.all {
                if old.covers(&new) {
                    return Ok(None);
                }
                if new.covers(old) {
                    // It is only marked, since the search holds indices into `all`.
                    old.state = DEAD;
                }
            }
        } else {
            if self.all.len() >= self.table.len() / 2 {
                self.rebuild(hard, budget)?;
            }

            let class = self.class(&new, hard);
            let mut at = self.table[class];
            let mut compared = 1;
            while at != NONE {
                let old = &mut self.all[at as usize];
                if old.covers(&new) {
                    return Ok(None);
                }

                if new.covers(old) {
                    old.state = DEAD;
                }

                at = self.before[at as usize];
                compared += 1;
            }

            budget.count_steps(compared)?;
            let before = self.table[class];
            budget.push(&mut self.before, before)?;
            self.table[class] = self.all.len() as u32;
        }

        let heap = new.owed.heap_bytes() + new.left.heap_bytes();
        budget.reserve_bytes(heap)?;
        self.heap += heap;
        budget.push(&mut self.all, new)?;
        Ok(Some(self.all.len() - 1))
    }

    /// Returns the bucket of a configuration: a hash of its state and its hard calls.
    fn class(&self, configuration: &Configuration<B>, hard: &B) -> usize {
        let mut hasher = FxHasher::default();
        hasher.write_u32(configuration.state);
        let owed = configuration.owed.words();
        let left = configuration.left.words();

        for ((owed, left), hard) in owed.iter().zip(left).zip(hard.words()) {
            hasher.write_u64(owed & hard);
            hasher.write_u64(left & hard);
        }
        hasher.finish() as usize & (self.table.len() - 1)
    }

    /// Grows the hash table and enters all configurations again.
    fn rebuild(&mut self, hard: &B, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        let size = (4 * self.all.len()).next_power_of_two();
        self.table.clear();
        budget.reserve(&mut self.table, size)?;
        self.table.resize(size, NONE);
        self.before.clear();

        let count = self.all.len();
        budget.reserve(&mut self.before, count)?;

        for at in 0..count {
            let class = self.class(&self.all[at], hard);
            self.before.push(self.table[class]);
            self.table[class] = at as u32;
        }

        Ok(())
    }
}
