//! The results of a suite as a Markdown page for CI, unexpected results first.

use std::fmt::Write as _;

use grudge_testbed::console::text::plain;

use super::outcome::TestStatus;
use super::report::{SuiteReport, TestRow};

/// Maximum length of a reason in characters; the run's folder has all of it.
const MAX_REASON_LENGTH: usize = 1_000;

/// Renders the page.
#[must_use]
pub fn page(report: &SuiteReport) -> String {
    let mut page = format!("## {}\n\n{}, in {:.0} s.\n", report.title(), report.sentence(), report.seconds);
    page.extend(report.reruns().iter().map(|command| format!("\nA shard is missing:\n\n{}\n", block(command))));
    page.extend(report.changes.as_ref().map(|changes| format!("\n{}", changes.text())));

    let is_unexpected = |row: &&TestRow| !matches!(row.status(), TestStatus::AsExpected | TestStatus::Skipped);
    for row in report.tests.iter().filter(is_unexpected) {
        write_failure(&mut page, row);
    }

    write_table(&mut page, report);

    if let Some(atlas) = &report.atlas {
        let _ = write!(page, "\n![The atlas](atlas.svg)\n\n{}\n", atlas.table());
    }

    let faults = report.faults();
    if !faults.is_empty() {
        let _ = write!(page, "\nOperations that ended during faults:\n\n{}", faults.table());
    }

    write_omissions(&mut page, report);
    let _ = writeln!(page, "\nSuite seed: {}", report.seed);
    page
}

/// Appends the section about a test that did not end as expected.
fn write_failure(page: &mut String, row: &TestRow) {
    let _ = write!(page, "\n### {}: {}\n\n", row.name, row.verdict());
    page.extend(row.triage.as_ref().map(|triage| format!("Triage: {} `{}`\n\n", triage.class, triage.fingerprint)));

    if !row.outcome.reason().is_empty() {
        let _ = write!(page, "{}\n\n", block(row.outcome.reason()));
    }

    let _ = write!(page, "Reproduce:\n\n{}\n", block(&row.again));
    if let Some(run) = &row.run {
        let _ = write!(page, "\nRun:\n\n{}\n", block(&run.display().to_string()));
    }
}

/// Appends the table of all tests.
fn write_table(page: &mut String, report: &SuiteReport) {
    if !report.tests.is_empty() {
        page.push_str("\n| test | verdict | seconds |\n|---|---|---:|\n");
    }

    for row in &report.tests {
        let mark = match row.status() {
            TestStatus::AsExpected => "✅",
            TestStatus::Unexpected => "❌",
            TestStatus::HarnessError => "💥",
            TestStatus::Inconclusive => "❔",
            TestStatus::Skipped => "⏭️",
        };

        let seconds = row.seconds.map(|seconds| format!("{seconds:.0}")).unwrap_or_default();
        let _ = writeln!(page, "| {} | {mark} {} | {seconds} |", row.name, row.verdict());
    }
}

/// Appends the list of the tests that were skipped or excluded.
fn write_omissions(page: &mut String, report: &SuiteReport) {
    let skipped = report.tests.iter().filter(|row| row.status() == TestStatus::Skipped);
    let notes = skipped.map(|row| (row.name.as_str(), row.outcome.reason()));
    let left_out = report.left_out.iter().map(|left_out| (left_out.what.as_str(), left_out.because.as_str()));
    for (index, (what, why)) in notes.chain(left_out).enumerate() {
        let _ =
            writeln!(page, "{}- {what}: {}", if index == 0 { "\nSkipped or excluded:\n\n" } else { "" }, inline(why));
    }
}

/// Formats text for a line of its own, in which it can begin no link, image or tag.
fn inline(text: &str) -> String {
    plain(&text.replace('\n', " ")).replace('\\', "\\\\").replace('[', "\\[").replace('<', "\\<")
}

/// Formats text as an indented code block, which no character in the text can end.
fn block(text: &str) -> String {
    let cut: String = text.chars().take(MAX_REASON_LENGTH).collect();
    let more = if cut.len() < text.len() { "…" } else { "" };

    // Markdown takes a carriage return for the end of a line.
    let lines: Vec<String> = plain(&cut).lines().map(|line| format!("    {line}")).collect();
    lines.join("\n") + more
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::report::tests::example;

    #[test]
    fn the_page_shows_what_is_wrong_first_and_how_to_see_it_again() {
        insta::assert_snapshot!(page(&example()));
    }

    #[test]
    fn a_carriage_return_does_not_end_a_code_block() {
        assert_eq!(block("a\r# heading\nb"), "    a\\r# heading\n    b");
    }

    #[test]
    fn a_share_without_tests_says_so() {
        let report = SuiteReport { tests: Vec::new(), left_out: Vec::new(), ..example() };
        assert_eq!(page(&report), "## nightly 2/8\n\n0 tests: none to run, in 754 s.\n\nSuite seed: 99\n");
    }
}
