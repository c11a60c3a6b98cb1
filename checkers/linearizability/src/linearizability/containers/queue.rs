//! Queues: first in, first out.
//!
//! After Henzinger, Sezgin and Vafeiadis ("Aspect-oriented linearizability proofs", CONCUR 2013, section 4): if nothing
//! was removed that was not there ([`Contents::new`] checks that), a queue has a linearization unless
//!
//! - a value *overtook* another: it was added after the other, and removed although the other was removed only
//!   afterwards, or never; or
//! - a removal found the queue empty although at each moment some value was certainly there.
//!
//! They prove that these are the only violations; below is how a linearization is constructed, and with it the proof.
//!
//! **Empty removals.** Each gets a moment at which no value was certainly there ([`place_empty_removals`]). These
//! moments divide the time into *epochs*. A value belongs to the first epoch in which it can be both added and removed:
//! that of moment m, the first at which it can be removed. Let t be the moment at which this epoch begins, so that t <
//! m. The value can be added at t or later, otherwise it would have been added before t and removed after t for
//! certain. So each epoch can hold all operations on its values.
//!
//! **The order in an epoch.** Value a is before b if the addition of a ended before that of b began, or the removal of
//! a before that of b. Neither relation leads from a later epoch to an earlier one: if b is due (m) at or before t and
//! a only after it, then a, if it was added before b, was certainly there at t; and if a was removed before the removal
//! of b began, a was due before b. Both relations are interval orders. Repeatedly a value is taken that no remaining
//! one is before. If there is none, let a be the remaining value with the earliest end of its addition, and b the one
//! with the earliest end of its removal: no remaining value was added before a, so one was removed before it, and so b
//! was; no remaining value was removed before b, so one was added before it, and so a was: b overtook a. In the
//! resulting order each operation takes effect as early as the order allows, and that is not too late: it waits only
//! for operations that began before it ended.
//!
//! The cost is O(n log n), for sorting.

use super::super::budget::Budget;
use super::OrderError;
use super::contents::{ContainerPart, Contents, Span, ValueLifetime};
use super::interval_set::place_empty_removals;

/// Returns a linearization of the calls, or a few values and calls that have none.
pub(super) fn order(contents: &Contents, budget: &mut Budget<'_>) -> Result<Vec<usize>, OrderError> {
    let places = place_empty_removals(contents, budget)?;
    let mut empty_removals: Vec<(u32, usize)> =
        places.into_iter().zip(&contents.empty_removals).map(|(moment, empty)| (moment, empty.call)).collect();
    empty_removals.sort_unstable();

    // The empty removals divide time into epochs. A value belongs to the first epoch in which it is due.
    let values = &contents.values;
    let mut by_epoch: Vec<usize> = (0..values.len()).collect();
    by_epoch.sort_unstable_by_key(|&at| values[at].due());

    let mut rest = &by_epoch[..];
    let mut order = Vec::with_capacity(2 * values.len() + empty_removals.len());
    let mut begin = 0;
    for same in empty_removals.chunk_by(|one, other| one.0 == other.0) {
        let end = same[0].0;
        let (epoch, later) = rest.split_at(rest.partition_point(|&at| values[at].due() <= end));
        rest = later;

        order.extend(Epoch::new(values, epoch).order(begin..contents.end, budget)?);
        order.extend(same.iter().map(|(_, call)| *call));
        begin = end;
    }

    order.extend(Epoch::new(values, rest).order(begin..contents.end, budget)?);
    Ok(order)
}

/// The values of one epoch with their indices, and which of them are ordered already.
struct Epoch<'a> {
    values: Vec<(usize, &'a ValueLifetime)>,
    done: Vec<bool>,
}

/// An interval order, with the values that are not ordered yet.
struct IntervalOrder {
    /// Values by the beginning of their intervals.
    begins: Vec<(u32, u32)>,
    begun: usize,
    /// Values by the end of their intervals.
    ends: Vec<(u32, u32)>,
    ended: usize,
}

impl IntervalOrder {
    fn new(spans: impl Iterator<Item = (u32, u32)>) -> IntervalOrder {
        let (mut begins, mut ends): (Vec<_>, Vec<_>) =
            (0..).zip(spans).map(|(at, (begin, end))| ((begin, at), (end, at))).unzip();
        begins.sort_unstable();
        ends.sort_unstable();
        IntervalOrder { begins, begun: 0, ends, ended: 0 }
    }

    /// Returns the remaining value with the earliest end of its interval.
    fn first(&mut self, done: &[bool]) -> Option<usize> {
        while self.ends.get(self.ended).is_some_and(|&(_, at)| done[at as usize]) {
            self.ended += 1;
        }
        self.ends.get(self.ended).map(|&(_, at)| at as usize)
    }

    /// Returns the next value that no remaining one is before.
    fn ready(&mut self) -> Option<usize> {
        let &(begin, at) = self.begins.get(self.begun)?;
        let free = self.ends.get(self.ended).is_some_and(|&(end, _)| begin < end);
        free.then(|| {
            self.begun += 1;
            at as usize
        })
    }
}

impl<'a> Epoch<'a> {
    fn new(values: &'a [ValueLifetime], epoch: &[usize]) -> Epoch<'a> {
        Epoch { values: epoch.iter().map(|&at| (at, &values[at])).collect(), done: vec![false; epoch.len()] }
    }

    /// Orders the calls of the epoch. Values that are not removed before `time.end` stay in the queue.
    fn order(mut self, time: Span, budget: &mut Budget<'_>) -> Result<Vec<usize>, OrderError> {
        let line = self.line(budget)?;
        let mut put_at = time.start;
        let mut taken_at = time.start;
        let mut puts = Vec::with_capacity(line.len());
        let mut takes = Vec::with_capacity(line.len());

        // Each operation takes effect as early as its own span and the operations before it allow.
        for at in line {
            budget.count_steps(1)?;
            let value = self.values[at].1;
            put_at = put_at.max(value.put.start);
            taken_at = taken_at.max(value.taken.start).max(put_at);
            puts.push((put_at, value.put_by));
            takes.extend(value.taken_by.filter(|_| taken_at < time.end).map(|call| (taken_at, call)));
        }

        // The two sequences are merged by moment. On a tie the addition comes first, as a removal may need it.
        let mut order = Vec::with_capacity(puts.len() + takes.len());
        let mut takes = takes.into_iter().peekable();
        for (moment, put) in puts {
            budget.count_steps(1)?;
            while let Some((_, take)) = takes.next_if(|(taken_at, _)| *taken_at < moment) {
                order.push(take);
            }
            order.push(put);
        }

        order.extend(takes.map(|(_, take)| take));
        Ok(order)
    }

    /// Returns the values in the order in which they stand in the queue.
    fn line(&mut self, budget: &mut Budget<'_>) -> Result<Vec<usize>, OrderError> {
        let mut puts = IntervalOrder::new(self.values.iter().map(|(_, value)| (value.put.start, value.put.end)));
        let mut takes = IntervalOrder::new(self.values.iter().map(|(_, value)| (value.taken.start, value.taken.end)));
        let mut ready_in_one = vec![false; self.values.len()];
        let mut ready: Vec<usize> = Vec::new();
        let mut line = Vec::with_capacity(self.values.len());

        budget.check_clock()?;
        loop {
            budget.count_steps(1)?;
            let first_put = puts.first(&self.done);
            let first_taken = takes.first(&self.done);

            // A value can be next once no remaining value precedes it, neither by its addition nor by its removal.
            let is_ready_in_both = |at: &usize| std::mem::replace(&mut ready_in_one[*at], true);
            let more = std::iter::from_fn(|| puts.ready()).chain(std::iter::from_fn(|| takes.ready()));

            ready.extend(more.filter(is_ready_in_both));

            match (ready.pop(), first_put, first_taken) {
                (Some(at), ..) => {
                    self.done[at] = true;
                    line.push(at);
                }

                // Values remain and none can be next, so the first to be removed overtook the first to be added.
                (None, Some(overtaken), Some(overtaking)) => {
                    let parts = [overtaken, overtaking].map(|at| ContainerPart::Value(self.values[at].0));
                    return Err(OrderError::Parts(parts.to_vec()));
                }
                _ => return Ok(line),
            }
        }
    }
}
