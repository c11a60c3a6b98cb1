//! An assertion that has failed in the code of a user's test while the run went on.

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::Event;
use serde::{Deserialize, Serialize};

/// The `violation` in an answer of a client program or of its planner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedAssertion {
    /// What was wrong.
    pub reason: String,
    /// Words that are the same whenever this assertion fails, such as the text of its line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl FailedAssertion {
    /// The name of the check that reports it.
    pub const CHECK: &str = "test assertions";

    /// Reports it as a violation. `part` is the part of the test that has made it, and `events` are those of its call.
    #[must_use]
    pub fn diagnosis(&self, part: &str, events: Vec<Event>) -> Diagnosis {
        let reason = format!("an assertion of {part} has failed: {}", self.reason);
        let witness = Witness { key: events.first().and_then(|event| event.key.clone()), reason, events };

        let mut diagnosis = Diagnosis::invalid(Some("failed assertion"), witness);
        diagnosis.detail.clone_from(&self.name);
        diagnosis
    }
}
