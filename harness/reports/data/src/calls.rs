//! The operations of a counterexample, and values in few words.

use std::collections::BTreeMap;
use std::path::Path;

use grudge_checkers_history::{Event, Kind, Process};
use grudge_console::names::shortened;
use grudge_console::text::plain;
use grudge_store::exchanges;
use serde_json::Value;

/// A longer list is shown by its ends.
const MAX_ELEMENTS: usize = 12;
/// The number of elements that are shown of each end.
const END_ELEMENTS: usize = 3;
/// The most characters of a string in a value.
const MAX_STRING_CHARS: usize = 200;
/// The most lines of the requests and answers of one operation, and the most characters of each.
const MAX_TRANSCRIPT_LINES: usize = 40;
const MAX_TRANSCRIPT_CHARS: usize = 240;
/// The most lines of one answer.
const MAX_ANSWER_LINES: usize = 8;

/// An operation of a counterexample, which may have only one of its two events.
#[derive(Clone, Copy)]
pub struct WitnessCall<'w> {
    /// Its invocation, or else its completion.
    pub first: &'w Event,
    pub completion: Option<&'w Event>,
}

/// Pairs the events of clients, in the order of their beginnings.
pub fn paired(events: &[Event]) -> Vec<WitnessCall<'_>> {
    let mut calls: Vec<WitnessCall<'_>> = Vec::new();
    let mut pending = BTreeMap::new();

    for event in events.iter().filter(|event| event.process != Process::Nemesis) {
        if event.kind == Kind::Invoke {
            pending.insert(event.process, calls.len());
            calls.push(WitnessCall { first: event, completion: None });
        } else if let Some(at) = pending.remove(&event.process) {
            calls[at].completion = Some(event);
        } else {
            calls.push(WitnessCall { first: event, completion: Some(event) });
        }
    }
    calls
}

/// The requests and answers that a run has recorded for some operations.
pub struct Transcripts(BTreeMap<u64, String>);

impl Transcripts {
    pub fn read(run: &Path, calls: &[WitnessCall<'_>]) -> Transcripts {
        let completions: Vec<u64> = calls.iter().filter_map(|call| Some(call.completion?.index)).collect();
        let recorded = exchanges::of_operations(run, &completions).into_iter().filter(|(_, all)| !all.is_empty());
        Transcripts(recorded.map(|(index, all)| (index, bounded(&exchanges::transcript(&all)))).collect())
    }

    pub fn of(&self, call: &WitnessCall<'_>) -> Option<&str> {
        self.0.get(&call.completion?.index).map(String::as_str)
    }
}

/// Makes a transcript safe to show, and cuts long answers, and the middle of a long one, whose end has the outcome.
pub fn bounded(transcript: &str) -> String {
    let all: Vec<&str> = transcript.lines().collect();
    let mut lines = Vec::new();
    for part in all.chunk_by(|one, other| one.starts_with('<') && other.starts_with('<')) {
        lines.extend(part.iter().take(MAX_ANSWER_LINES).map(|line| plain(&shortened(line, MAX_TRANSCRIPT_CHARS))));
        if part.len() > MAX_ANSWER_LINES {
            lines.push("< …".to_owned());
        }
    }

    if lines.len() > MAX_TRANSCRIPT_LINES {
        let middle = MAX_TRANSCRIPT_LINES / 2..lines.len() - MAX_TRANSCRIPT_LINES / 2;
        lines.splice(middle.clone(), [format!("({} more lines)", middle.len())]);
    }
    lines.join("\n")
}

/// Formats a value as JSON, but a long list by its ends and its length.
pub fn brief(value: &Value) -> String {
    let list = |items: &[Value]| items.iter().map(brief).collect::<Vec<_>>().join(",");
    match value {
        Value::Array(items) if items.len() > MAX_ELEMENTS => {
            let last = &items[items.len() - END_ELEMENTS..];
            format!("[{},…,{}] ({} elements)", list(&items[..END_ELEMENTS]), list(last), items.len())
        }
        Value::Array(items) => format!("[{}]", list(items)),
        Value::String(text) => Value::from(shortened(text, MAX_STRING_CHARS)).to_string(),
        other => other.to_string(),
    }
}

/// Returns true if a successful completion says more than that its operation was done.
pub fn has_result(invoke: &Event, completion: &Event) -> bool {
    // For these `null` is a result, and not the lack of one.
    let reads = invoke.f.starts_with("read") || ["get", "dequeue", "pop", "poll"].contains(&invoke.f.as_str());
    reads || !(completion.value.is_null() || completion.value == invoke.value)
}
