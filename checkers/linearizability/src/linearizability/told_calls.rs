//! The calls of a counterexample as their model tells them, in a form that does not depend on the model.
//!
//! The [explanation](super::explain) takes that form, so that it is compiled once.

use super::key_history::{KeyHistory, ModelCall};
use crate::models::{Data, Datum, Forced, Model, Story};

/// A call with the values that it writes and finds.
#[derive(Clone, Copy)]
pub(super) struct ToldCall {
    /// These four are those of its [`ModelCall`].
    pub(super) start: u32,
    pub(super) end: u32,
    pub(super) ret: u32,
    pub(super) must: bool,
    pub(super) produces: Option<Datum>,
    pub(super) observes: Option<Datum>,
}

/// A few calls of one key, and what is known of the key.
pub(super) struct ToldCalls<'a> {
    pub(super) calls: Vec<ToldCall>,
    /// The value that can be observed before any was produced.
    pub(super) initial: Option<Datum>,
    pub(super) holds_text: bool,
    pub(super) data: &'a Data,
    /// The positions of the events of the key's writes that certainly failed.
    pub(super) failed_writes: &'a [(u32, u32)],
    pub(super) narrator: Box<dyn Narrator + 'a>,
}

/// The call that is illegal if all take effect in turn, and the state before it in words.
pub(super) struct IllegalCall {
    pub(super) at: usize,
    pub(super) state: String,
}

/// The questions about the calls that only their model can answer. A call is named by its place among them.
pub(super) trait Narrator {
    /// Describes the whole operation, even if minimising the counterexample forgot a part of it.
    fn effect(&self, at: usize) -> String;

    /// Returns the first other call of the key that produces what this one observes, with its effect.
    fn later_source(&self, at: usize) -> Option<(ToldCall, String)>;

    /// Returns the order that follows from the known one; see [`Model::forced`].
    fn forced(&self, happened: &[bool], before: &[Vec<bool>]) -> Vec<Forced>;

    fn initial_state(&self) -> String;

    fn first_illegal(&self) -> Option<IllegalCall>;
}

impl<'a> ToldCalls<'a> {
    pub(super) fn new<M: Model>(model: &'a M, history: &'a KeyHistory<M>, calls: &'a [ModelCall<M::Op>]) -> Self {
        let narrator = ModelNarrator { model, history, calls };
        ToldCalls {
            calls: calls.iter().map(|call| narrator.tell(call)).collect(),
            initial: model.initially(&history.init),
            holds_text: calls.first().is_some_and(|call| model.text(&call.op).is_some()),
            data: &history.data,
            failed_writes: &history.failed_writes,
            narrator: Box::new(narrator),
        }
    }

    /// Returns the last return of a call that certainly happened.
    pub(super) fn last_return(&self) -> Option<u32> {
        self.calls.iter().filter(|call| call.must).map(|call| call.end).max()
    }
}

struct ModelNarrator<'a, M: Model> {
    model: &'a M,
    history: &'a KeyHistory<M>,
    calls: &'a [ModelCall<M::Op>],
}

impl<M: Model> ModelNarrator<'_, M> {
    fn tell(&self, call: &ModelCall<M::Op>) -> ToldCall {
        let ModelCall { start, end, ret, must, .. } = *call;
        let produces = self.model.produces(&call.op);
        let observes = self.model.observes(&call.op);
        ToldCall { start, end, ret, must, produces, observes }
    }

    fn effect_of(&self, call: &ModelCall<M::Op>) -> String {
        let whole = self.history.calls.binary_search_by_key(&call.start, |call| call.start);
        let op = whole.map_or(&call.op, |at| &self.history.calls[at].op);
        self.model.show_op(op, &self.history.data)
    }
}

impl<M: Model> Narrator for ModelNarrator<'_, M> {
    fn effect(&self, at: usize) -> String {
        self.effect_of(&self.calls[at])
    }

    fn later_source(&self, at: usize) -> Option<(ToldCall, String)> {
        let call = &self.calls[at];
        let observed = self.model.observes(&call.op)?;
        let mut all = self.history.calls.iter();
        let source = all.find(|other| other.start != call.start && self.model.produces(&other.op) == Some(observed))?;
        Some((self.tell(source), self.effect_of(source)))
    }

    fn forced(&self, happened: &[bool], before: &[Vec<bool>]) -> Vec<Forced> {
        let ops: Vec<M::Op> = self.calls.iter().map(|call| call.op.clone()).collect();
        self.model.forced(&Story { ops: &ops, happened, before }, &self.history.data)
    }

    fn initial_state(&self) -> String {
        self.model.show(&self.history.init, &self.history.data)
    }

    fn first_illegal(&self) -> Option<IllegalCall> {
        let mut state = self.history.init.clone();
        for (at, call) in self.calls.iter().enumerate() {
            match self.model.step(&state, &call.op) {
                Some(next) => state = next,
                None => return Some(IllegalCall { at, state: self.model.show(&state, &self.history.data) }),
            }
        }

        None
    }
}
