//! Sets with operations that add, remove and look up elements.
//!
//! Operations on one element neither change nor show anything of another, so each element is an object by itself, and
//! by the locality of linearizability (Herlihy and Wing, 1990, theorem 1) they are checked one by one. The
//! linearizations of all elements are merged by the moments at which their operations take effect.
//!
//! - An element that was added at most once is checked in closed form ([`once`]).
//! - One that was added several times, with all results known, is processed in time ([`answered`]). (In linear time:
//!   Abdulla et al., "Efficient linearizability monitoring", 2025, arXiv 2509.17795.)
//! - Others are searched, still element by element.
//!
//! The cost is O(n log n), except for the search.

mod answered;
mod element;
mod minimize;
mod once;

use element::ElementModel;
use grudge_checkers_history::by_number;
use minimize::minimize;

use super::super::budget::{Budget, BudgetExhausted, SharedBudget};
use super::super::key_history::{KeyHistory, ModelCall};
use super::super::search::{SearchResult, search};
use super::{ContainerContradiction, ContainerResult, ContradictionKind};
use crate::models::{Access, Datum, Membership, Model};

/// An operation on one element.
#[derive(Clone, Copy, Debug)]
struct ElementOperation {
    call: usize,
    what: Membership,
    start: u32,
    end: u32,
    must: bool,
}

impl ElementOperation {
    /// Returns the moment just after its call: the moment before event e is 2e, the one after it 2e + 1.
    fn begin(&self) -> u64 {
        2 * u64::from(self.start) + 1
    }

    /// Returns the moment just before its return, or the end of time.
    fn finish(&self) -> u64 {
        if self.must { 2 * u64::from(self.end) } else { u64::MAX }
    }

    /// True if it may have added the element.
    fn puts(&self) -> bool {
        matches!(self.what, Membership::Added | Membership::Ensured)
    }

    /// True if it may have removed the element.
    fn takes(&self) -> bool {
        matches!(self.what, Membership::Removed | Membership::Dropped)
    }

    fn as_call(&self) -> ModelCall<Membership> {
        let ElementOperation { what, start, end, must, .. } = *self;
        ModelCall { op: what, start, end, ret: end, process: 0, must }
    }
}

/// Calls in the order of a linearization, each with the moment at which it takes effect.
type Placed = Vec<(u64, usize)>;

/// The reasons why no linearization of the operations on an element was found.
enum ElementError {
    /// The operations that began before this position contradict each other, whatever the results of those that had not
    /// returned.
    By(u32),
    /// The search exhausted its budget.
    GaveUp(BudgetExhausted),
}

/// Checks the elements one by one.
pub(super) fn judge<M: Model>(model: &M, history: &KeyHistory<M>, shared: &SharedBudget) -> ContainerResult {
    match place(model, history, shared) {
        Ok(judged) => judged,
        Err(exhausted) => ContainerResult::GaveUp(exhausted),
    }
}

fn place<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    shared: &SharedBudget,
) -> Result<ContainerResult, BudgetExhausted> {
    let mut budget = shared.budget();
    let mut operations: Vec<(Datum, ElementOperation)> = Vec::with_capacity(history.calls.len());
    for (at, call) in history.calls.iter().enumerate() {
        budget.count_steps(1)?;
        let Some(Access::Element(element, what)) = model.container(&call.op) else {
            return Ok(ContainerResult::NotOfThisKind);
        };

        let operation = ElementOperation { call: at, what, start: call.start, end: call.end, must: call.must };
        operations.push((element, operation));
    }

    place_elements(operations, shared, &mut budget)
}

/// Checks the operations, each given with its element.
fn place_elements(
    mut operations: Vec<(Datum, ElementOperation)>,
    shared: &SharedBudget,
    budget: &mut Budget<'_>,
) -> Result<ContainerResult, BudgetExhausted> {
    budget.check_clock()?;
    operations.sort_unstable_by_key(|(element, operation)| (*element, operation.start));
    budget.check_clock()?;

    // Linearizability is local (Herlihy and Wing, 1990, theorem 1), so each element is checked by itself.
    let mut placed: Placed = Vec::with_capacity(operations.len());
    for element in operations.chunk_by(|one, other| one.0 == other.0) {
        budget.count_steps(element.len())?;
        let operations: Vec<ElementOperation> = element.iter().map(|(_, operation)| *operation).collect();
        match judge_element(&operations, shared) {
            Ok(more) => placed.extend(more),
            Err(ElementError::By(now)) => {
                let calls = minimize(&operations, now, shared);
                return Ok(ContainerResult::Refuted(ContainerContradiction(ContradictionKind::Element(calls))));
            }
            Err(ElementError::GaveUp(exhausted)) => return Err(exhausted),
        }
    }

    budget.check_clock()?;

    // The sort is stable, so it keeps the order of each element's operations within one moment.
    by_number::sort(&mut placed, |&(moment, _)| moment);
    Ok(ContainerResult::Order(placed.into_iter().map(|(_, call)| call).collect()))
}

/// Checks the operations on one element with the cheapest algorithm that applies.
fn judge_element(operations: &[ElementOperation], shared: &SharedBudget) -> Result<Placed, ElementError> {
    if operations.iter().filter(|operation| operation.puts()).count() <= 1 {
        return once::judge(operations).map_err(ElementError::By);
    }
    if operations.iter().all(|operation| operation.must && is_answered(operation.what)) {
        return answered::judge(operations).map_err(ElementError::By);
    }

    let calls: Vec<ModelCall<Membership>> = operations.iter().map(ElementOperation::as_call).collect();
    match search(&ElementModel, &false, &calls, shared) {
        SearchResult::Order(order) => Ok(in_time(order.into_iter().map(|at| operations[at]))),
        SearchResult::Stuck { blocker } => Err(ElementError::By(operations[blocker].end)),
        SearchResult::GaveUp { exhausted, .. } => Err(ElementError::GaveUp(exhausted)),
    }
}

fn is_answered(what: Membership) -> bool {
    !matches!(what, Membership::Ensured | Membership::Dropped)
}

/// Places each operation of an order as early as possible.
fn in_time(order: impl Iterator<Item = ElementOperation>) -> Placed {
    let mut now = 0;
    let early = order.map(|operation| {
        now = operation.begin().max(now);
        (now, operation.call)
    });
    early.collect()
}
