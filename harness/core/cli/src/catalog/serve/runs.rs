//! The list of runs, by day.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Html;
use grudge_reports::html::layout::{badge, table};
use maud::{Markup, html};

use super::news::News;
use super::page::{Filters, VERDICTS, link, page, run_link};
use super::site::Site;
use crate::catalog::{RunEntry, UNFINISHED};

/// Number of runs on a page.
const PAGE_SIZE: usize = 250;

/// Serves `/`.
pub(super) async fn list(State(site): State<Arc<Site>>, query: RawQuery) -> Html<String> {
    let catalog = site.catalog().await;
    let filters = Filters::of(query);
    let all = filters.select(&catalog.runs);
    let (shown, older) = filters.paged(&all, PAGE_SIZE);

    let main = html! {
        @if filters.is_empty() && !all.is_empty() { (News::of(&catalog).section(&catalog)) }
        (filters.form())
        @if all.is_empty() { p { "No run was found." } }
        form action="/compare" {
            @if all.len() > 1 { button { "Compare two selected runs" } }
            @for runs in shown.chunk_by(|one, other| one.day() == other.day()) {
                (day_section(runs, &all, &filters))
            }
        }
        (older)
    };
    page("Runs", main)
}

/// Renders the runs of one day that are on this page. `all` has the selected runs of all pages, the newest first.
fn day_section(runs: &[&RunEntry], all: &[&RunEntry], filters: &Filters) -> Markup {
    // A day may continue on another page, and its heading counts all of it.
    let day = runs[0].day();
    let start = all.partition_point(|run| run.day() > day);
    let end = all.partition_point(|run| run.day() >= day);

    let titles = ["select", "started", "test", "verdict", "failure", "seconds", "more"];
    html! {
        section {
            h2 { (day) (counts(&all[start..end], filters)) }
            (table(&titles, html! { @for run in runs { (row(run)) } }))
        }
    }
}

/// Renders the number of one day's runs with each verdict, as links to them.
pub(super) fn counts(runs: &[&RunEntry], filters: &Filters) -> Markup {
    let counts = VERDICTS.map(|verdict| (verdict, runs.iter().filter(|run| run.verdict == verdict).count()));
    html! {
        @for (verdict, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            @let query = filters.with(&[("day", &runs[0].day().to_string()), ("verdict", verdict)]);
            " " a.badge.(verdict) href={ "/" (query) } { (count) " " (verdict) }
        }
    }
}

fn row(run: &RunEntry) -> Markup {
    let path = run.path.display();
    let title = run.title();
    let only = |name, value| Filters::default().with(&[(name, value)]);
    html! {
        tr {
            td { input type="checkbox" name="run" value=(path) aria-label=(path) disabled[run.verdict == UNFINISHED]; }
            td { (run_link(run)) }
            td { a href=(only("test", &title)) { (title) } }
            td { (badge(run.verdict)) }
            td {
                @if let Some(triage) = &run.triage {
                    a href=(only("defect", &triage.fingerprint)) title=(triage.class) { (triage.shape) }
                }
            }
            td.number { (run.seconds.round()) }
            td.number {
                a href=(link("files", &run.path)) { "files" }
                " "
                a href=(link("archive", &run.path)) { "archive" }
            }
        }
    }
}
