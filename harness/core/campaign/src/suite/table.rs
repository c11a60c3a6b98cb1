//! The report of a suite on the terminal.

use std::fmt::Write as _;
use std::path::Path;

use comfy_table::CellAlignment;
use grudge_reports::terminal::{self, escaped};
use grudge_testbed::console::width;
use owo_colors::OwoColorize;

use super::outcome::TestStatus;
use super::report::{SuiteReport, TestRow};

/// Renders the whole report: a table of all tests, then details of those that did not end as expected.
#[must_use]
pub fn text(report: &SuiteReport, folder: &Path) -> String {
    let mut table = terminal::table();
    table.set_header(["test", "verdict", "seconds"]);

    for row in &report.tests {
        table.add_row([row.name.clone(), row.verdict(), seconds(row)]);
    }

    if let Some(column) = table.column_mut(2) {
        column.set_cell_alignment(CellAlignment::Right);
    }

    let table = table.trim_fmt();
    let mut text = format!("{}  {:.1} s, seed {}\n\n{table}\n\n", report.title().bold(), report.seconds, report.seed);
    for row in report.tests.iter().filter(|row| row.status() != TestStatus::AsExpected) {
        let _ = writeln!(text, "{}: {}", row.name, colored(row, escaped(&row.verdict_with_reason())));
        text.extend(row.triage.as_ref().map(|triage| escaped(&format!("  triage: {triage}\n"))));
        let _ = writeln!(text, "{}", width::command("  reproduce", &row.again));
        if let Some(run) = &row.run {
            let _ = writeln!(text, "  run: {}", folder.join(run).display());
        }
    }

    text.extend(report.changes.as_ref().map(|changes| escaped(&changes.text())));
    text.extend(report.reruns().iter().map(|command| escaped(&format!("a shard is missing: {command}\n"))));

    for left_out in &report.left_out {
        let _ = writeln!(text, "excluded: {}: {}", left_out.what, left_out.because);
    }

    if let Some(atlas) = &report.atlas {
        let _ = writeln!(text, "{}\n\natlas: {}", atlas.table(), folder.join("atlas.md").display());
    }

    if report.museum.is_some() {
        let _ = writeln!(text, "museum: {}", folder.join("museum.md").display());
    }

    let _ = writeln!(text, "report: {}\n{}", folder.join("suite.md").display(), report.sentence());
    text
}

/// Renders a line about a test, printed when it ends.
#[must_use]
pub fn line(row: &TestRow, index: usize, of: usize) -> String {
    format!("[{index}/{of}] {}: {}, {} s\n", row.name, colored(row, row.verdict()), seconds(row))
}

fn seconds(row: &TestRow) -> String {
    row.seconds.map_or_else(|| "-".to_owned(), |seconds| format!("{seconds:.0}"))
}

fn colored(row: &TestRow, text: String) -> String {
    match row.status() {
        TestStatus::AsExpected => text.green().to_string(),
        TestStatus::Unexpected | TestStatus::HarnessError => text.red().to_string(),
        TestStatus::Inconclusive | TestStatus::Skipped => text.yellow().to_string(),
    }
}
