//! Priority queues: the smallest value is removed first.
//!
//! Nothing was removed that was not there ([`Contents::new`] checks that). So a linearization has to remove each value
//! at a moment at which no smaller one is there, and to place each empty removal at a moment at which the queue is
//! empty. A value blocks only greater ones, and blocks less the shorter it is there. So each value, from the smallest
//! on, is added as late and removed as early as possible: removed at the first free moment, and added at the last
//! possible moment, or just before its removal if that is earlier. It is then there at the moments between; whatever
//! moments were chosen instead, it would be there at all of these, so the choice loses nothing. If there is no free
//! moment, there is no linearization.
//!
//! Within one moment come first the removals of values that were added earlier, from the smallest on, with empty
//! removals and values that are added and removed at once; then the values that stay are added. The cost is O(n log n),
//! for sorting. (Decrease and conquer by priority, as in Lee and Mathur, 2024, arXiv 2410.04581.)

use super::super::budget::Budget;
use super::OrderError;
use super::contents::{ContainerPart, Contents, Span, ValueLifetime};
use super::interval_set::{IntervalSet, covering_spans};

/// Returns a linearization of the calls, or values and calls that have none.
pub(super) fn order(contents: &Contents, budget: &mut Budget<'_>) -> Result<Vec<usize>, OrderError> {
    let mut by_priority: Vec<usize> = (0..contents.values.len()).collect();
    by_priority.sort_unstable_by_key(|&at| contents.values[at].item);
    let placed = Vec::with_capacity(2 * contents.values.len() + contents.empty_removals.len());
    let mut placement = PriorityPlacement { contents, cover: IntervalSet::new(contents.end), placed };

    for value in by_priority {
        budget.count_steps(1)?;
        placement.place(value).map_err(OrderError::Parts)?;
    }

    // Every value blocks an empty removal, so these are placed after all values.
    for (at, empty) in contents.empty_removals.iter().enumerate() {
        let moment = placement.cover.free_from(empty.span.start);
        if moment >= empty.span.end {
            return Err(OrderError::Parts(placement.refuted(ContainerPart::Empty(at), &empty.span, |_| true)));
        }
        budget.count_steps(1)?;
        placement.placed.push((moment, PriorityQueuePhase::Out, empty.call));
    }

    // The sort is stable, so smaller values stay first within a phase.
    placement.placed.sort_by_key(|&(moment, phase, _)| (moment, phase));
    Ok(placement.placed.into_iter().map(|(_, _, call)| call).collect())
}

/// The order within one moment. Within a phase, smaller values come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PriorityQueuePhase {
    Out,
    In,
}

struct PriorityPlacement<'a> {
    contents: &'a Contents,
    /// The moments at which a smaller value is there.
    cover: IntervalSet,
    placed: Vec<(u32, PriorityQueuePhase, usize)>,
}

impl PriorityPlacement<'_> {
    /// Places the addition and the removal of a value. All smaller values must have been placed.
    fn place(&mut self, at: usize) -> Result<(), Vec<ContainerPart>> {
        let ValueLifetime { item, put_by, put, taken_by, taken } = &self.contents.values[at];

        // The value is removed at the first moment at which no smaller one is there.
        let moment = match taken_by {
            Some(_) => self.cover.free_from(taken.start),
            None => self.contents.end,
        };

        if moment >= taken.end {
            return Err(self.refuted(ContainerPart::Value(at), taken, |other| other.item < *item));
        }

        // It is added as late as possible, and blocks greater values only from then on.
        if moment >= put.end {
            self.placed.push((put.end - 1, PriorityQueuePhase::In, *put_by));
            self.cover.add(put.end..moment);
        } else {
            self.placed.push((moment, PriorityQueuePhase::Out, *put_by));
        }

        let taken_by = taken_by.filter(|_| moment < self.contents.end);
        self.placed.extend(taken_by.map(|call| (moment, PriorityQueuePhase::Out, call)));
        Ok(())
    }

    /// Returns the part without a possible moment, and the values that block it. They were certainly there: a removal
    /// was delayed only while smaller values were there.
    fn refuted(
        &self,
        part: ContainerPart,
        span: &Span,
        in_the_way: impl Fn(&ValueLifetime) -> bool,
    ) -> Vec<ContainerPart> {
        let others = self.contents.values.iter().enumerate().filter(|(_, other)| in_the_way(other));
        let chain = covering_spans(others.map(|(at, other)| (at, other.certain_span())), span);
        chain.into_iter().map(ContainerPart::Value).chain([part]).collect()
    }
}
