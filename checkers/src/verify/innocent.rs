//! Searches an innocent explanation of a counterexample: a legal order of its operations with any of the others.

use std::collections::BTreeMap;

use super::Replay;
use crate::history::Operation;

/// An operation that an explanation has to place, or may use.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'h> {
    pub(super) operation: Operation<'h>,
    pub(super) is_required: bool,
    /// The position before which it has taken effect, if it ever has.
    pub(super) deadline: Option<usize>,
}

/// The beginning of an order.
struct Attempt<M> {
    /// For each candidate, whether it was placed or passed over.
    done: Vec<bool>,
    memory: M,
}

/// Tells whether the required candidates have a legal order with some of the others; none if `steps` were not enough.
pub(super) fn exists<R: Replay>(object: &R, candidates: &[Candidate<'_>], steps: u64) -> Option<bool> {
    let mut open = vec![Attempt { done: vec![false; candidates.len()], memory: object.start() }];
    let mut seen: BTreeMap<Vec<bool>, Vec<R::Memory>> = BTreeMap::new();

    // Each attempt looks at all candidates.
    for _ in 0..=steps / candidates.len().max(1) as u64 {
        let Some(Attempt { done, memory }) = open.pop() else { return Some(false) };
        let known = seen.entry(done.clone()).or_default();
        if known.iter().rev().take(MAX_COMPARED).any(|other| object.is_same(other, &memory)) {
            continue;
        }
        known.push(memory.clone());

        let waiting = || (0..candidates.len()).filter(|at| !done[*at]);
        if !waiting().any(|at| candidates[at].is_required) {
            return Some(true);
        }

        let with = |at: usize, memory: R::Memory| {
            let mut done = done.clone();
            done[at] = true;
            Attempt { done, memory }
        };

        // What is called after the first deadline has to wait until that operation is placed or passed over.
        let (deadline, due) = waiting().filter_map(|at| Some((candidates[at].deadline?, at))).min()?;
        if !candidates[due].is_required {
            open.push(with(due, memory.clone()));
        }

        for at in waiting().filter(|at| candidates[*at].operation.call < deadline) {
            let mut next = memory.clone();
            if object.apply(&mut next, &candidates[at].operation) {
                open.push(with(at, next));
            }
        }
    }

    None
}

/// The most states with which a new one is compared, so that a step does not get slower and slower.
const MAX_COMPARED: usize = 16;
