//! Registers checked without a search: those to which each value was written once, and those for which the system
//! reported [`versions`].
//!
//! # Unique values
//!
//! If no value is written twice, each observer has one possible source. All operations on one value form a *cluster*;
//! in a linearization a cluster is contiguous: its producer, then its readers, then the compare-and-set, if any, that
//! replaces the value. Compare-and-sets link clusters into *blocks*, which are contiguous too. For a block let f be its
//! earliest return and s its latest call: block 1 has to come before block 2 if f₁ < s₂. There is a linearization if
//! and only if each block is in order inside and no two blocks have to come before each other; then ordering them by
//! min(f, s) is legal. For plain registers these are the zones of Gibbons and Korach ("Testing shared memories", 1997,
//! section 4).
//!
//! Precondition: calls that may have happened and are not observed were dropped (`expire`), so that all remaining calls
//! did happen: each is observed by a call that happened, or by one that is itself observed, and so on. Such a call
//! never returns.
//!
//! Cost: O(n + b log b) for n calls in b blocks; 4 words for a value and 4 for a block. A contradiction is found in one
//! more pass, and consists of a handful of operations: as many as were pending at once.

mod blocks;
mod clusters;
mod refute;
mod versions;

use blocks::BlockOrderError;
use clusters::Clusters;
use grudge_checkers_core::judgement::Decider;

use super::budget::{Budget, BudgetExhausted};
use super::key_history::KeyHistory;
use crate::models::Model;

/// Result of the check of a register.
#[derive(Debug)]
pub(super) enum RegisterResult {
    /// A linearization, by call numbers, and the algorithm.
    Order(Vec<usize>, Decider),
    /// Calls that contradict each other, and the algorithm.
    Refuted(Vec<usize>, Decider),
    /// No algorithm applies: the object is no register, or a value was produced twice and the versions give no order.
    Undecided,
}

/// Checks a key, if its object is a register.
pub(super) fn judge<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    budget: &mut Budget<'_>,
) -> Result<RegisterResult, BudgetExhausted> {
    let Some(clusters) = Clusters::new(model, history, budget)? else {
        // The values are not unique, but the versions that the system reported may still give a legal order.
        let order = versions::order(model, history, budget)?;
        return Ok(order.map_or(RegisterResult::Undecided, |order| RegisterResult::Order(order, Decider::Versions)));
    };

    Ok(match clusters.blocks(budget) {
        Ok(blocks) => RegisterResult::Order(clusters.order(&blocks, budget)?, Decider::UniqueValues),
        Err(BlockOrderError::Exhausted(exhausted)) => return Err(exhausted),
        Err(BlockOrderError::Contradiction(contradiction)) => {
            RegisterResult::Refuted(clusters.refute(contradiction), Decider::UniqueValues)
        }
    })
}
