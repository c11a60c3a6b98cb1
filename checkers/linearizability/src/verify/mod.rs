//! An independent check of results, by a separate and simple implementation.
//!
//! A *replay* is a reference model, written as plainly as possible: it works on the JSON of the history and shares no
//! code with the [models](crate::model), so that one mistake cannot affect both. A linearization is accepted after it
//! was replayed; a counterexample after every order of its few operations was tried, and no other operation of the
//! history was found to explain them.

mod any_replay;
mod brute_force;
mod containers;
mod fenced;
mod innocent;
mod kv;
mod lock;
mod mutex;
mod order;
mod register;
mod witness;

pub use brute_force::is_linearizable;
use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::{Event, History, Operation, Outcome, SESSION, Tape};
pub use order::verify_orders;
pub use witness::{spare_operation, verify_witness};

use crate::linearizability::ABRIDGED;

/// The proof on which a result was found to rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Linearizations, which were replayed.
    Orders {
        /// Number of linearized operations.
        operations: usize,
    },
    /// A counterexample, of which every order was tried.
    Contradiction {
        /// Number of events in the counterexample.
        events: usize,
    },
    /// No proof that could be checked to its end: the verdict is unknown, the algorithm returns no orders, or the
    /// counterexample has too many.
    Nothing,
}

/// Maximum number of steps for checking a counterexample.
const MAX_STEPS: u64 = 20_000_000;

/// Verifies the result of a check with the reference model of the object. Takes O(n log n), with the history in memory.
///
/// # Errors
/// The error in the proof.
pub fn verify<R: Replay>(object: &R, tape: &dyn Tape, judgement: &Judgement) -> Result<Proof, String> {
    let operations = judgement.orders.iter().map(|order| order.order.len()).sum();
    match &judgement.verdict {
        Verdict::Valid if operations > 0 => {
            verify_orders(object, &recorded(tape), &judgement.orders)?;
            Ok(Proof::Orders { operations })
        }
        Verdict::Invalid { witness } if witness.reason.contains(ABRIDGED) => Ok(Proof::Nothing),
        Verdict::Invalid { witness } => {
            let events = witness.events.len();
            let is_proven = witness::is_proven(object, &recorded(tape), witness, MAX_STEPS)?;
            Ok(if is_proven { Proof::Contradiction { events } } else { Proof::Nothing })
        }
        Verdict::Valid | Verdict::Unknown { .. } => Ok(Proof::Nothing),
    }
}

/// Returns the history without the fields that no reference model uses. Of a damaged history all events before the
/// damage, as in the check.
fn recorded(tape: &dyn Tape) -> History {
    let mut history = History::default();
    let mut record = |event: &Event| {
        let Event { index, time, process, kind, version, .. } = *event;
        let f = event.f.clone();
        let key = event.key.clone();
        let value = event.value.clone();
        let extra = event.extra.iter().filter(|(name, _)| name == SESSION).cloned().collect();
        history.events.push(Event { index, time, process, kind, f, key, value, version, extra, ..Event::empty() });
    };

    drop(tape.play(&mut record));
    history
}

/// A reference model of an object that performs operations one after another, on the JSON of the history.
pub trait Replay {
    /// The state of the object.
    type Memory: Clone;

    /// Returns the initial state.
    fn start(&self) -> Self::Memory;

    /// Returns the part of an operation in a linearization.
    fn part(&self, operation: &Operation<'_>) -> Part {
        match operation.outcome() {
            Outcome::Ok => Part::Must,
            Outcome::Info => Part::May,
            Outcome::Fail => Part::Never,
        }
    }

    /// Performs an operation that happened, or is assumed to have happened. Returns whether it is legal in this state;
    /// if it is not, the state is no longer valid.
    fn apply(&self, memory: &mut Self::Memory, operation: &Operation<'_>) -> bool;

    /// Returns true if `operation`, legal in some order, may be illegal there without `on`. If this is false too often,
    /// a counterexample passes that proves less than it seems to.
    fn depends(&self, _operation: &Operation<'_>, _on: &Operation<'_>) -> bool {
        false
    }

    /// Returns true if `operation` is left out whenever the other one is, which may have begun later: otherwise it
    /// could block others.
    fn goes_with(&self, _operation: &Operation<'_>, _other: &Operation<'_>) -> bool {
        false
    }

    /// Returns true if the operations of the counterexample account for all effects of this one: then it does not go
    /// with operations of unknown outcome.
    fn is_settled(&self, _operation: &Operation<'_>, _all: &mut dyn Iterator<Item = &Operation<'_>>) -> bool {
        false
    }

    /// Returns true if the state after the operation does not depend on the state before, so that nothing after it
    /// depends on anything before it.
    fn overwrites(&self, _operation: &Operation<'_>) -> bool {
        false
    }

    /// The same for the effect on a later operation: an object may have parts that are independent of each other.
    fn overwrites_for(&self, _later: &Operation<'_>, operation: &Operation<'_>) -> bool {
        self.overwrites(operation)
    }

    /// Returns true if two operations of a process, with only whole pairs between them, are left out together or not at
    /// all.
    fn are_a_pair(&self, _one: &Operation<'_>, _next: &Operation<'_>) -> bool {
        false
    }

    /// Returns true if the operation is the second of a [pair](Replay::are_a_pair) where all is in order, as a release
    /// is.
    fn gives_back(&self, _operation: &Operation<'_>) -> bool {
        false
    }

    /// Returns true if two states are known to be equal, which only makes a search shorter.
    fn is_same(&self, _one: &Self::Memory, _other: &Self::Memory) -> bool {
        false
    }

    /// Returns the call without its observation, if there is such a call: it has the same effect, and is always legal.
    fn forget(&self, _operation: &Operation<'_>) -> Option<Event> {
        None
    }
}

/// The part of an operation in a linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// It happened, between its call and its return.
    Must,
    /// It may have happened at any time after its call.
    May,
    /// It did not happen, or shows nothing.
    Never,
}

impl Part {
    /// Returns the position of its return, if it has to come before all later calls.
    fn returned(self, operation: &Operation<'_>) -> Option<usize> {
        operation.ret.filter(|_| self == Part::Must)
    }
}
