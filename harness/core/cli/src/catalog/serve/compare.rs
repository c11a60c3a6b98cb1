//! Two runs side by side.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Html;
use grudge_checkers::history::csv;
use grudge_reports::Results;
use grudge_reports::html::layout::table;
use grudge_reports::plot::picture::HistoryPlots;
use grudge_testbed::console::names::shortened;
use grudge_testbed::store::{RunFolder, table};
use maud::{Markup, PreEscaped, html};

use super::page::{Filters, Refusal, link, page};
use super::site::Site;

/// Maximum length of a cell in characters.
const MAX_FACT_LENGTH: usize = 1_000;

/// The rows of one table for one run, by their titles.
type Facts = BTreeMap<String, String>;

/// Serves `/compare`, for the two runs that the parameters `run` name.
pub(super) async fn side_by_side(State(site): State<Arc<Site>>, query: RawQuery) -> Result<Html<String>, Refusal> {
    let filters = Filters::of(query);
    let [left, right] = filters.all("run").collect::<Vec<_>>()[..] else {
        let reason = "Select exactly two runs in the list.".to_owned();
        return Err(Refusal { status: StatusCode::BAD_REQUEST, reason });
    };

    let read = |run: &str| {
        // The results may be a link, which must not lead out of the store either.
        site.resolve(&format!("{run}/results.json"))?;
        RunFolder::open(&site.resolve(run)?).and_then(|folder| Results::read(&folder)).map_err(Refusal::missing)
    };
    let runs = [read(left)?, read(right)?];

    let histories = [left, right].map(|run| site.resolve(&format!("{run}/history.csv")).ok());
    let plots = tokio::task::spawn_blocking(|| histories.map(|history| plots(&history?)));
    let plots = plots.await.unwrap_or_default();

    let main = html! {
        @for (side, run) in [("A", left), ("B", right)] {
            p { (side) ": " a href=(link("files", &Path::new(run).join("report.html"))) { (run) } }
        }
        p.quiet { "Rows that differ are bold." }
        (section("Outcome", &runs, outcome))
        @for (side, svg) in ["A", "B"].into_iter().zip(plots) {
            @if let Some(svg) = svg { section { h2 { "Run " (side) } div.wide tabindex="0" { (PreEscaped(svg)) } } }
        }
        (section("Operations", &runs, operations))
        (section("Faults", &runs, faults))
        (section("Test", &runs, test))
    };
    Ok(page("Two runs", main))
}

/// Draws the latency of each operation of a history, with its faults.
fn plots(history: &Path) -> Option<String> {
    let (history, _) = csv::read(File::open(history).ok()?);
    let plots = HistoryPlots::of(history).ok()?;
    Some(plots.svg(&plots.plots[..1]))
}

/// Renders a table with a row for each fact that either run has.
fn section(title: &str, runs: &[Results; 2], facts: fn(&Results) -> Facts) -> Markup {
    let sides = runs.each_ref().map(facts);
    let rows = html! {
        @for name in BTreeSet::from_iter(sides.iter().flat_map(Facts::keys)) {
            @let texts = sides.each_ref().map(|side| side.get(name).map_or("", String::as_str));
            tr.differs[texts[0] != texts[1]] {
                th scope="row" { (name) }
                @for text in texts { td width="40%" { (shortened(text, MAX_FACT_LENGTH)) } }
            }
        }
    };
    html! { section { h2 { (title) } (table(&["name", "A", "B"], rows)) } }
}

fn outcome(run: &Results) -> Facts {
    let checks = run.judgements.iter().map(|it| (format!("check: {}", it.checker), it.verdict.name().to_owned()));
    let versions = run.environment.versions().map(|(title, version)| (format!("version: {title}"), version.to_owned()));
    let verdict = ("Verdict".to_owned(), format!("{}. {}", run.verdict.name(), run.headline().replace('`', "")));

    checks.chain(versions).chain([verdict]).collect()
}

fn operations(run: &Results) -> Facts {
    let rows = run.operations.iter().map(|(f, operations)| {
        let [p50, _, p99, _] = operations.latency_cells(" ms");
        (f.clone(), format!("{}; p50 {p50}, p99 {p99}", operations.counts()))
    });
    rows.collect()
}

fn faults(run: &Results) -> Facts {
    let mut facts = Facts::new();
    for (span, number) in run.faults.iter().zip(1..) {
        // Rows are sorted as text, so the numbers are padded.
        facts.insert(format!("{number:6}"), span.failure().unwrap_or_else(|| span.in_words()));
    }
    facts
}

fn test(run: &Results) -> Facts {
    let keys = table::of(&run.spec).unwrap_or_default();
    keys.into_iter().map(|(key, value)| (key, value.to_string())).collect()
}
