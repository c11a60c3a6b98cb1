//! The failures of all nights, one row for each fingerprint.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Html;
use maud::html;

use super::news::{News, sentence};
use super::page::{Filters, page, run_link};
use super::site::Site;
use crate::report::html::layout::table;

/// Number of defects on a page.
const PAGE_SIZE: usize = 250;

/// Serves `/defects`.
pub(super) async fn list(State(site): State<Arc<Site>>, query: RawQuery) -> Html<String> {
    let catalog = site.catalog().await;
    let filters = Filters::of(query);
    let news = News::of(&catalog);
    let defects = catalog.defects();
    let (shown, older) = filters.paged(&defects, PAGE_SIZE);

    let titles = ["defect", "test", "state", "what happened last", "shown in", "first seen", "last seen"];
    let rows = html! {
        @for defect in shown {
            @let triage = defect.triage;
            tr {
                td { a href={ "/" (filters.with(&[("defect", &triage.fingerprint)])) } { (triage.fingerprint) } }
                td { (defect.last_seen().test) }
                td { (news.state(defect).name()) }
                td { (sentence(defect)) br; span.quiet { (triage.shape) } }
                td.number { (news.rate(defect)) }
                td { (run_link(defect.first_seen())) }
                td { (run_link(defect.last_seen())) }
            }
        }
    };

    let main = html! {
        section {
            @if defects.is_empty() { "No run has failed." } @else { (table(&titles, rows)) }
        }
        (older)
    };
    page("Defects", main)
}
