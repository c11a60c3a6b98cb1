//! The page of a search: its defects, then what it has tried, how its coverage has grown, and what it has never reached.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use grudge_reports::bug_report::{self, Account};
use grudge_reports::html::layout::{self, LinkedPart, badge, figure, folding, table};
use grudge_reports::html::text::sentence;
use grudge_reports::plot;
use grudge_testbed::console::names::{capitalized, counted, shortened};
use grudge_testbed::console::text::plain;
use grudge_testbed::store::RunFolder;
use maud::{Markup, html};

use super::super::functions::NEVER_ENTERED;
use super::super::sources::checklist::PointReport;
use super::super::sources::outages::Outcome;
use super::{NextCommand, SearchRecord, ShownDefect, StoredSearch};

/// The most names of one list, and the most characters of a small test.
const MAX_NAMES: usize = 200;
const MAX_TEST_CHARS: usize = 50_000;

impl StoredSearch {
    /// Renders its page, whose links lead to the files in its folder.
    pub fn page(&self) -> String {
        let header = html! {
            h1 { "Search of " (plain(self.system())) " " (badge(self.verdict())) }
            p.headline { (sentence(&self.headline())) }
            p.quiet {
                (self.started().strftime("%Y-%m-%d %H:%M:%S UTC")) " · " (self.circumstances())
                " · " a href="explore.json" { "explore.json" } " · " a href="./" { "all files of this search" }
            }
            @for note in &self.record.notes { p { (sentence(&capitalized(note))) "." } }
        };

        let parts = [
            LinkedPart {
                label: "Defects",
                content: html! { @for defect in self.defects() { (self.defect(&defect)) } },
            },
            LinkedPart { label: "Outages", content: self.outage_matrix() },
            LinkedPart { label: "Tried", content: self.tried() },
            LinkedPart { label: "Coverage", content: self.growth() },
            LinkedPart { label: "Never reached", content: self.never_reached() },
            LinkedPart { label: "Without a result", content: self.setbacks() },
        ];

        let title = format!("Search of {}: {}", self.system(), self.verdict());
        layout::document(&title, header, html! { (layout::with_navigation(&parts)) (layout::script()) })
    }

    fn defect(&self, defect: &ShownDefect<'_>) -> Markup {
        let record = defect.record;
        let folder = self.folder.join(&defect.run);
        let account = defect.results.as_ref().and_then(|results| Account::of(results, &folder, |_| true));
        let explanation = record.explanation();

        html! {
            section {
                h2 { "Defect " (defect.number) ": " code { (plain(record.name())) } }
                p.headline { (sentence(&defect.headline())) }
                @if let Some(Account { expected, observed, steps, notes }) = account {
                    @if let Some(expected) = expected { p { b { "Expected: " } (expected) } }
                    p { b { "Observed: " } (observed) }
                    ol { @for step in steps { li { (step) } } }
                    p.quiet { (notes) }
                }
                @if defect.results.is_some() { p { (run_link(&defect.run, "The report of this run, with its drawings and logs")) } }

                (self.small_test(defect))
                @if !explanation.is_empty() {
                    h3.spaced { "What had to happen" }
                    @for line in explanation { p { (sentence(&capitalized(&line))) "." } }
                }

                h3.spaced { "More" }
                (self.bug_report(defect))
                details {
                    summary { "It has shown in " (counted(record.runs(), "run")) }
                    (table(&["finding", "workload", "source", "runs", "the first"], html! {
                        @for sign in &record.signs {
                            tr {
                                td { @for symptom in &sign.symptoms { code { (plain(symptom.name())) } br; } }
                                td { (sign.workload) }
                                td { (plain(sign.source.as_deref().unwrap_or_default())) }
                                td.number { (sign.runs) }
                                td { (run_link(&self.inside(&sign.run), "report")) }
                            }
                        }
                    }))
                }
            }
        }
    }

    fn small_test(&self, defect: &ShownDefect<'_>) -> Markup {
        let NextCommand { label, line } = self.command_for(defect);
        let file = defect.record.small.as_ref().map(|small| self.inside(&small.file));
        let text = file.as_ref().and_then(|file| std::fs::read_to_string(self.folder.join(file)).ok());

        html! {
            h3.spaced { (capitalized(label)) }
            pre.quoted { (plain(&line)) }
            @for line in defect.record.outline() { p { (sentence(&capitalized(&line))) } }
            @if let Some((file, text)) = file.zip(text) {
                details { summary { code { (file.display()) } } pre { (plain(&shortened(&text, MAX_TEST_CHARS))) } }
            }
        }
    }

    fn bug_report(&self, defect: &ShownDefect<'_>) -> Markup {
        let Some(results) = &defect.results else { return Markup::default() };
        let text = RunFolder::open(&self.folder.join(&defect.run)).and_then(|run| bug_report::of_stored(results, &run));
        let Ok(text) = text else { return Markup::default() };

        html! {
            details {
                summary { "The bug report in Markdown; read it for secrets before you post it" }
                textarea readonly rows="14" spellcheck="false" aria-label="The bug report" { (text) }
            }
        }
    }

    fn outage_matrix(&self) -> Markup {
        let Some(matrix) = self.outages() else { return Markup::default() };

        let lengths = matrix.lengths();
        let columns: Vec<(&str, u64)> = matrix
            .targets()
            .into_iter()
            .flat_map(|target| lengths.iter().map(move |seconds| (target, *seconds)))
            .collect();

        let titles: Vec<String> =
            columns.iter().map(|(target, seconds)| plain(&format!("{target}, {seconds} s")).to_string()).collect();
        let titles: Vec<&str> = ["fault"].into_iter().chain(titles.iter().map(String::as_str)).collect();

        html! {
            section {
                h2 { "Outages" }
                p { (sentence(&matrix.headline())) "." }
                (table(&titles, html! {
                    @for fault in matrix.faults() {
                        tr {
                            td { (plain(fault)) }
                            @for (target, seconds) in &columns { td { (outage(matrix.outcome(fault, target, *seconds))) } }
                        }
                    }
                }))
                (folded_list("Outages that have failed or have no verdict", &matrix.details()))
            }
        }
    }

    fn sources(&self) -> Markup {
        if self.record.sources.is_empty() {
            return Markup::default();
        }

        table(
            &["source of tests", "runs", "seconds", "runs with new sites", "findings"],
            html! {
                @for (name, tally) in &self.record.sources {
                    tr {
                        td { (plain(name)) }
                        td.number { (tally.runs) }
                        td.number { (format!("{:.0}", tally.seconds)) }
                        td.number { (tally.runs_with_news) }
                        td.number { (tally.findings) }
                    }
                }
            },
        )
    }

    fn tried(&self) -> Markup {
        let coverage = &self.record.coverage;
        html! {
            section {
                h2 { "What was tried" }
                p { (self.effort()) "." }
                (self.sources())
                dl {
                    (counts("faults", &coverage.faults))
                    (counts("runs by workload", &coverage.workloads))
                    (counts("runs by nodes", &coverage.nodes))
                    (counts("runs by parameter", &coverage.parameters))
                }
                @for (title, points) in self.points() {
                    (folded_list(&format!("{} that were tried", capitalized(title)), &points.tried))
                }
                (folded_list("Moments at which faults began", &Vec::from_iter(coverage.cues.keys().cloned())))
            }
        }
    }

    fn growth(&self) -> Markup {
        let outlook = &self.record.outlook;
        let points: Vec<(f64, f64)> =
            outlook.curve.iter().map(|point| (point.runs as f64, point.sites as f64)).collect();
        if points.is_empty() {
            return Markup::default();
        }

        html! {
            section {
                h2 { "How the coverage has grown" }
                (figure(&plot::growth("Coverage points reached, by the number of runs without a finding", &points)))
                p {
                    "A coverage point is something that a run can reach, such as a function, a kind of log line or a type of "
                    "message. "
                    @if outlook.is_still_growing() {
                        "The curve still rises, so a search with a longer " code { "--budget" } " would see more."
                    } @else if outlook.is_exhausted {
                        "The chosen sources have no further tests."
                    } @else {
                        "The later half of the runs has added little."
                    }
                }
                @for program in &outlook.programs {
                    p {
                        (program.entered) " of " (program.functions) " functions of " code { (plain(&program.program)) }
                        " were entered; " a href=(NEVER_ENTERED) { (NEVER_ENTERED) } " lists the others."
                    }
                }
            }
        }
    }

    fn never_reached(&self) -> Markup {
        let outlook = &self.record.outlook;
        let content = html! {
            @for (title, all) in outlook.gaps() { (folded_list(&capitalized(title), all)) }
            @for (title, points) in self.points() {
                (folded_list(&format!("{} that runs have missed", capitalized(title)), &points.missed))
                (folded_list(&format!("{} that are left for other searches", capitalized(title)), &points.left))
            }
            @for left_out in &outlook.left_out { p { "Left out: " (sentence(&left_out.sentence())) "." } }
        };

        if content.0.is_empty() { content } else { folding("What was never reached", false, content) }
    }

    fn setbacks(&self) -> Markup {
        let rows = html! {
            @for (title, setbacks) in self.record.coverage.setbacks() {
                @for setback in setbacks.values().take(MAX_NAMES) {
                    tr {
                        td.number { (setback.runs) }
                        td { (title) }
                        td {
                            (sentence(&setback.example))
                            @if let Some(run) = &setback.run { " " (run_link(&self.inside(Path::new(run)), "report")) }
                        }
                    }
                }
            }
        };
        if rows.0.is_empty() {
            return rows;
        }

        let has_defects = !self.record.defects.is_empty();
        folding("Runs without a result", has_defects, table(&["runs", "outcome", "the first of them"], rows))
    }

    /// Returns the kinds of points that it has gone through one by one, with their titles.
    fn points(&self) -> impl Iterator<Item = (&'static str, &PointReport)> {
        let SearchRecord { crash_points, first_starts, message_faults, .. } = &self.record;
        let all = [
            ("crash points", crash_points),
            ("crash points of the first start", first_starts),
            ("faults of messages", message_faults),
        ];
        all.into_iter().filter_map(|(title, points)| Some((title, points.as_ref()?)))
    }
}

/// Renders a cell of the outage matrix, which is empty if there is no such outage.
fn outage(outcome: Option<&Outcome>) -> Markup {
    match outcome {
        Some(Outcome::Valid) => badge("valid"),
        Some(Outcome::Invalid { .. }) => badge("invalid"),
        Some(Outcome::Unknown { .. }) => badge("unknown"),
        Some(Outcome::NotTried) => html! { span.quiet { "not tried" } },
        None => Markup::default(),
    }
}

fn run_link(run: &Path, words: &str) -> Markup {
    html! { a href=(layout::relative_link(&run.join("report.html"))) { (words) } }
}

fn counts(title: &str, counts: &BTreeMap<impl Display, u64>) -> Markup {
    html! { @if !counts.is_empty() { dt { (title) } dd { (plain(&super::super::summary::counts(counts))) } } }
}

fn folded_list(title: &str, all: &[String]) -> Markup {
    html! {
        @if !all.is_empty() {
            details {
                summary { (title) ": " (all.len()) }
                ul { @for name in all.iter().take(MAX_NAMES) { li { (sentence(name)) } } }
                (layout::left_out(MAX_NAMES, all.len(), "explore.json"))
            }
        }
    }
}
