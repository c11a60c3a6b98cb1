//! The sections with latency and rate over time.

use std::collections::BTreeSet;

use anyhow::Result;
use grudge_checkers::history::History;
use maud::{Markup, PreEscaped, html};

use super::faults::swatch;
use crate::report::{FaultSpan, Results, plot};

pub(super) fn section(results: &Results, history: &History) -> Result<Markup> {
    let calls = history.operations()?;
    let [points, quantiles, rate] = plot::all(&calls, &results.faults)?;
    let plots = [
        ("Latency of each operation", Legend::Outcomes, points),
        ("Latency of successful operations", Legend::Quantiles, quantiles),
        ("Operations per second", Legend::Outcomes, rate),
    ];
    Ok(html! {
        @for (title, legend, svg) in &plots {
            section { h2 { (title) } (legend.markup(&results.faults)) figure { (PreEscaped(svg)) } }
        }
    })
}

#[derive(Clone, Copy)]
enum Legend {
    Outcomes,
    Quantiles,
}

impl Legend {
    fn markup(self, faults: &[FaultSpan]) -> Markup {
        let kinds: BTreeSet<&str> = faults.iter().map(|span| span.kind.as_str()).collect();
        html! {
            p.legend {
                @match self {
                    Legend::Outcomes => {
                        span { i.dot.ok {} " ok" } span { i.dot.fail {} " fail" } span { i.dot.info {} " info" }
                    }
                    Legend::Quantiles => { span { i.dot.ok {} " median" } span { i.dot.high {} " 99th percentile" } }
                }
                @for kind in kinds { span { (swatch(kind)) " " (kind) } }
            }
        }
    }
}
