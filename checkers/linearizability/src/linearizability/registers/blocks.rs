//! Links clusters to blocks, and orders the blocks.

use rayon::prelude::*;

use super::clusters::{Cluster, Clusters, NONE};
use crate::linearizability::budget::{Budget, BudgetExhausted};
use crate::models::Model;

/// A contiguous part of the order, with the interval that limits its position. Moments are positions plus one; the
/// initial state is at 0.
#[derive(Clone, Copy, Debug)]
pub(super) struct Block {
    /// The lesser of `first_return` (f) and `last_call` (s), different for each block.
    low: u32,
    /// Its first cluster.
    pub(super) head: u32,
    /// The earliest return.
    pub(super) first_return: u32,
    /// The latest call.
    pub(super) last_call: u32,
}

/// The reasons why there is no linearization.
#[derive(Clone, Copy, Debug)]
pub(super) enum RegisterContradiction {
    /// The value of this cluster was observed, but never produced.
    NeverProduced(usize),
    /// Both compare-and-sets replaced the same value.
    ReplacedTwice([u32; 2]),
    /// In the block that begins with this cluster, a later call returned before an earlier one was made.
    Inside(usize),
    /// Compare-and-sets that took their values from each other in a cycle, which no block reaches.
    Cycle,
    /// Two blocks that have to come before each other.
    Clash(Block, Block),
}

/// The reasons why no linearization was found.
#[derive(Clone, Copy, Debug)]
pub(super) enum BlockOrderError {
    /// There is none.
    Contradiction(RegisterContradiction),
    Exhausted(BudgetExhausted),
}

impl From<RegisterContradiction> for BlockOrderError {
    fn from(contradiction: RegisterContradiction) -> Self {
        BlockOrderError::Contradiction(contradiction)
    }
}

impl From<BudgetExhausted> for BlockOrderError {
    fn from(exhausted: BudgetExhausted) -> Self {
        BlockOrderError::Exhausted(exhausted)
    }
}

/// Minimum number of blocks for sorting with several threads.
const MIN_PARALLEL: usize = 100_000;

impl<M: Model> Clusters<'_, M> {
    /// Returns the blocks in the order of a linearization.
    pub(super) fn blocks(&self, budget: &mut Budget<'_>) -> Result<Vec<Block>, BlockOrderError> {
        if let Some(both) = self.replaced_twice {
            return Err(RegisterContradiction::ReplacedTwice(both).into());
        }

        let mut blocks: Vec<Block> = Vec::new();
        let mut existing = 0;
        let mut linked = 0;
        for (number, cluster) in self.clusters.iter().enumerate() {
            budget.count_steps(1)?;

            // A value without a producer was never in the register, so nothing may have observed it.
            if cluster.producer == NONE && number != self.initial {
                if cluster.is_observed() {
                    return Err(RegisterContradiction::NeverProduced(number).into());
                }
                continue;
            }

            existing += 1;
            if self.is_head(number) {
                let (block, clusters) = self.block(number, budget)?;
                linked += clusters;
                blocks.push(block);
            }
        }

        // A cluster that no block reaches lies on a cycle of compare-and-sets.
        if linked < existing {
            return Err(RegisterContradiction::Cycle.into());
        }

        budget.check_clock()?;

        // If any order of the blocks is legal, this one is (for plain registers: Gibbons and Korach, 1997).
        sort_by_low(&mut blocks);

        clash(&blocks).map_or(Ok(blocks), |(one, other)| Err(RegisterContradiction::Clash(one, other).into()))
    }

    /// Returns the block that begins with this cluster, and its number of clusters. It is an error if a call in it
    /// returned before an earlier one in the block was made.
    fn block(&self, head: usize, budget: &mut Budget<'_>) -> Result<(Block, usize), BlockOrderError> {
        let mut first_return = u32::MAX;
        let mut last_call = 0;
        let mut take = |end: u32, start: u32| {
            let is_out_of_order = end < last_call;
            first_return = first_return.min(end);
            last_call = last_call.max(start);
            if is_out_of_order { Err(RegisterContradiction::Inside(head)) } else { Ok(()) }
        };

        let moment = |position: u32| position.saturating_add(1);
        match self.clusters[head].producer {
            NONE => take(0, 0)?,
            producer => take(moment(self.end(producer)), moment(self.start(producer)))?,
        }

        let mut clusters = 0;
        let mut next = Some(head);
        while let Some(number) = next {
            budget.count_steps(1)?;
            let Cluster { replacer, readers, first_end, last_start, .. } = self.clusters[number];

            // The readers of a value may come in any order, so they count as one call with their tightest bounds.
            if readers > 0 {
                take(moment(first_end), moment(last_start))?;
            }

            if replacer != NONE {
                take(moment(self.end(replacer)), moment(self.start(replacer)))?;
            }

            next = self.next(number);
            clusters += 1;
        }

        Ok((Block { low: first_return.min(last_call), head: head as u32, first_return, last_call }, clusters))
    }

    /// Returns the calls in the order of their blocks, with the readers of a value in the order of their calls.
    pub(super) fn order(&self, blocks: &[Block], budget: &mut Budget<'_>) -> Result<Vec<usize>, BudgetExhausted> {
        let mut order = vec![0; self.calls.len()];
        let mut places: Vec<u32> = vec![0; self.clusters.len()];
        let mut place = 0;

        // The first pass places the writes and compare-and-sets, and leaves a gap for the readers of each value.
        for block in blocks {
            let mut next = Some(block.head as usize);
            let producer = self.clusters[block.head as usize].producer;
            if producer != NONE {
                order[place] = producer as usize;
                place += 1;
            }

            while let Some(number) = next {
                budget.count_steps(1)?;
                let Cluster { replacer, readers, .. } = self.clusters[number];
                places[number] = place as u32;
                place += readers as usize;

                if replacer != NONE {
                    order[place] = replacer as usize;
                    place += 1;
                }
                next = self.next(number);
            }
        }

        // The second pass fills the gaps.
        for (number, call) in self.calls.iter().enumerate() {
            budget.count_steps(1)?;
            let observed = self.model.observes(&call.op);
            let produced = self.model.produces(&call.op);
            if let (Some(observed), None) = (observed, produced) {
                let place = &mut places[observed.index()];
                order[*place as usize] = number;
                *place += 1;
            }
        }

        Ok(order)
    }
}

fn sort_by_low(blocks: &mut [Block]) {
    match blocks.len() {
        MIN_PARALLEL.. => blocks.par_sort_unstable_by_key(|block| block.low),
        _ => blocks.sort_unstable_by_key(|block| block.low),
    }
}

/// Finds two blocks that have to come before each other: f₁ < s₂ and f₂ < s₁, where f is the first return of a block
/// and s its last call. The blocks are sorted by the lesser of f and s.
///
/// If f ≥ s in both, f₁ < s₂ ≤ f₂ < s₁ ≤ f₁ would follow: they do not clash. So one of them, say 1, has f₁ < s₁. If f₂
/// < s₂ as well, and f₁ < f₂, they clash if f₂ < s₁. If f₂ ≥ s₂, they clash if f₁ < s₂ and f₂ < s₁. In both cases 1 is
/// first in this order, and of the blocks before 2 only the latest s of one with f < s is needed.
fn clash(blocks: &[Block]) -> Option<(Block, Block)> {
    let mut before: Option<&Block> = None;
    for block in blocks {
        if let Some(before) = before.filter(|before| block.first_return < before.last_call) {
            return Some((*before, *block));
        }
        if block.first_return < block.last_call {
            before = Some(block);
        }
    }

    None
}
