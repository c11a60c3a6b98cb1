//! The result of a run in one short sentence: the anomaly, the node that showed it, and the faults of that time.

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::transactions::Class;
use grudge_checkers::verdict::{Verdict, Witness};

use super::fault_words::{Tense, describe};
use super::plot::seconds;
use super::{CheckRecord, FailureClass, FaultSpan, Results, triage};
use crate::console::names::{capitalized, counted, shortened};
use crate::console::text::plain;

/// A longer reason is shortened in the sentence.
const MAX_REASON_CHARS: usize = 200;
/// The most faults that the sentence names.
const MAX_FAULTS: usize = 3;

impl Results {
    /// Returns the counterexample that decides the verdict.
    pub(super) fn witness(&self) -> Option<&Witness> {
        match &triage::decisive(&self.judgements)?.verdict {
            Verdict::Invalid { witness } => Some(witness),
            _ => None,
        }
    }

    /// Returns the event that completes its counterexample: the last answer, or else the last event.
    pub(super) fn last_event(&self) -> Option<&Event> {
        let events = &self.witness()?.events;
        let is_liveness = self.triage.as_ref().is_some_and(|triage| triage.class == FailureClass::Liveness);

        // What went wrong with a system that does not recover is its first refusal, not its last.
        match is_liveness {
            true => events.iter().find(|event| event.error.is_some()),
            false => events.iter().rfind(|event| event.kind == Kind::Ok).or(events.last()),
        }
    }

    /// Returns the second of the run at which its violation showed.
    #[must_use]
    pub fn moment(&self) -> Option<f64> {
        self.last_event().map(|event| seconds(event.time)).or_else(|| triage::decisive(&self.judgements)?.moment)
    }

    /// Returns the reason of the verdict. It says which faults were in force, not that they were the cause.
    #[must_use]
    pub fn headline(&self) -> String {
        let Some(record) = triage::decisive(&self.judgements) else {
            let faults = counted(self.faults.iter().filter(|span| span.was_in_force()).count(), "fault");
            return format!(
                "No check found a violation in {} under {faults}.",
                counted(self.total().sum(), "operation")
            );
        };

        let line = first_line(record.verdict.reason().unwrap_or_default());
        let reason = shortened(line.trim_end_matches([':', '.']), MAX_REASON_CHARS);
        let clause = reason.split("; ").next().unwrap_or_default();

        let sentence = match (&record.verdict, self.last_event()) {
            (Verdict::Unknown { .. }, _) => format!("The check `{}` has no verdict: {clause}", record.checker),
            _ if record.checker == "liveness" => format!("No recovery: {reason}"),
            (_, Some(event)) => format!("{}{}", anomaly_at(record, event), self.circumstances()),
            _ if record.checker == "processes" => {
                let node = clause.split(' ').next().unwrap_or_default();
                let status = clause.split_once(": ").map_or("", |(_, status)| status);
                let logged = record.detail.as_ref().filter(|detail| !status.contains(*detail));
                let logged = logged.map(|line| format!(": {line}")).unwrap_or_default();
                format!("Crash of {node} ({status}){}{logged}", self.circumstances())
            }
            _ if record.checker == "logs" => format!("Fatal log line: {reason}"),
            _ => format!("Violation of `{}`{}: {reason}", record.checker, self.circumstances()),
        };
        plain(&sentence) + "."
    }

    /// Names the faults in force at the violation, and those that have ended during its counterexample.
    fn circumstances(&self) -> String {
        let Some(moment) = self.moment() else { return String::new() };
        let begun = self.faults.iter().filter(|span| span.overlaps(0.0, moment));
        if begun.clone().next().is_none() {
            return if self.faults.is_empty() { ", without any fault" } else { ", before any fault" }.to_owned();
        }

        // Without a counterexample, the last fault is the best guess.
        let first_event = self.witness().and_then(|witness| witness.events.first());
        let last_start = begun.clone().map(|span| span.start).fold(0.0, f64::max);
        let since = first_event.map_or(last_start, |event| seconds(event.time));

        // Faults that are in force come first, then those of the node that has answered, then the latest.
        let node = self.last_event().and_then(|event| event.node.as_ref());
        let is_in_force = |span: &&FaultSpan| span.overlaps(moment, moment);
        let mut faults: Vec<_> = begun.filter(|span| span.overlaps(since, moment)).rev().collect();
        faults.sort_by_key(|span| (!is_in_force(span), !node.is_some_and(|node| span.targets().contains(node))));
        faults.truncate(MAX_FAULTS);
        faults.sort_by(|one, other| one.start.total_cmp(&other.start));

        let (in_force, ended): (Vec<_>, Vec<_>) = faults.into_iter().partition(is_in_force);
        let clause = |word: &str, spans: &[&FaultSpan], tense| match spans {
            [] => String::new(),
            spans => format!(", {word} {}", describe(spans, tense)),
        };

        let clauses = clause("after", &ended, Tense::Afterwards) + &clause("while", &in_force, Tense::During);
        if clauses.is_empty() { ", while no fault was in force".to_owned() } else { clauses }
    }
}

/// Names an anomaly, with the key, the node and the time of the event that shows it.
fn anomaly_at(record: &CheckRecord, event: &Event) -> String {
    let key = event.key.as_ref().map(|key| format!(" on key {}", shortened(key, 30))).unwrap_or_default();
    let node = event.node.as_ref().map(|node| format!(" at {node}")).unwrap_or_default();
    format!("{}{key}{node}, at {:.1} s", capitalized(&anomaly_name(record)), seconds(event.time))
}

/// Returns the name of an anomaly in the field's terms.
fn anomaly_name(record: &CheckRecord) -> String {
    let anomaly = record.detail.clone().or_else(|| triage::anomaly(record)).unwrap_or_default();
    if let Some(class) = Class::of_anomaly(&anomaly) {
        return format!("{} ({anomaly})", class.title());
    }

    match anomaly.as_str() {
        "lost" => "lost write".to_owned(),
        "stale" => "stale read".to_owned(),
        "phantom" => "phantom value".to_owned(),
        _ if record.detail.is_some() => anomaly,
        _ if triage::is_unnamed(&anomaly) => format!("violation of `{}`", record.checker),
        _ => format!("violation of `{}` ({anomaly})", record.checker),
    }
}

/// Returns the first line of a reason, without a last clause that only announces the next lines.
pub(crate) fn first_line(reason: &str) -> &str {
    let line = reason.lines().next().unwrap_or_default();
    line.rsplit_once("; ").filter(|_| line.ends_with(':')).map_or(line, |(rest, _)| rest)
}
