//! Reduces calls without a linearization to a small part that has none either.
//!
//! Calls are left out while the rest still has no linearization. For the rest to prove something about the whole, it is
//! *closed*: with a call that observes a product stay all calls from which it can have it, and the two calls of a pair
//! stay together. If the whole had a linearization, the same order of a closed part would be legal, too: a call that
//! only observes is not missed, and the others that are left out produced nothing that is observed in the part.
//!
//! A call that observes and produces need not keep the whole chain of calls before it: its observation can be forgotten
//! ([`Model::weaken`]), which also leaves every legal order legal.

use std::collections::BTreeSet;
use std::time::Instant;

use super::budget::{BudgetExhausted, SharedBudget};
use super::expire::expire;
use super::key_history::{KeyHistory, ModelCall, NEVER};
use super::reads_from::dependents;
use super::search::{SearchResult, search};
use super::{locks, texts};
use crate::models::{Model, Needs};

/// Memory limit of one attempt, in bytes. If the search needs more, the calls are kept.
pub(super) const MEMORY_PER_ATTEMPT: usize = 16 << 20;

/// Returns the calls as of the return at position `stuck`: a call that had not returned may not have happened, and its
/// later result says nothing.
pub(super) fn calls_as_of<M: Model>(model: &M, calls: &[ModelCall<M::Op>], stuck: u32) -> Vec<ModelCall<M::Op>> {
    let begun = calls.iter().filter(|call| call.start < stuck);
    let open = |call: &ModelCall<M::Op>| call.end > stuck;
    begun
        .filter(|call| !(open(call) && model.is_pure(&call.op)))
        .map(|call| if open(call) { ModelCall { must: false, end: NEVER, ..call.clone() } } else { call.clone() })
        .collect()
}

/// Removes the ends of calls that may have happened: the moment after which one no longer matters depends on the part.
fn without_ends<Op>(mut calls: Vec<ModelCall<Op>>) -> Vec<ModelCall<Op>> {
    calls.iter_mut().filter(|call| !call.must).for_each(|call| call.end = NEVER);
    calls
}

/// Reduces calls without a linearization to a small part that has none either.
pub(super) fn shrink<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    calls: Vec<ModelCall<M::Op>>,
    deadline: Instant,
) -> Vec<ModelCall<M::Op>> {
    let calls = without_ends(calls);
    let dependents = dependents(model, &calls);
    let mut shrinker = Shrinker { model, init: &history.init, calls, dependents, deadline };
    let mut kept: Vec<usize> = (0..shrinker.calls.len()).collect();
    let mut size = kept.len();

    // As in delta debugging, the chunks are halved down to single calls, which are tried until nothing changes.
    loop {
        let weakened = shrinker.weaken_chunks(&kept, size);
        let before = kept.len();
        kept = shrinker.drop_chunks(kept, size);

        if Instant::now() > deadline {
            break;
        } else if size > 1 {
            size = size.div_ceil(2);
        } else if !weakened && kept.len() == before {
            break;
        }
    }

    shrinker.part(&kept)
}

struct Shrinker<'a, M: Model> {
    model: &'a M,
    init: &'a M::State,
    calls: Vec<ModelCall<M::Op>>,
    dependents: Vec<Vec<usize>>,
    deadline: Instant,
}

impl<M: Model> Shrinker<'_, M> {
    /// Tries to forget the observations of each chunk of `size` calls. Returns whether any was forgotten.
    fn weaken_chunks(&mut self, kept: &[usize], size: usize) -> bool {
        let mut has_weakened = false;
        for chunk in kept.chunks(size) {
            let weaker: Vec<(usize, M::Op)> =
                chunk.iter().filter_map(|&call| Some((call, self.model.weaken(&self.calls[call].op)?))).collect();
            if weaker.is_empty() || Instant::now() > self.deadline {
                continue;
            }

            let original: Vec<(usize, M::Op)> =
                weaker.iter().map(|(call, _)| (*call, self.calls[*call].op.clone())).collect();
            self.replace(weaker);

            if self.has_no_order(kept) {
                has_weakened = true;
            } else {
                self.replace(original);
            }
        }

        has_weakened
    }

    fn replace(&mut self, ops: Vec<(usize, M::Op)>) {
        for (call, op) in ops {
            self.calls[call].op = op;
        }
    }

    /// Tries to leave out each chunk of `size` calls.
    fn drop_chunks(&mut self, mut kept: Vec<usize>, size: usize) -> Vec<usize> {
        let mut from = 0;
        while from < kept.len() && Instant::now() <= self.deadline {
            let gone = self.closure(&kept[from..(from + size).min(kept.len())]);
            let rest: Vec<usize> = kept.iter().copied().filter(|call| !gone.contains(call)).collect();
            if !rest.is_empty() && self.has_no_order(&rest) {
                // Calls that were removed before the chunk move the start of the next.
                from -= kept[..from].iter().filter(|call| gone.contains(call)).count();
                kept = rest;
            } else {
                from += size;
            }
        }

        kept
    }

    /// Returns these calls with all that depend on them: the observers of their products, and so on.
    fn closure(&self, chunk: &[usize]) -> BTreeSet<usize> {
        let mut gone = BTreeSet::new();
        let mut next = chunk.to_vec();
        while let Some(call) = next.pop() {
            if gone.insert(call) {
                // A call whose observation was forgotten no longer depends on its source.
                let still_depends = |other: &usize| {
                    let op = &self.calls[*other].op;
                    self.model.is_paired() || self.model.observes(op).or(self.model.excludes(op)).is_some()
                };
                next.extend(self.dependents[call].iter().copied().filter(still_depends));
                next.extend(self.other_dependents(call));
            }
        }

        gone
    }

    /// Returns the calls that may need this one for more than its product.
    fn other_dependents(&self, call: usize) -> Vec<usize> {
        let ModelCall { op: on, start, .. } = &self.calls[call];
        let after = self.calls.iter().enumerate().filter(|(_, other)| other.end > *start);
        match self.model.needs() {
            Needs::AllBefore if !self.model.is_pure(on) => after.map(|(at, _)| at).collect(),
            Needs::NoOthers | Needs::AllBefore => Vec::new(),
            Needs::These(needs) => after.filter(|(_, other)| needs(&other.op, on)).map(|(at, _)| at).collect(),
        }
    }

    fn part(&self, kept: &[usize]) -> Vec<ModelCall<M::Op>> {
        kept.iter().map(|&call| self.calls[call].clone()).collect()
    }

    fn has_no_order(&self, kept: &[usize]) -> bool {
        has_no_order(self.model, self.init, self.part(kept), self.deadline)
    }
}

/// True if it is certain by the deadline that these calls have no linearization.
pub(super) fn has_no_order<M: Model>(
    model: &M,
    init: &M::State,
    mut calls: Vec<ModelCall<M::Op>>,
    deadline: Instant,
) -> bool {
    let shared = SharedBudget::new(deadline, MEMORY_PER_ATTEMPT);
    matches!(search_part(model, init, &mut calls, &shared), Ok(SearchResult::Stuck { .. }))
}

/// Searches a part of the calls by itself, without those that cannot matter in it.
pub(super) fn search_part<M: Model>(
    model: &M,
    init: &M::State,
    part: &mut Vec<ModelCall<M::Op>>,
    shared: &SharedBudget,
) -> Result<SearchResult, BudgetExhausted> {
    expire(model, part, &mut shared.budget())?;
    if let Some(found) = locks::find(model, init, part, &mut shared.budget())? {
        return Ok(found);
    }

    match texts::find(model, part, &mut shared.budget())? {
        Some(found) => Ok(found),
        None => Ok(search(model, init, part, shared)),
    }
}
