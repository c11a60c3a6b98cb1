//! `report.html`: one file that needs no network. Every part of it has a bound on its size, and says so
//! where it leaves something out.

mod blocking;
mod bug_report;
mod checks;
mod explanation;
mod faults;
mod history;
pub mod layout;
mod messages;
mod odds;
mod operations;
mod plots;
mod prelude;
mod repeat;
mod requests;
mod system_calls;
pub mod text;
mod view;

use grudge_testbed::console::names::{counted, value_name};
use maud::{Markup, html};

use text::sentence;
pub(super) use view::RunView;

/// The sections in their order, a file each. One that does not apply to a run renders nothing.
const SECTIONS: &[fn(&RunView<'_>) -> Markup] = &[
    checks::decisive,
    messages::section,
    prelude::section,
    system_calls::section,
    explanation::section,
    checks::failed,
    bug_report::section,
    plots::section,
    history::section,
    checks::others,
    operations::section,
    blocking::section,
    faults::section,
    repeat::section,
];

/// Renders the page.
pub(super) fn page(run: &RunView<'_>) -> String {
    let title = format!("{}: {}", run.results.test, run.results.verdict.name());
    layout::document(&title, header(run), html! { @for section in SECTIONS { (section(run)) } (layout::script()) })
}

fn header(RunView { results, .. }: &RunView<'_>) -> Markup {
    let spec = &results.spec;
    html! {
        h1 { (results.test) " " (layout::badge(results.verdict.name())) }
        p.headline { (sentence(&results.headline())) }
        @if let Some(row) = &results.museum {
            p {
                (sentence(&row.sentence()))
                @if let Some(link) = row.link() { " " a href=(link) rel="noreferrer" { "The public report" } }
            }
            details {
                summary { "Its row of the museum" }
                dl { @for (title, fact) in row.facts() { dt { (title) } dd { (sentence(&fact)) } } }
            }
        }
        p.quiet {
            (results.started.strftime("%Y-%m-%d %H:%M:%S UTC")) " · " (format!("{:.1} s", results.seconds))
            @if results.environment.simulated { " in simulation" }
            " · " (counted(spec.nodes, "node")) " · " (counted(spec.concurrency, "worker"))
            " · " (results.total()) " · seed " (spec.seed)
            @for bug in &spec.bugs { " · planted bug " strong { (value_name(bug)) } }
            @if spec.misuse { " · " strong { "planted misuse" } }
            @if let Some(triage) = &results.triage { " · " (triage.class) " " code { (triage.fingerprint) } }
            " · " a href="./" { "all files of this run" }
        }
    }
}
