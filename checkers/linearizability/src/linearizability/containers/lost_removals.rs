//! Removals of unknown outcome: guesses which of the remaining values they took.
//!
//! A remaining value has a *deadline* if an operation took effect that is illegal while the value is there: in a queue,
//! the removal of a value that was added later; in a stack, of one that lies beneath it; in a priority queue, of a
//! greater one; in each of them, an empty removal. By then a removal of unknown outcome, called before the deadline,
//! has taken the value. Such a removal can take effect at any time after its call, so an earlier one can replace a
//! later one: there are enough if the first to be called is early enough for the first deadline, the second for the
//! second, and so on. Such a removal may itself be illegal while another remaining value is there, which then has a
//! deadline, too.
//!
//! The result is a guess. If it has a linearization, so do the operations. If not, nothing follows: for stacks the
//! guess is often wrong, because the position of a value can depend on more than two of them.

use std::cmp::Reverse;

use grudge_checkers_history::by_number;
use rustc_hash::FxHashMap;

use super::super::budget::{Budget, BudgetExhausted};
use super::contents::{ContainerPart, Contents, Span, ValueLifetime};
use crate::models::Family;

/// Maximum number of times that new deadlines lead to further deadlines.
const MAX_ROUNDS: usize = 16;

/// Guesses for the values that remain.
pub(super) struct IndeterminateRemovals<'a> {
    family: Family,
    contents: &'a Contents,
    /// Indices of the values without a known removal.
    left: Vec<usize>,
    /// Deadlines that follow from contradictions.
    learnt_deadlines: FxHashMap<usize, u32>,
}

impl<'a> IndeterminateRemovals<'a> {
    pub(super) fn new(family: Family, contents: &'a Contents) -> IndeterminateRemovals<'a> {
        let left = (0..contents.values.len()).filter(|&at| contents.values[at].taken_by.is_none()).collect();
        IndeterminateRemovals { family, contents, left, learnt_deadlines: FxHashMap::default() }
    }

    /// Assigns removals of unknown outcome to the values that have a deadline. None if there are too few.
    pub(super) fn assign(&self, budget: &mut Budget<'_>) -> Result<Option<Contents>, BudgetExhausted> {
        let mut assigned = self.contents.clone();
        by_number::sort(&mut assigned.lost, |lost| lost.start);
        let mut before = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let mut due = self.deadlines(&assigned, budget)?;
            due.sort_unstable();

            // The assignment is complete once it leads to no new deadlines.
            if due == before {
                return Ok(Some(assigned));
            }
            if due.len() > assigned.lost.len() {
                return Ok(None);
            }

            // The assignment starts over: the removal that was called first gets the earliest deadline, and so on.
            self.left.iter().for_each(|&at| assigned.values[at] = self.contents.values[at].clone());
            for (&(deadline, value), lost) in due.iter().zip(&assigned.lost) {
                let value = &mut assigned.values[value];
                let taken = lost.start.max(value.put.start)..deadline;
                if taken.is_empty() {
                    return Ok(None);
                }
                (value.taken_by, value.taken) = (Some(lost.call), taken);
            }

            before = due;
        }

        Ok(None)
    }

    /// Learns from parts that contradict each other: a remaining value must be gone before the last of the others is,
    /// otherwise it contradicts them as if it had stayed forever. Returns false if that is nothing new.
    pub(super) fn learn(&mut self, assigned: &Contents, parts: &[ContainerPart]) -> bool {
        let mut learnt = false;
        for value in
            parts.iter().filter_map(ContainerPart::value).filter(|value| self.left.binary_search(value).is_ok())
        {
            let others = parts.iter().filter(|part| **part != ContainerPart::Value(value)).map(|part| match *part {
                ContainerPart::Value(other) => assigned.values[other].taken.end,
                ContainerPart::Empty(empty) => assigned.empty_removals[empty].span.end,
            });

            let deadline = others.max().unwrap_or(u32::MAX);
            if deadline < assigned.values[value].taken.end {
                learnt |= self.learnt_deadlines.insert(value, deadline).is_none_or(|before| deadline < before);
            }
        }

        learnt
    }

    /// Returns the values that have a deadline, each with that moment.
    fn deadlines(&self, contents: &Contents, budget: &mut Budget<'_>) -> Result<Vec<(u32, usize)>, BudgetExhausted> {
        let taken = contents.values.iter().filter(|value| value.taken_by.is_some());
        let removals = taken.map(|value| (removal_rank(self.family, value), &value.taken));
        let empty_removals = contents.empty_removals.iter().map(|empty| (ANY, &empty.span));
        let mut events: Vec<(Rank, &Span)> = removals.chain(empty_removals).collect();
        budget.check_clock()?;
        events.sort_unstable_by_key(|(rank, _)| Reverse(*rank));

        let blocked_rank = |&at: &usize| (blocked_rank(self.family, &contents.values[at]), at);
        let mut left: Vec<(Rank, usize)> = self.left.iter().map(blocked_rank).collect();
        left.sort_unstable_by_key(|(rank, _)| Reverse(*rank));
        budget.check_clock()?;

        // Values are visited by falling rank, so the tree holds exactly the operations that the current value blocks.
        let mut events = events.into_iter().peekable();
        let mut earliest = EarliestEnds::new(contents.end);
        let mut deadlines = Vec::new();
        for (rank, at) in left {
            while let Some((_, span)) = events.next_if(|(event, _)| *event >= rank) {
                budget.count_steps(1)?;
                earliest.add(span);
            }

            // Only an operation that began once the value was certainly added sets a deadline.
            let deadline = earliest.from(contents.values[at].put.end);
            let deadline = deadline.into_iter().chain(self.learnt_deadlines.get(&at).copied()).min();
            deadlines.extend(deadline.map(|deadline| (deadline, at)));
        }

        Ok(deadlines)
    }
}

/// Operations of this rank or a higher one are illegal while the value is there.
type Rank = (i64, u64);

/// Rank of operations that are illegal while any value is there.
const ANY: Rank = (i64::MAX, u64::MAX);

/// Returns the rank of removing a value.
fn removal_rank(family: Family, value: &ValueLifetime) -> Rank {
    match family {
        Family::Queue => (value.put.start.into(), 0),
        Family::Stack => (-i64::from(value.put.end), 0),
        _ => (value.item.priority, value.item.value.index() as u64),
    }
}

/// Returns the lowest rank of operations that are illegal while the value is there.
fn blocked_rank(family: Family, value: &ValueLifetime) -> Rank {
    match family {
        Family::Queue => (value.put.end.into(), 0),
        Family::Stack => (-i64::from(value.put.start), 0),
        _ => removal_rank(family, value),
    }
}

/// A Fenwick tree of minima: the earliest end of the intervals that begin at a moment or later.
struct EarliestEnds {
    ends: Vec<u32>,
}

impl EarliestEnds {
    fn new(end: u32) -> EarliestEnds {
        EarliestEnds { ends: vec![u32::MAX; end as usize + 3] }
    }

    /// Returns the index in the tree, which counts from 1 and starts at the last moment.
    fn place(&self, moment: u32) -> usize {
        self.ends.len() - 1 - moment as usize
    }

    fn add(&mut self, span: &Span) {
        let mut at = self.place(span.start);
        while let Some(end) = self.ends.get_mut(at) {
            *end = span.end.min(*end);
            at += at.isolate_lowest_one();
        }
    }

    fn from(&self, moment: u32) -> Option<u32> {
        let mut at = self.place(moment);
        let mut earliest = u32::MAX;
        while at > 0 {
            earliest = earliest.min(self.ends[at]);
            at -= at.isolate_lowest_one();
        }

        (earliest != u32::MAX).then_some(earliest)
    }
}
