//! The section with the outcomes and latencies of operations.

use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use maud::{Markup, html};

use super::layout::{folding, table};
use super::requests;
use super::text::sentence;
use super::view::RunView;

const MAX_ERRORS: usize = 10;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let results = run.results;
    let rows = html! {
        @for (f, operations) in &results.operations {
            tr {
                th scope="row" { (f) }
                @for count in [operations.ok, operations.fail, operations.info] { td.number { (count) } }
                @for cell in operations.latency_cells(" ms") { td.number { (cell) } }
                td.quiet {
                    (plain(&shortened(&operations.frequent_errors(MAX_ERRORS), 1000)))
                    @if operations.errors.len() > MAX_ERRORS { ", and " (operations.errors.len() - MAX_ERRORS) " more" }
                }
            }
        }
    };

    html! {
        (folding("Operations", run.has_violation(), html! {
            (table(&["operation", "ok", "fail", "info", "p50", "p95", "p99", "max", "errors"], rows))
            p.quiet { "fail: certainly without effect. info: the effect is unknown." }
            (requests::of_errors(run))
            @for disturbance in results.disturbance() { p { (sentence(&disturbance)) } }
            @if let Some(shortfall) = results.shortfall() { p { (shortfall) } }
        }))
    }
}
