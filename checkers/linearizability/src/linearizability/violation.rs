//! A key that is not linearizable, and its counterexample.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::Tape;

use super::budget::SharedBudget;
use super::containers::{self, ContainerContradiction};
use super::explain::{self, Explanation};
use super::key_history::{self, KeyHistory, ModelCall};
use super::last_state::LastState;
use super::selected_events::SelectedEvents;
use super::told_calls::ToldCalls;
use super::unpaired::{self, Pairing};
use super::{anomaly_name, excerpt, localize, minimize, shrink};
use crate::models::Model;

/// A key that is not linearizable.
pub(super) struct KeyViolation<M: Model> {
    pub(super) key: Option<String>,
    pub(super) history: Box<KeyHistory<M>>,
    /// Some of its calls that have no linearization either.
    pub(super) calls: Vec<ModelCall<M::Op>>,
    /// The contradiction, if an algorithm without a search found it; the calls are then few enough.
    pub(super) contradiction: Option<ContainerContradiction>,
    /// Position in the history of the return that shows the violation.
    pub(super) at: u32,
}

/// Tells whether the name of the anomaly is wanted, which takes more of the history than the counterexample does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    Wanted,
    Unwanted,
}

impl<M: Model> KeyViolation<M> {
    pub(super) fn from_contradiction(
        key: Option<String>,
        history: Box<KeyHistory<M>>,
        contradiction: ContainerContradiction,
    ) -> Self {
        let calls: Vec<ModelCall<M::Op>> =
            contradiction.calls().into_iter().map(|call| history.calls[call].clone()).collect();
        let at = key_history::last_return(&calls).unwrap_or(0);
        KeyViolation { key, history, calls, contradiction: Some(contradiction), at }
    }

    /// Reduces the calls to a small counterexample, explains it, and names its anomaly.
    pub(super) fn witness(
        self,
        tape: &dyn Tape,
        model: &M,
        naming: Naming,
        shared: &SharedBudget,
    ) -> (Witness, Option<&'static str>) {
        let initial = model.initially(&self.history.init).map(|value| self.history.data.text(value));
        let initial = initial.and_then(|text| text.parse().ok()).unwrap_or_default();
        let name_in = |witness: &Witness, tape: &dyn Tape| match naming {
            Naming::Wanted => anomaly_name(model.name(), &initial, witness, tape),
            Naming::Unwanted => None,
        };

        let last_state = LastState::of(model, &self.history.init, &self.calls, self.at, shared);
        if let Some(witness) = last_state.and_then(|last| last.witness(self.key.as_deref(), model, &self.history, tape))
        {
            let name = name_in(&witness, tape);
            return (witness, name);
        }

        let deadline = shared.deadline();
        let calls = match self.contradiction {
            Some(_) => self.calls,
            None if model.family().is_container() => containers::shrink(model, &self.history, self.calls, deadline),
            None => match unpaired::examine(model, &self.history, self.calls, self.at, deadline) {
                Pairing::Fails(calls) => calls,
                Pairing::Holds(calls) => {
                    // Each stage is more thorough than the one before, and affordable only on the fewer calls that it
                    // leaves.
                    let calls = localize::localize(model, &self.history, calls, shared);
                    let calls = shrink::shrink(model, &self.history, calls, deadline);
                    minimize::minimize(model, &self.history, calls, deadline)
                }
            },
        };

        // The check stored no events, so those of the counterexample are read from the history again.
        let told = ToldCalls::new(model, &self.history, &calls);
        let excerpt = (naming == Naming::Wanted).then(|| excerpt::choose(model, &self.history, &calls)).flatten();
        let mut positions = explain::positions(&told);
        positions.extend(excerpt.iter().flatten().flat_map(|call| [call.start, call.ret]));

        let selected = match SelectedEvents::read(tape, positions.into_iter()) {
            Ok(selected) => selected,
            Err(error) => {
                let reason = format!("its operations cannot be linearized, but cannot be shown: {error}");
                return (Witness { key: self.key, reason, events: Vec::new() }, None);
            }
        };

        let explanation = match &self.contradiction {
            Some(contradiction) => containers::explain(model, &self.history, contradiction, &selected),
            None => explain::explain(&told, &selected),
        };
        let witness = show(self.key.as_deref(), &told, &selected, explanation);

        let excerpt = excerpt.map(|_| selected.into_history());
        let name = name_in(&witness, excerpt.as_ref().map_or(tape, |excerpt| excerpt));
        (witness, name)
    }
}

/// Collects the events that an explanation rests on.
fn show(key: Option<&str>, told: &ToldCalls<'_>, selected: &SelectedEvents, explanation: Explanation<'_>) -> Witness {
    // Completions after the last return that counts prove nothing.
    let last = told.last_return().map_or(usize::MAX, |last| last as usize);
    let mut events = Vec::new();
    for operation in told.calls.iter().filter_map(|call| selected.at(call.start, call.ret)) {
        events.push(operation.invoke);
        if operation.ret.is_some_and(|ret| ret <= last) {
            events.extend(operation.completion);
        }
    }

    if let Some(beside) = &explanation.mentioned {
        events.push(beside.invoke);
        events.extend(beside.completion);
    }

    Witness::of_events(key, explanation.reason, events)
}
