//! The possible effect of a request without an answer.

use crate::operation::Outcome;

/// The effect that a request may have had if its answer is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The request changes nothing that the history records.
    None,
    /// The operation may have taken effect.
    Write,
}

impl Effect {
    /// Returns the outcome of an operation that got no answer: it has failed if its request changes nothing, and is
    /// unknown otherwise.
    #[must_use]
    pub fn unknown(self, token: impl Into<String>) -> Outcome {
        match self {
            Effect::None => Outcome::fail(token),
            Effect::Write => Outcome::info(token),
        }
    }
}
