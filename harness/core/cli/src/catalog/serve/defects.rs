//! The failures of all nights, one row for each fingerprint: the defects, and below them what has no verdict.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Html;
use grudge_reports::html::layout::table;
use maud::{Markup, html};

use super::news::{News, description, tests};
use super::page::{Filters, page, run_link};
use super::site::Site;
use crate::catalog::FailureGroup;

/// Number of defects on a page.
const PAGE_SIZE: usize = 250;

/// Serves `/defects`.
pub(super) async fn list(State(site): State<Arc<Site>>, query: RawQuery) -> Html<String> {
    let catalog = site.catalog().await;
    let filters = Filters::of(query);
    let news = News::of(&catalog);
    let failures = catalog.failures();
    let (shown, older) = filters.paged(&failures, PAGE_SIZE);
    let (defects, others) = shown.split_at(shown.partition_point(FailureGroup::is_defect));

    let main = html! {
        @if !failures.iter().any(FailureGroup::is_defect) { section { "No run has shown a defect." } }
        @if !defects.is_empty() { section { (listing("defect", defects, &news, &filters)) } }
        @if !others.is_empty() {
            section { h2 { "Without a verdict on the system" } (listing("fingerprint", others, &news, &filters)) }
        }
        (older)
    };
    page("Defects", main)
}

fn listing<'c>(title: &str, groups: &[FailureGroup<'c>], news: &News<'c>, filters: &Filters) -> Markup {
    // The name of a finding keeps its backticks, so that it can be copied into `--known`.
    let rows = html! {
        @for group in groups {
            @let triage = group.triage;
            tr {
                td { a href={ "/" (filters.with(&[("defect", &triage.fingerprint)])) } { (triage.fingerprint) } }
                td { (tests(group)) }
                td { (news.state(group).name()) }
                td { (description(group)) br; code.quiet { (triage.shape) } }
                td.number { (news.rate(group)) }
                td { (run_link(group.first_seen())) }
                td { (run_link(group.last_seen())) }
            }
        }
    };
    table(&[title, "test", "state", "what happened last", "shown in", "first seen", "last seen"], rows)
}
