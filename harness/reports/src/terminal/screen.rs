//! The summary of a run that fits one screen: what has gone wrong, one counterexample, and a line for all other checks.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::cluster::last_words;
use grudge_testbed::cluster::log_text::readable;
use grudge_testbed::console::names::{counted, quoted, shortened};
use grudge_testbed::console::text::{escaped, plain};
use grudge_testbed::console::{program, width};
use grudge_testbed::finding::CheckId;
use grudge_testbed::store::lanes::{self, LaneEvent, LaneKind};
use grudge_testbed::store::{self, LANES};
use grudge_workloads::check::Warning;
use owo_colors::OwoColorize;

use super::full::commonest_error;
use super::{colored, heading};
use crate::bug_report::Account;
use crate::headline::from_first_word;
use crate::lead_up::shown_line;
use crate::plot::seconds;
use crate::service_names::ServiceNames;
use crate::{CheckRecord, Results, first_line, triage};

/// The size of the screen. Its last lines are left to the command, for the next step and the verdict.
const COLUMNS: usize = 100;
const MAX_LINES: usize = 30;

/// The most characters of what a check has observed, and of a remark beside it.
const MAX_OBSERVED_CHARS: usize = 450;
const MAX_REMARK_CHARS: usize = 170;
/// The most notes of a check, and the most nodes whose last errors are quoted.
const MAX_REMARKS: usize = 2;

/// Renders the summary of a run without its last line, which is the [verdict](super::verdict_line).
#[must_use]
pub fn screen(results: &Results, folder: &Path) -> String {
    let beginning = heading(results) + &activity(results);
    let end = other_checks(results) + &remarks(results) + &ways_on(results, folder);

    let whole = |findings: &str| format!("{beginning}\n{findings}{end}");

    let violated = results.leading_check().and_then(|record| {
        let circumstances = circumstances(results, record, folder);
        let text = |account: &Account| whole(&format!("{}{circumstances}\n", violation(results, record, account)));

        // The choice does not depend on the terminal, so that two people who talk about a run see the same steps.
        let fits = |account: &Account| width::wrapped(&text(account), COLUMNS).lines().count() <= MAX_LINES;
        Account::of(results, folder, fits).map(|account| text(&account))
    });
    width::fitted(&violated.unwrap_or_else(|| whole(&doubts(results, folder))))
}

/// Says how much the run has done.
fn activity(results: &Results) -> String {
    let total = results.total();
    let mut text = counted(total.sum(), "operation");
    if total.sum() > 0 {
        let _ = write!(text, " ({total})");
    }

    let mut kinds = BTreeMap::<&str, usize>::new();
    for span in results.faults.iter().filter(|span| span.was_in_force()) {
        *kinds.entry(&span.kind).or_default() += 1;
    }

    let counts: Vec<String> = kinds.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    let in_force: usize = kinds.values().sum();
    let _ = match in_force {
        0 => write!(text, " without any fault"),
        count => write!(text, " under {} ({})", counted(count, "fault"), counts.join(", ")),
    };

    if in_force < results.faults.len() {
        let _ = write!(text, "; {} more could not be injected or proven", results.faults.len() - in_force);
    }
    if let Some(changes) = results.leader_changes.filter(|changes| *changes > 0) {
        let _ = write!(text, "; {}", counted(changes, "leader change"));
    }
    escaped(&text) + "\n"
}

/// Tells the doubts of a run without a verdict, and the informational findings of a valid one.
fn doubts(results: &Results, folder: &Path) -> String {
    let cause = results.cause_of_doubts();
    let others = results.judgements.iter().filter(|record| is_told(results, record) && Some(*record) != cause);

    let mut text = String::new();
    for record in cause.into_iter().chain(others) {
        let _ = writeln!(text, "{}", result_of(record));
        for line in record.verdict.reason().into_iter().chain(plain_notes(record)) {
            let _ = writeln!(text, "  {}", escaped(line));
        }
    }

    text.extend(commonest_error(results, folder));
    if text.is_empty() { text } else { text + "\n" }
}

fn violation(results: &Results, record: &CheckRecord, account: &Account) -> String {
    let mut text = format!("{}\n\n{}\n", results.short_headline().bold(), result_of(record));

    if let Some(expected) = &account.expected {
        let _ = writeln!(text, "  expected: {expected}");
    }
    let _ = writeln!(text, "  observed: {}", shortened(&account.observed, MAX_OBSERVED_CHARS));

    for (step, number) in account.steps.iter().zip(1..) {
        let _ = writeln!(text, "  {number:>2}. {step}");
    }
    if !account.notes.is_empty() {
        let _ = writeln!(text, "  {}", account.notes);
    }
    text
}

/// Adds what may be the cause: a crash or a broken invariant, or what keeps a system from recovering.
fn circumstances(results: &Results, record: &CheckRecord, folder: &Path) -> String {
    let names = ServiceNames::of(results);
    let remark = |words: &str| plain(&shortened(&names.apply(words), MAX_REMARK_CHARS));
    let mut text = String::new();

    if CheckId::Liveness.made(record) {
        for note in plain_notes(record).take(MAX_REMARKS) {
            let _ = writeln!(text, "  {}", remark(note));
        }

        let lanes = lanes::read(&folder.join(LANES));
        for (node, LaneEvent { time, text: logged, .. }) in last_errors(&lanes) {
            let line = shortened(from_first_word(&shown_line(logged)), MAX_REMARK_CHARS);
            let _ = writeln!(text, "  the last error of {}, at {:.1} s: {line}", names.apply(node), seconds(*time));
        }
        for silence in silences(results, &lanes).into_iter().flatten().take(MAX_REMARKS) {
            let _ = writeln!(text, "  {}", remark(&silence));
        }
    }

    if let Some(cause) = triage::cause(&results.judgements).filter(|cause| *cause != record) {
        let reason = first_line(cause.verdict.reason().unwrap_or_default());
        let _ = writeln!(text, "{}: {}", result_of(cause), remark(reason));
    }
    text
}

/// Returns the last alarming log line of the nodes that have complained last. The node that clients call may be healthy,
/// and wait for one that hangs.
fn last_errors(lanes: &[LaneEvent]) -> BTreeMap<&str, &LaneEvent> {
    let mut errors = BTreeMap::new();
    for event in lanes.iter().rev() {
        if errors.len() < MAX_REMARKS && event.kind == LaneKind::Log && last_words::is_alarming(&readable(&event.text))
        {
            errors.entry(event.node.as_str()).or_insert(event);
        }
    }
    errors
}

/// Names the nodes in the background that have logged during the run, but not since its last fault has ended. No client
/// calls them, so one that hangs causes no error.
fn silences(results: &Results, lanes: &[LaneEvent]) -> Option<Vec<String>> {
    let roles = &results.spec.system.known()?.roles;
    let unused = (1..=results.spec.nodes as u64).filter(|id| !roles.serves_clients(*id));
    let background: Vec<String> = unused.map(|id| format!("n{id}")).collect();

    let healed =
        results.faults.iter().filter(|span| span.was_in_force()).filter_map(|span| span.end).reduce(f64::max)?;

    let lines = lanes.iter().filter(|event| event.kind == LaneKind::Log && background.contains(&event.node));
    let mut last_lines: BTreeMap<&str, f64> = lines.map(|line| (line.node.as_str(), seconds(line.time))).collect();
    last_lines.retain(|_, second| *second < healed);

    // The node that has fallen silent last is the likeliest to have been stopped by a fault.
    let mut last_lines = Vec::from_iter(last_lines);
    last_lines.shared_sort_by(|(_, one), (_, other)| other.total_cmp(one));
    Some(last_lines.iter().map(|(node, since)| format!("{node} has logged no line since {since:.1} s")).collect())
}

/// Returns true for a check that has lines of its own. Beside a violation, all others only get their names.
fn is_told(results: &Results, record: &CheckRecord) -> bool {
    match results.verdict {
        Verdict::Invalid { .. } => {
            [results.leading_check(), triage::cause(&results.judgements)].contains(&Some(record))
        }
        Verdict::Unknown { .. } => !record.finding && record.verdict != Verdict::Valid,
        Verdict::Valid => matches!(record.verdict, Verdict::Invalid { .. }),
    }
}

/// Names the remaining checks by their verdicts, in one line.
fn other_checks(results: &Results) -> String {
    let others = results.judgements.iter().filter(|record| !record.finding && !is_told(results, record));

    let mut parts = Vec::new();
    for name in ["invalid", "unknown", "valid"] {
        let checks: Vec<&CheckRecord> = others.clone().filter(|record| record.verdict.name() == name).collect();
        let names: Vec<&str> = checks.iter().map(|record| record.checker.as_str()).collect();
        parts
            .extend(checks.first().map(|first| format!("{}: {}", colored(&first.verdict), escaped(&names.join(", ")))));
    }

    match results.verdict {
        _ if parts.is_empty() => String::new(),
        Verdict::Valid => format!("{}\n", parts.join("; ")),
        _ => format!("other checks: {}\n", parts.join("; ")),
    }
}

/// Says in which ways the run has tested less than it seems to, and what is known about its failure.
fn remarks(results: &Results) -> String {
    let is_invalid = matches!(results.verdict, Verdict::Invalid { .. });
    let mut lines = Vec::new();

    for Warning { topic, sentence, .. } in Warning::all(&results.judgements) {
        let warning = format!("warning: {topic}: {sentence}");

        // Beside a violation, the advice that follows the first clause can wait.
        let first_clause = warning.split("; ").next().unwrap_or_default();
        lines.push(if is_invalid { shortened(first_clause, MAX_REMARK_CHARS) } else { warning });
    }
    if !is_invalid {
        lines.extend(results.left_out());
        lines.extend(results.shortfall());
    }

    lines.extend(results.museum.as_ref().map(|row| format!("museum: {}", row.sentence())));
    lines.extend(results.triage.as_ref().map(|triage| format!("triage: {triage}")));
    lines.iter().map(|line| escaped(line) + "\n").collect()
}

/// Says where to look next.
fn ways_on(results: &Results, folder: &Path) -> String {
    let mut text = String::new();

    if let Some(lost) = results.lost_write().filter(|_| results.environment.world.is_some()) {
        let milliseconds = (lost.acknowledgement.time - lost.call.time).div_ceil(1_000_000);
        let run = quoted(&store::relative(folder));
        let node =
            lost.acknowledgement.node.as_ref().map(|node| format!(" --node {}", quoted(node))).unwrap_or_default();
        let event = lost.acknowledgement.index;
        let command = format!("{} debug {run} --at {event} --calls {milliseconds}ms{node}", program::name());
        let _ = writeln!(text, "{}", escaped(&width::command("the system calls of that write", &command)));
    }

    let _ = writeln!(text, "report: {}", escaped(&store::relative(&folder.join("report.html"))));
    text
}

fn result_of(record: &CheckRecord) -> String {
    let role = if record.finding { " (informational)" } else { "" };
    format!("{}: {}{}", escaped(&record.checker), colored(&record.verdict), role.dimmed())
}

/// Returns the notes of a check that are no warnings, which have lines of their own.
fn plain_notes(record: &CheckRecord) -> impl Iterator<Item = &str> {
    let is_warning = |note: &&String| record.warnings.iter().any(|warning| note.ends_with(&warning.sentence));
    record.notes.iter().filter(move |note| !is_warning(note)).map(String::as_str)
}
