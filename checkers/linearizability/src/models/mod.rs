//! Models: the sequential behaviour of one object.
//!
//! A model interprets the clients' operations of one key, including those of unknown outcome, and steps from state to
//! state. It also states the value or token that an operation *produces* and *observes*. From these follow the
//! reads-from edges of the [history graph](crate::graph), the moment after which a write of unknown outcome no longer
//! matters, and the operations that a counterexample needs.

mod container;
mod datum;
mod external;
mod fenced;
mod kv;
mod lock;
mod mutex;
pub(crate) mod priority_queue;
pub(crate) mod queue;
mod register;
mod reinterpreted;
mod set;
pub(crate) mod stack;
mod text_pieces;

use std::fmt::Debug;
use std::hash::Hash;

pub(crate) use container::AnyContainer;
pub use container::{Access, Contents, Item, Membership};
pub use datum::{Data, Datum};
pub use external::{CallContext, PossibleSteps, Question, Steps, Told, ToldRules};
pub use fenced::{FencedMutex, FencedOp, FencedState};
pub use grudge_checkers_core::parameters::{FailedCas, NullReads, RegisterRules};
use grudge_checkers_history::Operation;
pub use kv::{Kv, KvOp, Text};
pub use lock::{Holders, Lock, LockOp, Share};
pub use mutex::{Mutex, MutexOp};
pub use priority_queue::PriorityQueue;
pub use queue::Queue;
pub(crate) use register::AnyRegister;
pub use register::{CasRegister, Register, RegisterOp};
pub use reinterpreted::{Read, Retold};
use serde_json::Value;
pub use set::{Elements, Set, SetOp};
pub use stack::Stack;
pub(crate) use text_pieces::{Decomposition, Piece, Pieces};

/// A sequential object.
///
/// Its behaviour is defined by [`init`](Model::init), [`read`](Model::read) and [`step`](Model::step). All other
/// methods have defaults, and make checks faster or explanations better.
pub trait Model: Sync {
    /// The state of the object.
    type State: Clone + Eq + Hash + Debug + Send + 'static;
    /// One operation with its result, as far as it is known.
    type Op: Clone + Eq + Hash + Debug + Send + Sync;

    /// Returns its name on a command line.
    fn name(&self) -> &'static str;

    /// Returns the state before the first operation.
    fn init(&self, data: &mut Data) -> Self::State;

    /// Translates an operation of the history into one of this model.
    ///
    /// # Errors
    /// A sentence with the expected operation or value; the caller adds the event.
    fn read(&self, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<Self::Op>, String>;

    /// Returns the state after the operation; none if the operation is illegal in this state.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Option<Self::State>;

    /// Returns the kind of object, for the algorithms that need no search.
    fn family(&self) -> Family {
        Family::Any
    }

    /// Returns the effect on a container, if the object is one.
    fn container(&self, _op: &Self::Op) -> Option<Access> {
        None
    }

    /// Returns the effect on a text, if the object is one.
    fn text<'o>(&self, _op: &'o Self::Op) -> Option<&'o KvOp> {
        None
    }

    /// Returns true if the operation leaves every state as it was.
    fn is_pure(&self, _op: &Self::Op) -> bool {
        false
    }

    /// Returns true if the operation is legal in every state and the state after it does not depend on the state
    /// before: other operations of the kind right before it have no visible effect.
    fn overwrites(&self, _op: &Self::Op) -> bool {
        false
    }

    /// Returns the bytes that a state occupies on the heap, for the limit on memory.
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }

    /// Returns the value that the operation writes, and that others may observe.
    fn produces(&self, _op: &Self::Op) -> Option<Datum> {
        None
    }

    /// Returns the value that the operation found. It comes from an operation that produced it, or from the initial
    /// state.
    fn observes(&self, _op: &Self::Op) -> Option<Datum> {
        None
    }

    /// Returns the value that the operation did not find: another value had been produced, or was there initially. Only
    /// for objects where a product is the whole state after it.
    fn excludes(&self, _op: &Self::Op) -> Option<Datum> {
        None
    }

    /// Returns the value that can be observed in this state before any was produced.
    fn initially(&self, _state: &Self::State) -> Option<Datum> {
        None
    }

    /// Returns the operation without its observation: legal wherever the operation is, with the same state after it.
    fn weaken(&self, _op: &Self::Op) -> Option<Self::Op> {
        None
    }

    /// Returns the operations that another may need to be legal, besides the producers of the values that it
    /// [observes](Model::observes) and [excludes](Model::excludes), and its [pair](Model::is_paired). A counterexample
    /// contains all operations that are needed.
    fn needs(&self) -> Needs<Self::Op> {
        Needs::AllBefore
    }

    /// Returns true if a process makes its calls in pairs, so that both calls of a pair are left out together.
    fn is_paired(&self) -> bool {
        false
    }

    /// Returns true if the operation releases a lock, if the object is one; all others acquire it.
    fn gives_back(&self, _op: &Self::Op) -> bool {
        false
    }

    /// Returns true if two operations of a process, with only whole pairs between them, are such a pair.
    fn are_a_pair(&self, one: &Self::Op, next: &Self::Op) -> bool {
        one != next
    }

    /// Returns the constraints on the order of these operations that follow from their known order. Only explanations
    /// use them: a missing constraint makes an explanation poorer and no verdict wrong.
    fn forced(&self, _story: &Story<'_, Self::Op>, _data: &Data) -> Vec<Forced> {
        Vec::new()
    }

    /// Returns the operation in words that follow the name of a process: `read 7`.
    fn show_op(&self, op: &Self::Op, _data: &Data) -> String {
        format!("{op:?}")
    }

    /// Returns the state in words.
    fn show(&self, state: &Self::State, _data: &Data) -> String {
        format!("the state is {state:?}")
    }
}

/// The kind of object, which determines the algorithms that can check it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Family {
    /// An object of which only the steps are known.
    Any,
    /// The state is the last value that was produced, whatever the state before, and an observation is of the whole
    /// state.
    Register,
    /// First in, first out. [`Model::container`] gives the effect of each operation.
    Queue,
    /// Last in, first out, likewise.
    Stack,
    /// The lowest priority out first, likewise.
    PriorityQueue,
    /// Elements that are added and removed independently of each other, likewise.
    Set,
    /// A lock that only its holders release, and that admits more, the less is held. [`Model::gives_back`] is true of
    /// the releases.
    Lock,
}

impl Family {
    /// Returns true if values are put in and taken out one at a time, and a legal order stays legal without all
    /// operations on one value.
    pub(crate) fn is_container(self) -> bool {
        matches!(self, Family::Queue | Family::Stack | Family::PriorityQueue)
    }
}

/// The operations that another may need to be legal: without them, a legal order that contains the other may become
/// illegal.
#[derive(Clone, Copy, Debug)]
pub enum Needs<Op> {
    /// None besides those that follow from the other methods.
    NoOthers,
    /// All before it that are not pure.
    AllBefore,
    /// Those before it for which this predicate holds. Its arguments are the operation with the need and the needed
    /// one.
    These(fn(&Op, &Op) -> bool),
}

/// The role of an operation in the search for a legal order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Meaning<Op> {
    /// It happened, between its call and its return.
    Must(Op),
    /// It may have happened at any time after its call, or never.
    May(Op),
    /// It did not happen, or its effect cannot make a difference.
    Never,
}

/// The facts about a few operations that have no legal order.
pub struct Story<'a, Op> {
    /// The operations.
    pub ops: &'a [Op],
    /// True for operations that certainly happened; nothing follows from the others.
    pub happened: &'a [bool],
    /// `before[a][b]` is true if a has to come before b.
    pub before: &'a [Vec<bool>],
}

/// A step of an explanation: the operation at `from` comes before the one at `to`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forced {
    /// Place among the operations.
    pub from: usize,
    /// Place among the operations.
    pub to: usize,
    /// The reason, as half a sentence.
    pub why: String,
}

/// Returns the argument of an operation. If the call has none, that of the completion, as in Knossos.
#[doc(hidden)]
pub fn argument<'h>(operation: &Operation<'h>) -> &'h Value {
    let result = operation.success().map(|completion| &completion.value);
    let argument = &operation.invoke.value;
    if argument.is_null() { result.unwrap_or(argument) } else { argument }
}

fn unknown_f(f: &str, known: &str) -> String {
    format!("expected {known}, found `{f}`")
}
