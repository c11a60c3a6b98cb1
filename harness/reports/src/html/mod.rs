//! `report.html`: one file that needs no network. Every part of it has a bound on its size, and says so
//! where it leaves something out.

mod blocking;
mod bug_report;
mod checks;
mod explanation;
mod faults;
mod history;
pub mod layout;
mod lost_write;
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
use layout::LinkedPart;
use maud::{Markup, html};

use text::sentence;
pub(super) use view::RunView;

use crate::service_names::ServiceNames;

/// A part of the page. One that does not apply to a run renders nothing, and has no link.
struct Part {
    /// Its name in the navigation.
    label: &'static str,
    render: fn(&RunView<'_>) -> Markup,
}

const fn part(label: &'static str, render: fn(&RunView<'_>) -> Markup) -> Part {
    Part { label, render }
}

/// The parts in their order, a file each.
const PARTS: &[Part] = &[
    part("Lost write", lost_write::section),
    part("Finding", checks::leading),
    part("Messages", messages::section),
    part("Lead-up", prelude::section),
    part("System calls", system_calls::section),
    part("Cause", explanation::section),
    part("Other findings", checks::failed),
    part("Bug report", bug_report::section),
    part("Plots", plots::section),
    part("History", history::section),
    part("All checks", checks::others),
    part("Latencies", operations::section),
    part("Blocking", blocking::section),
    part("Receipts", faults::section),
    part("Repeat", repeat::section),
];

/// Renders the page.
pub(super) fn page(run: &RunView<'_>) -> String {
    let title = format!("{}: {}", run.results.test, run.results.verdict.name());
    let parts: Vec<LinkedPart> =
        PARTS.iter().map(|it| LinkedPart { label: it.label, content: (it.render)(run) }).collect();

    layout::document(&title, header(run), html! { (layout::with_navigation(&parts)) (layout::script()) })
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
        @if let Some(legend) = ServiceNames::of(results).legend() { p.quiet { (legend) } }
        p.quiet {
            (results.started.strftime("%Y-%m-%d %H:%M:%S UTC")) " · " (format!("{:.1} s", results.seconds))
            @if results.environment.simulated { " in simulation" }
            " · " (counted(spec.nodes, "node")) " · " (counted(spec.concurrency, "client"))
            " · " (results.total()) " · seed " (spec.seed)
            @for bug in &spec.bugs { " · planted bug " strong { (value_name(bug)) } }
            @if spec.misuse { " · " strong { "planted misuse" } }
            @if let Some(triage) = &results.triage { " · " (triage.class) " " code { (triage.fingerprint) } }
            " · " a href="./" { "all files of this run" }
        }
    }
}
