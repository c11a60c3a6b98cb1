//! What a replica must remember across a restart.
//!
//! A forgotten vote or entry harms only after further faults, which few runs have. The loss itself shows at each restart.

use std::fmt::Debug;

/// The values that a protocol keeps on stable storage, such as Raft's term, vote and log.
#[derive(Clone, Debug, Default)]
pub struct PersistentState(Vec<NamedValue>);

#[derive(Clone, Debug)]
struct NamedValue {
    name: &'static str,
    value: String,
}

impl PersistentState {
    /// Adds a value. A replica adds the same names in the same order each time.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Debug) -> PersistentState {
        self.0.push(NamedValue { name, value: format!("{value:?}") });
        self
    }

    /// Describes the first value that differs after a restart, if any does.
    pub(crate) fn change_to(&self, recovered: &PersistentState) -> Option<String> {
        let (before, after) = self.0.iter().zip(&recovered.0).find(|(before, after)| before.value != after.value)?;
        Some(format!("its {} was {}, and is now {}", before.name, before.value, after.value))
    }
}
