//! Reduces a counterexample that a search found for a container. Values may have been added twice.
//!
//! A linearization stays legal without some of its operations, if the additions of a value and its removals are left
//! out together. A value without a known removal has to be left out together with all removals of unknown outcome.

use std::collections::BTreeMap;
use std::time::Instant;

use grudge_checkers_history::by_number;
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::budget::{Budget, BudgetExhausted, SharedBudget};
use super::super::key_history::{KeyHistory, ModelCall, last_return};
use super::super::search::{SearchResult, search};
use super::super::shrink::{MEMORY_PER_ATTEMPT, calls_as_of};
use super::quickxplain::quickxplain;
use super::{ContainerResult, judge_calls};
use crate::models::{Access, Datum, Model};

/// Maximum number of calls that are searched at once, which finds the earliest violation. More calls are first checked
/// without a search.
const MAX_DIRECT_SEARCH: usize = 24;

/// Removes the calls that may have happened and cannot matter.
///
/// A value that may have been added, and is not known to have been removed, can be left out of a linearization, with
/// the removal of unknown outcome that took it there, if one did. And if as many removals are known as values can have
/// been added, then none is left for removals of unknown outcome. These removals are returned, since they may matter in
/// a part of the calls.
pub(in super::super) fn expire<M: Model>(
    model: &M,
    calls: &mut Vec<ModelCall<M::Op>>,
    budget: &mut Budget<'_>,
) -> Result<Vec<ModelCall<M::Op>>, BudgetExhausted> {
    let access = |call: &ModelCall<M::Op>| model.container(&call.op);
    let mut all_taken: FxHashSet<Datum> = FxHashSet::default();
    for call in calls.iter() {
        budget.count_steps(1)?;
        all_taken.extend(taken(access(call)));
    }

    let is_missed = |call: &ModelCall<M::Op>| put(access(call)).is_none_or(|value| all_taken.contains(&value));
    calls.retain(|call| call.must || is_missed(call));

    if !unsettled(model, calls, budget)?.is_empty() {
        return Ok(Vec::new());
    }
    Ok(calls.extract_if(.., |call| !call.must && access(call) == Some(Access::TookSomething)).collect())
}

/// Reduces calls without a linearization to a few that have none either, and that show by themselves why no removal of
/// unknown outcome helps.
pub(in super::super) fn shrink<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    calls: Vec<ModelCall<M::Op>>,
    deadline: Instant,
) -> Vec<ModelCall<M::Op>> {
    let all = history.calls.iter().chain(&history.expired);
    let lost = all.filter(|call| is_lost(model, call)).cloned().collect();
    let shrinker = ContainerShrinker { model, history, lost, deadline };
    let mut calls = shrinker.with_lost(&shrinker.with_later_removals(calls));

    loop {
        let part = shrinker.smaller(&calls);
        let last = last_return(&part);

        // Calls that were made after the last return prove nothing, although they belong to the piece of their value.
        if let Some(last) = last.filter(|last| part.iter().any(|call| call.start > *last)) {
            calls = calls_as_of(model, &part, last);
            continue;
        }

        // The remaining calls may show the violation earlier, and some of them may no longer be needed. By then, a
        // removal of unknown outcome may have taken a value that is accounted for only later.
        let with_lost = shrinker.with_lost(&part);
        match shrinker.stuck(&with_lost).filter(|stuck| Some(*stuck) < last) {
            Some(stuck) => calls = calls_as_of(model, &with_lost, stuck),
            None => return part,
        }
    }
}

fn is_lost<M: Model>(model: &M, call: &ModelCall<M::Op>) -> bool {
    model.container(&call.op) == Some(Access::TookSomething)
}

/// Returns the values of which more can have been added than are known to have been removed.
fn unsettled<M: Model>(
    model: &M,
    calls: &[ModelCall<M::Op>],
    budget: &mut Budget<'_>,
) -> Result<FxHashSet<Datum>, BudgetExhausted> {
    let mut left: FxHashMap<Datum, i64> = FxHashMap::default();
    for call in calls {
        budget.count_steps(1)?;
        let access = model.container(&call.op);
        if let Some(value) = put(access) {
            *left.entry(value).or_default() += 1;
        } else if let Some(value) = taken(access).filter(|_| call.must) {
            *left.entry(value).or_default() -= 1;
        }
    }

    Ok(left.into_iter().filter(|(_, left)| *left > 0).map(|(value, _)| value).collect())
}

fn put(access: Option<Access>) -> Option<Datum> {
    match access {
        Some(Access::Put(item)) => Some(item.value),
        _ => None,
    }
}

fn taken(access: Option<Access>) -> Option<Datum> {
    match access {
        Some(Access::Took(item)) => Some(item.value),
        _ => None,
    }
}

/// Calls that stay or go together.
type Piece<Op> = Vec<ModelCall<Op>>;

struct ContainerShrinker<'a, M: Model> {
    model: &'a M,
    history: &'a KeyHistory<M>,
    /// All removals of unknown outcome.
    lost: Vec<ModelCall<M::Op>>,
    deadline: Instant,
}

impl<M: Model> ContainerShrinker<'_, M> {
    /// Returns the values of which these calls may leave some; none if the time is over.
    fn unsettled(&self, calls: &[ModelCall<M::Op>]) -> Option<FxHashSet<Datum>> {
        unsettled(self.model, calls, &mut SharedBudget::new(self.deadline, usize::MAX).budget()).ok()
    }

    /// Adds the later calls on the same values, if the check has relied on them to rule out removals of unknown outcome.
    fn with_later_removals(&self, calls: Vec<ModelCall<M::Op>>) -> Vec<ModelCall<M::Op>> {
        if self.lost.is_empty() || self.unsettled(&self.history.calls).is_none_or(|values| !values.is_empty()) {
            return calls;
        }

        let value = |call: &ModelCall<M::Op>| {
            let access = self.model.container(&call.op);
            put(access).or(taken(access))
        };
        let values: FxHashSet<Datum> = calls.iter().filter_map(value).collect();
        let starts: FxHashSet<u32> = calls.iter().map(|call| call.start).collect();

        let belongs = |call: &&ModelCall<M::Op>| {
            starts.contains(&call.start) || value(call).is_some_and(|it| values.contains(&it))
        };
        self.history.calls.iter().filter(belongs).cloned().collect()
    }

    /// Adds the removals of unknown outcome that began before the last return of these calls.
    fn with_lost(&self, calls: &[ModelCall<M::Op>]) -> Vec<ModelCall<M::Op>> {
        let last = last_return(calls);
        let others = calls.iter().filter(|call| !is_lost(self.model, call)).cloned().collect();
        let begun: Vec<_> = self.lost.iter().filter(|call| Some(call.start) < last).cloned().collect();
        whole(&[others], &begun)
    }

    /// Groups the calls into pieces, ordered by the first call of each.
    fn pieces(&self, calls: &[ModelCall<M::Op>]) -> Vec<Piece<M::Op>> {
        let access = |call: &ModelCall<M::Op>| self.model.container(&call.op);
        let puts: FxHashSet<Datum> = calls.iter().filter_map(|call| put(access(call))).collect();
        let removals: FxHashSet<Datum> = calls.iter().filter_map(|call| taken(access(call))).collect();
        let is_bound = |value: &Datum| puts.contains(value) && removals.contains(value);
        let mut first: FxHashMap<Datum, u32> = FxHashMap::default();
        let mut pieces: BTreeMap<u32, Piece<M::Op>> = BTreeMap::new();

        for call in calls.iter().filter(|call| !is_lost(self.model, call)) {
            // The calls on a value that was both added and removed form one piece. Any other call is a piece alone.
            let value = put(access(call)).or(taken(access(call))).filter(is_bound);
            let place = value.map_or(call.start, |value| *first.entry(value).or_insert(call.start));
            pieces.entry(place).or_default().push(call.clone());
        }

        pieces.into_values().collect()
    }

    /// Returns a minimal set of pieces without a linearization. If the values with known removals have none, it
    /// consists of these; otherwise all removals of unknown outcome stay.
    fn smaller(&self, calls: &[ModelCall<M::Op>]) -> Vec<ModelCall<M::Op>> {
        let lost: Vec<ModelCall<M::Op>> = calls.iter().filter(|call| is_lost(self.model, call)).cloned().collect();
        let Some(unsettled) = self.unsettled(calls) else { return calls.to_vec() };
        let is_unsettled = |value: Datum| unsettled.contains(&value);
        let is_open = |call: &ModelCall<M::Op>| put(self.model.container(&call.op)).is_some_and(is_unsettled);
        let pieces = self.pieces(calls);
        let settled = pieces.iter().filter(|piece| !piece.iter().any(is_open)).cloned().collect();

        for (pieces, lost) in [(settled, &[][..]), (pieces, &lost[..])] {
            if self.stuck(&whole(&pieces, lost)).is_some() {
                let pieces = quickxplain(pieces, self.deadline, |pieces| self.stuck(&whole(pieces, lost)).is_some());
                return whole(&pieces, lost);
            }
        }

        calls.to_vec()
    }

    /// Finds the return that no order of these calls passes, if there is one.
    fn stuck(&self, calls: &[ModelCall<M::Op>]) -> Option<u32> {
        let shared = SharedBudget::new(self.deadline, MEMORY_PER_ATTEMPT);
        if calls.len() > MAX_DIRECT_SEARCH {
            let refuted = match judge_calls(self.model, calls, &shared).1 {
                ContainerResult::Order(_) => return None,
                ContainerResult::Refuted(contradiction) => contradiction.calls(),
                ContainerResult::NoOrder(refuted) => refuted,
                ContainerResult::GaveUp(_) | ContainerResult::NotOfThisKind => Vec::new(),
            };

            let certain = refuted.iter().map(|&call| &calls[call]).filter(|call| call.must);
            if let Some(last) = certain.map(|call| call.end).max() {
                return Some(last);
            }
        }

        match search(self.model, &self.history.init, calls, &shared) {
            SearchResult::Stuck { blocker } => Some(calls[blocker].end),
            SearchResult::Order(_) | SearchResult::GaveUp { .. } => None,
        }
    }
}

/// Joins the pieces and the lost calls, in the order in which they were made.
fn whole<Op: Clone>(pieces: &[Piece<Op>], lost: &[ModelCall<Op>]) -> Vec<ModelCall<Op>> {
    let mut whole: Vec<ModelCall<Op>> = pieces.concat();
    whole.extend_from_slice(lost);
    by_number::sort(&mut whole, |call| call.start);
    whole
}
