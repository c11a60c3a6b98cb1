//! `junit.xml`: each check is a test case, so that a CI server can show it.

use anyhow::{Context, Result};
use grudge_checkers::verdict::Verdict;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};

use super::Results;

/// Renders `junit.xml`. An unknown verdict is an error, a violation a failure, and a failed informational check only a
/// skipped case.
pub(super) fn render(results: &Results) -> Result<String> {
    let cases = results.judgements.iter().map(|record| {
        let mut status = match &record.verdict {
            Verdict::Valid => TestCaseStatus::success(),
            _ if record.finding => TestCaseStatus::skipped(),
            Verdict::Unknown { .. } => TestCaseStatus::non_success(NonSuccessKind::Error),
            Verdict::Invalid { .. } => TestCaseStatus::non_success(NonSuccessKind::Failure),
        };

        if let Some(reason) = record.verdict.reason() {
            status.set_message(reason);
        }
        TestCase::new(record.checker.as_str(), status)
    });

    document(&results.test, cases)
}

/// Returns the XML of the cases of a run or of a suite.
pub fn document(title: &str, cases: impl Iterator<Item = TestCase>) -> Result<String> {
    let mut suite = TestSuite::new(title);
    suite.add_test_cases(cases);
    let xml = Report::new("grudge").add_test_suite(suite).to_string().context("cannot write junit.xml")?;

    // XML 1.0 has no way to write these two, and the library removes only control characters.
    let xml = xml.replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");

    // Jenkins' schema forbids `skipped` on the root, where it comes first. Other programs may read it there.
    if std::env::var_os("GRUDGE_JUNIT").is_none_or(|form| form != "strict") {
        return Ok(xml);
    }

    Ok(without_first_skipped(&xml).unwrap_or(xml))
}

/// Removes the first `skipped` attribute, if there is one.
fn without_first_skipped(xml: &str) -> Option<String> {
    let (before, rest) = xml.split_once(" skipped=\"")?;
    let (_count, after) = rest.split_once('"')?;
    Some([before, after].concat())
}
