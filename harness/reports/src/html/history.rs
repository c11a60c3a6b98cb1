//! The section in which a reader zooms through the operations. `page.js` draws them from the data here.

use std::collections::BTreeSet;
use std::ops::Range;

use grudge_checkers::history::Operation;
use grudge_reports_data::bars::Bars;
use grudge_testbed::store::json;
use maud::{Markup, PreEscaped, html};
use serde::Serialize;
use serde_json::value::RawValue;

use super::view::RunView;
use crate::plot::{band_colour, seconds};

/// Of a longer history, the page has so many operations around the violation.
const MAX_OPERATIONS: usize = 100_000;
/// The most faults, counted back from the last of these operations.
const MAX_FAULTS: usize = 5_000;

/// What the script gets.
#[derive(Serialize)]
struct Data {
    /// Each distinct text once.
    texts: Box<RawValue>,
    operations: Box<RawValue>,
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

/// A fault, with its times in microseconds.
#[derive(Serialize)]
struct Band {
    start: u64,
    end: Option<u64>,
    colour: String,
    label: String,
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
                div.rows tabindex="0" role="img" aria-label="The operations of each client" { canvas {} }
                input type="range" name="position" min="0" max="100000" aria-label="Position in the history";
                p.shown role="status" {}
                p.pointed { code {} }
                p.quiet {
                    "A row is a client. Green succeeded, amber failed, grey is unknown, and red is the wrong answer. The "
                    "operations of the counterexample have a thick frame. Drag or use the arrow keys to move. Zoom with + and −, a double click, or the wheel "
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
    let moment = run.results.first_moment().unwrap_or(f64::INFINITY);
    let before = run.calls.partition_point(|call| seconds(call.invoke.time) <= moment);

    let end = (before + MAX_OPERATIONS / 10).max(MAX_OPERATIONS).min(run.calls.len());
    end.saturating_sub(MAX_OPERATIONS)..end
}

fn data(run: &RunView<'_>, calls: &[Operation<'_>]) -> Data {
    let Bars { texts, operations, last_start } = Bars::of(calls);

    let microseconds = |second: f64| (second * 1e6) as u64;
    let begun =
        run.results.faults.iter().filter(|span| span.may_have_acted() && microseconds(span.start) <= last_start);
    let faults = begun.rev().take(MAX_FAULTS).map(|span| Band {
        start: microseconds(span.start),
        end: span.end.map(microseconds),
        colour: band_colour(&span.kind),
        label: span.label(),
    });

    let events = run.results.witness().into_iter().flat_map(|witness| &witness.events);
    Data {
        texts,
        operations,
        faults: faults.collect(),
        workers: run.results.spec.concurrency.max(1),
        witness: events.map(|event| event.index).collect(),
        culprit: run.results.last_event().map(|event| event.index),
        moment: run.results.first_moment().map(microseconds),
    }
}
