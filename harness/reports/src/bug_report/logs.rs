//! The log lines of a bug report.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};

use grudge_testbed::cluster::log_text::JsonLine;
use grudge_testbed::console::names::shortened;
use grudge_testbed::finding::CheckId;

use super::FailedRun;
use super::markdown::{fenced, prose};
use crate::CrashReason;
use crate::lead_up::shown_line;
use crate::plot::seconds;

/// The number of bytes at the end of a log in which the last words of its node are looked for.
const TAIL_BYTES: u64 = 1 << 20;
/// The number of lines that are shown before these words and their stack trace.
const LINES_BEFORE: usize = 4;
/// The most lines of a stack trace, which stands before or after them.
const MAX_TRACE_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 300;

/// Returns the log around a crash, or else the last lines before the violation. Nodes may have logged nothing.
pub(super) fn blocks(run: &FailedRun<'_>) -> Vec<String> {
    let crashed = run.results.any_crash();
    let mut of_crash = Vec::new();
    if let Some(crash) = crashed.or_else(|| fatal_line(run)) {
        let lines = around_last_words(run, crash).unwrap_or_else(|| last_lines(run));
        if !lines.is_empty() {
            of_crash = vec![format!("The log of {} at its failure:", prose(crash.node)), block(run, &lines)];
        }
    }

    let lines = run.lead_up.lines().into_iter().filter(|line| seconds(line.time) >= run.beginning());
    let lines: Vec<_> =
        lines.map(|line| format!("{:.1} s {}: {}", seconds(line.time), line.node, shown_line(&line.text))).collect();
    if lines.is_empty() || (!of_crash.is_empty() && run.witness.events.is_empty()) {
        return of_crash;
    }

    let heading = "The last distinct lines and errors that the nodes logged in that time:".to_owned();
    [vec![heading, block(run, &lines)], of_crash].concat()
}

/// Returns a fatal line that a node has survived, like the last words of a crash.
fn fatal_line<'r>(run: &FailedRun<'r>) -> Option<CrashReason<'r>> {
    let record = run.results.judgements.iter().find(|record| run.check == CheckId::Logs && run.check.made(record))?;
    if let Some(failed) = &record.failed_node {
        return Some(CrashReason::from(&**failed));
    }

    // Runs of earlier releases have only the sentence.
    let sentence = run.witness.reason.lines().next()?;
    let (node, rest) = sentence.split_once(" logged ")?;
    Some(CrashReason { node, status: "", logged: Some(rest.split_once(": ")?.1) })
}

fn block(run: &FailedRun<'_>, lines: &[String]) -> String {
    let text = run.public(&lines.join("\n"));
    let lines = text.lines().map(|line| shortened(line, MAX_LINE_CHARS));
    fenced("text", &lines.take(LINES_BEFORE + 2 * MAX_TRACE_LINES).collect::<Vec<_>>().join("\n"))
}

/// Reads the last words of a node with their stack trace from its log.
fn around_last_words(run: &FailedRun<'_>, crash: CrashReason<'_>) -> Option<Vec<String>> {
    // That file is not masked, so it is only read if the secrets are known that it may have.
    run.system.as_ref()?.check_credentials().ok()?;
    let node = Some(crash.node).filter(|node| crash.logged.is_some() && node.chars().all(char::is_alphanumeric))?;

    let mut file = File::open(run.folder.join("nodes").join(node).join("log")).ok()?;
    let start = file.metadata().ok()?.len().saturating_sub(TAIL_BYTES);
    let mut tail = Vec::new();
    file.seek(SeekFrom::Start(start)).and_then(|_| file.take(TAIL_BYTES).read_to_end(&mut tail)).ok()?;

    // The first line of a tail may begin in the middle of a secret.
    let text = run.mask.apply(&String::from_utf8_lossy(&tail));
    let lines: Vec<&str> = text.lines().skip(usize::from(start > 0)).filter(|line| !line.trim().is_empty()).collect();
    let at = lines.iter().rposition(|line| crash.is_said_in(line))?;
    let trace_before = lines[..at].iter().rev().take(MAX_TRACE_LINES).take_while(|line| line.starts_with(' ')).count();
    let before = lines[at.saturating_sub(trace_before + LINES_BEFORE)..=at].iter().copied().map(shown_line);

    // A line of JSON has its stack trace inside.
    let stack = JsonLine::parse(lines[at]).and_then(|line| line.stack).unwrap_or_default();

    // What follows the last line of the process that has crashed is from a restart.
    let last = last_lines(run).into_iter().rfind(|line| !line.trim().is_empty()).filter(|_| !crash.status.is_empty());
    let is_last =
        |line: &&str| last.as_ref().is_some_and(|last| shown_line(line).starts_with(last.trim_end_matches('…')));
    let end = lines[at..].iter().take(MAX_TRACE_LINES).position(is_last).map_or(lines.len(), |last| at + last + 1);

    let after = stack.lines().chain(lines[at + 1..end].iter().copied()).take(MAX_TRACE_LINES);
    Some(before.chain(after.map(shown_line)).collect())
}

/// Returns the end of the log at the time of the first crash.
fn last_lines(run: &FailedRun<'_>) -> Vec<String> {
    let record = run.results.judgements.iter().find(|record| CheckId::Processes.made(record));
    if let Some(failed) = record.and_then(|record| record.failed_node.as_ref()) {
        return failed.last_lines.iter().map(|line| shown_line(line)).collect();
    }

    // Runs of earlier releases have them only below their sentence.
    let reason = record.and_then(|record| record.verdict.reason()).unwrap_or_default();
    reason.lines().skip(1).map_while(|line| line.strip_prefix("    ")).map(shown_line).collect()
}
