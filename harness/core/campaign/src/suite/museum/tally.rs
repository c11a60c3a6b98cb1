//! The runs of a row, taken together. A defect need not show every time.

use std::path::Path;

use grudge_reports::FailureClass;
use grudge_reports::row_result::LoggedLine;
use grudge_testbed::finding::{CheckId, Finding};
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::LinePattern;
use serde::{Deserialize, Serialize};

use super::{Exhibit, Museum, RunRole};
use crate::suite::outcome::{TestOutcome, TestStatus};
use crate::suite::row::TestRow;

/// The place of a test in the museum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct MuseumRun {
    /// The name of its row.
    pub row: String,
    /// The test of that row, or its control.
    pub role: RunRole,
    /// Set if no log has the text that the row requires.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_evidence: bool,
    /// Set if it is a control whose logs have the row's evidence, which then does not tell the defect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_evidence_as_control: bool,
    /// Set if it lacks the finding, which the other runs of its row make up for, or if it is an inconclusive control of
    /// a planted bug.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_allowed_miss: bool,
}

impl MuseumRun {
    pub(in crate::suite) fn new(row: &str, role: RunRole) -> MuseumRun {
        MuseumRun {
            row: row.to_owned(),
            role,
            lacks_evidence: false,
            has_evidence_as_control: false,
            is_allowed_miss: false,
        }
    }

    /// Returns the status of its test, which has this one by its outcome alone.
    pub(in crate::suite) fn status(&self, by_outcome: TestStatus) -> TestStatus {
        match by_outcome {
            _ if self.is_allowed_miss => TestStatus::AsExpected,
            TestStatus::AsExpected if self.lacks_evidence => TestStatus::Unexpected,
            status => status,
        }
    }

    /// Returns the end of a verdict that needs an explanation.
    pub(in crate::suite) fn remark(&self) -> Option<&'static str> {
        if self.is_allowed_miss && self.role == RunRole::Control {
            Some("without a violation, which is enough for the control of a planted bug")
        } else if self.is_allowed_miss {
            Some("a miss that its row allows")
        } else if self.lacks_evidence {
            Some("but no log has the row's `evidence` or its `precondition`")
        } else if self.has_evidence_as_control {
            Some("but a log has the row's `evidence`, which is thus only a `precondition`")
        } else {
            None
        }
    }
}

/// The runs of one test or control.
pub(super) struct Tally {
    /// The number of those that have a verdict.
    pub runs: usize,
    /// The seconds of those that ended as they should, in ascending order.
    pub successes: Vec<f64>,
}

impl Tally {
    pub(super) fn of(exhibit: &Exhibit, role: RunRole, tests: &[TestRow]) -> Tally {
        let runs: Vec<&TestRow> = tests.iter().filter(|test| is_run_of(test, exhibit, role)).collect();

        let mut successes: Vec<f64> =
            runs.iter().filter(|test| is_success(test)).flat_map(|test| test.seconds).collect();
        successes.sort_by(f64::total_cmp);
        Tally { runs: runs.len(), successes }
    }
}

/// Returns true if a test belongs to a row in that role, and has a verdict. A failure of the harness is no miss.
fn is_run_of(test: &TestRow, exhibit: &Exhibit, role: RunRole) -> bool {
    let has_verdict =
        matches!(test.outcome, TestOutcome::Valid | TestOutcome::Invalid { .. } | TestOutcome::Unknown { .. });
    has_verdict && test.museum.as_ref().is_some_and(|run| run.row == exhibit.name && run.role == role)
}

fn is_success(test: &TestRow) -> bool {
    let lacks_evidence = test.museum.as_ref().is_some_and(|run| run.lacks_evidence);
    let is_excused = test.museum.as_ref().is_some_and(|run| run.role == RunRole::Control && run.is_allowed_miss);
    is_excused || TestStatus::of(&test.outcome, &test.expect) == TestStatus::AsExpected && !lacks_evidence
}

/// Returns true if a test has found a violation that its row does not expect, which may be a new defect.
fn has_other_finding(test: &TestRow) -> bool {
    let is_expected = TestStatus::of(&test.outcome, &test.expect) == TestStatus::AsExpected;
    matches!(test.outcome, TestOutcome::Invalid { .. }) && !is_expected
}

/// Returns true if a test has no verdict although nothing was wrong with its nodes or with the machine. The test of a
/// planted bug was reduced until it just fails: without the bug it may have too few operations, or never reach a fault.
fn is_too_small(control: &TestRow) -> bool {
    let Some(triage) = &control.triage else { return false };
    let is_about_nodes = triage.shape.parse().is_ok_and(|finding: Finding| *finding.check() == CheckId::Processes);
    matches!(triage.class, FailureClass::TooLittle | FailureClass::Inconclusive) && !is_about_nodes
}

impl Museum {
    /// Looks for the evidence of each row in the logs of its runs, whose folders begin at that of the suite.
    pub fn check_evidence(&self, tests: &mut [TestRow], suite: &Path) {
        let is_logged = |text: &LinePattern, test: &TestRow| {
            let run = test.run.as_ref().and_then(|run| RunFolder::open(&suite.join(run)).ok());
            run.is_some_and(|run| LoggedLine::find(text, &run).is_some())
        };

        for exhibit in &self.rows {
            for test in tests.iter_mut().filter(|test| is_run_of(test, exhibit, RunRole::Test) && is_success(test)) {
                let is_shown = exhibit.required_texts().all(|text| is_logged(text, test));
                test.museum.iter_mut().for_each(|run| run.lacks_evidence = !is_shown);
            }

            for test in tests.iter_mut().filter(|test| is_run_of(test, exhibit, RunRole::Control)) {
                let is_shown = exhibit.evidence.as_ref().is_some_and(|text| is_logged(text, test));
                test.museum.iter_mut().for_each(|run| run.has_evidence_as_control = is_shown);
            }
        }
    }

    /// Allows the misses of each row that has a hit, and few enough of them. Another finding is never allowed.
    pub(crate) fn allow_misses(&self, tests: &mut [TestRow]) {
        for exhibit in &self.rows {
            let Tally { runs, successes } = Tally::of(exhibit, RunRole::Test, tests);
            let are_allowed = !successes.is_empty() && runs - successes.len() <= self.allowed_misses as usize;

            for test in tests.iter_mut().filter(|test| is_run_of(test, exhibit, RunRole::Test) && !is_success(test)) {
                let is_allowed = are_allowed && !has_other_finding(test);
                test.museum.iter_mut().for_each(|run| run.is_allowed_miss = is_allowed);
            }

            for test in tests.iter_mut().filter(|test| is_run_of(test, exhibit, RunRole::Control)) {
                let is_allowed = exhibit.is_planted() && is_too_small(test);
                test.museum.iter_mut().for_each(|run| run.is_allowed_miss = is_allowed);
            }
        }
    }
}
