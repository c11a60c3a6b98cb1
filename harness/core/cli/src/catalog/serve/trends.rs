//! Verdicts, durations and the time to a violation, day by day.

use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Html;
use grudge_reports::html::layout::table;
use maud::{Markup, html};

use super::page::{Filters, page};
use super::runs::counts;
use super::site::Site;
use crate::catalog::{RunEntry, UNFINISHED};

/// Number of days on a page.
const DAYS: usize = 200;

/// Serves `/trends`.
pub(super) async fn by_day(State(site): State<Arc<Site>>, query: RawQuery) -> Html<String> {
    let catalog = site.catalog().await;
    let filters = Filters::of(query);
    let runs = filters.select(&catalog.runs);
    let days: Vec<_> = runs.chunk_by(|one, other| one.day() == other.day()).collect();
    let (days, older) = filters.paged(&days, DAYS);

    let columns = [
        bars(days, "%", percent_not_valid),
        bars(days, "s", median_duration),
        bars(days, "s", median_time_to_violation),
    ];
    let rows = html! {
        @for (nth, runs) in days.iter().enumerate() {
            tr {
                th.number scope="row" { (runs[0].day()) }
                td.number { (counts(runs, &filters)) }
                @for cells in &columns { td.number { (cells[nth]) } }
            }
        }
    };

    let titles = ["day", "verdicts", "not valid", "median duration", "median time to the violation"];
    page("Trends", html! { (filters.form()) section { (table(&titles, rows)) } (older) })
}

fn percent_not_valid(runs: &[&RunEntry]) -> Option<f64> {
    let not_valid = runs.iter().filter(|run| run.verdict != "valid").count();
    Some(100.0 * not_valid as f64 / runs.len() as f64)
}

fn median_duration(runs: &[&RunEntry]) -> Option<f64> {
    median(runs.iter().filter(|run| run.verdict != UNFINISHED).map(|run| run.seconds))
}

fn median_time_to_violation(runs: &[&RunEntry]) -> Option<f64> {
    median(runs.iter().filter_map(|run| run.moment))
}

/// Renders a figure of each day, with a bar in proportion to the largest.
fn bars(days: &[&[&RunEntry]], unit: &str, figure: fn(&[&RunEntry]) -> Option<f64>) -> Vec<Markup> {
    let figures: Vec<_> = days.iter().map(|runs| figure(runs)).collect();

    // The maximum is a divisor, so it stays above zero.
    let max = figures.iter().flatten().copied().fold(f64::MIN_POSITIVE, f64::max);
    let bar = |figure: f64| {
        let style = format!("background:var(--link);width:{:.1}rem", 8.0 * figure / max);
        html! { i.swatch style=(style) {} (format!(" {figure:.1} {unit}")) }
    };

    figures.into_iter().map(|figure| figure.map(bar).unwrap_or_default()).collect()
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}
