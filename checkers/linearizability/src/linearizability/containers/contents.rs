//! The history of a container, value by value: when each value was added and removed.
//!
//! Time is counted in *moments*: the events of a key are numbered from 0, and moment m is the time between event m and
//! the next. An operation that was called at event s and returned at event e took effect in one of the moments s to e -
//! 1; several operations can take effect in one moment, one after another. After the last event comes moment `end`, for
//! what never happened: there all remaining values are removed, whatever order the container asks for.
//!
//! # Operations of unknown outcome
//!
//! A linearization stays legal if all operations on some of its values are left out, and also without operations that
//! found the container empty. Therefore:
//!
//! - a value that may have been added, and is known to have been removed, was added before that;
//! - a value that may have been added, and is not known to have been removed, can be left out: if it is in a
//!   linearization, that is legal without it (and without the removal of unknown outcome that took it there, if one
//!   did);
//! - a removal of unknown outcome matters only if a value is left that it can have taken.

use std::ops::Range;

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::super::budget::{Budget, BudgetExhausted};
use super::super::key_history::{ModelCall, NEVER};
use crate::models::{Access, Datum, Item, Model};

/// The moments at which an operation can have taken effect.
pub(super) type Span = Range<u32>;

/// A value that was added once, with the time at which it was there.
#[derive(Clone, Debug)]
pub(super) struct ValueLifetime {
    pub(super) item: Item,
    /// The call that added it.
    pub(super) put_by: usize,
    /// The moments at which it can have been added, before it was removed.
    pub(super) put: Span,
    /// The call that removed it, if one did.
    pub(super) taken_by: Option<usize>,
    /// The moments at which it can have been removed, after it was added; the moment `end` if it was not.
    pub(super) taken: Span,
}

impl ValueLifetime {
    /// Returns the moments at which it was certainly there; empty if it can have been removed as soon as it was added.
    pub(super) fn certain_span(&self) -> Span {
        self.put.end..self.taken.start.max(self.put.end)
    }

    /// Returns the first moment at which it can be removed.
    pub(super) fn due(&self) -> u32 {
        self.taken.start
    }
}

/// A removal that found the container empty.
#[derive(Clone, Debug)]
pub(super) struct EmptyRemoval {
    pub(super) call: usize,
    pub(super) span: Span,
}

/// A removal of unknown outcome: it may have taken any value, at any time after its call.
#[derive(Clone, Copy, Debug)]
pub(super) struct LostRemoval {
    pub(super) call: usize,
    /// The first moment at which it can have taken effect.
    pub(super) start: u32,
}

/// The values of a container, and the removals without a value.
#[derive(Clone, Debug, Default)]
pub(super) struct Contents {
    pub(super) values: Vec<ValueLifetime>,
    pub(super) empty_removals: Vec<EmptyRemoval>,
    /// Empty if no value is left that they can have taken.
    pub(super) lost: Vec<LostRemoval>,
    /// The last moment.
    pub(super) end: u32,
}

/// The reasons why a history has no such form.
pub(super) enum ContentsError {
    /// A value was added twice, or the operations are not those of a container.
    NotUnique,
    /// These calls contradict each other: a removal took a value that was not there yet, or that another had taken.
    Refuted(Vec<usize>),
    Exhausted(BudgetExhausted),
}

impl From<BudgetExhausted> for ContentsError {
    fn from(exhausted: BudgetExhausted) -> Self {
        ContentsError::Exhausted(exhausted)
    }
}

/// The calls on one value.
#[derive(Clone, Debug, Default)]
pub(super) struct ValueCalls {
    pub(super) put: Option<usize>,
    /// More than one removal is a contradiction.
    pub(super) removals: SmallVec<[usize; 2]>,
}

impl Contents {
    /// Groups the calls by value. Each value must have been added at most once.
    pub(super) fn new<M: Model>(
        model: &M,
        calls: &[ModelCall<M::Op>],
        budget: &mut Budget<'_>,
    ) -> Result<Contents, ContentsError> {
        let mut places: FxHashMap<Datum, usize> = FxHashMap::default();
        let mut values: Vec<(Item, ValueCalls)> = Vec::new();
        let mut empty_removals: Vec<usize> = Vec::new();
        let mut lost: Vec<usize> = Vec::new();

        for (at, call) in calls.iter().enumerate() {
            budget.count_steps(1)?;
            let mut place_of = |item: Item| {
                let place = *places.entry(item.value).or_insert(values.len());
                if place == values.len() {
                    values.push((item, ValueCalls::default()));
                }
                place
            };

            match model.container(&call.op) {
                Some(Access::Put(item)) => {
                    let place = place_of(item);
                    if values[place].1.put.replace(at).is_some() {
                        return Err(ContentsError::NotUnique);
                    }
                }
                Some(Access::Took(item)) if call.must => {
                    let place = place_of(item);
                    values[place].1.removals.push(at);
                }
                Some(Access::Empty) if call.must => empty_removals.push(at),
                Some(Access::TookSomething) if !call.must => lost.push(at),
                _ => return Err(ContentsError::NotUnique),
            }
        }

        Moments::new(calls, budget)?.contents(&values, &empty_removals, &lost, budget)
    }

    /// Returns some of the values and empty removals by themselves.
    pub(super) fn part(&self, parts: &[ContainerPart]) -> Contents {
        let mut part = Contents { end: self.end, ..Contents::default() };
        for piece in parts {
            match *piece {
                ContainerPart::Value(value) => part.values.push(self.values[value].clone()),
                ContainerPart::Empty(empty) => part.empty_removals.push(self.empty_removals[empty].clone()),
            }
        }

        part
    }
}

/// A part that can be left out of a linearization, which stays legal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ContainerPart {
    /// A value, with the calls that added and removed it.
    Value(usize),
    /// A removal that found the container empty.
    Empty(usize),
}

impl ContainerPart {
    /// Returns the index of the value, if this part is one.
    pub(super) fn value(&self) -> Option<usize> {
        match *self {
            ContainerPart::Value(value) => Some(value),
            ContainerPart::Empty(_) => None,
        }
    }
}

/// The moments at which calls begin and end.
pub(super) struct Moments {
    pub(super) spans: Vec<Span>,
    end: u32,
}

impl Moments {
    pub(super) fn new<Op>(calls: &[ModelCall<Op>], budget: &mut Budget<'_>) -> Result<Moments, BudgetExhausted> {
        // An event is its position and a code: twice the number of its call, plus one if it is the return.
        let mut events: Vec<(u32, u32)> = Vec::with_capacity(2 * calls.len());
        for (at, call) in (0u32..).zip(calls) {
            events.push((call.start, 2 * at));
            if call.must && call.end != NEVER {
                events.push((call.end, 2 * at + 1));
            }
        }

        budget.check_clock()?;
        events.sort_unstable();
        budget.check_clock()?;

        let end = events.len() as u32;
        let mut spans = vec![0..end; calls.len()];
        for (moment, (_, event)) in (0u32..).zip(events) {
            let span = &mut spans[event as usize / 2];
            if event % 2 == 0 {
                span.start = moment;
            } else {
                span.end = moment;
            }
            budget.count_steps(1)?;
        }

        Ok(Moments { spans, end })
    }

    /// Computes the lifetime of each value, unless the calls on one value contradict each other.
    pub(super) fn contents(
        &self,
        values: &[(Item, ValueCalls)],
        empty_removals: &[usize],
        lost: &[usize],
        budget: &mut Budget<'_>,
    ) -> Result<Contents, ContentsError> {
        let spans = &self.spans;
        let end = self.end;

        // Of several contradictions, the earliest is reported.
        let mut refuted: Option<(u32, Vec<usize>)> = None;
        for (_, calls) in values {
            budget.count_steps(1)?;
            refuted = impossible(spans, calls).into_iter().chain(refuted).min();
        }

        if let Some((_, refuted)) = refuted {
            return Err(ContentsError::Refuted(refuted));
        }

        let content = |(item, calls): &(Item, ValueCalls)| {
            let item = *item;
            let taken_by = calls.removals.first().copied();
            let put_by = calls.put?;
            let put = spans[put_by].clone();
            let Some(taken_by) = taken_by else {
                let left = ValueLifetime { item, put_by, put, taken_by: None, taken: end..end + 1 };
                // The value may never have been there.
                return (left.put.end < end).then_some(left);
            };

            // The addition precedes the removal, which narrows the spans of both.
            let taken = spans[taken_by].start.max(put.start)..spans[taken_by].end;
            let put = put.start..put.end.min(taken.end);
            Some(ValueLifetime { item, put_by, put, taken_by: Some(taken_by), taken })
        };

        let mut contents: Vec<ValueLifetime> = Vec::with_capacity(values.len());
        for calls in values {
            budget.count_steps(1)?;
            contents.extend(content(calls));
        }

        let values = contents;
        let empty_removals =
            empty_removals.iter().map(|&call| EmptyRemoval { call, span: spans[call].clone() }).collect();

        // Removals of unknown outcome matter only if a value is left that they can have taken.
        let left = values.iter().any(|value| value.taken_by.is_none());
        let lost = lost.iter().filter(|_| left).map(|&call| LostRemoval { call, start: spans[call].start }).collect();
        Ok(Contents { values, empty_removals, lost, end })
    }
}

/// Returns the moment at which calls on one value contradict each other, and these calls, if they do.
fn impossible(spans: &[Span], calls: &ValueCalls) -> Option<(u32, Vec<usize>)> {
    let was_there = |removal: usize| calls.put.is_some_and(|put| spans[put].start < spans[removal].end);
    if let Some(&early) = calls.removals.iter().find(|&&removal| !was_there(removal)) {
        return Some((spans[early].end, vec![early]));
    }

    // Otherwise, the second removal to return shows that the value was removed twice.
    let mut by_end = calls.removals.clone();
    by_end.sort_unstable_by_key(|&removal| spans[removal].end);
    let second = spans[*by_end.get(1)?].end;
    let begun = by_end.into_iter().filter(|&removal| spans[removal].start < second);
    Some((second, calls.put.into_iter().chain(begun).collect()))
}
