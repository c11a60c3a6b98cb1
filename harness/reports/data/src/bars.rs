//! The operations of a run in the short form from which the script of its page draws a bar for each.

use std::collections::HashMap;

use grudge_checkers_history::{Operation, Outcome, Process};
use grudge_console::names::shortened;
use grudge_console::text::plain;
use serde::Serialize;
use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

use crate::calls::{brief, has_result};

/// The most characters of an argument, a result, an error or a key.
const MAX_CHARS: usize = 60;

/// Some operations, as JSON.
pub struct Bars {
    /// A list with each distinct text once.
    pub texts: Box<RawValue>,
    /// A list with a list of numbers for each operation.
    pub operations: Box<RawValue>,
    /// The microsecond at which the last operation began.
    pub last_start: u64,
}

/// An operation. Differences keep its numbers short, and it is written as a list.
struct Row {
    /// From the invocation before it to its own, in microseconds and in events.
    wait: u64,
    skipped: u64,
    /// From its invocation to its completion, in the same units; no events if it has none.
    duration: u64,
    events: u64,
    process: u64,
    /// 0 for ok, 1 for fail, 2 for info.
    outcome: u8,
    /// Positions among the texts.
    key: usize,
    node: usize,
    label: usize,
}

impl Serialize for Row {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Row { wait, skipped, duration, events, process, outcome, key, node, label } = self;
        (wait, skipped, duration, events, process, outcome, key, node, label).serialize(serializer)
    }
}

/// Numbers texts in the order in which they first occur.
#[derive(Default)]
struct Texts {
    all: Vec<String>,
    positions: HashMap<String, usize>,
}

impl Texts {
    fn position(&mut self, text: &str) -> usize {
        if let Some(position) = self.positions.get(text) {
            return *position;
        }

        self.positions.insert(text.to_owned(), self.all.len());
        self.all.push(plain(text));
        self.all.len() - 1
    }
}

impl Bars {
    pub fn of(calls: &[Operation<'_>]) -> Bars {
        let mut texts = Texts::default();
        let mut operations = Vec::with_capacity(calls.len());
        let mut previous_time = 0;
        let mut previous_index = 0;

        for call in calls {
            let Process::Client(process) = call.process() else { continue };
            let start = call.invoke.time / 1_000;
            let end = call.completion.unwrap_or(call.invoke);

            operations.push(Row {
                wait: start.saturating_sub(previous_time),
                skipped: call.invoke.index.saturating_sub(previous_index),
                duration: (end.time / 1_000).saturating_sub(start),
                events: end.index.saturating_sub(call.invoke.index),
                process,
                outcome: match call.outcome() {
                    Outcome::Ok => 0,
                    Outcome::Fail => 1,
                    Outcome::Info => 2,
                },
                key: texts.position(&shortened(call.key().unwrap_or_default(), MAX_CHARS)),
                node: texts.position(&shortened(call.node().unwrap_or_default(), MAX_CHARS)),
                label: texts.position(&label(call)),
            });
            previous_time = start.max(previous_time);
            previous_index = call.invoke.index;
        }

        Bars {
            texts: to_raw_value(&texts.all).expect("texts are plain data"),
            operations: to_raw_value(&operations).expect("numbers are plain data"),
            last_start: previous_time,
        }
    }
}

/// Formats an operation with its outcome: `cas [1,2]`, `read → 7`, `write 3: timeout`.
fn label(call: &Operation<'_>) -> String {
    let invoke = call.invoke;
    let mut label = shortened(&invoke.f, MAX_CHARS);
    let result = call.success().filter(|end| has_result(invoke, end));

    // The result of a transaction repeats its call.
    let steps = result.unwrap_or(invoke).value.as_array().filter(|_| invoke.f == "txn");
    if let Some(steps) = steps {
        label = shortened(&steps.iter().map(transaction_step).collect::<Vec<_>>().join(", "), 2 * MAX_CHARS);
    } else if !invoke.value.is_null() {
        label.extend([" ", shortened(&brief(&invoke.value), MAX_CHARS).as_str()]);
    }

    if let Some(end) = result.filter(|_| steps.is_none()) {
        label.extend([" → ", shortened(&brief(&end.value), MAX_CHARS).as_str()]);
    } else if let Some(error) = call.completion.and_then(|end| end.error.as_deref()) {
        label.extend([": ", shortened(error, MAX_CHARS).as_str()]);
    }
    label
}

/// Formats a step of a transaction: `r 7 [1,2]`.
fn transaction_step(step: &Value) -> String {
    let word = |part: &Value| part.as_str().map_or_else(|| brief(part), str::to_owned);
    step.as_array().map_or_else(|| brief(step), |parts| parts.iter().map(word).collect::<Vec<_>>().join(" "))
}
