//! The section in which a reader zooms through the operations. `page.js` draws them from the data here.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use grudge_checkers::history::{Operation, Outcome, Process};
use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::json;
use maud::{Markup, PreEscaped, html};
use serde::Serialize;
use serde_json::Value;

use super::view::RunView;
use crate::calls::{brief, has_result};
use crate::plot::{band_colour, seconds};

/// Of a longer history, the page has so many operations around the violation.
const MAX_OPERATIONS: usize = 100_000;
/// The most faults, counted back from the last of these operations.
const MAX_FAULTS: usize = 5_000;
/// The most characters of an argument, a result, an error or a key.
const MAX_CHARS: usize = 60;

/// What the script gets.
#[derive(Serialize)]
struct Data {
    /// Each distinct text once.
    texts: Vec<String>,
    operations: Vec<Row>,
    faults: Vec<Band>,
    /// The worker of a process is its number modulo this.
    workers: usize,
    /// The indexes of the counterexample's events.
    witness: BTreeSet<u64>,
    /// The index of the event that shows the violation.
    culprit: Option<u64>,
    /// The microsecond of the violation.
    moment: Option<u64>,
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

/// A fault, with its times in microseconds.
#[derive(Serialize)]
struct Band {
    start: u64,
    end: Option<u64>,
    colour: String,
    label: String,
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

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let part = shown_part(run);
    let calls = &run.calls[part.clone()];
    let Some((first, last)) = calls.first().zip(calls.last()) else { return Markup::default() };

    // Inside a script element, only `<` could be taken for markup.
    let json = json::compact(&data(run, calls)).unwrap_or_default().replace('<', "\\u003c");
    html! {
        section #history {
            h2 { "Every operation" }
            p.quiet.inert {
                "This part needs the page's script. If " code { "grudge serve" } " blocks it, the page is from another "
                "version, and " code { "grudge report" } " writes it anew."
            }
            div.live hidden {
                div.filters {
                    button type="button" name="in" { "Zoom in" }
                    button type="button" name="out" { "Zoom out" }
                    button type="button" name="all" { "Show all" }
                    button type="button" name="next" { "Next of the counterexample" }
                    label { "only this key" input name="key" size="8"; }
                    label {
                        "axis"
                        select name="axis" { option value="order" { "order of events" } option value="time" { "time" } }
                    }
                }
                canvas.axis aria-hidden="true" {}
                div.rows tabindex="0" role="img" aria-label="The operations of each worker" { canvas {} }
                input type="range" name="position" min="0" max="100000" aria-label="Position in the history";
                p.shown role="status" {}
                p.pointed { code {} }
                p.quiet {
                    "A row is a worker. Green succeeded, amber failed, grey is unknown, and red belongs to the "
                    "counterexample. Drag or use the arrow keys to move. Zoom with + and −, a double click, or the wheel "
                    "and Ctrl. Point at a bar or a fault for its details."
                }
            }
            @if part.len() < run.calls.len() {
                p.quiet {
                    (part.len()) " of " (run.calls.len()) " operations are shown, those from "
                    (format!("{:.1} s to {:.1} s", seconds(first.invoke.time), seconds(last.invoke.time)))
                    "; " code { "grudge export" } " has all."
                }
            }
            script type="application/json" { (PreEscaped(json)) }
        }
    }
}

/// Returns the positions of the operations that fit. Most of them come before the violation, or before the end.
fn shown_part(run: &RunView<'_>) -> Range<usize> {
    let moment = run.results.moment().unwrap_or(f64::INFINITY);
    let before = run.calls.partition_point(|call| seconds(call.invoke.time) <= moment);

    let end = (before + MAX_OPERATIONS / 10).max(MAX_OPERATIONS).min(run.calls.len());
    end.saturating_sub(MAX_OPERATIONS)..end
}

fn data(run: &RunView<'_>, calls: &[Operation<'_>]) -> Data {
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

    let microseconds = |second: f64| (second * 1e6) as u64;
    let begun =
        run.results.faults.iter().filter(|span| span.may_have_acted() && microseconds(span.start) <= previous_time);
    let faults = begun.rev().take(MAX_FAULTS).map(|span| Band {
        start: microseconds(span.start),
        end: span.end.map(microseconds),
        colour: band_colour(&span.kind),
        label: span.label(),
    });

    let events = run.results.witness().into_iter().flat_map(|witness| &witness.events);
    Data {
        texts: texts.all,
        operations,
        faults: faults.collect(),
        workers: run.results.spec.concurrency.max(1),
        witness: events.map(|event| event.index).collect(),
        culprit: run.results.last_event().map(|event| event.index),
        moment: run.results.moment().map(microseconds),
    }
}

/// Formats an operation with its outcome: `cas [1,2]`, `read → 7`, `write 3: timeout`.
fn label(call: &Operation<'_>) -> String {
    let invoke = call.invoke;
    let mut label = shortened(&invoke.f, MAX_CHARS);
    let result = call.completion.filter(|end| call.outcome() == Outcome::Ok && has_result(invoke, end));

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
