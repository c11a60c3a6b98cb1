//! An operation that a client is asked to perform, what it does, and its outcome.

mod declaration;
mod error_kind;
mod released_paths;

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

pub use declaration::{Declaration, Declarations};
pub use error_kind::{BAD_REPLY, ErrorKind, FailureSigns, STRANGE_VALUE, TAKEN, UNSUPPORTED, of_program};
#[doc(hidden)]
pub use released_paths::*;
use serde_json::Value;

/// The name of the operation. Its value lists the numbers of the new voters. When it is `ok`, the value also has the
/// version of the configuration that it has replaced: `{"voters": [1, 4], "replaced": 7}`.
pub const RECONFIGURE: &str = "reconfig";

/// The error of an operation on a lease that has ended.
pub const LEASE_NOT_FOUND: &str = "requested-lease-not-found";

/// Returns the name of an operation that is known only at run time. Each name is leaked once, and there are only a few.
#[must_use]
pub fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    let interned = names.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
    names.insert(interned);
    interned
}

/// One call, not yet made.
#[derive(Clone, Debug, PartialEq)]
pub struct Invocation {
    /// The operation's name: `read`, `write`, `cas`, `acquire`, …
    pub f: &'static str,
    /// The object that it acts on, if any.
    pub key: Option<String>,
    /// Its argument; `null` if it has none.
    pub value: Value,
}

impl Invocation {
    /// Creates a call of that name, on no key, without an argument.
    #[must_use]
    pub fn new(f: &'static str) -> Self {
        Invocation { f, key: None, value: Value::Null }
    }

    /// Returns the same call on that key.
    #[must_use]
    pub fn on(self, key: impl Into<String>) -> Self {
        Invocation { key: Some(key.into()), ..self }
    }

    /// Returns the same call with that argument.
    #[must_use]
    pub fn with(self, value: impl Into<Value>) -> Self {
        Invocation { value: value.into(), ..self }
    }
}

/// Outcome of an operation: the three states of a distributed call.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It happened, and this is its result.
    Ok {
        /// The history's `value`.
        value: Value,
        /// The system's own witness of order, if it gives one.
        version: Option<i64>,
    },
    /// It certainly did not happen.
    Fail {
        /// A short token: the reason for the failure.
        error: String,
    },
    /// It may have happened, or may happen yet.
    Info {
        /// A short token: the reason why the outcome is unknown.
        error: String,
    },
}

/// The result of one of several requests of an operation. An error is the outcome with which the operation ends.
pub type Attempt<T> = Result<T, Outcome>;

impl From<Attempt<Value>> for Outcome {
    fn from(attempt: Attempt<Value>) -> Outcome {
        attempt.map_or_else(|outcome| outcome, |value| Outcome::ok(value, None))
    }
}

impl Outcome {
    /// Reclassifies the failure of a step that follows a write of the same operation.
    pub fn with_effect(self) -> Outcome {
        match self {
            Outcome::Fail { error } => Outcome::Info { error },
            outcome => outcome,
        }
    }

    /// Returns the outcome of a request that cannot have changed anything that the operation is about.
    pub(crate) fn without_effect(self) -> Self {
        match self {
            Outcome::Info { error } => Outcome::Fail { error },
            known => known,
        }
    }

    /// Creates the outcome of an operation that happened.
    #[must_use]
    pub fn ok(value: impl Into<Value>, version: Option<i64>) -> Self {
        Outcome::Ok { value: value.into(), version }
    }

    /// Creates the outcome of an operation that certainly did not happen.
    #[must_use]
    pub fn fail(error: impl Into<String>) -> Self {
        Outcome::Fail { error: error.into() }
    }

    /// Creates the outcome of an operation that may have happened, or may happen yet.
    #[must_use]
    pub fn info(error: impl Into<String>) -> Self {
        Outcome::Info { error: error.into() }
    }
}
