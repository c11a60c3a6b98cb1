//! The frame of every page, links, and the parameters of requests.

use std::path::Path;

use axum::extract::RawQuery;
use axum::http::StatusCode;
use axum::response::{Html, IntoResponse, Response};
use grudge_reports::html::layout::{document, relative_link};
use maud::{Markup, html};

use crate::catalog::{RunEntry, UNFINISHED};

/// The verdicts by which runs can be selected.
pub(super) const VERDICTS: [&str; 4] = ["valid", "invalid", "unknown", UNFINISHED];

/// Puts the navigation and a title above the content of a page.
pub(super) fn page(title: &str, main: Markup) -> Html<String> {
    let header = html! {
        nav {
            b { "Grudge" }
            a href="/" { "Runs" }
            a href="/defects" { "Defects" }
            a href="/trends" { "Trends" }
            a href="/suites" { "Suites" }
            a href="/searches" { "Searches" }
        }
        h1 { (title) }
    };
    Html(document(title, header, main))
}

/// A request that cannot be answered.
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    /// A sentence for the reader of the page.
    pub(super) reason: String,
}

impl Refusal {
    pub(super) fn missing(reason: impl ToString) -> Refusal {
        Refusal { status: StatusCode::NOT_FOUND, reason: reason.to_string() }
    }
}

impl From<std::io::Error> for Refusal {
    fn from(error: std::io::Error) -> Refusal {
        Refusal { status: StatusCode::INTERNAL_SERVER_ERROR, reason: format!("The store cannot be read: {error}.") }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let title = self.status.canonical_reason().unwrap_or_default();
        (self.status, page(title, html! { p { (self.reason) } })).into_response()
    }
}

/// Returns the address of a file or folder of the store below a route.
pub(super) fn link(route: &str, path: &Path) -> String {
    format!("/{route}/{}", relative_link(path))
}

/// Renders the start of a run, as a link to its report or else to its files.
pub(super) fn run_link(run: &RunEntry) -> Markup {
    let target = if run.verdict == UNFINISHED { run.path.clone() } else { run.path.join("report.html") };
    html! { a.number href=(link("files", &target)) { (run.started.strftime("%Y-%m-%d %H:%M:%S")) } }
}

/// The parameters of a request that have a value.
#[derive(Clone, Default)]
pub(super) struct Filters {
    /// Names and values. A name may occur several times.
    parameters: Vec<(String, String)>,
}

impl Filters {
    pub(super) fn of(RawQuery(query): RawQuery) -> Filters {
        let query = query.unwrap_or_default();
        let parameters = form_urlencoded::parse(query.as_bytes()).into_owned();

        // A form also sends the fields that were left empty.
        Filters { parameters: parameters.filter(|(_, value)| !value.is_empty()).collect() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parameters.is_empty()
    }

    /// Returns all values of a parameter.
    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.parameters.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the first value of a parameter.
    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.all(name).next()
    }

    /// Returns the query with these parameters changed. It leads to the first page, unless they include `skip`.
    pub(super) fn with(&self, changes: &[(&str, &str)]) -> String {
        let is_changed = |name: &str| changes.iter().any(|(changed, _)| *changed == name);
        let kept = self.parameters.iter().filter(|(name, _)| name != "skip" && !is_changed(name));

        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(kept).extend_pairs(changes).finish();
        format!("?{query}")
    }

    /// Returns the runs that pass all filters.
    pub(super) fn select<'a>(&self, runs: &'a [RunEntry]) -> Vec<&'a RunEntry> {
        let test = self.get("test");
        let verdict = self.get("verdict");
        let defect = self.get("defect");
        // A day that cannot be parsed selects no run.
        let day = self.get("day").map(|day| day.parse().ok());

        let passes = |run: &&RunEntry| {
            test.is_none_or(|test| run.title().contains(test))
                && verdict.is_none_or(|verdict| run.verdict == verdict)
                && defect.is_none_or(|defect| run.triage.as_ref().is_some_and(|it| it.fingerprint == defect))
                && day.is_none_or(|day| day == Some(run.day()))
        };
        runs.iter().filter(passes).collect()
    }

    /// Renders the form that sets them.
    pub(super) fn form(&self) -> Markup {
        html! {
            form.filters {
                label { "test contains" input name="test" value=[self.get("test")]; }
                label {
                    "verdict"
                    select name="verdict" {
                        option value="" { "any" }
                        @for verdict in VERDICTS { option selected[self.get("verdict") == Some(verdict)] { (verdict) } }
                    }
                }
                label { "day (UTC)" input type="date" name="day" value=[self.get("day")]; }
                label { "defect" input name="defect" size="9" value=[self.get("defect")]; }
                button { "Filter" }
            }
        }
    }

    /// Returns the part of a long list that is to be shown, and the link to the next.
    pub(super) fn paged<'a, T>(&self, all: &'a [T], size: usize) -> (&'a [T], Markup) {
        let start = self.get("skip").and_then(|skip| skip.parse().ok()).unwrap_or(0).min(all.len());
        let end = all.len().min(start + size);

        let older = html! { p { a href=(self.with(&[("skip", &end.to_string())])) { (all.len() - end) " older" } } };
        (&all[start..end], if end < all.len() { older } else { Markup::default() })
    }
}
