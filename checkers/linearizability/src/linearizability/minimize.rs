//! The last step of minimising a counterexample: afterwards every call is needed.
//!
//! Shrinking ([`super::shrink`]) removes many calls at a time and forgets observations. Here the remaining calls are
//! removed one by one, each with the calls that depend on it. A call depends on another if it may be illegal without
//! it: the reader of a value on each call from which it can have the value, unless a remaining call rules that out, and
//! the two calls of a pair on each other. If the observation of a dependent call can be forgotten ([`Model::weaken`]),
//! the call stays without it. So the remaining calls would have a linearization if the whole history had one.
//!
//! Each removal takes up to one search of the small part per remaining call.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::key_history::{KeyHistory, ModelCall, NEVER, last_return};
use super::reads_from::pairs;
use super::shrink::has_no_order;
use crate::models::{Datum, Family, Model, Needs};

/// Removes the calls that are not needed. The others are returned as of the last return among them.
pub(super) fn minimize<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    calls: Vec<ModelCall<M::Op>>,
    deadline: Instant,
) -> Vec<ModelCall<M::Op>> {
    // In such models, shrinking left no call that could go without those that need it.
    if !matches!(model.needs(), Needs::NoOthers) {
        return calls;
    }

    let Some(now) = last_return(&calls) else { return calls };
    let before = &history.calls[..history.calls.partition_point(|call| call.start < now)];
    let number = |call: &ModelCall<M::Op>| before.binary_search_by_key(&call.start, |call| call.start).ok();
    let Some(mut kept) = calls.iter().map(number).collect::<Option<BTreeSet<usize>>>() else { return calls };

    let partners = partners(if model.is_paired() { pairs(model, before) } else { Vec::new() });

    let replaces = model.family() == Family::Register || before.iter().any(|call| model.excludes(&call.op).is_some());
    let producers = producers(model, before);
    let minimizer = Minimizer { model, history, calls: before, producers, replaces, partners, now, deadline };

    // Closing the part may give it a linearization. The calls are then left as shrinking made them.
    minimizer.add_replacements(&mut kept);
    if !minimizer.has_no_order(&minimizer.rest(&kept, None)) {
        return calls;
    }

    while let Some(smaller) = minimizer.smaller(&kept) {
        kept = smaller;
    }
    minimizer.rest(&kept, None).into_values().collect()
}

struct Minimizer<'a, M: Model> {
    model: &'a M,
    history: &'a KeyHistory<M>,
    /// All calls made before `now`, the moment at which the part has no linearization.
    calls: &'a [ModelCall<M::Op>],
    /// The calls that produce a value, with that value.
    producers: Vec<(usize, Datum)>,
    /// True if a product is the whole state after the call.
    replaces: bool,
    partners: BTreeMap<usize, usize>,
    now: u32,
    deadline: Instant,
}

impl<M: Model> Minimizer<'_, M> {
    /// Adds each replacement outside the part without which a call of the part could have its observation from outside.
    fn add_replacements(&self, kept: &mut BTreeSet<usize>) {
        let mut todo: Vec<usize> = kept.iter().copied().collect();
        while let Some(number) = todo.pop() {
            let observer = &self.calls[number];
            let Some(latest) = self.latest_replacement(observer).filter(|_| self.replaces) else { continue };
            let op = &observer.op;
            let replaced = |other: &ModelCall<M::Op>| other.must && other.end < self.calls[latest].start;
            let outside = |other: usize| other != number && !kept.contains(&other) && replaced(&self.calls[other]);
            let could = |&(other, product): &(usize, Datum)| self.could_have_left(op, product) && outside(other);

            if self.producers.iter().any(could) && kept.insert(latest) {
                todo.push(latest);
            }
        }
    }

    /// Returns, of the producers that had returned when the observer was called, the one that was called last.
    fn latest_replacement(&self, observer: &ModelCall<M::Op>) -> Option<usize> {
        let returned = self.producers.iter().map(|(number, _)| *number).filter(|&number| {
            let ModelCall { end, must, .. } = self.calls[number];
            must && end < observer.start
        });
        returned.max_by_key(|&number| self.calls[number].start)
    }

    /// True if the operation may have observed the state that this product left.
    fn could_have_left(&self, op: &M::Op, product: Datum) -> bool {
        let excludes = |excluded: Datum| excluded != product;
        self.model.observes(op) == Some(product) || self.model.excludes(op).is_some_and(excludes)
    }

    /// Returns the calls that remain without one that is not needed, if there is such a call.
    fn smaller(&self, kept: &BTreeSet<usize>) -> Option<BTreeSet<usize>> {
        let in_time = || Instant::now() <= self.deadline;
        let rests = kept.iter().take_while(|_| in_time()).map(|&gone| self.rest(kept, Some(gone)));
        let smaller = rests.into_iter().find(|rest| self.has_no_order(rest))?;
        Some(smaller.into_keys().collect())
    }

    /// Returns the calls that remain without `gone` and those that depend on it.
    fn rest(&self, shown: &BTreeSet<usize>, gone: Option<usize>) -> BTreeMap<usize, ModelCall<M::Op>> {
        let mut rest = BTreeMap::new();
        for &number in shown {
            let call = self.as_of_now(number);

            // A read that may not have happened constrains nothing.
            if Some(number) != gone && (call.must || !self.model.is_pure(&call.op)) {
                rest.insert(number, call);
            }
        }

        loop {
            let loose = rest.iter().find(|(number, call)| self.is_loose(**number, call, shown, &rest));
            let Some(number) = loose.map(|(number, _)| *number) else { return rest };

            // Half of a pair always goes. Another call stays if it can forget its observation. Either change may loosen
            // more calls.
            let weaker = if self.lacks_partner(number, &rest) { None } else { rest.get_mut(&number) };
            match weaker.and_then(|call| Some((self.model.weaken(&call.op)?, call))) {
                Some((weaker, call)) => call.op = weaker,
                None => {
                    rest.remove(&number);
                }
            }
        }
    }

    /// Returns a call as of `now`: if it had not returned, it may not have happened.
    fn as_of_now(&self, number: usize) -> ModelCall<M::Op> {
        let call = self.calls[number].clone();
        if call.must && call.end <= self.now { call } else { ModelCall { must: false, end: NEVER, ..call } }
    }

    fn lacks_partner(&self, number: usize, rest: &BTreeMap<usize, ModelCall<M::Op>>) -> bool {
        self.partners.get(&number).is_some_and(|other| !rest.contains_key(other))
    }

    /// True if this call may be illegal without one that was removed.
    fn is_loose(
        &self,
        number: usize,
        call: &ModelCall<M::Op>,
        shown: &BTreeSet<usize>,
        rest: &BTreeMap<usize, ModelCall<M::Op>>,
    ) -> bool {
        let ModelCall { end, must, .. } = self.calls[number];
        let end = if must { end } else { NEVER };
        let outside = |other: usize| other != number && self.calls[other].start < end && !rest.contains_key(&other);

        // A shown call counts even if its product was certainly replaced, because that is what it shows.
        let of_consequence = |other: usize| shown.contains(&other) || !self.was_replaced(other, call, rest);
        let needs = |&(other, product): &(usize, Datum)| {
            self.could_have_left(&call.op, product) && outside(other) && of_consequence(other)
        };
        self.lacks_partner(number, rest) || self.producers.iter().any(needs)
    }

    /// True if a remaining call certainly replaced this call's product before the observer was called.
    fn was_replaced(
        &self,
        producer: usize,
        observer: &ModelCall<M::Op>,
        rest: &BTreeMap<usize, ModelCall<M::Op>>,
    ) -> bool {
        let ModelCall { end, must, .. } = self.calls[producer];
        let replaced_it = |between: &ModelCall<M::Op>| {
            let in_between = between.must && end < between.start && between.end < observer.start;
            in_between && self.model.produces(&between.op).is_some()
        };
        self.replaces && must && rest.values().any(replaced_it)
    }

    fn has_no_order(&self, calls: &BTreeMap<usize, ModelCall<M::Op>>) -> bool {
        has_no_order(self.model, &self.history.init, calls.values().cloned().collect(), self.deadline)
    }
}

/// Maps each call of a pair to the other.
fn partners(pairs: Vec<(usize, usize)>) -> BTreeMap<usize, usize> {
    pairs.into_iter().flat_map(|(one, other)| [(one, other), (other, one)]).collect()
}

fn producers<M: Model>(model: &M, calls: &[ModelCall<M::Op>]) -> Vec<(usize, Datum)> {
    calls.iter().enumerate().filter_map(|(number, call)| Some((number, model.produces(&call.op)?))).collect()
}
