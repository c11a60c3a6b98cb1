//! Finds a few calls that contradict each other if there is no linearization.
//!
//! A contradiction consists of runs of blocks: calls that have to be contiguous since each observes the product of the
//! one before. Of all runs that contradict, a shortest is taken. Then none of the calls inside it is a contradiction by
//! itself, which means that they were all pending at once, and so a run is no longer than the concurrency (or than the
//! number of calls made while one call was pending).
//!
//! The first call of a run may be a compare-and-set without its source; then its observation is forgotten, and
//! the rest is still a contradiction. A reader is shown with the producer of its value, and a call that may have
//! happened with an observer that shows that it did.

use rustc_hash::FxHashSet;

use super::blocks::{Block, RegisterContradiction};
use super::clusters::{Clusters, NONE};
use crate::linearizability::by_number;
use crate::models::Model;

/// A call in its block. Calls on a lower level come before those on a higher.
#[derive(Clone, Copy, Debug)]
struct BlockCall {
    level: u32,
    /// [`NONE`] for the initial value.
    call: u32,
    /// Moments, as in [`Block`].
    start: u32,
    end: u32,
}

/// The moments that limit the position of a run, as those of a [`Block`] do.
#[derive(Clone, Copy)]
struct Bounds {
    first_return: u32,
    last_call: u32,
}

impl<M: Model> Clusters<'_, M> {
    /// Returns calls that contradict each other, sorted by their numbers.
    pub(super) fn refute(&self, contradiction: RegisterContradiction) -> Vec<usize> {
        let refuted = match contradiction {
            RegisterContradiction::NeverProduced(cluster) => vec![self.first_observers()[cluster]],
            RegisterContradiction::ReplacedTwice([one, other]) => {
                let producer = self.observed(one).map(|cluster| self.clusters[cluster].producer);
                producer.into_iter().filter(|&producer| producer != NONE).chain([one, other]).collect()
            }
            RegisterContradiction::Inside(head) => in_wrong_order(&self.items(head)),
            RegisterContradiction::Cycle => self.cycle(),
            RegisterContradiction::Clash(one, other) => self.clash(one, other),
        };

        let mut refuted = self.with_proof(refuted);
        refuted.sort_unstable();
        refuted.dedup();
        refuted.into_iter().map(|call| call as usize).collect()
    }

    /// Returns the calls of a block, by level.
    fn items(&self, head: usize) -> Vec<BlockCall> {
        let mut levels = vec![NONE; self.clusters.len()];
        let mut items = vec![self.item(0, self.clusters[head].producer)];
        let mut next = Some(head);
        let mut level = 1;

        // The producer and the compare-and-sets get the even levels, and the readers the odd ones between them.
        while let Some(number) = next {
            levels[number] = level;
            let replacer = self.clusters[number].replacer;
            if replacer != NONE {
                items.push(self.item(level + 1, replacer));
            }

            next = self.next(number);
            level += 2;
        }

        for call in 0..self.calls.len() as u32 {
            let level = self.observed(call).map_or(NONE, |cluster| levels[cluster]);
            if level != NONE && self.produced(call).is_none() {
                items.push(self.item(level, call));
            }
        }

        by_number::sort(&mut items, |item| item.level);
        items
    }

    fn item(&self, level: u32, call: u32) -> BlockCall {
        match call {
            NONE => BlockCall { level, call, start: 0, end: 0 },
            _ => BlockCall { level, call, start: self.start(call) + 1, end: self.end(call).saturating_add(1) },
        }
    }

    /// Returns a sufficient part of a cycle of compare-and-sets. In two rounds of the cycle, each pair of them occurs
    /// in both orders. If none returned before another was called, they were all pending at once, and the whole cycle
    /// is needed.
    fn cycle(&self) -> Vec<u32> {
        let mut reached = vec![false; self.clusters.len()];
        for head in (0..self.clusters.len()).filter(|&cluster| self.is_head(cluster)) {
            std::iter::successors(Some(head), |&cluster| self.next(cluster))
                .for_each(|cluster| reached[cluster] = true);
        }

        let in_cycle = |cluster: &usize| !reached[*cluster] && self.clusters[*cluster].producer != NONE;
        let Some(first) = (0..self.clusters.len()).find(in_cycle) else { return Vec::new() };
        let others = std::iter::successors(self.next(first), |&cluster| self.next(cluster));
        let cycle: Vec<u32> = [first]
            .into_iter()
            .chain(others.take_while(|&cluster| cluster != first))
            .map(|cluster| self.clusters[cluster].replacer)
            .collect();

        let twice: Vec<BlockCall> =
            (0..).zip(cycle.iter().chain(&cycle)).map(|(place, &call)| self.item(2 * place, call)).collect();
        let part = in_wrong_order(&twice);
        if part.is_empty() { cycle } else { part }
    }

    /// Returns a run of each of the two blocks, so that the runs still have to come before each other.
    fn clash(&self, one: Block, other: Block) -> Vec<u32> {
        let one = self.items(one.head as usize);
        let other_bounds = Bounds { first_return: other.first_return, last_call: other.last_call };
        let Some((run, run_bounds)) = shortest_run(&one, other_bounds) else { return Vec::new() };

        // The second run has to clash with the first run, and not merely with its whole block.
        let items = self.items(other.head as usize);
        let Some((other, _)) = shortest_run(&items, run_bounds) else { return Vec::new() };
        [run, other].concat()
    }

    /// Adds, for each call that may not have happened, an observer which shows that it did, and for each reader the
    /// producer of its value.
    fn with_proof(&self, mut refuted: Vec<u32>) -> Vec<u32> {
        let observers = self.first_observers();
        let mut inside: FxHashSet<u32> = refuted.iter().copied().collect();
        let mut at = 0;
        while let Some(&call) = refuted.get(at) {
            at += 1;
            let proof = match self.produced(call) {
                Some(cluster) if !self.call(call).must => observers[cluster],
                Some(_) => NONE,
                None => self.observed(call).map_or(NONE, |cluster| self.clusters[cluster].producer),
            };

            if proof != NONE && inside.insert(proof) {
                refuted.push(proof);
            }
        }

        refuted
    }

    /// Returns, for each value, the observer that returned first.
    fn first_observers(&self) -> Vec<u32> {
        let mut observers = vec![NONE; self.clusters.len()];
        for call in 0..self.calls.len() as u32 {
            let Some(cluster) = self.observed(call) else { continue };
            let first = &mut observers[cluster];
            if *first == NONE || self.end(call) < self.end(*first) {
                *first = call;
            }
        }

        observers
    }
}

/// Returns the run from a call to the first one on a higher level that returned before it; if there are several such
/// calls, from the nearest. No call in between returned before the first one was made, else it would be the end of the
/// run; and none was made after the end of the run, else it would be the start.
fn in_wrong_order(items: &[BlockCall]) -> Vec<u32> {
    let mut latest = 0;
    let mut level = 0;
    let mut in_level = 0;
    for (to, late) in items.iter().enumerate() {
        if late.level > level {
            // Calls on one level may come in any order, so their starts bind only the higher levels.
            latest = in_level.max(latest);
            level = late.level;
        }

        in_level = in_level.max(late.start);
        if late.end < latest {
            let before = items[..to].iter().rposition(|item| item.level < late.level && item.start > late.end);
            return before.map_or_else(Vec::new, |from| run(items, from, to));
        }
    }

    Vec::new()
}

/// Returns the shortest run of a block that has a return before the last call of `other` and a call after its first
/// return, with the moments of that return and that call.
fn shortest_run(items: &[BlockCall], other: Bounds) -> Option<(Vec<u32>, Bounds)> {
    let mut returned: Option<usize> = None;
    let mut called: Option<usize> = None;
    let mut shortest: Option<(u32, usize, usize)> = None;
    for (at, item) in items.iter().enumerate() {
        if item.end < other.last_call {
            returned = Some(at);
        }

        if item.start > other.first_return {
            called = Some(at);
        }

        let Some((returned, called)) = returned.zip(called) else { continue };
        let length = items[returned].level.abs_diff(items[called].level);
        if shortest.is_none_or(|(shortest, ..)| length < shortest) {
            shortest = Some((length, returned, called));
        }
    }

    let (_, returned, called) = shortest?;
    let run = run(items, returned.min(called), returned.max(called));
    Some((run, Bounds { first_return: items[returned].end, last_call: items[called].start }))
}

/// Returns the two calls, and the compare-and-sets that link them.
fn run(items: &[BlockCall], from: usize, to: usize) -> Vec<u32> {
    let between = |item: &&BlockCall| item.level > items[from].level && item.level < items[to].level;
    let links = items[from..=to].iter().filter(between).filter(|item| item.level % 2 == 0);
    [&items[from], &items[to]].into_iter().chain(links).map(|item| item.call).filter(|&call| call != NONE).collect()
}
