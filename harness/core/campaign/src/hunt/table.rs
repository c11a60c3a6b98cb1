//! The report of a hunt on the terminal.

use std::fmt::Write as _;

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};
use grudge_testbed::console::names::{counted, value_name};
use owo_colors::OwoColorize;

use super::report::{BugRow, ControlRow, HuntReport, RealOutcome};

/// Renders the whole report: a row per bug, the control row, and all false positives.
#[must_use]
pub fn text(report: &HuntReport) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Dynamic);

    let mut head = vec!["bug", "found", "workload", "faults", "failed check", "runs", "time"];
    if report.bugs.iter().any(|row| row.real.is_some()) {
        head.push("on real processes");
    }
    table.set_header(head);

    for row in &report.bugs {
        let mut cells = cells(row).to_vec();
        cells.extend(row.real.as_ref().map(on_processes));
        table.add_row(cells);
    }

    // The number of runs and the time are figures.
    for column in [5, 6] {
        if let Some(column) = table.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }

    let early = if report.interrupted { "interrupted: the bugs above were looked for, and no others\n" } else { "" };
    format!("{table}\n\n{}{early}", control(&report.control))
}

/// Renders a line about a bug, printed when its hunt ends.
#[must_use]
pub fn line(row: &BugRow) -> String {
    let [bug, found, workload, faults, checkers, runs, time] = cells(row);
    let real = row.real.as_ref().map(|real| format!("; on real processes: {}", on_processes(real))).unwrap_or_default();
    format!(
        "{bug}: found in {found} rounds (workload {workload}; faults: {faults}; failed check: {checkers}; \
         {runs} runs, {time}){real}\n"
    )
}

fn cells(row: &BugRow) -> [String; 7] {
    let none = || "-".to_owned();
    let faults = if row.faults.is_empty() { format!("({})", row.menu) } else { row.faults.join(" + ") };
    let checkers: Vec<&str> = row.checkers.iter().map(String::as_str).collect();
    [
        value_name(&row.bug),
        format!("{} of {}", row.found, row.rounds.len()),
        row.workload.clone(),
        faults,
        if checkers.is_empty() { none() } else { checkers.join(", ") },
        row.runs.map_or_else(none, |runs| runs.to_string()),
        row.seconds.map_or_else(none, |seconds| format!("{seconds:.1} s")),
    ]
}

fn on_processes(real: &RealOutcome) -> String {
    match real {
        RealOutcome::Found { find, runs, seconds } => {
            format!("found in {}, {seconds:.0} s, by check {}", counted(*runs, "run"), find.checkers.join(", "))
        }
        RealOutcome::Missed { runs, seconds } => format!("not found in {}, {seconds:.0} s", counted(*runs, "run")),
        RealOutcome::Impossible { because } => format!("not possible: {because}"),
    }
}

fn control(control: &ControlRow) -> String {
    let ControlRow { wanted, runs, unknown, invalid, seconds } = control;
    let mut text = format!("control without bugs: {runs} of {wanted} runs in {seconds:.0} s, {unknown} unknown, ");
    let _ = match invalid.len() {
        0 => writeln!(text, "{}", "none invalid".green()),
        count => writeln!(text, "{}", format!("{count} invalid").red()),
    };

    for false_positive in invalid {
        let what = false_positive.find.checkers.join(", ");
        let _ = writeln!(
            text,
            "  false positive in the test for {}, seed {}: {what}: {}",
            value_name(&false_positive.recipe),
            false_positive.find.seed,
            false_positive.find.reason
        );
    }

    text
}
