//! The requests and answers in the system's own terms: those of a counterexample, and one for each kind of error.

use grudge_checkers::history::Event;
use grudge_checkers::transactions::Cycle;
use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::exchanges;
use maud::{Markup, html};

use super::view::RunView;
use crate::calls::{self, Transcripts, WitnessCall};
use crate::plot::seconds;

/// The most operations of a counterexample whose requests are shown, counted from its end.
const MAX_OPERATIONS: usize = 12;

/// Renders the requests of these events. The transactions of a cycle get the names that its drawing has.
pub(super) fn of_counterexample(run: &RunView<'_>, events: &[Event], cycle: Option<&Cycle>) -> Markup {
    let all = calls::paired(events);
    let shown = &all[all.len().saturating_sub(MAX_OPERATIONS)..];
    let transcripts = Transcripts::read(run.folder, shown);
    let recorded: Vec<_> = shown.iter().filter_map(|call| Some((call, transcripts.of(call)?))).collect();

    html! {
        @if !recorded.is_empty() {
            details open {
                summary { "The requests and answers" @if shown.len() < all.len() { " of the last " (shown.len()) " operations" } }
                div.requests {
                    @for (call, transcript) in recorded {
                        figure { figcaption { (caption(call, cycle)) } pre.quoted { (transcript) } }
                    }
                }
            }
        }
    }
}

fn caption(call: &WitnessCall<'_>, cycle: Option<&Cycle>) -> Markup {
    // Two transactions of one process are told apart by their times alone.
    let transactions = cycle.into_iter().flat_map(|cycle| &cycle.transactions).enumerate();
    let own: Vec<_> = transactions.filter(|(_, shown)| shown.process == call.first.process).collect();
    let end = call.completion.unwrap_or(call.first);

    html! {
        @if let [(at, _)] = own[..] { b { "T" (at + 1) } ", " }
        "client " (call.first.process)
        @if let Some(node) = &end.node { " at " (node) }
        (format!(", {:.4} s to {:.4} s", seconds(call.first.time), seconds(end.time)))
    }
}

/// Renders the first operation that has ended with each error.
pub(super) fn of_errors(run: &RunView<'_>) -> Markup {
    html! {
        @for sample in exchanges::errors(run.folder).iter().filter(|sample| !sample.exchanges.is_empty()) {
            details {
                summary {
                    "The first " code { (plain(&sample.f)) } " that ended with " code { (plain(&shortened(&sample.error, 100))) }
                    @if let Some(node) = &sample.node { ", at " (node) }
                    span.quiet { " (" (sample.count) " in all)" }
                }
                pre.quoted { (calls::bounded(&exchanges::transcript(&sample.exchanges))) }
            }
        }
    }
}
