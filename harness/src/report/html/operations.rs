//! The section with the outcomes and latencies of operations.

use anyhow::Result;
use grudge_checkers::history::History;
use maud::{Markup, html};

use crate::report::Results;

pub(super) fn section(results: &Results, _: &History) -> Result<Markup> {
    Ok(html! { section { h2 { "Operations" } (operations(results)) } })
}

fn operations(results: &Results) -> Markup {
    html! {
        div.wide {
            table {
                thead { tr { @for title in ["operation", "ok", "fail", "info", "p50", "p95", "p99", "max", "errors"]
                    { th { (title) } } } }
                tbody {
                    @for (f, operations) in &results.operations {
                        tr {
                            td { (f) }
                            td.number { (operations.ok) }
                            td.number { (operations.fail) }
                            td.number { (operations.info) }
                            @for cell in operations.latency_cells(" ms") { td.number { (cell) } }
                            td.quiet { @for (token, count) in &operations.errors { (token) " " (count) " " } }
                        }
                    }
                }
            }
        }
    }
}
