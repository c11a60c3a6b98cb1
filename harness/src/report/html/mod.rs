//! `report.html`: one file that needs no network and no scripts.

mod blocking;
mod checks;
mod faults;
mod operations;
mod plots;

use anyhow::Result;
use grudge_checkers::history::History;
use maud::{DOCTYPE, Markup, PreEscaped, html};

use super::Results;

/// Renders one part of the page; nothing if it does not apply to the run.
type Section = fn(&Results, &History) -> Result<Markup>;

/// The sections in their order, a file each.
const SECTIONS: &[Section] =
    &[checks::section, operations::section, blocking::section, plots::section, faults::section];

const STYLE: &str = include_str!("style.css");

/// Renders the page.
pub(super) fn page(results: &Results, history: &History) -> Result<String> {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (results.test) ": " (results.verdict.name()) }
                style { (PreEscaped(STYLE)) }
            }
            body {
                (header(results))
                @for section in SECTIONS { (section(results, history)?) }
                section {
                    h2 { "Test" }
                    p.quiet { "To run this test again, save it as FILE.toml: " code { "grudge test FILE.toml" } }
                    pre { (toml::to_string_pretty(&results.spec)?) }
                }
            }
        }
    };
    Ok(markup.into_string())
}

fn header(results: &Results) -> Markup {
    let spec = &results.spec;
    let total = |count: fn(&super::Operations) -> u64| results.operations.values().map(count).sum::<u64>();
    html! {
        header {
            div {
                h1 { (results.test) }
                p.quiet {
                    (results.started.strftime("%Y-%m-%d %H:%M:%S UTC")) " · " (format!("{:.1} s", results.seconds))
                    " · " (spec.nodes) " nodes · " (spec.concurrency) " workers · seed " (spec.seed)
                    @for bug in &spec.bugs { " · planted bug " strong { (crate::names::value_name(bug)) } }
                }
            }
            div class=(format!("verdict {}", results.verdict.name())) { (results.verdict.name()) }
        }
        div.tiles {
            (tile("ok", total(|o| o.ok), "ok"))
            (tile("fail", total(|o| o.fail), "fail (definitely not applied)"))
            (tile("info", total(|o| o.info), "info (indeterminate)"))
            (tile("faults", results.faults.len() as u64, "faults"))
        }
    }
}

fn tile(class: &str, number: u64, label: &str) -> Markup {
    html! { div class=(format!("tile {class}")) { b { (number) } span { (label) } } }
}
