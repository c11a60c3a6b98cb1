//! Containers to which each value was added once: checked without a search, in O(n log n).
//!
//! | object | algorithm | precondition |
//! |---|---|---|
//! | queue | [`queue`] | few values were added several times |
//! | stack | [`stack`] | few values were added several times |
//! | priority queue | [`priority_queue`] | no value was added twice |
//! | set | [`set`] | none; it searches only among the operations on one element, and rarely |
//!
//! Equal values of a queue or stack are distinguished in [`repeated`], and operations of unknown outcome are treated in
//! [`contents`]. If removals of unknown outcome may have taken values, the first three algorithms decide what does not
//! depend on that; [`lost_removals`] guesses what they took, and if no guess has a linearization, the search decides.
//! For a queue or stack, it begins with a quick [`mod@attempt`].

mod attempt;
mod contents;
mod explain;
mod interval_set;
mod lost_removals;
mod matching;
mod nesting;
mod priority_queue;
mod queue;
mod quickxplain;
mod repeated;
mod segment_tree;
mod set;
mod shrink;
mod stack;

use std::time::{Duration, Instant};

pub(super) use attempt::attempt;
use contents::{ContainerPart, Contents, ContentsError};
pub(super) use explain::explain;
use grudge_checkers_core::judgement::Decider;
use grudge_checkers_history::by_number;
use lost_removals::IndeterminateRemovals;
pub(super) use shrink::{expire, shrink};

use super::budget::{Budget, BudgetExhausted, SharedBudget};
use super::key_history::{KeyHistory, ModelCall};
use crate::models::{Family, Model};

/// Result of the check of a container.
pub(super) enum ContainerResult {
    /// A linearization, by call numbers.
    Order(Vec<usize>),
    /// There is no linearization.
    Refuted(ContainerContradiction),
    /// These calls have no linearization, and there is no short reason.
    NoOrder(Vec<usize>),
    /// The search for one element exhausted its budget.
    GaveUp(BudgetExhausted),
    /// No algorithm applies: values were added twice, or the object is no container.
    NotOfThisKind,
}

/// Calls that contradict each other.
pub(super) struct ContainerContradiction(ContradictionKind);

enum ContradictionKind {
    /// A value was removed before it was added, or removed twice.
    Value(Vec<usize>),
    /// Calls on one element of a set.
    Element(Vec<usize>),
    /// These values and removals have no linearization, and need each other for that.
    Contents(Contents),
}

impl ContainerContradiction {
    /// Returns the calls, sorted by their start.
    pub(super) fn calls(&self) -> Vec<usize> {
        let mut calls = match &self.0 {
            ContradictionKind::Value(calls) | ContradictionKind::Element(calls) => calls.clone(),
            ContradictionKind::Contents(contents) => {
                let values = contents.values.iter().flat_map(|value| [Some(value.put_by), value.taken_by]).flatten();
                values.chain(contents.empty_removals.iter().map(|empty| empty.call)).collect()
            }
        };

        calls.sort_unstable();
        calls.dedup();
        calls
    }
}

/// The reasons why no linearization was found.
enum OrderError {
    /// These parts have none.
    Parts(Vec<ContainerPart>),
    Exhausted(BudgetExhausted),
}

impl From<BudgetExhausted> for OrderError {
    fn from(exhausted: BudgetExhausted) -> Self {
        OrderError::Exhausted(exhausted)
    }
}

/// An algorithm that linearizes the history of a container.
type OrderFn = fn(&Contents, &mut Budget<'_>) -> Result<Vec<usize>, OrderError>;

/// Maximum time for minimising a contradiction, within the time of the check.
const MINIMIZE_TIME: Duration = Duration::from_secs(2);

/// Returns the deadline for minimising a contradiction.
fn minimize_deadline(shared: &SharedBudget) -> Instant {
    shared.with_grace().deadline().min(Instant::now() + MINIMIZE_TIME)
}

/// Checks a key, if its object is a container.
pub(super) fn judge<M: Model>(model: &M, history: &KeyHistory<M>, shared: &SharedBudget) -> (Decider, ContainerResult) {
    match model.family() {
        Family::Set => (Decider::Set, set::judge(model, history, shared)),
        _ => judge_calls(model, &history.calls, shared),
    }
}

/// Checks some calls of a queue, stack or priority queue.
fn judge_calls<M: Model>(model: &M, calls: &[ModelCall<M::Op>], shared: &SharedBudget) -> (Decider, ContainerResult) {
    let (decider, order): (Decider, OrderFn) = match model.family() {
        Family::Queue => (Decider::Queue, queue::order),
        Family::Stack => (Decider::Stack, stack::order),
        Family::PriorityQueue => (Decider::PriorityQueue, priority_queue::order),
        _ => return (Decider::Search, ContainerResult::NotOfThisKind),
    };

    let judged = match Contents::new(model, calls, &mut shared.budget()) {
        Ok(contents) => judge_contents(&contents, model.family(), order, shared),
        Err(ContentsError::Refuted(calls)) => {
            ContainerResult::Refuted(ContainerContradiction(ContradictionKind::Value(calls)))
        }
        Err(ContentsError::NotUnique) => {
            repeated::judge(model, calls, order, shared).unwrap_or_else(ContainerResult::GaveUp)
        }
        Err(ContentsError::Exhausted(exhausted)) => ContainerResult::GaveUp(exhausted),
    };
    (decider, judged)
}

/// Checks a container whose values are all distinct.
fn judge_contents(contents: &Contents, family: Family, order: OrderFn, shared: &SharedBudget) -> ContainerResult {
    let budget = &mut shared.budget();
    let parts = match order(contents, budget) {
        Ok(order) => return ContainerResult::Order(order),
        Err(OrderError::Parts(parts)) => parts,
        Err(OrderError::Exhausted(exhausted)) => return ContainerResult::GaveUp(exhausted),
    };

    // The contradiction is certain unless it involves a value that a removal of unknown outcome may have taken.
    let is_left = |part: &ContainerPart| matches!(part, ContainerPart::Value(value) if contents.values[*value].taken_by.is_none());
    if contents.lost.is_empty() || !parts.iter().any(is_left) {
        return refuted(contents, parts, order, shared);
    }

    // A remaining value may have been taken by a removal of unknown outcome, so nothing follows from it. The others may
    // contradict each other without it.
    let mut rest = contents.clone();
    rest.values.retain(|value| value.taken_by.is_some());

    match order(&rest, budget) {
        Ok(_) => {}
        Err(OrderError::Parts(parts)) => return refuted(&rest, parts, order, shared),
        Err(OrderError::Exhausted(exhausted)) => return ContainerResult::GaveUp(exhausted),
    }

    // A failed guess proves nothing, so it leaves the decision to the search.
    match guess(family, contents, order, budget) {
        Ok(Some(order)) => ContainerResult::Order(order),
        Ok(None) => ContainerResult::NotOfThisKind,
        Err(exhausted) => ContainerResult::GaveUp(exhausted),
    }
}

/// Guesses what the removals of unknown outcome took, and returns a linearization if a guess has one.
fn guess(
    family: Family,
    contents: &Contents,
    order: OrderFn,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<usize>>, BudgetExhausted> {
    let mut removals = IndeterminateRemovals::new(family, contents);
    for _ in 0..MAX_GUESSES {
        let Some(assigned) = removals.assign(budget)? else { return Ok(None) };
        match order(&assigned, budget) {
            Ok(order) => return Ok(Some(order)),
            Err(OrderError::Parts(parts)) if removals.learn(&assigned, &parts) => {}
            Err(OrderError::Parts(_)) => return Ok(None),
            Err(OrderError::Exhausted(exhausted)) => return Err(exhausted),
        }
    }

    Ok(None)
}

/// Maximum number of guesses before the search; each costs as much as a history in which all outcomes are known.
const MAX_GUESSES: usize = 8;

/// Reduces parts without a linearization to a minimal contradiction.
fn refuted(contents: &Contents, parts: Vec<ContainerPart>, order: OrderFn, shared: &SharedBudget) -> ContainerResult {
    let contradict = |parts: &[ContainerPart]| {
        let refused = order(&contents.part(parts), &mut shared.with_grace().budget());
        matches!(refused, Err(OrderError::Parts(_)))
    };

    let parts = quickxplain::quickxplain(parts, minimize_deadline(shared), contradict);
    let mut contents = contents.part(&parts);
    by_number::sort(&mut contents.values, |value| value.put.end);
    ContainerResult::Refuted(ContainerContradiction(ContradictionKind::Contents(contents)))
}
