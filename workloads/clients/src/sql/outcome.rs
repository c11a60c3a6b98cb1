//! The outcome of a statement by its SQLSTATE (PostgreSQL's manual, appendix A; MariaDB's error code reference).

use crate::error::token;
use crate::{Effect, RequestError};

/// The states after which a transaction has certainly not committed, and the connection can be used again.
///
/// `40003`, "statement completion unknown", is in the class of rollbacks, but says the opposite.
const CONFLICTS: &[(&str, &str)] = &[
    ("40000", "rolled-back"),
    // Also a deadlock in MySQL, and a failed certification in Galera.
    ("40001", "serialization-failure"),
    ("40002", "constraint-violation"),
    ("40P01", "deadlock"),
    ("23000", "constraint-violation"),
    ("23505", "unique-violation"),
];

/// The reason why a statement has no result.
#[derive(Debug)]
pub(super) enum SqlError {
    /// The server answered with an error.
    Server { state: String, message: String },
    /// The connection failed, or could not be made.
    Connection(String),
}

impl SqlError {
    /// Classifies the error for a statement with that effect.
    pub(super) fn meaning(self, effect: Effect) -> RequestError {
        let SqlError::Server { state, .. } = &self else { return RequestError::ConnectionLost(effect) };
        match CONFLICTS.iter().find(|(conflict, _)| conflict == state) {
            Some((_, name)) => RequestError::Rejected((*name).to_owned()),
            None => RequestError::Ambiguous(effect, self.token()),
        }
    }

    /// Returns the error as a short token.
    pub(super) fn token(self) -> String {
        match self {
            SqlError::Server { state, message } => token(&format!("{state} {message}")),
            SqlError::Connection(cause) => token(&cause),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Outcome;

    #[test]
    fn only_a_conflict_makes_a_commit_fail() {
        for (state, effect, outcome) in [
            ("40001", Effect::Write, Outcome::fail("serialization-failure")),
            ("40003", Effect::Write, Outcome::info("40003-it-broke")),
            ("57P01", Effect::Write, Outcome::info("57p01-it-broke")),
            ("08S01", Effect::Write, Outcome::info("08s01-it-broke")),
            ("57P01", Effect::None, Outcome::fail("57p01-it-broke")),
        ] {
            let error = SqlError::Server { state: state.to_owned(), message: "It broke.".to_owned() };
            assert_eq!(Outcome::from(error.meaning(effect)), outcome);
        }
    }
}
