//! Linearizability: each operation appears to take effect at one moment between its invocation and its completion
//! (Herlihy and Wing, "Linearizability: a correctness condition for concurrent objects", 1990).
//!
//! The property is local: a history is linearizable if and only if its part for each key is. So the history is split by
//! key. Keys are decided by polynomial algorithms where these apply, and otherwise by searches that share the time. If
//! a key is not linearizable, its operations are reduced to a small counterexample, which is explained.

mod anomaly;
mod budget;
mod choices;
mod containers;
#[cfg(test)]
mod deadline_polling;
mod decide;
mod descent;
mod excerpt;
mod expire;
mod explain;
mod key_history;
mod last_state;
mod localize;
mod locks;
mod minimize;
mod reads_from;
mod registers;
mod rounds;
mod search;
mod selected_events;
mod shrink;
mod texts;
mod told_calls;
mod unpaired;
mod violation;
mod with_optional;

use std::time::Instant;

use budget::SharedBudget;
use decide::{KeyOutcome, KeyResult, UndecidedKey};
use grudge_checkers_core::diagnosis::{AnomalyName, Diagnosis};
use grudge_checkers_core::judgement::{Checking, Judgement};
pub use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::{Event, History, HistoryError, Operation, Pairing, Tape, by_number};
use key_history::{KeyHistory, Retelling};
use rustc_hash::FxHashMap;
use violation::{KeyViolation, Naming};

pub use self::anomaly::anomaly_name;
pub(crate) use self::last_state::ABRIDGED;
use crate::models::{Model, Retold};

/// Checks whether the history is linearizable by the model.
///
/// If the model cannot read the history, the verdict is `unknown` and the reason names the event.
pub fn check<M: Model>(history: &History, model: &M, limits: &Limits) -> Verdict {
    judge(history, model, limits).verdict
}

/// Like [`check`], with the linearizations of the keys that have one, and the algorithms that were used.
pub fn judge<M: Model>(history: &History, model: &M, limits: &Limits) -> Judgement {
    let mut keys = KeyHistories::default();
    match history.operations() {
        Ok(operations) => operations.iter().for_each(|operation| keys.push(model, operation)),
        Err(error) => return Judgement::bare(unknown(error.to_string()), 0),
    }
    keys.judge(model, history, Naming::Unwanted, limits).0
}

/// Begins a check that is fed event by event. It stores a few bytes per operation, and no event.
#[must_use]
pub fn begin<M: Model + Send + 'static>(model: M, limits: &Limits) -> Box<dyn Checking> {
    begin_with(model, KeyHistories::default(), limits)
}

/// Begins the check of a retold model with the algorithms that are compiled for `object`, which behaves like it.
pub(crate) fn begin_retold<R, M>(retold: Retold<R>, object: M, limits: &Limits) -> Box<dyn Checking>
where
    R: Model + Send + 'static,
    M: Model<Op = R::Op> + Send + 'static,
{
    let name = retold.name;
    let retelling = Retelling { name, read: Box::new(move |operation, data| Model::read(&retold, operation, data)) };
    begin_with(object, KeyHistories { retelling: Some(retelling), ..KeyHistories::default() }, limits)
}

fn begin_with<M: Model + Send + 'static>(model: M, keys: KeyHistories<M>, limits: &Limits) -> Box<dyn Checking> {
    Box::new(LinearizabilityChecker { model, keys, pairing: Pairing::default(), error: None, limits: *limits })
}

struct LinearizabilityChecker<M: Model> {
    model: M,
    keys: KeyHistories<M>,
    pairing: Pairing,
    /// The first event that could not be paired; later events are ignored.
    error: Option<HistoryError>,
    limits: Limits,
}

impl<M: Model + Send> Checking for LinearizabilityChecker<M> {
    fn push(&mut self, event: &Event) -> Option<Witness> {
        if self.error.is_none() {
            let LinearizabilityChecker { model, keys, .. } = self;
            self.error = self.pairing.push(event, |operation| keys.push(model, operation)).err();
        }
        None
    }

    fn finish(self: Box<Self>, tape: &dyn Tape) -> Judgement {
        self.conclude(tape, Naming::Unwanted).0
    }

    fn finish_with_name(self: Box<Self>, tape: &dyn Tape) -> (Judgement, Option<AnomalyName>) {
        self.conclude(tape, Naming::Wanted)
    }
}

impl<M: Model> LinearizabilityChecker<M> {
    fn conclude(self, tape: &dyn Tape, naming: Naming) -> (Judgement, Option<AnomalyName>) {
        let LinearizabilityChecker { model, mut keys, pairing, error, limits } = self;
        if let Some(error) = error {
            return (Judgement::bare(unknown(error.to_string()), keys.operations), None);
        }
        pairing.finish(|operation| keys.push(&model, operation));
        keys.judge(&model, tape, naming, &limits)
    }
}

/// The operations, split by key.
struct KeyHistories<M: Model> {
    /// Index of each key in `keys`; `keyless` is that of the operations without a key.
    places: FxHashMap<Box<str>, usize>,
    keyless: Option<usize>,
    keys: Vec<UndecidedKey<M>>,
    operations: usize,
    retelling: Option<Retelling<M::Op>>,
}

impl<M: Model> Default for KeyHistories<M> {
    fn default() -> Self {
        KeyHistories { places: FxHashMap::default(), keyless: None, keys: Vec::new(), operations: 0, retelling: None }
    }
}

impl<M: Model> KeyHistories<M> {
    fn push(&mut self, model: &M, operation: &Operation<'_>) {
        let key = operation.key();
        self.operations += 1;
        let known = key.map_or(self.keyless, |key| self.places.get(key).copied());
        let place = known.unwrap_or_else(|| {
            let place = self.keys.len();
            match key {
                Some(key) => {
                    self.places.insert(key.into(), place);
                }
                None => self.keyless = Some(place),
            }

            self.keys.push(UndecidedKey { name: key.map(str::to_owned), history: Box::new(KeyHistory::new(model)) });
            place
        });
        self.keys[place].history.push(model, self.retelling.as_ref(), operation);
    }

    fn judge(
        mut self,
        model: &M,
        tape: &dyn Tape,
        naming: Naming,
        limits: &Limits,
    ) -> (Judgement, Option<AnomalyName>) {
        let deadline = Instant::now() + limits.time;

        // Keys are sorted by name, so that the result does not depend on which of them appeared first.
        let places = by_number::places(self.keys.iter().map(|key| key.name.as_deref()).collect());
        by_number::arrange(&mut self.keys, places);

        let shared = SharedBudget::new(deadline, limits.memory);
        let results = rounds::judge(self.keys, model, &shared, limits);
        let mut judgement = Judgement::bare(Verdict::Valid, self.operations);
        let mut gave_up = None;
        let mut violation: Option<Box<KeyViolation<M>>> = None;

        // Of several violations, the one that shows earliest in the history is reported.
        for KeyResult { decider, outcome } in results {
            *judgement.deciders.entry(decider).or_default() += 1;
            match outcome {
                KeyOutcome::Order(order) => judgement.orders.push(order),
                KeyOutcome::GaveUp { reason, prefix } => gave_up = gave_up.or(Some((reason, prefix))),
                KeyOutcome::Violation(found) if violation.as_ref().is_none_or(|first| found.at < first.at) => {
                    violation = Some(found);
                }
                KeyOutcome::Violation(_) => {}
            }
        }

        // One violation decides the history, even if the checks of other keys gave up.
        let mut name = None;
        judgement.verdict = match (violation, gave_up) {
            (Some(violation), _) => {
                let (witness, detail) = violation.witness(tape, model, naming, &shared.with_grace());
                name = detail.and_then(|detail| Diagnosis::detailed(detail, witness.clone()).name());
                Verdict::Invalid { witness }
            }
            (None, Some((reason, prefix))) => {
                judgement.prefix = prefix;
                unknown(reason)
            }
            (None, None) => Verdict::Valid,
        };
        (judgement, name)
    }
}

fn unknown(reason: String) -> Verdict {
    Verdict::Unknown { reason }
}
