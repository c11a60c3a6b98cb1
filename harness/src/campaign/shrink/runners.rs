//! The two names under which earlier releases have offered the [`Shrinker`] to a [search](super::ShrinkSearch).

use std::time::Duration;

use jiff::SignedDuration;

use super::{CandidateRunner, Goal, Origin, Shrinker};
use crate::console::exit::Failure;
use crate::finding::Findings;
use crate::lab::{Lab, Trial};
use crate::report::CheckRecord;
use crate::spec::TestSpec;

/// Runs each candidate with its own seed and with some others.
pub struct ExactRunner(Shrinker);

/// Runs each candidate until it fails, but only so many times.
pub struct RepeatingRunner(Shrinker);

impl ExactRunner {
    pub(crate) fn in_lab(lab: Lab, kind: Findings, seeds: u64, budget: Duration) -> ExactRunner {
        ExactRunner(Shrinker::new(lab, Goal::Findings(kind), Origin::Test { tries: seeds }, budget))
    }
}

impl RepeatingRunner {
    pub(crate) fn in_lab(lab: Lab, kind: Findings, tries: u64, budget: Duration) -> RepeatingRunner {
        RepeatingRunner(Shrinker::new(lab, Goal::Findings(kind), Origin::Test { tries }, budget))
    }

    /// Returns the check results of the last candidate that failed.
    #[must_use]
    pub fn last_failure(&self) -> &[CheckRecord] {
        self.0.last_failure().map_or(&[], Trial::judgements)
    }
}

impl CandidateRunner for ExactRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        self.0.still_fails(candidate)
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        self.0.out_of_time(length)
    }
}

impl CandidateRunner for RepeatingRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        self.0.still_fails(candidate)
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        self.0.out_of_time(length)
    }
}
