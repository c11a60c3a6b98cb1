//! The sections with latency, rate and the nodes on one time axis: of the whole run, and around its violation.

use std::ops::RangeInclusive;

use grudge_testbed::store::lanes::{LaneEvent, LaneKind};
use maud::{Markup, html};

use super::layout::{figure, folding, left_out, swatch, table};
use super::view::RunView;
use crate::lead_up::{LeadUp, shown_line};
use crate::plot::{self, TimeAxis, band_colour, seconds};

/// The least and the most seconds before a violation that are shown closely, and those after it.
const SECONDS_BEFORE: RangeInclusive<f64> = 3.0..=15.0;
const SECONDS_AFTER: f64 = 1.0;
const MAX_EVENTS: usize = 200;
/// The most operations that get a plot of their own.
const MAX_OPERATIONS: usize = 6;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let whole = run.axis();

    // A view that is hardly closer would only repeat the plots.
    let close_up = close_up(run).filter(|near| near.length() < 0.7 * whole.length());

    let of_whole_run = html! {
        (plots(run, &whole))
        p.quiet { "Operations and marks that fall on the same spot are drawn once." }
        (by_operation(run, &whole))
        (events(run))
    };

    html! {
        @if let Some(near) = close_up {
            section { h2 { "Around the violation" } (plots(run, &near)) }
        }
        (folding("The whole run", run.has_violation(), of_whole_run))
    }
}

/// Returns the time from a little before the counterexample until just after it.
fn close_up<'r>(run: &'r RunView<'_>) -> Option<TimeAxis<'r>> {
    let moment = run.results.first_moment()?;
    let first = *run.results.period(&run.results.witness()?.events, Some(moment)).start();

    let before = (moment - first + SECONDS_AFTER).clamp(*SECONDS_BEFORE.start(), *SECONDS_BEFORE.end());
    Some(TimeAxis { span: (moment - before).max(0.0)..moment + SECONDS_AFTER, ..run.axis() })
}

/// Renders the latencies of each operation in a plot of its own.
fn by_operation(run: &RunView<'_>, axis: &TimeAxis<'_>) -> Markup {
    let names = &run.results.operations;
    html! {
        @if names.len() > 1 {
            h3.spaced { "By operation" }
            @for f in names.keys().take(MAX_OPERATIONS) { (figure(&plot::of_operation(axis, run.calls, f))) }
            (left_out(MAX_OPERATIONS, names.len(), "history.csv"))
        }
    }
}

fn plots(run: &RunView<'_>, axis: &TimeAxis<'_>) -> Markup {
    html! {
        p.legend {
            @for kind in axis.bands().keys() { span { (swatch(&band_colour(kind))) " " (kind) } }
            @if let Some(moment) = axis.moment { span { (format!("┊ the violation, at {moment:.2} s")) } }
        }
        (figure(&plot::lanes::plot(axis, run.results.spec.nodes, run.lanes)))
        @for plot in &plot::of_operations(axis, run.calls) { (figure(plot)) }
    }
}

/// Renders the lanes as text, up to the violation.
fn events(run: &RunView<'_>) -> Markup {
    let LeadUp { moment, mut events, .. } = LeadUp::of(run.results, run.lanes);
    events.retain(|event| event.kind != LaneKind::Failpoint);

    let words = |event: &LaneEvent| if event.kind == LaneKind::Log { shown_line(&event.text) } else { event.words() };
    let rows = html! {
        @for event in &events[events.len().saturating_sub(MAX_EVENTS)..] {
            tr { td.number { (format!("{:.1} s", seconds(event.time))) } td { (event.node) } td { code { (words(event)) } } }
        }
    };

    html! {
        @if !events.is_empty() {
            details {
                summary { "The last roles and log lines" @if moment.is_some() { " before the violation" } }
                (table(&["time", "node", "event"], rows))
                (left_out(MAX_EVENTS, events.len(), "nodes.csv"))
            }
        }
    }
}
