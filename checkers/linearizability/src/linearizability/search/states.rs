//! Model states as numbers, and the transitions between them.
//!
//! A model's step can be slow and its states large. So each state is stored once, and transitions are cached as long as
//! there are few. States that no configuration has are removed now and then.

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;

use super::super::budget::{Budget, BudgetExhausted};
use super::super::key_history::ModelCall;
use super::plan::Plan;
use crate::models::Model;

/// The states behind the numbers, independent of their type.
pub(super) trait StateStore {
    /// Returns the transition of an operation of this kind in this state.
    fn step(&mut self, state: u32, kind: u32, budget: &mut Budget<'_>) -> Result<Transition, BudgetExhausted>;

    /// Like [`StateStore::step`], without storing the next state.
    fn classify(&self, state: u32, kind: u32) -> TransitionKind;

    /// Returns the number of states.
    fn count(&self) -> usize;

    /// Keeps only these states, which are sorted, and renumbers them by their index among them.
    fn keep(&mut self, numbers: &[u32], budget: &mut Budget<'_>);

    /// Gives up the states, so that another thread can free them.
    fn into_states(self: Box<Self>) -> Box<dyn Send>;
}

/// An object with its calls, independent of its model.
pub(super) trait Object {
    /// Returns a store that has the initial state as number 0.
    fn states(&self, plan: &Plan, budget: &mut Budget<'_>) -> Result<Box<dyn StateStore + '_>, BudgetExhausted>;
}

pub(super) struct ModelObject<'a, M: Model> {
    pub(super) model: &'a M,
    pub(super) init: &'a M::State,
    pub(super) calls: &'a [ModelCall<M::Op>],
}

impl<M: Model> Object for ModelObject<'_, M> {
    fn states(&self, plan: &Plan, budget: &mut Budget<'_>) -> Result<Box<dyn StateStore + '_>, BudgetExhausted> {
        Ok(Box::new(ModelStates::new(self.model, self.calls, self.init, plan, budget)?))
    }
}

/// The result of an operation in a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transition {
    Illegal,
    To(u32),
}

/// The result of an operation without the number of the next state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransitionKind {
    Illegal,
    Stays,
    Elsewhere,
}

struct ModelStates<'a, M: Model> {
    model: &'a M,
    calls: &'a [ModelCall<M::Op>],
    /// For each kind, one of its calls.
    kinds: Vec<u32>,
    states: IndexSet<M::State, FxBuildHasher>,
    /// Size of the set in bytes, as reserved in the budget.
    bytes: usize,
    /// Heap memory of all states, in bytes.
    heap: usize,
}

/// Overhead of a state in the set, in bytes: its hash and its place in the table.
const STATE_OVERHEAD: usize = 32;

impl<'a, M: Model> ModelStates<'a, M> {
    /// Stores the initial state as number 0.
    fn new(
        model: &'a M,
        calls: &'a [ModelCall<M::Op>],
        init: &M::State,
        plan: &Plan,
        budget: &mut Budget<'_>,
    ) -> Result<Self, BudgetExhausted> {
        let kinds = plan.kinds.iter().map(|kind| kind.call).collect();
        let mut new = ModelStates { model, calls, kinds, states: IndexSet::default(), bytes: 0, heap: 0 };
        new.number(init.clone(), budget)?;
        Ok(new)
    }

    /// Returns the number of a state, and stores the state if it is new.
    fn number(&mut self, state: M::State, budget: &mut Budget<'_>) -> Result<u32, BudgetExhausted> {
        if let Some(known) = self.states.get_index_of(&state) {
            return Ok(known as u32);
        }

        let heap = self.model.heap_bytes(&state);
        budget.reserve_bytes(heap)?;
        self.heap += heap;

        // The set is grown here and not by the insertion, so that its bytes are reserved before they are allocated.
        if self.states.len() == self.states.capacity() {
            let capacity = (2 * self.states.len()).max(8);
            let bytes = capacity * (size_of::<M::State>() + STATE_OVERHEAD);
            budget.reserve_bytes(bytes)?;
            self.states.reserve_exact(capacity - self.states.len());
            budget.release_bytes(self.bytes);
            self.bytes = bytes;
        }

        Ok(self.states.insert_full(state).0 as u32)
    }

    fn op(&self, kind: u32) -> &'a M::Op {
        &self.calls[self.kinds[kind as usize] as usize].op
    }
}

impl<M: Model> StateStore for ModelStates<'_, M> {
    fn step(&mut self, state: u32, kind: u32, budget: &mut Budget<'_>) -> Result<Transition, BudgetExhausted> {
        match self.model.step(&self.states[state as usize], self.op(kind)) {
            Some(next) => Ok(Transition::To(self.number(next, budget)?)),
            None => Ok(Transition::Illegal),
        }
    }

    fn classify(&self, state: u32, kind: u32) -> TransitionKind {
        let state = &self.states[state as usize];
        match self.model.step(state, self.op(kind)) {
            None => TransitionKind::Illegal,
            Some(next) if next == *state => TransitionKind::Stays,
            Some(_) => TransitionKind::Elsewhere,
        }
    }

    fn count(&self) -> usize {
        self.states.len()
    }

    fn keep(&mut self, numbers: &[u32], budget: &mut Budget<'_>) {
        let mut kept = numbers.iter().peekable();
        let mut at = 0;
        let mut heap = 0;
        let model = self.model;
        self.states.retain(|state| {
            at += 1;
            let keep = kept.next_if(|&&number| number == at - 1).is_some();
            heap += if keep { model.heap_bytes(state) } else { 0 };
            keep
        });

        budget.release_bytes(self.heap - heap);
        self.heap = heap;
    }

    fn into_states(self: Box<Self>) -> Box<dyn Send> {
        Box::new(self.states)
    }
}

/// Cached transitions.
pub(super) struct StateCache<'a> {
    store: &'a mut dyn StateStore,
    kinds: usize,
    /// One row for each state.
    steps: Vec<u32>,
}

const ILLEGAL: u32 = u32::MAX;
const UNKNOWN: u32 = u32::MAX - 1;
/// Maximum number of cached transitions: four mebibytes.
const MAX_CACHED: usize = 1 << 20;

impl<'a> StateCache<'a> {
    pub(super) fn new(store: &'a mut dyn StateStore, plan: &Plan) -> Self {
        StateCache { store, kinds: plan.kinds.len(), steps: Vec::new() }
    }

    pub(super) fn count(&self) -> usize {
        self.store.count()
    }

    /// Returns the state after an operation of this kind, if it is legal.
    #[inline]
    pub(super) fn step(
        &mut self,
        state: u32,
        kind: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<u32>, BudgetExhausted> {
        let place = self.place(state, kind, budget)?;
        match place.map(|at| self.steps[at]) {
            Some(ILLEGAL) => return Ok(None),
            Some(UNKNOWN) | None => {}
            Some(next) => return Ok(Some(next)),
        }

        let step = self.store.step(state, kind, budget)?;
        if let Some(at) = place {
            self.steps[at] = match step {
                Transition::Illegal => ILLEGAL,
                Transition::To(next) => next,
            };
        }

        Ok(match step {
            Transition::Illegal => None,
            Transition::To(next) => Some(next),
        })
    }

    /// True if an operation of this kind is legal and changes nothing.
    #[inline]
    pub(super) fn stays(&mut self, state: u32, kind: u32, budget: &mut Budget<'_>) -> Result<bool, BudgetExhausted> {
        let place = self.place(state, kind, budget)?;
        match place.map(|at| self.steps[at]) {
            Some(UNKNOWN) | None => {}
            Some(next) => return Ok(next == state),
        }

        // A step to another state cannot be cached here, because that state has not been given a number.
        let transition = self.store.classify(state, kind);
        if let (Some(at), TransitionKind::Illegal | TransitionKind::Stays) = (place, transition) {
            self.steps[at] = if transition == TransitionKind::Stays { state } else { ILLEGAL };
        }
        Ok(transition == TransitionKind::Stays)
    }

    /// Returns the index of a transition in the cache, or none if the state lies beyond its maximum size.
    #[inline]
    fn place(&mut self, state: u32, kind: u32, budget: &mut Budget<'_>) -> Result<Option<usize>, BudgetExhausted> {
        let row = state as usize * self.kinds;
        if row + self.kinds > self.steps.len() {
            if row + self.kinds > MAX_CACHED {
                return Ok(None);
            }
            let more = row + self.kinds - self.steps.len();
            budget.reserve(&mut self.steps, more)?;
            self.steps.resize(row + self.kinds, UNKNOWN);
        }

        Ok(Some(row + kind as usize))
    }

    /// Keeps only these states, which are sorted, and renumbers them by their index among them.
    pub(super) fn keep(&mut self, numbers: &[u32], budget: &mut Budget<'_>) {
        self.store.keep(numbers, budget);
        self.steps.clear();
    }
}
