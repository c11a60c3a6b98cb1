//! A model with steps that a function or an external program computes.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{Data, Meaning, Model};
use crate::history::{Operation, Outcome};

/// The question for the next state: an operation, and the state before it.
#[derive(Clone, Debug, PartialEq)]
pub struct Question {
    /// The state before it.
    pub state: Value,
    /// The operation's name.
    pub f: String,
    /// Its argument.
    pub value: Value,
    /// Its result; none if the outcome is unknown.
    pub result: Option<Value>,
}

/// Computes the next state; none if the operation is illegal in the state before it.
pub type Steps = dyn Fn(&Question) -> Result<Option<Value>, String> + Send + Sync;

/// A model that computes its steps with a function, which is called once for each step.
#[derive(Clone)]
pub struct Told {
    initial: Value,
    steps: Arc<Steps>,
    cache: Arc<Mutex<StepCache>>,
}

/// All results of the function so far, and the states and operations with their numbers.
#[derive(Default)]
struct StepCache {
    states: Numbered<String>,
    ops: Numbered<OpText>,
    /// The next state for each state and operation; none if the operation is illegal there.
    steps: FxHashMap<(u32, u32), Option<u32>>,
    error: Option<String>,
}

/// An operation, with its argument and result as JSON text.
#[derive(Clone, PartialEq, Eq, Hash)]
struct OpText {
    f: String,
    value: String,
    result: Option<String>,
}

/// Things that are numbered in the order in which they come.
struct Numbered<T> {
    all: Vec<T>,
    numbers: FxHashMap<T, u32>,
}

impl<T> Default for Numbered<T> {
    fn default() -> Self {
        Numbered { all: Vec::new(), numbers: FxHashMap::default() }
    }
}

impl<T: Clone + Eq + std::hash::Hash> Numbered<T> {
    fn number(&mut self, item: T) -> u32 {
        let next = u32::try_from(self.all.len()).expect("fewer than 2^32 states were asked for");
        let number = *self.numbers.entry(item.clone()).or_insert(next);
        if number == next {
            self.all.push(item);
        }
        number
    }
}

impl Told {
    /// Creates a model that begins in this state.
    #[must_use]
    pub fn new(initial: Value, steps: Arc<Steps>) -> Told {
        Told { initial, steps, cache: Arc::default() }
    }

    /// Removes and returns the error of a step that could not be computed, if there was one.
    pub(crate) fn take_error(&self) -> Option<String> {
        self.cache().error.take()
    }

    fn cache(&self) -> std::sync::MutexGuard<'_, StepCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Model for Told {
    type State = u32;
    type Op = u32;

    fn name(&self) -> &'static str {
        "of a program"
    }

    fn init(&self, _: &mut Data) -> u32 {
        self.cache().states.number(self.initial.to_string())
    }

    fn read(&self, operation: &Operation<'_>, _: &mut Data) -> Result<Meaning<u32>, String> {
        let result = match operation.outcome() {
            Outcome::Fail => return Ok(Meaning::Never),
            Outcome::Ok => operation.completion.map(|completion| completion.value.to_string()),
            Outcome::Info => None,
        };

        let happened = result.is_some();
        let op = OpText { f: operation.f().to_owned(), value: operation.invoke.value.to_string(), result };
        let op = self.cache().ops.number(op);
        Ok(if happened { Meaning::Must(op) } else { Meaning::May(op) })
    }

    fn step(&self, state: &u32, op: &u32) -> Option<u32> {
        let mut cache = self.cache();

        // After an error every step is illegal, so that the search ends quickly and the error can be reported.
        if cache.error.is_some() {
            return None;
        }
        if let Some(next) = cache.steps.get(&(*state, *op)) {
            return *next;
        }

        let OpText { f, value, result } = cache.ops.all[*op as usize].clone();
        let json = |text: &str| serde_json::from_str(text).unwrap_or_default();
        let state_before = json(&cache.states.all[*state as usize]);
        let question = Question { state: state_before, f, value: json(&value), result: result.as_deref().map(json) };

        let next = match (self.steps)(&question) {
            Ok(next) => next.map(|next| cache.states.number(next.to_string())),
            Err(error) => {
                cache.error = Some(error);
                None
            }
        };

        cache.steps.insert((*state, *op), next);
        next
    }

    fn show_op(&self, op: &u32, _: &Data) -> String {
        let OpText { f, value, result } = self.cache().ops.all[*op as usize].clone();
        let value = if value == "null" { String::new() } else { format!(" {value}") };
        format!("called {f}{value}{}", result.map_or_else(String::new, |result| format!(", which returned {result},")))
    }

    fn show(&self, state: &u32, _: &Data) -> String {
        format!("the state is {}", self.cache().states.all[*state as usize])
    }
}

impl fmt::Debug for Told {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Told").field("initial", &self.initial).finish_non_exhaustive()
    }
}
