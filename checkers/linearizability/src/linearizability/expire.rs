//! Removes calls of unknown outcome that cannot matter, before a key is decided.

use grudge_checkers_history::by_number;
use rustc_hash::FxHashMap;

use super::budget::{Budget, BudgetExhausted};
use super::containers;
use super::key_history::{KeyHistory, ModelCall};
use crate::models::{Datum, Family, Model};

/// An error that prevents a result.
#[derive(Debug)]
pub(super) enum KeyHistoryError {
    /// The model cannot read an operation; the text names its events.
    Unreadable(String),
    Exhausted(BudgetExhausted),
}

impl From<BudgetExhausted> for KeyHistoryError {
    fn from(exhausted: BudgetExhausted) -> Self {
        KeyHistoryError::Exhausted(exhausted)
    }
}

impl<M: Model> KeyHistory<M> {
    /// Ends the input and removes calls that cannot matter.
    ///
    /// # Errors
    /// An operation that the model cannot read, or an exhausted budget.
    pub(super) fn close(&mut self, model: &M, budget: &mut Budget<'_>) -> Result<(), KeyHistoryError> {
        if let Some(reason) = self.unreadable.take() {
            return Err(KeyHistoryError::Unreadable(reason));
        }

        budget.check_clock()?;
        by_number::sort(&mut self.calls, |call| call.start);
        self.versions.sort_unstable();
        self.expired = expire(model, &mut self.calls, budget)?;
        Ok(())
    }
}

/// Sets the end of each call that may not have happened, and removes those that cannot matter. Only for registers is it
/// known when a product no longer matters.
///
/// Let X be such a call that a linearization places after the return of every certain call that observes its product.
/// Take the last such X. Nothing after it observes its product: certain calls did so before, and an uncertain observer
/// would itself be placed after its own end, later than the last. So X is followed by an operation that replaces the
/// state whatever it was, or by nothing, and the order without X is legal as well. By induction no such call has to be
/// placed after its end. An operation that observes its own product (a cas from v to v) leaves the state alone and does
/// not count as its own observer.
pub(super) fn expire<M: Model>(
    model: &M,
    calls: &mut Vec<ModelCall<M::Op>>,
    budget: &mut Budget<'_>,
) -> Result<Vec<ModelCall<M::Op>>, BudgetExhausted> {
    if calls.iter().all(|call| call.must) {
        return Ok(Vec::new());
    }

    if model.family().is_container() {
        return containers::expire(model, calls, budget);
    }

    if model.family() != Family::Register {
        return Ok(Vec::new());
    }

    // An uncertain call starts out expired. Each certain observer of its product then postpones its end.
    let mut expiring = UncertainProducts::default();
    for (at, call) in calls.iter_mut().enumerate().filter(|(_, call)| !call.must) {
        call.end = 0;
        expiring.add(at as u32, model.produces(&call.op));
        budget.count_steps(1)?;
    }

    for call in calls.iter().filter(|call| call.must) {
        expiring.observe(model.observes(&call.op), call.end);
        budget.count_steps(1)?;
    }

    expiring.set_ends(model, calls, budget)?;
    Ok(calls.extract_if(.., |call| !call.must && call.end <= call.start).collect())
}

/// The products of calls that may have happened.
#[derive(Default)]
struct UncertainProducts {
    slots: FxHashMap<Datum, u32>,
    /// By slot: the return after which the product is no longer observed.
    last: Vec<u32>,
    producers: Vec<Producer>,
}

/// A call that may have produced the value in a slot. Producers are sorted by slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Producer {
    slot: u32,
    call: u32,
}

impl UncertainProducts {
    fn add(&mut self, call: u32, produced: Option<Datum>) {
        let Some(produced) = produced else { return };
        let next = self.last.len() as u32;
        let slot = *self.slots.entry(produced).or_insert(next);
        if slot == next {
            self.last.push(0);
        }

        self.producers.push(Producer { slot, call });
    }

    fn observe(&mut self, observed: Option<Datum>, end: u32) {
        if let Some(&slot) = observed.and_then(|datum| self.slots.get(&datum)) {
            let last = &mut self.last[slot as usize];
            *last = end.max(*last);
        }
    }

    /// Returns the end of each slot with its number, in ascending order.
    fn slots_by_end(&self) -> Vec<(u32, u32)> {
        let mut by_end: Vec<(u32, u32)> = self.last.iter().copied().zip(0..).collect();
        by_end.sort_unstable();
        by_end
    }

    /// Sets the ends of the calls. Uncertain calls observe, too, until their own end. Slots are visited from the latest
    /// end on down, so that the first end that reaches a product is its last.
    fn set_ends<M: Model>(
        mut self,
        model: &M,
        calls: &mut [ModelCall<M::Op>],
        budget: &mut Budget<'_>,
    ) -> Result<(), BudgetExhausted> {
        self.producers.sort_unstable();

        let mut done = vec![false; self.last.len()];
        for (last, slot) in self.slots_by_end().into_iter().rev() {
            let mut reached = vec![slot];
            while let Some(slot) = reached.pop() {
                if std::mem::replace(&mut done[slot as usize], true) {
                    continue;
                }

                let from = self.producers.partition_point(|producer| producer.slot < slot);
                for producer in self.producers[from..].iter().take_while(|producer| producer.slot == slot) {
                    budget.count_steps(1)?;
                    let call = &mut calls[producer.call as usize];
                    call.end = last;

                    // A call made after its end is never used, and observes nothing.
                    if call.start < last {
                        reached.extend(model.observes(&call.op).and_then(|datum| self.slots.get(&datum)));
                    }
                }
            }
        }

        Ok(())
    }
}
