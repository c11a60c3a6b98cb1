//! Checks whether a counterexample proves that its history has no linearization.
//!
//! A linearizable history has a linearization at every moment: an operation that had not returned by then may have
//! happened or not. A linearization stays legal without some operations, unless a remaining one
//! [depends](Replay::depends) on one of these. So the operations of a counterexample are a proof if there is a moment,
//! one of the returns that it shows, at which they have no linearization even after each one that depends on an
//! operation outside was made to [forget](Replay::forget) its observation, or was left out as well. Operations that
//! began later are only mentioned.
//!
//! At the first such moment, they must also have no [innocent](super::innocent) explanation, in which any of the other
//! operations have taken effect. For most objects that follows from the above, and is a second opinion. It is the proof
//! for a lock with a release that belongs to no acquisition of its process, since pairs cannot be left out there.

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::{Event, History, Operation, Process};

use super::any_replay::AnyReplay;
use super::innocent::Candidate;
use super::{Part, Replay};

/// The most steps of a search for an innocent explanation that is only a second opinion.
const SECOND_OPINION_STEPS: u64 = 200_000;

/// Checks that these operations, a part of those of the counterexample's key, have no linearization, so that the whole
/// has none.
///
/// # Errors
/// The reason why it is no proof.
pub fn verify_witness<R: Replay>(object: &R, history: &History, witness: &Witness, steps: u64) -> Result<(), String> {
    WitnessCheck::new(object, history, witness, steps).map(drop).map_err(|unproven| unproven.to_string())
}

/// Like [`verify_witness`], but returns false if `steps` are not enough for a result.
pub(super) fn is_proven<R: Replay>(
    object: &R,
    history: &History,
    witness: &Witness,
    steps: u64,
) -> Result<bool, String> {
    match WitnessCheck::new(object, history, witness, steps) {
        Ok(_) => Ok(true),
        Err(Unproven::GaveUp { .. }) => Ok(false),
        Err(unproven) => Err(unproven.to_string()),
    }
}

/// The reasons why a counterexample is no proof.
#[derive(Debug, thiserror::Error)]
enum Unproven {
    #[error("{0}")]
    NoHistory(String),
    #[error("the counterexample's {operations} operations have a legal order")]
    HasOrder { operations: usize },
    #[error("the counterexample's {operations} operations have a legal order together with some that it does not show")]
    HasExplanation { operations: usize },
    #[error("the counterexample's {operations} operations have too many orders to try")]
    GaveUp { operations: usize },
}

/// Returns an operation of the counterexample that its proof does not need; none if the counterexample is minimal,
/// which means that leaving out any operation, with those that go with it, makes the rest linearizable. Operations that
/// the reason only mentions do not count.
///
/// # Errors
/// The counterexample proves nothing even as a whole.
pub fn spare_operation<R: Replay>(
    object: &R,
    history: &History,
    witness: &Witness,
    steps: u64,
) -> Result<Option<Event>, String> {
    let check = WitnessCheck::new(object, history, witness, steps).map_err(|unproven| unproven.to_string())?;
    let mut shown = check.inside.iter().copied().filter(|&number| !check.is_only_mentioned(number));
    let spare = shown.find(|number| match check.can_omit_pairs {
        true => check.has_legal_order(Some(*number), steps) == Some(false),
        false => check.without(*number).prove(steps).is_ok(),
    });
    Ok(spare.map(|number| check.operations[number].0.invoke.clone()))
}

#[derive(Clone)]
struct WitnessCheck<'a> {
    object: &'a dyn AnyReplay,
    /// All operations of the counterexample's key, each with its part.
    operations: Vec<(Operation<'a>, Part)>,
    /// Numbers of operations that are left out together.
    pairs: BTreeMap<usize, usize>,
    /// False if a release may have freed what another process had acquired. There are no pairs then.
    can_omit_pairs: bool,
    /// Numbers of the operations of the counterexample.
    inside: BTreeSet<usize>,
    /// The moments to try: the returns that the counterexample shows.
    returns: BTreeSet<usize>,
    /// The operations of the counterexample that go with no operation of unknown outcome at the moment.
    settled: BTreeSet<usize>,
    /// The moment at which they have no linearization.
    now: usize,
}

impl<'a> WitnessCheck<'a> {
    fn new(object: &'a dyn AnyReplay, history: &'a History, witness: &Witness, steps: u64) -> Result<Self, Unproven> {
        let operations = history.operations().map_err(|error| Unproven::NoHistory(error.to_string()))?;
        let of_key = operations.into_iter().filter(|operation| operation.key() == witness.key.as_deref());
        let operations: Vec<_> = of_key.map(|operation| (operation, object.part(&operation))).collect();

        let shown: BTreeSet<u64> = witness.events.iter().map(|event| event.index).collect();
        let is_shown = |number: &usize| shown.contains(&operations[*number].0.invoke.index);
        let inside: BTreeSet<usize> = (0..operations.len()).filter(is_shown).collect();

        let returned = inside
            .iter()
            .map(|&number| &operations[number])
            .filter(|(operation, _)| operation.completion.is_some_and(|completion| shown.contains(&completion.index)));

        let returns: BTreeSet<usize> = returned.filter_map(|(operation, part)| part.returned(operation)).collect();

        let mut pairs = pairs(object, &operations);
        let can_omit_pairs = are_releases_paired(object, &operations, &pairs, returns.last().copied().unwrap_or(0));
        if !can_omit_pairs {
            pairs.clear();
        }

        let settled = BTreeSet::new();
        WitnessCheck { object, operations, pairs, can_omit_pairs, inside, returns, settled, now: 0 }.prove(steps)
    }

    fn without(&self, number: usize) -> Self {
        let mut check = self.clone();
        check.inside.remove(&number);
        check
    }

    /// Goes to the first moment without a legal order, and makes sure that nothing outside explains it.
    fn prove(mut self, steps: u64) -> Result<Self, Unproven> {
        let operations = self.inside.len();
        let mut tried_all = true;

        for now in self.returns.clone() {
            self.go_to(now);
            match self.has_legal_order(None, steps) {
                Some(false) => {
                    return match self.has_innocent_order(steps) {
                        Some(true) => Err(Unproven::HasExplanation { operations }),
                        None if !self.can_omit_pairs => Err(Unproven::GaveUp { operations }),
                        Some(false) | None => Ok(self),
                    };
                }
                Some(true) => {}
                None => tried_all = false,
            }
        }

        Err(if tried_all { Unproven::HasOrder { operations } } else { Unproven::GaveUp { operations } })
    }

    /// Sets the moment. Only what the counterexample has shown by then can settle an operation.
    fn go_to(&mut self, now: usize) {
        let shown = self.inside.iter().map(|number| &self.operations[*number]);
        let begun = shown.filter(|(operation, part)| *part != Part::Never && operation.call < now);
        let as_of_now = |(operation, _): &(Operation<'a>, Part)| match operation.ret > Some(now) {
            true => Operation { completion: None, ret: None, ..*operation },
            false => *operation,
        };
        let known: Vec<Operation<'_>> = begun.map(as_of_now).collect();

        let is_settled = |number: &usize| self.object.is_settled(&self.operations[*number].0, &mut known.iter());
        self.settled = self.inside.iter().copied().filter(is_settled).collect();
        self.now = now;
    }

    /// Tells whether the operations have a linearization if any others may have happened, each in its own time. A pair
    /// that is left out explains nothing, since its release only undoes its own acquisition.
    fn has_innocent_order(&self, steps: u64) -> Option<bool> {
        let candidates = self.operations.iter().enumerate().filter_map(|(number, (operation, part))| {
            let is_inside = self.inside.contains(&number);
            let may_take_part = !self.is_only_mentioned(number) && (is_inside || !self.pairs.contains_key(&number));
            let deadline = part.returned(operation).filter(|ret| *ret <= self.now);
            may_take_part.then_some(Candidate {
                operation: *operation,
                is_required: is_inside && deadline.is_some(),
                deadline,
            })
        });

        let steps = if self.can_omit_pairs { steps.min(SECOND_OPINION_STEPS) } else { steps };
        self.object.has_innocent_order(&candidates.collect::<Vec<_>>(), steps)
    }

    /// Returns true if the operation is no part of an order, or began after that moment.
    fn is_only_mentioned(&self, number: usize) -> bool {
        let (operation, part) = &self.operations[number];
        *part == Part::Never || operation.call > self.now
    }

    /// Tells whether the operations have a linearization without `omitted`.
    fn has_legal_order(&self, omitted: Option<usize>, steps: u64) -> Option<bool> {
        let began = |number: &usize| self.operations[*number].0.call < self.now;
        let stays = |number: &usize| began(number) && Some(*number) != omitted;
        let mut kept: BTreeSet<usize> = self.inside.iter().copied().filter(stays).collect();
        let mut outside: Vec<usize> =
            (0..self.operations.len()).filter(began).filter(|number| !kept.contains(number)).collect();
        let mut weakened: BTreeMap<usize, Event> = BTreeMap::new();
        let lacks_partner = |number: &usize, kept: &BTreeSet<usize>| {
            let other = self.pairs.get(number);
            other.is_some_and(|other| Some(*other) == omitted || (began(other) && !kept.contains(other)))
        };

        // Weaken or drop each operation that needs one outside, until the rest is self-contained. Otherwise the lack of
        // an order might only be due to what was left out.
        loop {
            let needs_outside = |number: &usize| {
                let depends = || outside.iter().any(|&other| self.depends(*number, other, &kept));
                lacks_partner(number, &kept) || (!weakened.contains_key(number) && depends())
            };

            let Some(number) = kept.iter().copied().find(needs_outside) else { break };
            match self.object.forget(&self.operations[number].0) {
                Some(event) => {
                    weakened.insert(number, event);
                }
                None => {
                    kept.remove(&number);
                    outside.push(number);
                }
            }
        }

        let operations = kept.iter().map(|&number| {
            let (operation, part) = self.operations[number];
            let invoke = weakened.get(&number).unwrap_or(operation.invoke);

            // Its later result is known, but not whether it had happened by now.
            let is_open = part.returned(&operation).is_some_and(|ret| ret > self.now);
            (Operation { invoke, ..operation }, if is_open { Part::May } else { part })
        });

        self.object.has_legal_order(&operations.collect::<Vec<_>>(), steps)
    }

    /// Tells whether a kept operation needs another one, which is not kept.
    fn depends(&self, number: usize, other: usize, kept: &BTreeSet<usize>) -> bool {
        let (operation, own) = &self.operations[number];
        let (on, part) = &self.operations[other];
        if *part == Part::Never {
            return false;
        }

        let settled = || *part == Part::May && self.settled.contains(&number);
        if self.object.goes_with(operation, on) && !settled() {
            return true;
        }

        // An operation can depend only on one that was called before it ended.
        let end = own.returned(operation).map_or(self.now, |ret| ret.min(self.now));
        // For a shown operation it matters that its effect was overwritten.
        let overwritten = || !self.inside.contains(&other) && self.is_overwritten(number, other, kept);
        on.call < end && self.object.depends(operation, on) && !overwritten()
    }

    /// Returns true if a kept operation overwrote the effect of `other` before this one was called.
    fn is_overwritten(&self, number: usize, other: usize, kept: &BTreeSet<usize>) -> bool {
        let (operation, _) = &self.operations[number];
        let (on, part) = &self.operations[other];
        let Some(overwritten_return) = part.returned(on) else { return false };
        kept.iter().map(|&number| &self.operations[number]).any(|(between, part)| {
            let ret = part.returned(between).filter(|ret| *ret < operation.call);
            ret.is_some() && overwritten_return < between.call && self.object.overwrites_for(operation, between)
        })
    }
}

/// Returns the pairs of operations of one process, in the order of the history. Pairs can be nested.
fn pairs(object: &dyn AnyReplay, operations: &[(Operation<'_>, Part)]) -> BTreeMap<usize, usize> {
    let mut pairs = BTreeMap::new();
    let mut unpaired: BTreeMap<Process, Vec<usize>> = BTreeMap::new();
    for (number, (operation, _)) in operations.iter().enumerate().filter(|(_, (_, part))| *part != Part::Never) {
        let unpaired = unpaired.entry(operation.session()).or_default();
        match unpaired.pop_if(|before| object.are_a_pair(&operations[*before].0, operation)) {
            Some(before) => pairs.extend([(before, number), (number, before)]),
            None => unpaired.push(number),
        }
    }

    pairs
}

/// Returns true if each release before a moment follows an acquisition of its process that had succeeded.
fn are_releases_paired(
    object: &dyn AnyReplay,
    operations: &[(Operation<'_>, Part)],
    pairs: &BTreeMap<usize, usize>,
    now: usize,
) -> bool {
    let begun = operations.iter().enumerate().filter(|(_, (it, part))| *part != Part::Never && it.call < now);
    begun.filter(|(_, (operation, _))| object.gives_back(operation)).all(|(number, (release, _))| {
        let acquisition = pairs.get(&number).map(|other| &operations[*other]);
        acquisition.and_then(|(it, part)| part.returned(it)).is_some_and(|ret| ret < release.call)
    })
}
