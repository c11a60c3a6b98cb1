//! The checks that a failed run has left `unknown`.
//!
//! A violation outweighs them. But once the defect is fixed, a test that misses a step of its script, or that has too
//! few operations for a check, is `unknown` instead of valid, and is useless as a regression test.

use grudge_checkers::verdict::Verdict;
use grudge_reports::{CheckRecord, FailureClass};
use grudge_testbed::finding::CheckId;

/// The checks that count for the verdict of a run, and are `unknown`.
#[derive(Debug)]
pub(crate) struct UndecidedChecks(Vec<UndecidedCheck>);

#[derive(Debug, PartialEq)]
struct UndecidedCheck {
    name: String,
    /// It tells a run that has ended early from one that has done too little, which the same check reports.
    class: Option<FailureClass>,
}

impl UndecidedChecks {
    pub(super) fn of(judgements: &[CheckRecord]) -> UndecidedChecks {
        let undecided = judgements.iter().filter(|it| !it.finding && matches!(it.verdict, Verdict::Unknown { .. }));
        UndecidedChecks(undecided.map(|it| UndecidedCheck { name: it.checker.clone(), class: it.class }).collect())
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn include(&self, check: &CheckId) -> bool {
        self.0.iter().any(|undecided| undecided.name == check.name())
    }

    /// Returns true if a run with these results has left no other check undecided.
    pub(super) fn cover(&self, judgements: &[CheckRecord]) -> bool {
        UndecidedChecks::of(judgements).0.iter().all(|check| self.0.contains(check))
    }
}
