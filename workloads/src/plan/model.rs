//! Sequential models in their shortest form: a state and a step.

use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use grudge_checkers::history::{Operation, Outcome};
use grudge_checkers::model::{self, Data, Meaning};
use serde_json::Value;

/// An operation as a [`Model`] gets it. Those that have failed are left out, since they did not happen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Call {
    /// Its name.
    pub f: String,
    /// Its argument.
    pub value: Value,
    /// Its result; none if its outcome is unknown, so that any result is possible.
    pub result: Option<Value>,
}

impl Call {
    /// Returns true if it has returned this value, or may have.
    pub fn may_return(&self, value: impl Into<Value>) -> bool {
        self.result.as_ref().is_none_or(|result| *result == value.into())
    }
}

/// The state of an object on which one operation acts at a time. Each key is an object, and begins as the default.
pub trait Model: Clone + Debug + Default + Eq + Hash + Send + 'static {
    /// Its name in reports.
    const NAME: &'static str;

    /// The operations that never change the state.
    const READS: &'static [&'static str] = &["read"];

    /// Returns the state after a call, or none if the call cannot have its result in this state.
    fn step(&self, call: &Call) -> Option<Self>;
}

/// A model in the form that the search for linearizations takes.
pub(crate) struct Searched<M>(pub PhantomData<fn() -> M>);

impl<M: Model> model::Model for Searched<M> {
    type State = M;
    type Op = Call;

    fn name(&self) -> &'static str {
        M::NAME
    }

    fn init(&self, _: &mut Data) -> M {
        M::default()
    }

    fn read(&self, operation: &Operation<'_>, _: &mut Data) -> Result<Meaning<Call>, String> {
        let call = |result| Call { f: operation.f().to_owned(), value: operation.invoke.value.clone(), result };
        Ok(match operation.outcome() {
            Outcome::Ok => Meaning::Must(call(operation.completion.map(|event| event.value.clone()))),
            Outcome::Fail => Meaning::Never,
            _ if M::READS.contains(&operation.f()) => Meaning::Never,
            _ => Meaning::May(call(None)),
        })
    }

    fn step(&self, state: &M, call: &Call) -> Option<M> {
        crate::users_code::run("model", || state.step(call))
    }

    fn is_pure(&self, call: &Call) -> bool {
        M::READS.contains(&call.f.as_str())
    }

    fn show_op(&self, Call { f, value, result }: &Call, _: &Data) -> String {
        let argument = if value.is_null() { String::new() } else { format!(" {value}") };
        match result {
            Some(result) if result != value => format!("did `{f}`{argument} and got {result}"),
            _ => format!("did `{f}`{argument}"),
        }
    }
}
