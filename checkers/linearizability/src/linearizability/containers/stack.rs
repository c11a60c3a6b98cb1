//! Stacks: last in, first out.
//!
//! The problem is reduced step by step, as in Lee and Mathur ("Efficient decrease-and-conquer linearizability
//! monitoring", 2024, arXiv 2410.04581) and in Abdulla et al. ("Efficient linearizability monitoring", 2025, arXiv
//! 2509.17795). Given that nothing was removed that was not there ([`Contents::new`] checks that), the steps and their
//! proofs are these.
//!
//! **A value that was never certainly there** is added and removed at once, at the first possible moment: wherever that
//! is, the stack is the same before and after. So only the other values matter.
//!
//! **Moments at which the stack can have been empty.** Let t be a moment at which no value was certainly there. Then
//! there is a linearization, if there is any, in which the stack is empty at t. Each value that is there at t can have
//! been removed by t, or can be added at t or later. Remove the former just before t, from the top down, and add the
//! others just after t, in the order in which they lay; values above or below are not affected, and their operations
//! stay legal. As values are there for a shorter time than before, this can be done for all such moments. So empty
//! removals are placed there ([`place_empty_removals`]), and the stretches between can be checked one by one.
//!
//! **A stretch** consists of the moments l to r - 1, at each of which some value was certainly there, while none was at
//! the moments around it. The stack is never empty within it, so one value lies at the bottom from its begin to its
//! end: it was added by moment l - 1, and removed at moment r or later. If no value can have been, there is no
//! linearization. Otherwise take any value that can: if the stretch has a linearization, it has one without this value,
//! and as that one fits into the stretch, the value can be put beneath it. So the value is put at the bottom, and the
//! others are checked without it, in stretches again.
//!
//! Each value is taken out once and each moment becomes free once. A value that can lie at the bottom of a stretch can
//! lie at the bottom of the smaller ones into which it falls, as they begin no earlier and end no later; so each value
//! is found once. With segment trees over time the cost is O(n log n).

use std::collections::BTreeSet;
use std::ops::Range;

use super::super::budget::Budget;
use super::OrderError;
use super::contents::{ContainerPart, Contents, Span};
use super::interval_set::{covering_spans, place_empty_removals};
use super::segment_tree::{OUT, SegmentTree};

/// Returns a linearization of the calls, or a few values and calls that have none.
pub(super) fn order(contents: &Contents, budget: &mut Budget<'_>) -> Result<Vec<usize>, OrderError> {
    let places = place_empty_removals(contents, budget)?;
    let mut order = StackOrder { placed: Vec::with_capacity(2 * contents.values.len()), end: contents.end };
    for (moment, empty) in places.into_iter().zip(&contents.empty_removals) {
        order.placed.push((moment, StackPhase::Between, empty.call));
    }

    // A value that was never certainly there is pushed and popped at once, which leaves the stack as it was.
    let fleeting = contents.values.iter().filter(|value| value.certain_span().is_empty());
    for value in fleeting {
        budget.count_steps(1)?;
        // Both have the same rank, and the sort is stable.
        order.placed.push((value.due(), StackPhase::Fleeting(value.put_by), value.put_by));
        order.placed.extend(value.taken_by.map(|call| (value.due(), StackPhase::Fleeting(value.put_by), call)));
    }

    budget.check_clock()?;
    let stretches = Stretches::new(contents);
    budget.check_clock()?;
    stretches.judge(&mut order, budget)?;

    order.placed.sort_by_key(|&(moment, phase, _)| (moment, phase));
    Ok(order.placed.into_iter().map(|(_, _, call)| call).collect())
}

/// The order within one moment: stretches end, from the inside out; values are added and removed at once; others begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StackPhase {
    /// The bottom value of a stretch is removed; the deeper the stretch, the smaller the number.
    Taken(i64),
    /// A value is added and removed at once.
    Fleeting(usize),
    /// An empty removal: such a moment is in no stretch.
    Between,
    /// The bottom value of a stretch is added; the deeper the stretch, the greater the number.
    Put(i64),
}

/// Tree operations for finding the bottom value of a stretch and splitting the stretch.
const STEPS_PER_STRETCH: usize = 8;

struct StackOrder {
    placed: Vec<(u32, StackPhase, usize)>,
    end: u32,
}

/// The values that were certainly there, in the order in which their additions ended, and time.
struct Stretches<'a> {
    contents: &'a Contents,
    values: Vec<usize>,
    /// The end of each value's addition.
    ends: Vec<u32>,
    /// Number of values that were certainly there at each moment.
    present: SegmentTree,
    /// The begin of each value's addition, and the distance from the end of its removal to the end of time. Values
    /// known to be early or late enough are set to [`OUT`].
    early: SegmentTree,
    late: SegmentTree,
    /// True for values that are early or late enough.
    half: Vec<bool>,
    /// Values that are both, and so can lie at the bottom of their stretch.
    bottoms: BTreeSet<usize>,
    /// True for values that lie at the bottom of a stretch.
    below: Vec<bool>,
}

impl<'a> Stretches<'a> {
    fn new(contents: &'a Contents) -> Stretches<'a> {
        let mut values: Vec<usize> = (0..contents.values.len()).collect();
        values.retain(|&at| !contents.values[at].certain_span().is_empty());
        values.sort_unstable_by_key(|&at| contents.values[at].put.end);

        let ends = values.iter().map(|&at| contents.values[at].put.end).collect();
        let mut changes = vec![0; contents.end as usize + 2];
        for &at in &values {
            let certain_span = contents.values[at].certain_span();
            changes[certain_span.start as usize] += 1;
            changes[certain_span.end as usize] -= 1;
        }

        // Prefix sums turn the changes into counts. Moments that are free from the start are never searched.
        let mut now = 0;
        changes.iter_mut().for_each(|change| {
            now += *change;
            *change = if now == 0 { OUT } else { now };
        });

        let early = SegmentTree::new(values.iter().map(|&at| contents.values[at].put.start as i32));
        let late = SegmentTree::new(values.iter().map(|&at| (contents.end + 1 - contents.values[at].taken.end) as i32));
        let half = vec![false; values.len()];
        let bottoms = BTreeSet::new();
        let below = vec![false; values.len()];

        Stretches {
            contents,
            values,
            ends,
            present: SegmentTree::new(changes.into_iter()),
            early,
            late,
            half,
            bottoms,
            below,
        }
    }

    /// Puts a value at the bottom of each stretch, and goes on with the stretches that remain without it.
    fn judge(mut self, order: &mut StackOrder, budget: &mut Budget<'_>) -> Result<(), OrderError> {
        let mut left = self.all();
        let mut depth = 0;
        while let Some(stretch) = left.pop() {
            budget.count_steps(STEPS_PER_STRETCH)?;
            let Some(bottom) = self.bottom(&stretch) else {
                // No value can lie at the bottom, so the values that cover the stretch have no linearization.
                let left = (0..self.values.len()).filter(|&at| !self.below[at]).map(|at| self.values[at]);
                let spans = left.map(|value| (value, self.contents.values[value].certain_span()));
                return Err(OrderError::Parts(
                    covering_spans(spans, &stretch).into_iter().map(ContainerPart::Value).collect(),
                ));
            };

            // The bottom value is pushed just before the stretch and popped just after it.
            depth += 1;
            let value = &self.contents.values[self.values[bottom]];
            order.placed.push((stretch.start - 1, StackPhase::Put(depth), value.put_by));

            if stretch.end < order.end {
                order.placed.extend(value.taken_by.map(|call| (stretch.end, StackPhase::Taken(-depth), call)));
            }

            self.present.raise(places(&value.certain_span()), -1);
            left.extend(self.split(stretch));
        }

        Ok(())
    }

    /// Returns the initial stretches, by merging the spans that touch.
    fn all(&self) -> Vec<Span> {
        let mut spans: Vec<Span> = self.values.iter().map(|&at| self.contents.values[at].certain_span()).collect();
        spans.dedup_by(|next, stretch| {
            let joins = next.start <= stretch.end;
            if joins {
                stretch.end = stretch.end.max(next.end);
            }
            joins
        });
        spans
    }

    /// Takes a value that can lie at the bottom of the stretch.
    fn bottom(&mut self, stretch: &Span) -> Option<usize> {
        let within =
            self.ends.partition_point(|&end| end < stretch.start)..self.ends.partition_point(|&end| end < stretch.end);
        let by = stretch.start as i32;
        let from = (self.contents.end + 1 - stretch.end) as i32;

        // A candidate was added early enough and removed late enough. Each tree reports a value only once, since a
        // condition that holds for a stretch also holds for its parts.
        for (tree, bound) in [(&mut self.early, by), (&mut self.late, from)] {
            while let Some(at) = tree.first_below(within.clone(), bound) {
                tree.raise(at..at + 1, OUT);
                if std::mem::replace(&mut self.half[at], true) {
                    self.bottoms.insert(at);
                }
            }
        }

        let bottom = *self.bottoms.range(within).next()?;
        self.bottoms.remove(&bottom);
        self.below[bottom] = true;
        Some(bottom)
    }

    /// Returns the stretches into which this one falls without its bottom value.
    fn split(&mut self, stretch: Span) -> Vec<Span> {
        let mut parts = Vec::new();
        let mut begin = stretch.start;
        while begin < stretch.end {
            let free = self.present.first_below(places(&(begin..stretch.end)), 1);
            let end = free.map_or(stretch.end, |free| free as u32);
            if begin < end {
                parts.push(begin..end);
            }

            if let Some(free) = free {
                self.present.raise(free..free + 1, OUT);
            }
            begin = end + 1;
        }

        parts
    }
}

fn places(span: &Span) -> Range<usize> {
    span.start as usize..span.end as usize
}
