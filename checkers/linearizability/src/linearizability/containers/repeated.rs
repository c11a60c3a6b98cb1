//! Queues and stacks to which some values were added several times.
//!
//! Equal values are distinguished by their calls: each removal is paired with an addition. Only some of the pairings
//! have to be tried. Of two calls of the same kind on equal values, let one begin and end before the other does: if a
//! linearization has them the other way round, they can change places. So equal calls come in the order of time, unless
//! one lasts from before the other to after it. In a queue, the value that was added first is then removed first; in a
//! stack, a removal gets the last one that is there. Mostly one pairing is left, and the history is checked as if all
//! values were different. If there are several, those are tried that no contradiction has ruled out ([`Choices`]).

use rustc_hash::FxHashMap;

use super::super::budget::{Budget, BudgetExhausted, SharedBudget};
use super::super::choices::Choices;
use super::super::key_history::ModelCall;
use super::contents::{ContainerPart, Contents, ContentsError, Moments, Span, ValueCalls};
use super::{ContainerContradiction, ContainerResult, ContradictionKind, OrderError, OrderFn, attempt, judge_contents};
use crate::models::{Access, Datum, Family, Item, Model};

/// Maximum number of pairings for one value.
const MAX_PAIRINGS: usize = 256;
/// Maximum number of steps for finding them.
const MAX_STEPS: usize = 20_000;

/// All calls on equal values.
#[derive(Default)]
struct EqualCalls {
    puts: Vec<usize>,
    removals: Vec<usize>,
}

/// Additions, each with the removal that got the value, if one did.
type ValuePairing = Vec<(usize, Option<usize>)>;

struct RepeatedValue {
    item: Item,
    pairings: Vec<ValuePairing>,
    /// True if it was added once, and removed once at most.
    is_single: bool,
}

struct RepeatedValues<'a> {
    values: Vec<RepeatedValue>,
    places: FxHashMap<Datum, usize>,
    empty_removals: Vec<usize>,
    lost: Vec<usize>,
    moments: &'a Moments,
}

/// Checks calls of a queue or stack.
pub(super) fn judge<M: Model>(
    model: &M,
    calls: &[ModelCall<M::Op>],
    order: OrderFn,
    shared: &SharedBudget,
) -> Result<ContainerResult, BudgetExhausted> {
    if !matches!(model.family(), Family::Queue | Family::Stack) {
        return Ok(ContainerResult::NotOfThisKind);
    }

    let budget = &mut shared.budget();
    let moments = Moments::new(calls, budget)?;
    let mut equal: Vec<(Item, EqualCalls)> = Vec::new();
    let mut places: FxHashMap<Datum, usize> = FxHashMap::default();
    let mut empty_removals = Vec::new();
    let mut lost = Vec::new();

    for (at, call) in calls.iter().enumerate() {
        budget.count_steps(1)?;
        let mut place_of = |item: Item| {
            let place = *places.entry(item.value).or_insert(equal.len());
            if place == equal.len() {
                equal.push((item, EqualCalls::default()));
            }
            place
        };

        match model.container(&call.op) {
            Some(Access::Put(item)) => {
                let place = place_of(item);
                equal[place].1.puts.push(at);
            }
            Some(Access::Took(item)) if call.must => {
                let place = place_of(item);
                equal[place].1.removals.push(at);
            }
            Some(Access::Empty) if call.must => empty_removals.push(at),
            Some(Access::TookSomething) if !call.must => lost.push(at),
            _ => return Ok(ContainerResult::NotOfThisKind),
        }
    }

    let mut values = Vec::with_capacity(equal.len());
    for (item, equal) in equal {
        let is_single = equal.puts.len() <= 1 && equal.removals.len() <= 1;
        let uncertain: Vec<usize> = equal.puts.iter().copied().filter(|&put| !calls[put].must).collect();
        let mut pairing = PairingSearch {
            spans: &moments.spans,
            uncertain: &uncertain,
            is_stack: model.family() == Family::Stack,
            steps: 0,
        };

        // Without any pairing, the calls on this value contradict each other. With too many, the search decides.
        match pairing.all(&equal) {
            Some(pairings) if pairings.is_empty() => {
                // The counterexample has to show that removals of unknown outcome do not help.
                let mut calls = [equal.puts, equal.removals, lost].concat();
                calls.sort_unstable();
                return Ok(ContainerResult::NoOrder(calls));
            }
            Some(pairings) => values.push(RepeatedValue { item, pairings, is_single }),
            None => return Ok(ContainerResult::NotOfThisKind),
        }

        budget.count_steps(pairing.steps)?;
    }

    RepeatedValues { values, places, empty_removals, lost, moments: &moments }.judge(model, calls, order, shared)
}

impl RepeatedValues<'_> {
    /// Tries combinations of pairings until one has a linearization, or none is left.
    fn judge<M: Model>(
        &self,
        model: &M,
        calls: &[ModelCall<M::Op>],
        order: OrderFn,
        shared: &SharedBudget,
    ) -> Result<ContainerResult, BudgetExhausted> {
        let budget = &mut shared.budget();
        let mut choices = Choices::new(self.values.iter().map(|value| value.pairings.len()).collect());
        let mut all_refuted: Vec<usize> = Vec::new();
        loop {
            let (values, refuted, why) = match self.contents(&choices.chosen, budget) {
                Ok(contents) if !contents.lost.is_empty() => {
                    // A contradiction may depend on a removal of unknown outcome: only a linearization is a result.
                    return Ok(match judge_contents(&contents, model.family(), order, shared) {
                        ContainerResult::Refuted(_) => ContainerResult::NotOfThisKind,
                        judged => judged,
                    });
                }
                Ok(contents) => match order(&contents, budget) {
                    Ok(order) => return Ok(ContainerResult::Order(order)),
                    Err(OrderError::Parts(parts)) => {
                        let values =
                            parts.iter().filter_map(ContainerPart::value).map(|at| contents.values[at].item.value);
                        let calls = ContainerContradiction(ContradictionKind::Contents(contents.part(&parts))).calls();
                        (values.collect(), calls, Some((contents, parts)))
                    }
                    Err(OrderError::Exhausted(exhausted)) => return Err(exhausted),
                },
                Err(ContentsError::Refuted(refuted)) => {
                    let values: Vec<Datum> = refuted.iter().filter_map(|&call| value(model, &calls[call])).collect();
                    (values, refuted, None)
                }
                Err(ContentsError::NotUnique) => return Ok(ContainerResult::NotOfThisKind),
                Err(ContentsError::Exhausted(exhausted)) => return Err(exhausted),
            };

            // A contradiction among values that occur once is explained as if all values were distinct.
            let places: Vec<usize> = values.iter().filter_map(|value| self.places.get(value).copied()).collect();
            if places.iter().all(|&place| self.values[place].is_single) {
                return Ok(match why {
                    Some((contents, parts)) => super::refuted(&contents, parts, order, shared),
                    None => ContainerResult::Refuted(ContainerContradiction(ContradictionKind::Value(refuted))),
                });
            }

            // A removal of unknown outcome may have taken one of the equal values, which leaves later ones for the
            // known removals. Such pairings were not tried, so the search decides.
            if !self.lost.is_empty() {
                return Ok(ContainerResult::NotOfThisKind);
            }

            // Only another pairing of one of the values involved can resolve the contradiction.
            let open: Vec<usize> = places.into_iter().filter(|&place| self.values[place].pairings.len() > 1).collect();
            if open.is_empty() {
                return Ok(ContainerResult::NoOrder(self.whole(model, calls, &refuted)));
            }

            // The combinations are many where many values repeat, and a correct container has a quicker way.
            if all_refuted.is_empty()
                && let Some(order) = attempt(model, calls, &mut shared.with_share_of_time(0.5).budget())
            {
                return Ok(ContainerResult::Order(order));
            }

            all_refuted.extend(refuted);
            if !choices.refuse(open, budget)? {
                return Ok(ContainerResult::NoOrder(self.whole(model, calls, &all_refuted)));
            }
        }
    }

    /// Returns these calls, and all others on the same values.
    fn whole<M: Model>(&self, model: &M, calls: &[ModelCall<M::Op>], some: &[usize]) -> Vec<usize> {
        let mut values: Vec<Datum> = some.iter().filter_map(|&call| value(model, &calls[call])).collect();
        values.sort_unstable();
        let on_them =
            |call: &usize| value(model, &calls[*call]).is_some_and(|value| values.binary_search(&value).is_ok());
        let mut whole: Vec<usize> = (0..calls.len()).filter(on_them).chain(some.iter().copied()).collect();

        whole.sort_unstable();
        whole.dedup();
        whole
    }

    /// Builds the contents that result from the chosen pairing of each value.
    fn contents(&self, chosen: &[usize], budget: &mut Budget<'_>) -> Result<Contents, ContentsError> {
        let mut values: Vec<(Item, ValueCalls)> = Vec::with_capacity(self.values.len());
        for (RepeatedValue { item, pairings, .. }, &chosen) in self.values.iter().zip(chosen) {
            budget.count_steps(1)?;
            let calls = |&(put, removal): &(usize, Option<usize>)| {
                (*item, ValueCalls { put: Some(put), removals: removal.into_iter().collect() })
            };
            values.extend(pairings[chosen].iter().map(calls));
        }

        self.moments.contents(&values, &self.empty_removals, &self.lost, budget)
    }
}

/// Returns the value that a call added or removed.
fn value<M: Model>(model: &M, call: &ModelCall<M::Op>) -> Option<Datum> {
    match model.container(&call.op) {
        Some(Access::Put(item) | Access::Took(item)) => Some(item.value),
        _ => None,
    }
}

/// Enumerates the pairings of the calls on one value.
struct PairingSearch<'a> {
    spans: &'a [Span],
    /// Additions that may not have happened.
    uncertain: &'a [usize],
    is_stack: bool,
    steps: usize,
}

impl PairingSearch<'_> {
    /// Returns all pairings, or none if there are too many.
    fn all(&mut self, equal: &EqualCalls) -> Option<Vec<ValuePairing>> {
        let mut found: Vec<ValuePairing> = Vec::new();
        if self.is_stack {
            self.stacked(&equal.puts, &equal.removals, &mut Vec::new(), &mut Vec::new(), &mut found)?;
        } else {
            let mut puts = Vec::new();
            let mut removals = Vec::new();
            self.orders(&equal.puts, &mut Vec::new(), &mut puts)?;
            self.orders(&equal.removals, &mut Vec::new(), &mut removals)?;

            // In a queue, the n-th removal gets the value of the n-th addition.
            for puts in puts.iter().filter(|puts| puts.len() >= equal.removals.len()) {
                for removals in &removals {
                    let removals = removals.iter().copied().map(Some).chain(std::iter::repeat(None));
                    found.push(puts.iter().copied().zip(removals).collect());
                }
            }
        }

        found.iter_mut().for_each(|pairing| pairing.sort_unstable());
        found.sort_unstable();
        found.dedup();
        (found.len() <= MAX_PAIRINGS).then_some(found)
    }

    /// True if this call can come before all others that are left.
    fn is_next(&self, call: usize, left: &[usize]) -> bool {
        let Span { start, end } = self.spans[call].clone();
        left.iter().all(|&other| self.spans[other].start >= start || self.spans[other].end > end)
    }

    /// Collects all orders of equal calls that have to be tried.
    fn orders(&mut self, left: &[usize], order: &mut Vec<usize>, found: &mut Vec<Vec<usize>>) -> Option<()> {
        self.steps += 1 + left.len();
        if self.steps > MAX_STEPS || found.len() > MAX_PAIRINGS {
            return None;
        }

        // The order may end here if none of the remaining calls certainly happened.
        if left.iter().all(|call| self.uncertain.contains(call)) {
            found.push(order.clone());
        }

        let next: Vec<usize> = left.iter().copied().filter(|&call| self.is_next(call, left)).collect();
        for call in next {
            let rest: Vec<usize> = left.iter().copied().filter(|&other| other != call).collect();
            order.push(call);
            self.orders(&rest, order, found)?;
            order.pop();
        }

        Some(())
    }

    /// Collects all pairings that result from the orders of equal calls on a stack.
    fn stacked(
        &mut self,
        puts: &[usize],
        removals: &[usize],
        there: &mut Vec<usize>,
        pairs: &mut ValuePairing,
        found: &mut Vec<ValuePairing>,
    ) -> Option<()> {
        self.steps += 1 + puts.len() + removals.len();
        if self.steps > MAX_STEPS || found.len() > MAX_STEPS / 16 {
            return None;
        }

        let without = |calls: &[usize], gone: usize| -> Vec<usize> {
            calls.iter().copied().filter(|&call| call != gone).collect()
        };
        if removals.is_empty() {
            let left = there.iter().copied().chain(puts.iter().copied().filter(|put| !self.uncertain.contains(put)));
            found.push(pairs.iter().copied().chain(left.map(|put| (put, None))).collect());
            return Some(());
        }

        // A call cannot be next while a call of the other kind is left that ended before it began.
        let waits =
            |call: usize, others: &[usize]| others.iter().any(|&other| self.spans[other].end <= self.spans[call].start);
        let next_puts: Vec<usize> =
            puts.iter().copied().filter(|&put| self.is_next(put, puts) && !waits(put, removals)).collect();
        let next_removals: Vec<usize> = removals
            .iter()
            .copied()
            .filter(|&removal| self.is_next(removal, removals) && !waits(removal, puts))
            .collect();

        for put in next_puts {
            there.push(put);
            self.stacked(&without(puts, put), removals, there, pairs, found)?;
            there.pop();
        }

        // A removal gets the value that was added last.
        for removal in next_removals {
            let Some(put) = there.pop() else { break };
            pairs.push((put, Some(removal)));
            self.stacked(puts, &without(removals, removal), there, pairs, found)?;
            pairs.pop();
            there.push(put);
        }

        Some(())
    }
}
