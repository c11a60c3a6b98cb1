//! Each suite as a grid of its tests and nights.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Html;
use grudge_campaign::suite::outcome::TestStatus;
use grudge_campaign::suite::report::{SuiteReport, TestRow};
use grudge_reports::html::layout::table;
use maud::{Markup, html};

use super::page::{Filters, link, page};
use super::site::Site;

/// Number of nights on a page.
const NIGHTS: usize = 14;
/// Two shards of one night begin within fewer hours of each other, which is half the time until the next night.
const HOURS_BETWEEN_SHARDS: i64 = 12;

/// The report of a suite or of a shard, with its folder in the store.
struct StoredReport<'a> {
    folder: &'a Path,
    report: &'a SuiteReport,
}

/// The shards of one night, the newest first.
type Night<'a> = [StoredReport<'a>];

/// Serves `/suites`.
pub(super) async fn grids(State(site): State<Arc<Site>>, query: RawQuery) -> Html<String> {
    let catalog = site.catalog().await;
    let filters = Filters::of(query);

    // In this order the reports of a suite are adjacent, and among them those of a night.
    let mut reports: Vec<_> = catalog.suites.iter().map(|(folder, report)| StoredReport { folder, report }).collect();
    reports.sort_by_key(|stored| (&stored.report.suite, std::cmp::Reverse(stored.report.started)));

    let main = html! {
        p.quiet {
            @if reports.is_empty() { "No suite has run." } @else { "Green is the verdict that the suite expects." }
        }
        @for suite in reports.chunk_by(|one, other| one.report.suite == other.report.suite) {
            @let nights = Vec::from_iter(suite.chunk_by(|one, other| same_night(one.report, other.report)));
            @let (shown, older) = filters.paged(&nights, NIGHTS);
            @if !shown.is_empty() { section { h2 { (suite[0].report.suite) } (grid(shown)) (older) } }
        }
    };
    page("Suites", main)
}

/// Returns true if a report and the next older one belong to one night. Shards and their merged report have one seed,
/// but so may the next night, if the seed is fixed.
fn same_night(one: &SuiteReport, other: &SuiteReport) -> bool {
    one.seed == other.seed
        && one.shard != other.shard
        && one.started.duration_since(other.started).as_hours() < HOURS_BETWEEN_SHARDS
}

/// Renders a table with a row for each test and a column for each night.
fn grid(nights: &[&Night<'_>]) -> Markup {
    let mut cells = BTreeMap::new();
    for (column, night) in nights.iter().enumerate() {
        // The newest report of a night comes last, so that its cells replace those of the others.
        for StoredReport { folder, report } in night.iter().rev() {
            cells.extend(report.tests.iter().map(|row| ((&row.name, column), cell(folder, row))));
        }
    }

    let mut titles = vec!["test".to_owned()];
    titles.extend(nights.iter().map(|night| night[0].report.started.strftime("%m-%d %H:%M").to_string()));

    let rows = html! {
        @for name in BTreeSet::from_iter(cells.keys().map(|(name, _)| *name)) {
            tr {
                th scope="row" { (name) }
                @for column in 0..nights.len() { td { @if let Some(cell) = cells.get(&(name, column)) { (cell) } } }
            }
        }
    };
    table(&titles, rows)
}

/// Renders the outcome of a test, as a link to its report.
fn cell(folder: &Path, row: &TestRow) -> Markup {
    let colour = match row.status() {
        TestStatus::AsExpected => "valid",
        TestStatus::Unexpected | TestStatus::HarnessError => "invalid",
        TestStatus::Inconclusive => "unknown",
        TestStatus::Skipped => "skipped",
    };

    // A test without a finished run has no report of its own, so its link leads to the suite's.
    let report =
        row.run.as_ref().filter(|_| row.status() != TestStatus::HarnessError).map(|run| run.join("report.html"));
    let target = link("files", &folder.join(report.unwrap_or_else(|| "suite.md".into())));
    html! { a.badge.(colour) href=(target) title=(row.verdict()) { (row.outcome.name()) } }
}
