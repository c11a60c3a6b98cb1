//! The list of searches, each with a link to its page.

use std::cmp::Reverse;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Html;
use grudge_reports::html::layout::{badge, table};
use grudge_reports::html::text::sentence;
use maud::html;

use super::page::{Filters, link, page};
use super::site::Site;

/// Number of searches on a page.
const PAGE_SIZE: usize = 250;

/// Serves `/searches`.
pub(super) async fn list(State(site): State<Arc<Site>>, query: RawQuery) -> Html<String> {
    let catalog = site.catalog().await;

    let mut searches = Vec::from_iter(&catalog.searches);
    searches.sort_by_key(|(_, search)| Reverse(search.started));
    let (shown, older) = Filters::of(query).paged(&searches, PAGE_SIZE);

    let rows = html! {
        @for (folder, search) in shown {
            tr {
                td { a.number href=(link("files", &folder.join("report.html"))) { (search.started.strftime("%Y-%m-%d %H:%M:%S")) } }
                td { (search.system) }
                td { (badge(search.verdict)) }
                td { (sentence(&search.headline)) }
            }
        }
    };

    let main = html! {
        section { @if shown.is_empty() { "No search has ended." } @else { (table(&["started", "system", "verdict", "result"], rows)) } }
        (older)
    };
    page("Searches", main)
}
