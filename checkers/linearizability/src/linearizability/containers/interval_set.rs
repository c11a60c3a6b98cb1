//! Moments that are covered by intervals.

use super::super::budget::Budget;
use super::OrderError;
use super::contents::{ContainerPart, Contents, EmptyRemoval, Span, ValueLifetime};

/// A union of intervals of moments. Operations take almost constant time: in a forest of disjoint sets, each covered
/// moment points towards the next free one.
pub(super) struct IntervalSet {
    next: Vec<u32>,
}

impl IntervalSet {
    /// Creates a set of the moments up to `end`, none of them covered.
    pub(super) fn new(end: u32) -> IntervalSet {
        IntervalSet { next: (0..=end + 1).collect() }
    }

    /// Returns the first free moment from this one on.
    pub(super) fn free_from(&mut self, moment: u32) -> u32 {
        let mut at = moment;
        while self.next[at as usize] != at {
            // Path halving keeps later look-ups short.
            self.next[at as usize] = self.next[self.next[at as usize] as usize];
            at = self.next[at as usize];
        }
        at
    }

    /// Covers an interval.
    pub(super) fn add(&mut self, span: Span) {
        let mut at = self.free_from(span.start);
        while at < span.end {
            self.next[at as usize] = at + 1;
            at = self.free_from(at);
        }
    }
}

/// Finds, for each empty removal, the first moment at which the container can have been empty.
///
/// # Errors
/// An empty removal without such a moment, with the fewest values of which at any moment one was certainly there.
pub(super) fn place_empty_removals(contents: &Contents, budget: &mut Budget<'_>) -> Result<Vec<u32>, OrderError> {
    if contents.empty_removals.is_empty() {
        return Ok(Vec::new());
    }

    let mut cover = IntervalSet::new(contents.end);
    for value in &contents.values {
        budget.count_steps(1)?;
        cover.add(value.certain_span());
    }

    let place = |(at, empty): (usize, &EmptyRemoval)| {
        let moment = cover.free_from(empty.span.start);
        if moment < empty.span.end { Ok(moment) } else { Err(at) }
    };

    budget.check_clock()?;
    contents.empty_removals.iter().enumerate().map(place).collect::<Result<Vec<u32>, usize>>().map_err(|empty| {
        let certain_span = contents.values.iter().map(ValueLifetime::certain_span).enumerate();
        let chain =
            covering_spans(certain_span, &contents.empty_removals[empty].span).into_iter().map(ContainerPart::Value);
        OrderError::Parts(chain.chain([ContainerPart::Empty(empty)]).collect())
    })
}

/// Returns the fewest intervals that cover `whole`, if they can. It greedily takes the one that reaches farthest.
pub(super) fn covering_spans(spans: impl Iterator<Item = (usize, Span)>, whole: &Span) -> Vec<usize> {
    let touching = spans.filter(|(_, span)| !span.is_empty() && span.start < whole.end && span.end > whole.start);
    cover(touching.collect(), whole)
}

fn cover(mut by_start: Vec<(usize, Span)>, whole: &Span) -> Vec<usize> {
    by_start.sort_unstable_by_key(|(_, span)| span.start);

    let mut coming = by_start.into_iter().peekable();
    let mut chain = Vec::new();
    let mut covered = whole.start;
    let mut farthest = None;

    while covered < whole.end {
        while let Some((at, span)) = coming.next_if(|(_, span)| span.start <= covered) {
            farthest = farthest.max(Some((span.end, at)));
        }

        let Some((end, at)) = farthest.filter(|(end, _)| *end > covered) else { break };
        covered = end;
        chain.push(at);
    }

    chain
}
