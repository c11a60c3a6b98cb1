//! What an operation does to the data of a system.

use serde::{Deserialize, Serialize};

use super::Action;

/// What an operation does to the data of a system. A workload, a plan or a mapping declares it for each operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// It changes nothing, and its answer tells something about the data.
    Reads,
    /// It changes the data, and its answer only says so.
    Writes,
    /// It changes the data, and its answer tells something about them, as that of a `dequeue` does.
    Both,
}

impl Effect {
    /// Returns that of an operation which has this name in the models of this crate.
    #[must_use]
    pub fn of_documented(name: &str) -> Option<Effect> {
        Action::of(name).map(Action::effect)
    }

    /// Returns true if its answer tells something about the data.
    #[must_use]
    pub fn reads(self) -> bool {
        self != Effect::Writes
    }

    /// Returns true if it may change the data.
    #[must_use]
    pub fn writes(self) -> bool {
        self != Effect::Reads
    }
}
