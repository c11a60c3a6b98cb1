//! The summary of a run that leaves nothing out: all operations, faults, checks and counterexamples.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::path::Path;

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_testbed::console::names::{quoted, shortened};
use grudge_testbed::console::text::escaped;
use grudge_testbed::console::{program, width};
use grudge_testbed::store::{self, exchanges};
use owo_colors::OwoColorize;
use serde_json::Value;

use super::{colored, heading, verdict_line};
use crate::fault_words::FaultRow;
use crate::plot::seconds;
use crate::{CheckRecord, FaultSpan, Operations, Results, calls};

/// The indentation of a table below a verdict.
const INDENTATION: &str = "  ";

/// Maximum length of a receipt in characters; the history has all of it.
const RECEIPT_WIDTH: usize = 100;

/// Renders the summary of a run.
#[must_use]
pub fn summary(results: &Results, folder: Option<&Path>) -> String {
    details(results, folder) + &verdict_line(&results.verdict)
}

/// Renders that summary without its last line.
#[must_use]
pub fn details(results: &Results, folder: Option<&Path>) -> String {
    let mut text = heading(results);
    text += &tables(&results.operations, &results.faults);
    text.extend(results.disturbance().iter().map(|line| format!("\n{line}\n")));
    text.extend(results.shortfall().map(|shortfall| format!("\n{shortfall}\n")));
    text.extend(folder.and_then(|folder| commonest_error(results, folder)));
    let _ = writeln!(text, "\n{}", judgements(&results.judgements));
    text.extend(results.triage.as_ref().map(|triage| escaped(&format!("triage: {triage}\n"))));
    text.extend(results.museum.as_ref().map(|row| escaped(&row.summary())));
    text.extend(folder.map(|folder| format!("report: {}\n", store::relative(&folder.join("report.html")))));

    if let Some(folder) = folder.filter(|_| results.witness().is_some()) {
        let command = format!("{} report {} --markdown", program::name(), quoted(&store::relative(folder)));
        let _ = writeln!(text, "{}", escaped(&width::command("to file a bug", &command)));
    }
    width::fitted(&text)
}

/// Quotes the system for the most frequent error of a run without a verdict, if most of its operations had an error.
pub(super) fn commonest_error(results: &Results, folder: &Path) -> Option<String> {
    let total = results.total();
    if !matches!(results.verdict, Verdict::Unknown { .. }) || total.fail + total.info < total.ok {
        return None;
    }

    let samples = exchanges::errors(folder).into_iter().filter(|sample| !sample.exchanges.is_empty());
    let sample = samples.max_by_key(|sample| sample.count)?;

    let transcript = calls::bounded(&exchanges::transcript(&sample.exchanges)).replace('\n', "\n  ");
    let title = format!("the first `{}` that ended with `{}`:", sample.f, sample.error);
    Some(format!("\n{}\n  {transcript}\n", escaped(&title)))
}

/// Renders the results of the checks, one per line, with the counterexamples of failed ones.
#[must_use]
pub fn judgements(judgements: &[CheckRecord]) -> String {
    let mut text = String::new();
    for record in judgements {
        let role = if record.finding { " (informational)" } else { "" };
        let _ = writeln!(text, "{}: {}{}", record.checker, colored(&record.verdict), role.dimmed());
        for note in &record.notes {
            let _ = writeln!(text, "  {}", escaped(note));
        }

        match &record.verdict {
            Verdict::Valid => {}
            Verdict::Unknown { reason } => {
                let _ = writeln!(text, "  {}", escaped(reason));
            }
            Verdict::Invalid { witness } => text.push_str(&self::witness(witness)),
        }
    }

    width::fitted(&text)
}

/// Renders a counterexample: the operations that contradict each other, and the explanation.
#[must_use]
pub fn witness(witness: &Witness) -> String {
    width::fitted(&format!("  {}\n", escaped(&witness.reason))) + &events(&witness.events)
}

/// Renders events as an indented table, and none as nothing.
pub fn events(events: &[Event]) -> String {
    let header = ["index", "time", "process", "type", "f", "key", "value", "node", "error", "version"];
    let rows = events.iter().map(|event| row(event).into());
    if events.is_empty() { String::new() } else { indented_table(header.map(str::to_owned).into(), rows) }
}

/// Renders a table of users' texts below a verdict.
pub fn indented_table(header: Vec<String>, rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut table = table();
    table.set_header(header.iter().map(|title| escaped(title)));
    for row in rows {
        table.add_row(row.iter().map(|cell| escaped(cell)));
    }

    table.trim_fmt().lines().map(|line| format!("{INDENTATION}{line}\n")).collect()
}

fn row(event: &Event) -> [String; 10] {
    [
        event.index.to_string(),
        format!("{:.6}", seconds(event.time)),
        event.client_name().map_or_else(|| event.process.to_string(), str::to_owned),
        event.kind.to_string(),
        event.f.clone(),
        event.key.clone().unwrap_or_default(),
        if event.value.is_null() && event.kind == Kind::Invoke { String::new() } else { short(&event.value) },
        event.node.clone().unwrap_or_default(),
        event.error.clone().unwrap_or_default(),
        event.version.map(|version| version.to_string()).unwrap_or_default(),
    ]
}

/// Renders the tables of operations and of faults, each after an empty line.
pub fn tables(by_name: &BTreeMap<String, Operations>, spans: &[FaultSpan]) -> String {
    let of_operations = format!("\n{}\n", operations(by_name).trim_fmt());
    if spans.is_empty() { of_operations } else { format!("{of_operations}\n{}\n", faults(spans).trim_fmt()) }
}

fn operations(by_name: &BTreeMap<String, Operations>) -> Table {
    let mut table = table();
    table.set_header(["operation", "ok", "fail", "info", "p50 ms", "p95 ms", "p99 ms", "max ms", "errors"]);

    for (f, operations) in by_name {
        let [p50, p95, p99, max] = operations.latency_cells("");
        table.add_row([
            escaped(f),
            operations.ok.to_string(),
            operations.fail.to_string(),
            operations.info.to_string(),
            p50,
            p95,
            p99,
            max,
            escaped(&operations.frequent_errors(3)),
        ]);
    }

    align_right(&mut table, 1..=7);

    table
}

fn faults(spans: &[FaultSpan]) -> Table {
    let mut table = table();
    table.set_header(["fault", "from s", "to s", "ok", "fail", "info", "receipt"]);

    for row in FaultRow::of(spans) {
        let span = row.span;
        let receipt = row.failure().unwrap_or_else(|| match &span.receipt {
            None => "none".to_owned(),
            Some(receipt) => shortened(&receipt.summary(), RECEIPT_WIDTH),
        });

        table.add_row([
            escaped(&row.title()),
            format!("{:.1}", span.start),
            row.end().map_or_else(|| "–".to_owned(), |end| format!("{end:.1}")),
            span.total(|counts| counts.ok),
            span.total(|counts| counts.fail),
            span.total(|counts| counts.info),
            escaped(&receipt),
        ]);
    }

    align_right(&mut table, 3..=5);

    table
}

/// Creates a table without lines, whose long cells are broken to fit the terminal.
pub fn table() -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);

    if let Some(columns) = width::columns() {
        let room = u16::try_from(columns - INDENTATION.len()).unwrap_or(u16::MAX);
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(room);
    }
    table
}

/// Aligns columns of numbers to the right.
fn align_right(table: &mut Table, columns: RangeInclusive<usize>) {
    for index in columns {
        if let Some(column) = table.column_mut(index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
}

/// Renders a JSON value in one line, shortened; a string without its quotes, unless it would look like another value.
fn short(value: &Value) -> String {
    let text = match value {
        Value::String(text) if serde_json::from_slice::<Value>(text.as_bytes()).is_err() => text.clone(),
        other => other.to_string(),
    };
    shortened(&text, RECEIPT_WIDTH)
}
