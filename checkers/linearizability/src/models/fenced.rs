//! The fenced mutex: the guarantee that a lock on leases can give (Kleppmann, "How to do distributed locking", 2016).
//!
//! A holder that is paused or partitioned may still believe that it holds the lock. So each acquisition returns a
//! fencing token, tokens grow from holder to holder, and a holder *proves* to the system that it still holds; no proof
//! succeeds after a later holder's acquisition.
//!
//! | `f` | `value` | legal when |
//! |---|---|---|
//! | `acquire` | the token, when `ok` | it is higher than any before, even if the lock is held: the lease may have expired |
//! | `prove` | the token | its holder is the current one |
//! | `release` | the token | its holder is the current one; then there is none |
//!
//! A `release` that names no token is not checked, since it does not say whose lock it has freed.

use grudge_checkers_history::{Action, Event, Operation};
use serde_json::Value;

use super::{Data, Datum, Forced, Meaning, Model, Needs, Story, unknown_f};

/// A lock with growing fencing tokens.
#[derive(Clone, Copy, Debug, Default)]
pub struct FencedMutex;

impl FencedMutex {
    /// Returns the value of a successful operation that should be its token.
    ///
    /// An `acquire` returns its token, and the others take theirs. What those return may be something else, such as
    /// the number of keys that a release has deleted. But some clients record the token only in the other event.
    #[doc(hidden)]
    #[must_use]
    pub fn token<'e>(call: &'e Event, completion: &'e Event) -> &'e Value {
        let takes_token = Action::of(&call.f) != Some(Action::Acquire) && call.value.is_i64();
        let is_remark = completion.value.is_null() || completion.value.is_boolean();
        if takes_token || is_remark { &call.value } else { &completion.value }
    }
}

/// An operation on a fenced mutex. The token comes with its [`Datum`] for the history graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FencedOp {
    /// The caller became the holder with this token.
    Acquire(i64, Datum),
    /// The system confirmed that the holder with this token still holds.
    Prove(i64, Datum),
    /// The holder with this token released the lock.
    Release(i64, Datum),
}

/// The state of a fenced mutex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FencedState {
    /// The highest token that was issued, if there is one.
    pub highest: Option<i64>,
    /// The current holder's token.
    pub current: Option<i64>,
}

impl Model for FencedMutex {
    type State = FencedState;
    type Op = FencedOp;

    fn name(&self) -> &'static str {
        "fenced-mutex"
    }

    fn init(&self, _: &mut Data) -> FencedState {
        FencedState { highest: None, current: None }
    }

    /// Only operations that are known to have happened count:
    ///
    /// * An `acquire` of unknown outcome may have made a token current, but its process has stopped and no client has
    ///   that token, so no proof or release of it can follow. It could only raise the highest token and end the current
    ///   holder's ownership, which forbids more and allows nothing.
    /// * A `prove` of unknown outcome changes nothing.
    /// * A `release(k)` of unknown outcome could only free the lock that k holds. Then proofs and releases of k are
    ///   illegal, and acquisitions are as legal as before.
    ///
    /// So a legal order with one of them is also legal without it.
    fn read(&self, operation: &Operation<'_>, data: &mut Data) -> Result<Meaning<FencedOp>, String> {
        let op: fn(i64, Datum) -> FencedOp = match operation.f() {
            "acquire" => FencedOp::Acquire,
            "prove" => FencedOp::Prove,
            "release" => FencedOp::Release,
            f => return Err(unknown_f(f, "`acquire`, `prove` or `release`")),
        };

        let Some(completion) = operation.success() else {
            return Ok(Meaning::Never);
        };

        let is_release = Action::of(operation.f()) == Some(Action::Release);
        let value = FencedMutex::token(operation.invoke, completion);

        let Some(token) = value.as_i64() else {
            if is_release {
                return Ok(Meaning::Never);
            }

            return Err(format!(
                "expected an integer, the fencing token, as the value of `{}`, found `{value}`",
                operation.f()
            ));
        };

        Ok(Meaning::Must(op(token, data.intern(&Value::from(token)))))
    }

    fn step(&self, state: &FencedState, op: &FencedOp) -> Option<FencedState> {
        let legal = match *op {
            FencedOp::Acquire(token, _) => state.highest.is_none_or(|highest| token > highest),
            FencedOp::Prove(token, _) | FencedOp::Release(token, _) => state.current == Some(token),
        };

        legal.then_some(match *op {
            FencedOp::Acquire(token, _) => FencedState { highest: Some(token), current: Some(token) },
            FencedOp::Prove(..) => *state,
            FencedOp::Release(..) => FencedState { current: None, ..*state },
        })
    }

    fn needs(&self) -> Needs<FencedOp> {
        Needs::NoOthers
    }

    fn is_pure(&self, op: &FencedOp) -> bool {
        matches!(op, FencedOp::Prove(..))
    }

    fn produces(&self, op: &FencedOp) -> Option<Datum> {
        match *op {
            FencedOp::Acquire(_, token) => Some(token),
            FencedOp::Prove(..) | FencedOp::Release(..) => None,
        }
    }

    fn observes(&self, op: &FencedOp) -> Option<Datum> {
        match *op {
            FencedOp::Acquire(..) => None,
            FencedOp::Prove(_, token) | FencedOp::Release(_, token) => Some(token),
        }
    }

    /// Derives orders from two rules: tokens grow, and a holder's proofs and its release come before the next
    /// acquisition.
    fn forced(&self, Story { ops, .. }: &Story<'_, FencedOp>, _: &Data) -> Vec<Forced> {
        let mut forced = Vec::new();
        for (from, earlier) in ops.iter().enumerate() {
            for (to, later) in ops.iter().enumerate().filter(|(to, _)| *to != from) {
                let why = match (*earlier, *later) {
                    (FencedOp::Acquire(low, _), FencedOp::Acquire(high, _)) if low < high => {
                        "tokens only increase".to_owned()
                    }
                    (FencedOp::Acquire(one, _), FencedOp::Acquire(other, _)) if one == other => {
                        "no token is issued twice".to_owned()
                    }
                    (FencedOp::Prove(low, _), FencedOp::Acquire(high, _)) if low < high => {
                        format!("no fenced write with {low} may succeed once {high} was issued")
                    }
                    (FencedOp::Release(low, _), FencedOp::Acquire(high, _)) if low < high => {
                        format!("{low} cannot be released once {high} was issued")
                    }
                    (FencedOp::Prove(token, _), FencedOp::Release(other, _)) if token == other => {
                        format!("no fenced write with {token} may succeed once it was released")
                    }
                    (FencedOp::Release(token, _), FencedOp::Release(other, _)) if token == other => {
                        format!("{token} cannot be released twice")
                    }
                    _ => continue,
                };
                forced.push(Forced { from, to, why });
            }
        }

        forced
    }

    fn show_op(&self, op: &FencedOp, _: &Data) -> String {
        match op {
            FencedOp::Acquire(token, _) => format!("acquired with token {token}"),
            FencedOp::Prove(token, _) => format!("made a fenced write with token {token}"),
            FencedOp::Release(token, _) => format!("released token {token}"),
        }
    }

    fn show(&self, state: &FencedState, _: &Data) -> String {
        match (state.highest, state.current) {
            (None, _) => "the lock was never held".to_owned(),
            (Some(_), Some(current)) => format!("the holder is {current}"),
            (Some(highest), None) => format!("the lock is free, the last holder was {highest}"),
        }
    }
}
