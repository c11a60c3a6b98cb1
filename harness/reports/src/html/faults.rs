//! The section with the faults: the operations during each kind, and each fault with its receipt.

use std::collections::BTreeMap;

use grudge_testbed::console::names::shortened;
use maud::{Markup, html};

use super::layout::{folding, left_out, swatch, table};
use super::text::sentence;
use super::view::RunView;
use crate::fault_words::FaultRow;
use crate::plot::band_colour;
use crate::summary::Counts;
use crate::{RecordedReceipt, Results};

const MAX_FAULTS: usize = 300;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let results = run.results;

    // If there are too many faults, those that lead up to the violation are shown.
    let rows = FaultRow::of(&results.faults);
    let before = results.first_moment().map_or(0, |moment| rows.partition_point(|row| row.span.start <= moment));
    let shown = rows.iter().skip(before.saturating_sub(MAX_FAULTS)).take(MAX_FAULTS);
    let titles = ["fault", "from", "to", "ok", "fail", "info", "receipt"];

    html! {
        @if !results.faults.is_empty() {
            (folding("Faults", run.has_violation(), html! {
                (by_kind(results))
                p.quiet { "Where faults overlap, an operation is counted for each of them." }
                (table(&titles, html! { @for faults in shown { (row(faults)) } }))
                (left_out(MAX_FAULTS, rows.len(), "results.json"))
            }))
        }
    }
}

/// Renders the outcomes of each operation, summed over all faults of a kind.
fn by_kind(results: &Results) -> Markup {
    let mut kinds = BTreeMap::<_, BTreeMap<_, Counts>>::new();
    for span in &results.faults {
        for (f, counts) in &span.during {
            *kinds.entry(&span.kind).or_default().entry(f).or_default() += *counts;
        }
    }

    let titles: Vec<_> = ["during"].into_iter().chain(results.operations.keys().map(String::as_str)).collect();
    let rows = html! {
        @for (kind, operations) in kinds {
            tr {
                th.number scope="row" { (swatch(&band_colour(kind))) " " (kind) }
                @for f in results.operations.keys() { td.number { (operations.get(f).copied().unwrap_or_default()) } }
            }
        }
    };
    table(&titles, rows)
}

fn row(faults: &FaultRow<'_>) -> Markup {
    let span = faults.span;
    let summary = span.receipt.as_ref().map_or_else(|| "null".to_owned(), RecordedReceipt::summary);
    html! {
        tr {
            td { (swatch(&band_colour(&span.kind))) " " (shortened(&faults.title(), 200)) }
            td.number { (format!("{:.2} s", span.start)) }
            td.number { @if let Some(end) = faults.end() { (format!("{end:.2} s")) } }
            td.number { (span.total(|counts| counts.ok)) }
            td.number { (span.total(|counts| counts.fail)) }
            td.number { (span.total(|counts| counts.info)) }
            td {
                @if let Some(failure) = faults.failure() { strong { (sentence(&shortened(&failure, 1000))) } }
                @else {
                    details {
                        summary { (sentence(&shortened(&summary, 200))) }
                        code { (shortened(&span.receipt_json().to_string(), 1000)) }
                    }
                }
            }
        }
    }
}
