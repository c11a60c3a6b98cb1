//! The counterexample of a model of which only the steps are known.
//!
//! Any call may need all that came before it, so none can be left out. The counterexample has the last few calls
//! instead, and names a state to which all earlier ones can have led.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::Tape;

use super::budget::SharedBudget;
use super::explain::describe;
use super::key_history::{KeyHistory, ModelCall, NEVER};
use super::search::SearchResult;
use super::selected_events::SelectedEvents;
use super::shrink::search_part;
use crate::models::{Family, Model, Needs};

/// The words by which the reason of a counterexample says that it does not begin with the initial state.
pub(crate) const ABRIDGED: &str = "which no order of all operations allows";

/// The most calls that change the state in a counterexample that begins with the initial state.
const MAX_WHOLE: usize = 8;
/// The most calls that are shown before the impossible one, and the most that are shown as pending beside it.
const MAX_SHOWN: usize = 3;

/// A call with the state after it.
struct Change<M: Model> {
    call: ModelCall<M::Op>,
    state: M::State,
}

/// The end of a legal order that gets as far as any.
pub(super) struct LastState<'c, M: Model> {
    /// The call that no order can explain.
    blocker: &'c ModelCall<M::Op>,
    /// The last calls of that order that change the state.
    changes: Vec<Change<M>>,
    /// Calls that overlap the blocker, and are not among those.
    pending: Vec<&'c ModelCall<M::Op>>,
}

impl<'c, M: Model> LastState<'c, M> {
    /// Returns none if the calls, which have no linearization from the return at `at` on, can be shrunk to a few.
    pub(super) fn of(
        model: &M,
        init: &M::State,
        calls: &'c [ModelCall<M::Op>],
        at: u32,
        shared: &SharedBudget,
    ) -> Option<Self> {
        let is_opaque = model.family() == Family::Any && matches!(model.needs(), Needs::AllBefore);
        let updates = calls.iter().filter(|call| !model.is_pure(&call.op));
        if !is_opaque || updates.clone().count() <= MAX_WHOLE {
            return None;
        }

        let blocker = calls.iter().find(|call| call.must && call.end == at)?;
        let changes = last_changes(model, init, calls, blocker, shared).unwrap_or_default();

        let is_shown = |call: &ModelCall<M::Op>| changes.iter().any(|change| change.call.start == call.start);
        let pending =
            updates.rev().filter(|call| call.end > blocker.start && call.start != blocker.start && !is_shown(call));
        Some(LastState { blocker, pending: pending.take(MAX_SHOWN).collect(), changes })
    }

    pub(super) fn witness(
        &self,
        key: Option<&str>,
        model: &M,
        history: &KeyHistory<M>,
        tape: &dyn Tape,
    ) -> Option<Witness> {
        let changes = self.changes.iter().map(|change| &change.call);
        let shown = changes.chain(self.pending.iter().copied()).chain([self.blocker]);
        let selected = SelectedEvents::read(tape, shown.clone().flat_map(|call| [call.start, call.ret])).ok()?;

        let operation = |call: &ModelCall<M::Op>| selected.at(call.start, call.ret);
        let words =
            |call: &ModelCall<M::Op>| Some(describe(&operation(call)?, &model.show_op(&call.op, &history.data)));

        let mut reason = format!("{}, {ABRIDGED}", words(self.blocker)?);
        for (number, Change { call, state }) in self.changes.iter().enumerate() {
            let link = if number == 0 { ". In one that is legal until then," } else { ";" };
            reason += &format!("{link} {} after {}", model.show(state, &history.data), words(call)?);
        }
        Some(Witness::of(key, reason, shown.filter_map(operation)))
    }
}

/// Searches a legal order in which the blocker need not have happened, and returns its last changes of the state.
fn last_changes<M: Model>(
    model: &M,
    init: &M::State,
    calls: &[ModelCall<M::Op>],
    blocker: &ModelCall<M::Op>,
    shared: &SharedBudget,
) -> Option<Vec<Change<M>>> {
    let mut part = calls.to_vec();
    for call in part.iter_mut().filter(|call| call.start == blocker.start || !call.must) {
        call.must = false;
        call.end = NEVER;
    }
    part.retain(|call| call.must || !model.is_pure(&call.op));

    let Ok(SearchResult::Order(order)) = search_part(model, init, &mut part, shared) else { return None };
    let mut changes = Vec::new();
    let mut state = init.clone();
    for call in order.into_iter().map(|number| &part[number]) {
        let next = model.step(&state, &call.op)?;

        // The first call is kept in any case, so that a state is named.
        if next != state || changes.is_empty() {
            changes.push(Change { call: call.clone(), state: next.clone() });
            changes.drain(..changes.len().saturating_sub(MAX_SHOWN));
        }
        state = next;
    }
    Some(changes)
}
