//! A model with steps that a function or an external program computes.
//!
//! A step may lead to several states. The search then goes on with the set of all that are possible, as in the powerset
//! construction (Rabin and Scott, "Finite automata and their decision problems", 1959).

use std::fmt;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError};

use grudge_checkers_history::{Operation, Outcome};
use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap};
use serde_json::Value;
use smallvec::SmallVec;

use super::{Data, Meaning, Model};

/// The most states that may be possible at once.
const MAX_POSSIBLE: usize = 10_000;
/// The most of them that a sentence names.
const MAX_SHOWN: usize = 4;

/// The question for the next state: an operation, and the state before it.
#[derive(Clone, Debug, PartialEq)]
pub struct Question {
    /// The state before it.
    pub state: Value,
    /// The operation's name.
    pub f: String,
    /// Its argument.
    pub value: Value,
    /// Its result; none if the outcome is unknown, or if it has failed.
    pub result: Option<Value>,
}

/// What a model learns of an operation only if its [`ToldRules`] ask for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct CallContext {
    /// Its key.
    pub key: Option<String>,
    /// The name of its client, or else the number of its process.
    pub client: Option<String>,
    /// The error with which it has failed, which may be empty.
    pub failure: Option<String>,
}

/// What a model says about itself. The less it asks for, the more questions are alike and are asked only once.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ToldRules {
    /// The names of the operations that leave every state as it was.
    pub reads: Vec<String>,
    /// True if it gets the key of each operation.
    pub gets_key: bool,
    /// True if it gets the client.
    pub gets_client: bool,
    /// True if it gets the operations that have failed, too.
    pub gets_failures: bool,
}

/// Computes the next state; none if the operation is illegal in the state before it.
pub type Steps = dyn Fn(&Question) -> Result<Option<Value>, String> + Send + Sync;

/// Computes all states that may follow; none if the operation is illegal in the state before it.
pub type PossibleSteps = dyn Fn(&Question, &CallContext) -> Result<Vec<Value>, String> + Send + Sync;

/// A model that computes its steps with a function, which is called once for each step.
#[derive(Clone)]
pub struct Told {
    initial: Value,
    rules: Arc<ToldRules>,
    steps: Arc<PossibleSteps>,
    cache: Arc<Mutex<StepCache>>,
}

/// The numbers of some states, in increasing order.
type StateSet = SmallVec<[u32; 2]>;

/// All results of the function so far, and the states and operations with their numbers.
#[derive(Default)]
struct StepCache {
    states: IndexSet<String, FxBuildHasher>,
    /// The number of such a set is a state of the search.
    sets: IndexSet<StateSet, FxBuildHasher>,
    ops: IndexSet<OpText, FxBuildHasher>,
    /// The next states for each state and operation.
    answers: FxHashMap<(u32, u32), StateSet>,
    /// The next set for each set and operation; none if the operation is illegal there.
    steps: FxHashMap<(u32, u32), Option<u32>>,
    error: Option<String>,
    /// Set once a read has ruled out some of the possible states. For the search, reads then do change the state.
    has_narrowing_read: bool,
    /// Set for the checks that begin after that.
    distrusts_reads: bool,
}

/// An operation, with its argument and result as JSON text.
#[derive(Clone, PartialEq, Eq, Hash)]
struct OpText {
    f: String,
    value: String,
    result: Option<String>,
    context: CallContext,
}

fn number<T: Eq + Hash>(all: &mut IndexSet<T, FxBuildHasher>, item: T) -> u32 {
    u32::try_from(all.insert_full(item).0).expect("fewer than 2^32 states were asked for")
}

impl Told {
    /// Creates a model that begins in this state.
    #[must_use]
    pub fn new(initial: Value, steps: Arc<Steps>) -> Told {
        let steps = move |question: &Question, _: &CallContext| steps(question).map(Vec::from_iter);
        Told::with_rules(initial, ToldRules::default(), Arc::new(steps))
    }

    /// Creates a model that may need more than a [`Question`], and may answer with several states.
    #[must_use]
    pub fn with_rules(initial: Value, rules: ToldRules, steps: Arc<PossibleSteps>) -> Told {
        Told { initial, rules: Arc::new(rules), steps, cache: Arc::default() }
    }

    #[doc(hidden)]
    pub fn gets_client(&self) -> bool {
        self.rules.gets_client
    }

    /// Runs a check, and runs it again if it has wrongly relied on reads to leave the possible states as they are.
    #[doc(hidden)]
    pub fn checking<T>(&self, mut check: impl FnMut() -> T) -> T {
        let has_trusted_reads = !self.cache().distrusts_reads;
        let first = check();
        if !has_trusted_reads || !self.cache().has_narrowing_read {
            return first;
        }

        self.cache().distrusts_reads = true;
        self.take_error();
        check()
    }

    /// Removes and returns the error of a step that could not be computed, if there was one.
    pub(crate) fn take_error(&self) -> Option<String> {
        self.cache().error.take()
    }

    fn cache(&self) -> std::sync::MutexGuard<'_, StepCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_read(&self, cache: &StepCache, op: u32) -> bool {
        self.rules.reads.contains(&cache.ops[op as usize].f)
    }

    fn next_set(&self, cache: &mut StepCache, set: u32, op: u32) -> Result<Option<u32>, String> {
        let mut states = StateSet::new();
        for state in cache.sets[set as usize].clone() {
            states.extend(self.next_states(cache, state, op)?);
        }

        states.sort_unstable();
        states.dedup();
        if states.len() > MAX_POSSIBLE {
            return Err(format!("the model has more than {MAX_POSSIBLE} possible states at once"));
        }

        let next = (!states.is_empty()).then(|| number(&mut cache.sets, states));
        if next.is_some_and(|next| next != set) && self.is_read(cache, op) && !cache.distrusts_reads {
            cache.has_narrowing_read = true;
            return Err("a read has ruled out some of the possible states, so it must not be declared".to_owned());
        }
        Ok(next)
    }

    fn next_states(&self, cache: &mut StepCache, state: u32, op: u32) -> Result<StateSet, String> {
        if let Some(known) = cache.answers.get(&(state, op)) {
            return Ok(known.clone());
        }

        let OpText { f, value, result, context } = cache.ops[op as usize].clone();
        let json = |text: &str| serde_json::from_str(text).unwrap_or_default();
        let before = json(&cache.states[state as usize]);
        let question = Question { state: before, f, value: json(&value), result: result.as_deref().map(json) };

        let answer = (self.steps)(&question, &context)?;
        if let Some(other) = answer.iter().find(|next| self.is_read(cache, op) && **next != question.state) {
            return Err(format!(
                "`{}` is said to only read, but has led from {} to {other}",
                question.f, question.state
            ));
        }

        let states: StateSet = answer.iter().map(|next| number(&mut cache.states, next.to_string())).collect();
        cache.answers.insert((state, op), states.clone());
        Ok(states)
    }

    fn context(&self, operation: &Operation<'_>) -> CallContext {
        let client = || operation.invoke.client_name().map_or_else(|| operation.process().to_string(), str::to_owned);
        let failure = operation.completion.filter(|_| operation.outcome() == Outcome::Fail);
        CallContext {
            key: operation.key().filter(|_| self.rules.gets_key).map(str::to_owned),
            client: self.rules.gets_client.then(client),
            failure: failure.map(|completion| completion.error.clone().unwrap_or_default()),
        }
    }
}

impl Model for Told {
    type State = u32;
    type Op = u32;

    fn name(&self) -> &'static str {
        "of a program"
    }

    fn init(&self, _: &mut Data) -> u32 {
        let mut cache = self.cache();
        let state = number(&mut cache.states, self.initial.to_string());
        number(&mut cache.sets, StateSet::from_slice(&[state]))
    }

    fn read(&self, operation: &Operation<'_>, _: &mut Data) -> Result<Meaning<u32>, String> {
        let result = match operation.outcome() {
            Outcome::Fail if !self.rules.gets_failures => return Ok(Meaning::Never),
            Outcome::Info if self.rules.reads.iter().any(|read| read == operation.f()) => return Ok(Meaning::Never),
            Outcome::Fail | Outcome::Info => None,
            Outcome::Ok => operation.completion.map(|completion| completion.value.to_string()),
        };

        let context = self.context(operation);
        let op = OpText { f: operation.f().to_owned(), value: operation.invoke.value.to_string(), result, context };
        let op = number(&mut self.cache().ops, op);
        Ok(if operation.outcome() == Outcome::Info { Meaning::May(op) } else { Meaning::Must(op) })
    }

    fn step(&self, set: &u32, op: &u32) -> Option<u32> {
        let mut cache = self.cache();

        // After an error every step is illegal, so that the search ends quickly and the error can be reported.
        if cache.error.is_some() {
            return None;
        }
        if let Some(next) = cache.steps.get(&(*set, *op)) {
            return *next;
        }

        let next = self.next_set(&mut cache, *set, *op).map_err(|error| cache.error = Some(error)).ok()?;
        cache.steps.insert((*set, *op), next);
        next
    }

    fn is_pure(&self, op: &u32) -> bool {
        if self.rules.reads.is_empty() {
            return false;
        }

        let cache = self.cache();
        self.is_read(&cache, *op) && !cache.distrusts_reads
    }

    fn show_op(&self, op: &u32, _: &Data) -> String {
        let OpText { f, value, result, context } = self.cache().ops[*op as usize].clone();
        let value = if value == "null" { String::new() } else { format!(" {value}") };
        match (result, context.failure) {
            (Some(result), _) => format!("called {f}{value} and got {result}"),
            (None, Some(_)) => format!("called {f}{value} and failed"),
            (None, None) => format!("called {f}{value}"),
        }
    }

    fn show(&self, set: &u32, _: &Data) -> String {
        let cache = self.cache();
        let set = &cache.sets[*set as usize];

        let shown: Vec<&str> = set.iter().take(MAX_SHOWN).map(|state| cache.states[*state as usize].as_str()).collect();
        let others =
            if set.len() > MAX_SHOWN { format!(" or one of {} more", set.len() - MAX_SHOWN) } else { String::new() };
        format!("the state is {}{others}", shown.join(" or "))
    }
}

impl fmt::Debug for Told {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Told").field("initial", &self.initial).finish_non_exhaustive()
    }
}
