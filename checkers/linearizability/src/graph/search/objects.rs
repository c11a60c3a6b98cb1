//! The objects of a history behind one interface, so that the searches are compiled once for all models.

use grudge_checkers_history::Operation;
use grudge_checkers_history::order::OpId;
use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::models::{Access, Data, Datum, Family, Meaning, Model};

/// The number of a state of an object.
pub(super) type StateId = u32;

/// The state of each object before its first operation.
pub(super) const INITIAL_STATE: StateId = 0;

/// The part of an operation in a legal order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Must,
    May,
    /// It has no effect, and only passes the order on.
    Never,
}

/// What the searches know of an operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) key: u32,
    pub(super) role: Role,
    pub(super) is_pure: bool,
    pub(super) observes: Option<Datum>,
    pub(super) produces: Option<Datum>,
}

/// What they know of the nodes of an order that have numbers behind those of its operations.
const RELAY: Call = Call { key: 0, role: Role::Never, is_pure: true, observes: None, produces: None };

/// A model with the operations that it has read.
trait Steps {
    fn read(&mut self, operation: &Operation<'_>, key: u32) -> Result<Call, String>;
    fn register_value(&self) -> Option<Datum>;
    fn step(&mut self, state: StateId, op: OpId) -> Option<StateId>;
    fn is_legal(&self, order: &[OpId], calls: &[Call], keys: usize) -> bool;
    fn state_bytes(&self) -> usize;
    fn forget_states(&mut self);
    fn access(&self, op: OpId) -> Option<Access>;
    fn describe(&self, op: OpId) -> Option<String>;
}

/// The operations of a history, as a model reads them.
pub struct Objects {
    steps: Box<dyn Steps>,
    calls: Vec<Call>,
    keys: FxHashMap<Box<str>, u32>,
}

impl Objects {
    /// Creates them with room for this number of operations.
    pub fn new<M: Model + 'static>(model: M, capacity: usize) -> Objects {
        let mut data = Data::default();
        let states = IndexSet::from_iter([model.init(&mut data)]);
        let steps = Box::new(ModelSteps { model, data, ops: Vec::with_capacity(capacity), states, bytes: 0 });
        Objects { steps, calls: Vec::with_capacity(capacity), keys: FxHashMap::default() }
    }

    /// Adds the next operation.
    pub fn push(&mut self, operation: &Operation<'_>) -> Result<(), String> {
        let next = self.key_count() as u32;
        let key = operation.key().map_or(0, |key| match self.keys.get(key) {
            Some(known) => *known,
            None => *self.keys.entry(key.into()).or_insert(next),
        });

        self.calls.push(self.steps.read(operation, key)?);
        Ok(())
    }

    pub(super) fn call(&self, op: OpId) -> &Call {
        self.calls.get(op as usize).unwrap_or(&RELAY)
    }

    /// Returns false for a node that only passes the order on.
    pub(super) fn is_operation(&self, node: OpId) -> bool {
        (node as usize) < self.calls.len()
    }

    /// Returns the number of keys, of which the first is that of the operations without one.
    pub(super) fn key_count(&self) -> usize {
        self.keys.len() + 1
    }

    /// Returns the initial value if the objects are registers.
    pub(super) fn register_value(&self) -> Option<Datum> {
        self.steps.register_value()
    }

    /// Returns the value that an operation on a container is known to concern.
    pub(super) fn contained_value(&self, op: OpId) -> Option<Datum> {
        match self.steps.access(op)? {
            Access::Put(item) | Access::Took(item) => Some(item.value),
            Access::Element(value, _) => Some(value),
            Access::Empty | Access::TookSomething => None,
        }
    }

    /// Returns true for a removal from a container whose outcome is unknown.
    pub(super) fn takes_unknown_value(&self, op: OpId) -> bool {
        self.steps.access(op) == Some(Access::TookSomething)
    }

    /// Returns the state after an operation, if that is legal.
    pub(super) fn step(&mut self, state: StateId, op: OpId) -> Option<StateId> {
        self.steps.step(state, op)
    }

    /// Replays an order.
    pub(super) fn is_legal(&self, order: &[OpId]) -> bool {
        self.steps.is_legal(order, &self.calls, self.key_count())
    }

    /// Returns the memory of the states that steps have led to.
    pub(super) fn state_bytes(&self) -> usize {
        self.steps.state_bytes()
    }

    pub(super) fn forget_states(&mut self) {
        self.steps.forget_states();
    }

    /// Returns an operation in words that follow the name of a process, unless it has no effect.
    pub(super) fn describe(&self, op: OpId) -> Option<String> {
        self.steps.describe(op)
    }
}

struct ModelSteps<M: Model> {
    model: M,
    data: Data,
    ops: Vec<Option<M::Op>>,
    states: IndexSet<M::State, FxBuildHasher>,
    bytes: usize,
}

impl<M: Model> Steps for ModelSteps<M> {
    fn read(&mut self, operation: &Operation<'_>, key: u32) -> Result<Call, String> {
        let model = &self.model;
        let meaning =
            model.read(operation, &mut self.data).map_err(|why| format!("the model {} {why}", model.name()))?;
        let (role, op) = match meaning {
            Meaning::Must(op) => (Role::Must, Some(op)),
            Meaning::May(op) if !model.is_pure(&op) => (Role::May, Some(op)),
            Meaning::May(_) | Meaning::Never => (Role::Never, None),
        };

        let call = Call {
            key,
            role,
            is_pure: op.as_ref().is_none_or(|op| model.is_pure(op)),
            observes: op.as_ref().and_then(|op| model.observes(op)),
            produces: op.as_ref().and_then(|op| model.produces(op)),
        };
        self.ops.push(op);
        Ok(call)
    }

    fn register_value(&self) -> Option<Datum> {
        self.model.initially(&self.states[0]).filter(|_| self.model.family() == Family::Register)
    }

    fn step(&mut self, state: StateId, op: OpId) -> Option<StateId> {
        let Some(Some(op)) = self.ops.get(op as usize) else { return Some(state) };
        let next = self.model.step(&self.states[state as usize], op)?;
        if self.model.is_pure(op) {
            return Some(state);
        }

        // The set keeps a hash and an index beside each state, and doubles when it grows.
        let bytes = 2 * (size_of::<M::State>() + 24) + self.model.heap_bytes(&next);
        let (number, is_new) = self.states.insert_full(next);
        self.bytes += if is_new { bytes } else { 0 };
        Some(number as StateId)
    }

    fn is_legal(&self, order: &[OpId], calls: &[Call], keys: usize) -> bool {
        let mut states = vec![self.states[0].clone(); keys];
        order.iter().all(|op| {
            let Some(Some(step)) = self.ops.get(*op as usize) else { return true };
            let state = &mut states[calls[*op as usize].key as usize];
            self.model.step(state, step).map(|next| *state = next).is_some()
        })
    }

    fn state_bytes(&self) -> usize {
        self.bytes
    }

    fn forget_states(&mut self) {
        self.states.truncate(1);
        self.states.shrink_to_fit();
        self.bytes = 0;
    }

    fn access(&self, op: OpId) -> Option<Access> {
        self.model.container(self.ops.get(op as usize)?.as_ref()?)
    }

    fn describe(&self, op: OpId) -> Option<String> {
        self.ops[op as usize].as_ref().map(|op| self.model.show_op(op, &self.data))
    }
}
