//! The museum as a page of Markdown.

use std::fmt::Write as _;

use grudge_testbed::console::names::{counted, distinct, quoted};

use super::tally::Tally;
use super::{Exhibit, ExhibitKind, MissedReport, Museum, PublicReport, RunRole, SimulatedRows};
use crate::suite::report::SuiteReport;
use crate::suite::row::TestRow;

const METHOD: &str = "\
The command of a row installs its release, runs the test, and ends with exit code 1. With the options under *control* it
runs the fixed release or the safe setting instead, and should be valid. *Hits* are the runs of the test that showed the
expected finding, and *time* is the median of these runs, without the installation. *Clean* are the runs of the control
that were valid; the suite fails unless all are.";

const METHOD_OF_PLANTED: &str = "\
The command of a row runs the test with its bug, and ends with exit code 1 if that shows. With the option under *control*
it runs the same test without the bug. *Hits* are the runs that showed the expected finding, and *time* is their median.";

const TITLES: &str = "| system | release | report | what goes wrong | command | hits | time | control | clean |";
const ALIGNMENTS: &str = "|---|---|---|---|---|---:|---:|---|---:|";

/// The characters that Markdown could read as markup, in a text or in a table.
const MARKUP: &str = "\\`*[]<>|&~";

/// Renders the page, with the rows that were run.
pub(super) fn markdown(museum: &Museum, report: &SuiteReport) -> String {
    let was_run =
        |exhibit: &&Exhibit| report.tests.iter().flat_map(|test| &test.museum).any(|run| run.row == exhibit.name);
    let rows: Vec<&Exhibit> = museum.rows.iter().filter(was_run).collect();

    let (introduction, method) = match museum.rows.iter().any(Exhibit::is_planted) {
        true => {
            (format!("The planted bugs of the built-in replicas: {}.", counted(rows.len(), "row")), METHOD_OF_PLANTED)
        }
        false => (introduction(&rows), METHOD),
    };

    let mut page = format!(
        "# The museum\n\n{introduction}\n\n{method}\n\n\
         Written by `grudge suite {} --seed {}{}` on {},\nwith {}.\n",
        quoted(report.file.as_ref().unwrap_or(&report.suite)),
        report.seed,
        if museum.is_simulated { " --sim" } else { "" },
        report.started.strftime("%Y-%m-%d"),
        museum.machine,
    );

    let mut titles = TITLES.to_owned();
    let mut alignments = ALIGNMENTS.to_owned();
    let copied_columns = [
        museum.explored.as_ref().map(|explored| ("without script", explored.method(&rows))),
        museum.simulated.as_ref().map(|simulated| ("in simulation", simulated.method(&rows))),
    ];
    for (title, method) in copied_columns.into_iter().flatten() {
        let _ = write!(titles, " {title} |");
        alignments.push_str("---:|");
        let _ = write!(page, "\n{method}\n");
    }

    let sections = [
        (ExhibitKind::Defect, "Defects", "The system breaks a promise of its own."),
        (ExhibitKind::TradeOff, "Trade-offs", "The system's manual says that the setting gives this promise up."),
    ];
    for (kind, title, meaning) in sections {
        let of_kind = rows.iter().filter(|row| row.kind == kind);
        let lines: String = of_kind.map(|row| line(row, &report.tests, museum)).collect();
        if !lines.is_empty() {
            let _ = write!(page, "\n## {title}\n\n{meaning}\n\n{titles}\n{alignments}\n{lines}");
        }
    }

    page.extend(museum.simulated.as_ref().map(missed_in_simulation));

    if !museum.out_of_reach.is_empty() {
        page.push_str("\n## Out of reach\n\n| report | why no row finds it |\n|---|---|\n");
    }
    for MissedReport { report, because } in &museum.out_of_reach {
        let _ = writeln!(page, "| {} | {} |", link(report), text(because));
    }
    page
}

/// Returns the section that says why the simulation misses some rows, if it does.
fn missed_in_simulation(simulated: &SimulatedRows) -> String {
    if simulated.reasons.is_empty() {
        return String::new();
    }

    let line = |(row, reason): (&String, &String)| format!("| `{row}` | {} |\n", text(reason));
    let lines: String = simulated.reasons.iter().map(line).collect();
    format!("\n## Missed in simulation\n\n| row | why |\n|---|---|\n{lines}")
}

/// Returns the first paragraph.
pub(super) fn introduction(rows: &[&Exhibit]) -> String {
    let products = distinct(rows.iter().map(|row| row.product.as_deref().unwrap_or(&row.system)).collect());
    let size = format!("{} over {}", counted(rows.len(), "row"), counted(products.len(), "product"));
    format!("Defects and trade-offs of released systems, each found by a test: {size}.")
}

/// Renders the cells of a row that do not depend on its runs.
pub(super) fn description(exhibit: &Exhibit) -> String {
    let without_release = if exhibit.is_planted() { "built in" } else { "installed" };
    let cells = [
        text(&exhibit.system),
        exhibit.release.as_ref().map_or(without_release, |release| release.as_str()).to_owned(),
        exhibit.report.as_ref().map_or_else(|| "none known".to_owned(), link),
        text(&exhibit.wrong),
        code(&exhibit.command),
    ];
    cells.join(" | ")
}

/// Renders the line of a row.
fn line(exhibit: &Exhibit, tests: &[TestRow], museum: &Museum) -> String {
    let hits = Tally::of(exhibit, RunRole::Test, tests);
    let controls = Tally::of(exhibit, RunRole::Control, tests);
    let share = |tally: &Tally| format!("{} of {}", tally.successes.len(), tally.runs);
    let median = hits.successes.get(hits.successes.len() / 2);

    let mut cells = vec![
        description(exhibit),
        share(&hits),
        median.map_or("–".to_owned(), |seconds| format!("{seconds:.0} s")),
        code(&exhibit.control),
        share(&controls),
    ];
    cells.extend(museum.explored.as_ref().map(|explored| explored.cell(&exhibit.name)));
    cells.extend(museum.simulated.as_ref().map(|simulated| simulated.cell(&exhibit.name)));
    format!("| {} |\n", cells.join(" | "))
}

/// Escapes a text for a cell.
fn text(plain: &str) -> String {
    let one_line = plain.split_whitespace().collect::<Vec<_>>().join(" ");

    let mut escaped = String::new();
    for character in one_line.chars() {
        if MARKUP.contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// Formats a command for a cell.
fn code(command: &str) -> String {
    if command.contains(['`', '|', '\n']) { text(command) } else { format!("`{command}`") }
}

/// Links to a report, if it is on the web.
fn link(report: &PublicReport) -> String {
    match report.link() {
        Some(url) => format!("[{}]({url})", text(&report.name)),
        None => text(&report.name),
    }
}
