//! How often a test has failed over the nights, which tells a defect that is fixed from one that was not hit.

use serde::{Deserialize, Serialize};

use super::outcome::{TestOutcome, TestStatus};
use super::row::TestRow;

/// A defect counts as fixed if so many passes in a row are less likely than this while it exists.
const SIGNIFICANCE: f64 = 0.05;
/// A failure is forgotten after so many passes in a row.
pub(super) const MAX_PASSES: u32 = 30;
/// The most fingerprints that are kept besides the last.
const MAX_EARLIER: usize = 10;

/// The nights of a test since it began to fail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct FailureRecord {
    /// The nights on which it has failed.
    pub failed: u32,
    /// The nights on which it has passed before its last failure; one stands for all before the first.
    pub passed: u32,
    /// The nights on which it has passed since.
    pub passed_since: u32,
    /// The fingerprint of its last failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
    /// The other fingerprints of its recent failures, the newest last.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<String>,
}

impl FailureRecord {
    /// Returns the record with which a night has left a test.
    pub(super) fn of(row: &TestRow) -> Option<FailureRecord> {
        // A night that was compared with no other has kept none.
        row.failures.clone().or_else(|| FailureRecord::after(None, row))
    }

    /// Returns the record of a test after tonight's `row`.
    pub(super) fn after(before: Option<&TestRow>, row: &TestRow) -> Option<FailureRecord> {
        let record = before.and_then(FailureRecord::of);
        if row.status() == TestStatus::AsExpected {
            let record = record.map(|record| FailureRecord { passed_since: record.passed_since + 1, ..record });
            return record.filter(|record| record.passed_since <= MAX_PASSES);
        }

        // A night without a verdict says nothing about a defect.
        if !matches!(row.outcome, TestOutcome::Invalid { .. }) {
            return record;
        }

        let has_passed = before.is_some_and(|before| before.status() == TestStatus::AsExpected);
        let record = record.unwrap_or(FailureRecord { passed: has_passed.into(), ..FailureRecord::default() });

        let fingerprint = row.triage.as_ref().map(|triage| triage.fingerprint.clone());
        let others = record.fingerprints().filter(|other| Some(*other) != fingerprint.as_ref());
        let mut earlier: Vec<String> = others.cloned().collect();
        earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));

        Some(FailureRecord {
            failed: record.failed + 1,
            passed: record.passed + record.passed_since,
            passed_since: 0,
            fingerprint,
            earlier,
        })
    }

    /// Returns the fingerprints of its recent failures.
    pub(super) fn fingerprints(&self) -> impl Iterator<Item = &String> {
        self.earlier.iter().chain(&self.fingerprint)
    }

    /// Returns true if the passes since the last failure show that the defect is gone. `follows_change` tells whether
    /// the last pass had the seed of the night before, and other programs or options.
    pub(super) fn shows_repair(&self, follows_change: bool) -> bool {
        if follows_change && self.passed == 0 && self.passed_since == 1 {
            return true;
        }

        // Laplace's rule of succession gives the chance of each further pass. One failure says nothing about a rate.
        let passed = f64::from(self.passed);
        let nights = f64::from(self.failed) + passed;
        let chances = (0..self.passed_since).map(f64::from).map(|more| (passed + more + 1.0) / (nights + more + 2.0));
        self.failed > 1 && chances.product::<f64>() < SIGNIFICANCE
    }
}
