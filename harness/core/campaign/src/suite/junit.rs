//! The results of a suite as JUnit XML, with one test case per test.

use std::time::Duration;

use anyhow::Result;
use grudge_reports::junit;
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus};

use super::outcome::TestStatus;
use super::report::SuiteReport;

/// Renders `junit.xml`. An unexpected verdict of `valid` or `invalid` is a failure; an inconclusive test, or a failure
/// of the harness, is an error.
///
/// # Errors
/// None that a suite can cause.
pub fn render(report: &SuiteReport) -> Result<String> {
    let cases = report.tests.iter().map(|row| {
        let mut status = match row.status() {
            TestStatus::AsExpected => TestCaseStatus::success(),
            TestStatus::Skipped => TestCaseStatus::skipped(),
            TestStatus::Unexpected => TestCaseStatus::non_success(NonSuccessKind::Failure),
            TestStatus::HarnessError | TestStatus::Inconclusive => TestCaseStatus::non_success(NonSuccessKind::Error),
        };

        if row.status() != TestStatus::AsExpected {
            status.set_message(row.verdict_with_reason());
            status.set_description(format!("reproduce: {}", row.again));
        }

        let mut case = TestCase::new(row.name.as_str(), status);
        case.set_classname(format!("{}.{}", row.system, row.workload));

        if let Some(run) = &row.run {
            case.set_system_out(format!("run: {}", run.display()));
        }

        case.set_time(row.seconds.map_or(Duration::ZERO, Duration::from_secs_f64));
        case
    });

    let missing = report.missing.iter().zip(report.reruns()).map(|(shard, command)| {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_message(format!("the shard is missing: {command}"));
        TestCase::new(format!("shard {shard}"), status)
    });
    junit::document(&report.title(), cases.chain(missing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::report::tests::example;

    #[test]
    fn each_test_is_a_case_with_its_reason_and_its_command() {
        insta::assert_snapshot!(render(&example()).expect("it can be expressed"));
    }
}
