//! What the user says of the initial state counts in every model.
//!
//! Registers, counters and banks take it as a parameter. Texts, sets and containers are [filled](Filling) by operations
//! that precede the history. Any other checker cannot use it, and so must not report a violation that it may explain.

use grudge_checkers_core::profile::ObjectKind;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::{Action, Kind, is_false};
use grudge_checkers_linearizability::model::Named;
use rustc_hash::FxHashSet;
use serde_json::Value;

use super::{Assumption, Assumptions, Criterion, Judged};
use crate::checker::Checker;

/// The operations that bring an empty object into its initial state, one after another.
pub(super) struct Filling<'a> {
    pub(super) operation: &'static str,
    pub(super) arguments: &'a [Value],
}

impl<'a> Filling<'a> {
    /// Returns none if the criterion needs no such operations, or if the initial value is no state of its objects.
    pub(super) fn of(criterion: &Criterion, assumptions: &'a Assumptions) -> Option<Filling<'a>> {
        let initial = assumptions.initial.as_ref()?;
        let profile = criterion.profile();

        let (action, arguments) = match (criterion.checker()?, profile.objects, initial) {
            (Checker::Linearizable(Named::Kv), _, Value::String(_)) => {
                (Action::Overwrite, std::slice::from_ref(initial))
            }
            (Checker::Linearizable(Named::Set), _, Value::Array(elements))
            | (_, ObjectKind::GrowingSets, Value::Array(elements)) => (Action::Add, &elements[..]),
            (_, ObjectKind::Containers, Value::Array(elements)) => (Action::Insert, &elements[..]),
            _ => return None,
        };

        let operation = *profile.operations.iter().find(|name| Action::of(name) == Some(action))?;
        Some(Filling { operation, arguments })
    }
}

/// Withdraws a violation that the initial state may explain, if the checker has not used what was said of that.
pub(super) fn admit(judged: &mut Judged, assumptions: &Assumptions) {
    let Verdict::Invalid { witness } = &judged.judgement.verdict else { return };
    let is_of_initial = |it: &Assumption| matches!(it, Assumption::Initial | Assumption::UnknownInitial);
    let Some(unused) = judged.criterion.unused(assumptions).find(is_of_initial) else { return };

    let may_explain = match &assumptions.initial {
        // Such a value says that the objects were empty, unless an operation has found just that value.
        Some(initial) if is_empty(initial) => false,
        Some(initial) if *initial == 0 || is_false(initial) => {
            witness.events.iter().any(|event| event.kind == Kind::Ok && event.value == *initial)
        }
        _ => !is_missed_element(judged) && rests_on_earlier_state(witness, &judged.criterion),
    };

    if may_explain {
        let model = judged.criterion.name();
        let option = unused.option();
        let violation = &witness.reason;
        judged.withdraw(format!("`{model}` cannot use this {option}, and the initial state may explain: {violation}"));
    }
}

/// Returns true if a set that only grows has missed an element, which no further elements can explain.
fn is_missed_element(judged: &Judged) -> bool {
    let is_missed = judged.name.as_ref().is_some_and(|name| matches!(name.anomaly.as_str(), "lost" | "stale"));
    is_missed && judged.criterion.profile().objects == ObjectKind::GrowingSets
}

/// Returns true if an operation of a counterexample may have found or undone something from before the history.
fn rests_on_earlier_state(witness: &Witness, criterion: &Criterion) -> bool {
    // Only in linearizability is the initial value gone for everyone as soon as a write has returned.
    let is_linearizable = matches!(criterion.checker(), Some(Checker::Linearizable(_)));

    let mut holders = FxHashSet::default();
    let mut overwritten_keys = FxHashSet::default();
    let mut late_readers = FxHashSet::default();

    for event in &witness.events {
        let is_from_earlier = match (event.kind, Action::of(&event.f)) {
            (Kind::Invoke, Some(Action::Find)) if is_linearizable && overwritten_keys.contains(&event.key) => {
                late_readers.insert(event.process);
                false
            }
            (Kind::Invoke | Kind::Fail | Kind::Info, _) => false,
            (Kind::Ok, Some(Action::Overwrite)) => {
                overwritten_keys.insert(&event.key);
                false
            }
            (Kind::Ok, Some(Action::Acquire)) => {
                holders.insert(event.process);
                false
            }
            (Kind::Ok, Some(Action::Find | Action::Take)) => {
                !is_empty(&event.value) && !late_readers.contains(&event.process)
            }
            (Kind::Ok, Some(Action::Test | Action::Remove)) => event.value == true,
            (Kind::Ok, Some(Action::Add)) => is_false(&event.value),
            (Kind::Ok, Some(Action::Release | Action::Change)) => !holders.contains(&event.process),
            (Kind::Ok, Some(Action::Insert | Action::Delete | Action::Generate)) => false,
            (Kind::Ok, _) => true,
        };

        if is_from_earlier {
            return true;
        }
    }
    false
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(elements) => elements.is_empty(),
        Value::Object(members) => members.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}
