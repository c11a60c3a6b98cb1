//! Locks with owners, in O(n log n).
//!
//! A process holds the lock at least from the return of its acquire to the call of its release, and the shorter the
//! others hold it, the more is legal. So there is a linearization if and only if this order is legal: each acquire at
//! its return, each release at its call. Acquires of unknown outcome are left out; releases of unknown outcome take
//! effect at once.
//!
//! Precondition: a process makes no call after one of unknown outcome. Otherwise a later call may need that one.

use rustc_hash::FxHashMap;

use super::budget::{Budget, BudgetExhausted};
use super::key_history::ModelCall;
use super::search::SearchResult;
use crate::models::{Family, Model};

/// Result of the check of a lock.
pub(super) enum LockResult {
    /// A linearization, by call numbers.
    Order(Vec<usize>),
    /// These calls have none, as the last of them shows.
    Refuted(Vec<usize>),
    /// The algorithm does not apply: the object is no lock with owners, or a process went on after a call of unknown
    /// outcome.
    Undecided,
}

/// Checks calls, sorted by their start, if the model is a lock with owners.
pub(super) fn judge<M: Model>(
    model: &M,
    init: &M::State,
    calls: &[ModelCall<M::Op>],
    budget: &mut Budget<'_>,
) -> Result<LockResult, BudgetExhausted> {
    if model.family() != Family::Lock {
        return Ok(LockResult::Undecided);
    }

    let mut has_crashed: FxHashMap<u32, bool> = FxHashMap::default();
    let mut moments: Vec<(u32, usize)> = Vec::with_capacity(calls.len());
    for (number, call) in calls.iter().enumerate() {
        budget.count_steps(1)?;
        if has_crashed.insert(call.process, !call.must) == Some(true) {
            return Ok(LockResult::Undecided);
        }

        // Holds are made as short as possible: a release takes effect at its call, an acquire at its return.
        match (model.gives_back(&call.op), call.must) {
            (true, _) => moments.push((call.start, number)),
            (false, true) => moments.push((call.end, number)),
            (false, false) => {}
        }
    }

    budget.check_clock()?;
    moments.sort_unstable();
    let mut state = init.clone();
    let mut order = Vec::with_capacity(moments.len());

    // The acquires of the current owners.
    let mut holding: Vec<usize> = Vec::new();
    for (_, number) in moments {
        let call = &calls[number];
        budget.count_steps(1 + holding.len())?;
        let Some(next) = model.step(&state, &call.op) else {
            if call.must {
                return Ok(LockResult::Refuted(contradiction(model, init, calls, &holding, number)));
            }

            // A release of unknown outcome that is illegal did not happen.
            continue;
        };

        state = next;
        order.push(number);

        if model.gives_back(&call.op) {
            let own =
                |&held: &usize| calls[held].process == call.process && model.are_a_pair(&calls[held].op, &call.op);
            if let Some(place) = holding.iter().rposition(own) {
                holding.remove(place);
            }
        } else {
            holding.push(number);
        }
    }

    Ok(LockResult::Order(order))
}

/// Returns the illegal acquire and the acquires that block it: a single one if that is enough. An illegal release is
/// shown alone.
fn contradiction<M: Model>(
    model: &M,
    init: &M::State,
    calls: &[ModelCall<M::Op>],
    holding: &[usize],
    number: usize,
) -> Vec<usize> {
    let op = &calls[number].op;
    if model.gives_back(op) {
        return vec![number];
    }

    let is_enough = |held: &&usize| {
        let state = model.step(init, &calls[**held].op);
        state.is_some_and(|state| model.step(&state, op).is_none())
    };

    let one = holding.iter().find(is_enough);
    let mut all = one.map_or_else(|| holding.to_vec(), |&one| vec![one]);
    all.push(number);
    all.sort_unstable();
    all
}

/// Like [`judge`], but returns a search result.
pub(super) fn find<M: Model>(
    model: &M,
    init: &M::State,
    calls: &[ModelCall<M::Op>],
    budget: &mut Budget<'_>,
) -> Result<Option<SearchResult>, BudgetExhausted> {
    Ok(match judge(model, init, calls, budget)? {
        LockResult::Order(order) => Some(SearchResult::Order(order)),
        LockResult::Refuted(refuted) => {
            refuted.into_iter().max_by_key(|&call| calls[call].end).map(|blocker| SearchResult::Stuck { blocker })
        }
        LockResult::Undecided => None,
    })
}
