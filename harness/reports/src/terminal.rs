//! The summary on the terminal, as text with colours, which are removed if the output is not a terminal.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Mutex;

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};
use grudge_checkers::history::{Event, Kind};
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_linux::mutex;
use grudge_testbed::console::names::{quoted, shortened, value_name};
use owo_colors::OwoColorize;
use serde_json::Value;

use super::fault_words::FaultRow;
use super::{CheckRecord, FaultSpan, Operations, Results, calls};
pub use grudge_testbed::console::text::escaped;
use grudge_testbed::console::{logging, program};
use grudge_testbed::store::json;
use grudge_testbed::store::{self, exchanges};

use crate::plot::seconds;

/// Maximum length of a receipt in characters; the history has all of it.
const RECEIPT_WIDTH: usize = 100;

/// The last error of `print`.
static PRINT_ERROR: Mutex<Option<io::Error>> = Mutex::new(None);

/// Prints a result on standard output. A closed pipe is ignored; [`take_print_error`] returns other errors.
pub fn print(text: &str) {
    let mut out = anstream::stdout();
    if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush())
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        *mutex::lock(&PRINT_ERROR) = Some(error);
    }
}

/// Prints a result as JSON.
pub fn print_json(result: &impl serde::Serialize) -> anyhow::Result<()> {
    print(&(json::pretty(result)? + "\n"));
    Ok(())
}

/// Returns standard output for the content of a file. On a terminal, escape sequences are stripped.
pub fn data_output() -> Box<dyn io::Write> {
    if io::IsTerminal::is_terminal(&io::stdout()) {
        Box::new(anstream::StripStream::new(io::stdout()))
    } else {
        Box::new(io::stdout())
    }
}

/// Returns the error of a result that could not be printed, if there is one.
pub fn take_print_error() -> Option<io::Error> {
    mutex::lock(&PRINT_ERROR).take()
}

/// Prints an error on standard error.
pub fn print_error(text: &str) {
    let mut err = anstream::stderr();
    let _ = writeln!(err, "{} {}", "grudge:".red().bold(), escaped(text));
}

/// Prints the progress of a long command, or the location of its output, on standard error.
pub fn print_status(text: &str) {
    if !logging::is_quiet() {
        let _ = anstream::stderr().write_all(text.as_bytes());
    }
}

/// Says which service each node of an application is, since all other lines name only nodes.
fn services(results: &Results) -> Option<String> {
    let system = results.spec.system.known()?;
    let roles = system.roles.named(system.roles.fixed_size()?).into_iter().filter(|role| !role.nodes.is_empty());

    let entries: Vec<String> = roles.map(|role| format!("{}: {}", role.name, role.node_names().join(", "))).collect();
    Some(escaped(&format!("{}\n", entries.join("; "))))
}

/// Renders the summary of a run.
#[must_use]
pub fn summary(results: &Results, folder: Option<&Path>) -> String {
    let mut text = String::new();
    let spec = &results.spec;
    let parameters: String = spec.parameters.iter().flat_map(|(name, value)| [", ", name, "=", &value.0]).collect();
    let bugs: String = spec.bugs.iter().map(|bug| format!(", bug {}", value_name(bug))).collect();

    let _ = writeln!(
        text,
        "{}  {}, {:.1} s, seed {}{bugs}{}",
        results.test.bold(),
        spec.nodes_and_workers(),
        results.seconds,
        spec.seed,
        escaped(&parameters.replace('\n', " "))
    );

    text.extend(services(results));
    text += &tables(&results.operations, &results.faults);
    text.extend(results.disturbance().iter().map(|line| format!("\n{line}\n")));
    text.extend(results.shortfall().map(|shortfall| format!("\n{shortfall}\n")));
    text.extend(folder.and_then(|folder| commonest_error(results, folder)));
    let _ = writeln!(text, "\n{}", judgements(&results.judgements));
    text.extend(results.triage.as_ref().map(|triage| escaped(&format!("triage: {triage}\n"))));
    text.extend(results.museum.as_ref().map(|row| escaped(&row.summary())));
    text.extend(folder.map(|folder| format!("report: {}\n", store::relative(&folder.join("report.html")))));
    text.extend(folder.filter(|_| results.witness().is_some()).map(|folder| {
        escaped(&format!("to file a bug: {} report {} --markdown\n", program::name(), quoted(&store::relative(folder))))
    }));
    let _ = writeln!(text, "verdict: {}", colored(&results.verdict).bold());
    text
}

/// Quotes the system for the most frequent error of a run without a verdict, if most of its operations had an error.
fn commonest_error(results: &Results, folder: &Path) -> Option<String> {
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

    text
}

/// Renders a counterexample: the operations that contradict each other, and the explanation.
#[must_use]
pub fn witness(witness: &Witness) -> String {
    format!("  {}\n{}", escaped(&witness.reason), events(&witness.events))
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

    table.to_string().lines().map(|line| format!("  {line}\n")).collect()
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
    let of_operations = format!("\n{}\n", operations(by_name));
    if spans.is_empty() { of_operations } else { format!("{of_operations}\n{}\n", faults(spans)) }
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
    table.set_header(["fault", "from s", "to s", "ok", "fail", "info", "proof"]);

    for row in FaultRow::of(spans) {
        let span = row.span;
        let proof = row.failure().unwrap_or_else(|| match &span.receipt {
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
            escaped(&proof),
        ]);
    }

    align_right(&mut table, 3..=5);

    table
}

fn table() -> Table {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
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

fn colored(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Valid => verdict.name().green().to_string(),
        Verdict::Unknown { .. } => verdict.name().yellow().to_string(),
        Verdict::Invalid { .. } => verdict.name().red().to_string(),
    }
}

/// Renders a JSON value in one line, shortened; a string without its quotes, unless it would look like another value.
pub(super) fn short(value: &Value) -> String {
    let text = match value {
        Value::String(text) if serde_json::from_slice::<Value>(text.as_bytes()).is_err() => text.clone(),
        other => other.to_string(),
    };
    shortened(&text, RECEIPT_WIDTH)
}
