//! The section with the faults and their receipts.

use anyhow::Result;
use grudge_checkers::history::History;
use maud::{Markup, html};

use crate::report::terminal::describe_receipt;
use crate::report::{FaultSpan, Results, plot};

pub(super) fn section(results: &Results, _: &History) -> Result<Markup> {
    Ok(html! { @if !results.faults.is_empty() { section { h2 { "Faults" } (faults(&results.faults)) } } })
}

fn faults(spans: &[FaultSpan]) -> Markup {
    html! {
        div.wide {
            table {
                thead { tr { th { "fault" } th { "from" } th { "to" } th { "operations meanwhile" } th { "proof" } } }
                tbody {
                    @for span in spans {
                        tr {
                            td.number { (swatch(&span.kind)) " " (span.drawn) }
                            td.number { (format!("{:.2} s", span.start)) }
                            td.number { @if let Some(end) = span.end { (format!("{end:.2} s")) } }
                            td { @for (f, counts) in &span.during { div { (f) ": " (counts) } } }
                            td {
                                @if let Some(failure) = span.failure() { strong { (failure) } }
                                @else { details { summary { (describe_receipt(&span.receipt)) }
                                    code { (span.receipt) } } }
                            }
                        }
                    }
                }
            }
        }
    }
}

pub(super) fn swatch(kind: &str) -> Markup {
    let colour = plot::band(kind);
    html! { i.swatch style=(format!("background:rgb({} {} {} / .55)", colour.0, colour.1, colour.2)) {} }
}
