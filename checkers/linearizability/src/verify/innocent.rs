//! Searches an innocent explanation of a counterexample: a legal order of its operations with any of the others.

use std::collections::BTreeMap;

use grudge_checkers_history::Operation;
use grudge_checkers_history::shared_sort::SharedSort;

use super::Replay;

/// An operation that an explanation has to place, or may use.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'h> {
    pub(super) operation: Operation<'h>,
    pub(super) is_required: bool,
    /// The position before which it has taken effect, if it ever has.
    pub(super) deadline: Option<usize>,
}

/// The candidates that the beginning of an order has neither placed nor passed over, by their places in the order of calls.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Remaining {
    /// Those that may come next.
    pending: Vec<usize>,
    /// The first of those that are called after the deadline of a pending one, and so have to wait.
    next: usize,
}

impl Remaining {
    /// Lets all candidates be pending that have nothing left to wait for.
    fn advanced(mut self, candidates: &[Candidate<'_>]) -> Remaining {
        let deadline_of = |at: usize| candidates[at].deadline.unwrap_or(usize::MAX);
        let mut deadline = self.pending.iter().map(|at| deadline_of(*at)).min().unwrap_or(usize::MAX);

        while candidates.get(self.next).is_some_and(|candidate| candidate.operation.call < deadline) {
            deadline = deadline.min(deadline_of(self.next));
            self.pending.push(self.next);
            self.next += 1;
        }
        self
    }

    fn without(&self, done: usize, candidates: &[Candidate<'_>]) -> Remaining {
        let pending = self.pending.iter().copied().filter(|at| *at != done).collect();
        Remaining { pending, next: self.next }.advanced(candidates)
    }
}

/// Tells whether the required candidates have a legal order with some of the others; none if `steps` were not enough.
pub(super) fn exists<R: Replay>(object: &R, candidates: &[Candidate<'_>], mut steps: u64) -> Option<bool> {
    let mut candidates = candidates.to_vec();
    candidates.shared_sort_by_key(|candidate| candidate.operation.call);
    let last_required = candidates.iter().rposition(|candidate| candidate.is_required);

    let all = Remaining { pending: Vec::new(), next: 0 }.advanced(&candidates);
    let mut open = vec![(all, object.start())];
    let mut seen: BTreeMap<Remaining, Vec<R::Memory>> = BTreeMap::new();

    while let Some((remaining, memory)) = open.pop() {
        steps = steps.checked_sub(remaining.pending.len() as u64 + STEPS_PER_ATTEMPT)?;

        let known = seen.entry(remaining.clone()).or_default();
        if known.iter().rev().take(MAX_COMPARED).any(|other| object.is_same(other, &memory)) {
            continue;
        }
        known.push(memory.clone());

        let pending = || remaining.pending.iter().copied();
        if last_required < Some(remaining.next) && !pending().any(|at| candidates[at].is_required) {
            return Some(true);
        }

        let (_, due) = pending().filter_map(|at| Some((candidates[at].deadline?, at))).min()?;
        if !candidates[due].is_required {
            open.push((remaining.without(due, &candidates), memory.clone()));
        }

        for at in pending() {
            let mut next = memory.clone();
            if object.apply(&mut next, &candidates[at].operation) {
                open.push((remaining.without(at, &candidates), next));
            }
        }
    }

    Some(false)
}

/// The most states with which a new one is compared, so that a step does not get slower and slower.
const MAX_COMPARED: usize = 16;
/// The cost of an attempt beside one step for each pending candidate. It also bounds the number of attempts that are
/// kept in memory.
const STEPS_PER_ATTEMPT: u64 = 16;
