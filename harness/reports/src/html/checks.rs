//! The sections with the result of each check, and its counterexample.

use grudge_checkers::checker::Checker;
use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::history::{Event, History, Kind};
use grudge_checkers::mentions;
use grudge_checkers::timeline::{self, Band};
use grudge_checkers::transactions::{self, Cycle, Promise};
use grudge_checkers::verdict::{Verdict, Witness};
use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::finding::Finding;
use maud::{Markup, PreEscaped, html};
use serde_json::Value;

use super::layout::{badge, folding, left_out, table};
use super::requests;
use super::text::{reason, sentence};
use super::view::RunView;
use crate::plot::{fault_colour, seconds};
use crate::suspects::ShownFaults;
use crate::{CheckRecord, Results};

/// Only this many events of a counterexample are shown, counted from its end.
const MAX_EVENTS: usize = 80;

/// The most faults that get a band of their own behind a counterexample. The others share one.
const MAX_BANDS: usize = 24;

/// A drawing of more pixels is shrunk so much that a reader may want its own size.
const MAX_FITTING_WIDTH: usize = 1_300;

const RELATIONS: &str = "An arrow leads from a transaction to one that must come after it. wr: the second has read what \
                         the first wrote. ww: the second has overwritten the first, or appended after it. rw: the first \
                         has read the state before the write of the second. No serial order follows all arrows.";

/// Renders the check that reports lead with.
pub(super) fn leading(run: &RunView<'_>) -> Markup {
    section("What went wrong", false, run, run.results.leading_check().into_iter().collect())
}

/// Renders the other checks that count and have failed.
pub(super) fn failed(run: &RunView<'_>) -> Markup {
    let leading = run.results.leading_check();
    let others = run.results.judgements.iter().filter(|record| has_failed(record) && leading != Some(record));
    section("Further findings", run.has_violation(), run, others.collect())
}

/// Renders the checks that passed or are only informational.
pub(super) fn others(run: &RunView<'_>) -> Markup {
    let checks = run.results.judgements.iter().filter(|record| !has_failed(record));
    section("Checks", run.has_violation(), run, checks.collect())
}

fn has_failed(record: &CheckRecord) -> bool {
    !record.finding && record.verdict != Verdict::Valid
}

fn section(title: &str, is_secondary: bool, run: &RunView<'_>, checks: Vec<&CheckRecord>) -> Markup {
    if checks.is_empty() {
        return Markup::default();
    }
    folding(title, is_secondary, html! { @for record in checks { (judgement(record, run)) } })
}

fn judgement(record: &CheckRecord, run: &RunView<'_>) -> Markup {
    let cycle = cycle(record);
    html! {
        article class=(colour(record)) {
            h3 {
                (badge(record.verdict.name())) " " (record.checker)
                @if record.finding { span.quiet { " (informational)" } }
            }
            @match &cycle {
                Some((cycle, text)) => {
                    (dependencies(cycle))
                    details { summary { "The same as text" } (reason(text)) }
                }
                None => (reason(record.verdict.reason().unwrap_or_default())),
            }
            @if let Verdict::Invalid { witness } = &record.verdict {
                (counterexample(record, witness, run.results))
                @if !record.finding {
                    (requests::of_counterexample(run, &witness.events, cycle.as_ref().map(|(cycle, _)| cycle)))
                }
            }
            @for note in &record.notes { p.quiet { (sentence(note)) } }
        }
    }
}

/// Returns the class of a check's colour. Informational checks do not affect the verdict and have none.
fn colour(record: &CheckRecord) -> &'static str {
    if record.finding { "informational" } else { record.verdict.name() }
}

fn counterexample(record: &CheckRecord, whole: &Witness, results: &Results) -> Markup {
    let events = whole.events[whole.events.len().saturating_sub(MAX_EVENTS)..].to_vec();
    let witness = Witness { key: None, reason: whole.reason.clone(), events };

    // Only a linearizability checker can number the operations in a legal order.
    let checker =
        Checker::all().find(|checker| matches!(checker, Checker::Linearizable(_)) && checker.title() == record.checker);

    let wrong = results.last_event_of(record).map(|event| event.index);
    let drawing = timeline::with_wrong_answer(&witness, checker, &bands(&whole.events, results), wrong);
    let has_numbers = drawing.contains(r#"class="point""#);

    html! {
        @if !witness.events.is_empty() {
            (fitted(&drawing))
            p.quiet {
                "Events are in their order, not to scale. An arrow means: returned before the other began. "
                @if has_numbers { "Numbers mark a legal order of these operations without the red one. " }
                @if witness.events.iter().any(|event| event.f == "acquire") { "A blue line is a lock that is held. " }
                "Point at a bar, or reach it with Tab, for its details."
            }
            details { summary { "The events" } (event_table(witness.events.iter())) }
            (left_out(MAX_EVENTS, whole.events.len(), "results.json"))
        }
    }
}

/// Renders a drawing so that all of it is in view.
fn fitted(svg: &str) -> Markup {
    let width = svg.split_once(" width=\"").and_then(|(_, rest)| rest.split('"').next()?.parse::<usize>().ok());
    html! {
        @if width.is_some_and(|width| width > MAX_FITTING_WIDTH) {
            label.enlarge { input type="checkbox"; " Show the drawing in its own size" }
        }
        div.wide.fitted { (PreEscaped(svg)) }
    }
}

/// Returns the faults that may have caused these events.
fn bands(events: &[Event], results: &Results) -> Vec<Band> {
    let faults = ShownFaults::of(results.suspects(&results.period(events, None)), MAX_BANDS);
    let nanoseconds = |second: f64| (second * 1e9) as u64;

    let own = faults.shown.iter().map(|span| Band {
        start: nanoseconds(span.start),
        end: span.end.map(nanoseconds),
        label: span.label(),
        colour: fault_colour(&span.kind),
    });
    let shared = faults.others_period().zip(faults.others_in_words()).map(|(period, label)| Band {
        start: nanoseconds(*period.start()),
        end: Some(nanoseconds(*period.end())),
        label,
        colour: fault_colour(&faults.others[0].kind),
    });

    let mut bands: Vec<_> = own.chain(shared).collect();
    bands.shared_sort_by_key(|band| band.start);
    bands
}

/// Returns the dependencies between the transactions of a counterexample, if they alone show its anomaly.
fn cycle(record: &CheckRecord) -> Option<(Cycle, String)> {
    let Verdict::Invalid { witness } = &record.verdict else { return None };
    let anomaly = Finding::of(record).anomaly()?.to_owned();
    let history: History = witness.events.iter().cloned().collect();

    // The transactions may be on lists or on registers, so both analyses are tried.
    let all =
        [Promise::LIST_APPEND, Promise::RW_REGISTER].map(|promise| transactions::analyse(&history, promise).findings);
    let finding = all.into_iter().flatten().find(|finding| finding.anomaly.to_string() == anomaly)?;

    // The recorded reason may begin the cycle at another transaction, and so number them otherwise.
    Some((finding.cycle?, mentions::as_clients(&finding.reason)))
}

fn dependencies(cycle: &Cycle) -> Markup {
    html! {
        div.wide.fitted.cycle tabindex="0" { (PreEscaped(cycle.svg())) }
        ol { @for step in &cycle.steps { li { b { (step.relation) } ": " (sentence(&mentions::as_clients(&step.words))) "." } } }
        p.quiet { (RELATIONS) }
    }
}

/// Renders events with the columns of the history.
pub(super) fn event_table<'e>(events: impl Iterator<Item = &'e Event>) -> Markup {
    let titles = ["index", "time", "process", "type", "f", "key", "value", "node", "error", "version"];
    table(&titles, html! { @for event in events { (row(event)) } })
}

fn row(event: &Event) -> Markup {
    html! {
        tr {
            td.number { (event.index) }
            td.number { (format!("{:.6} s", seconds(event.time))) }
            td.number { (event.process) }
            td { (event.kind) }
            td { (event.f) }
            td { (event.key.as_deref().unwrap_or("")) }
            td { code { (plain(&shortened(&value(event), 1000))) } }
            td { (event.node.as_deref().unwrap_or("")) }
            td { (plain(&shortened(event.error.as_deref().unwrap_or(""), 200))) }
            td.number { @if let Some(version) = event.version { (version) } }
        }
    }
}

/// Formats the value of an event. It is empty for an invocation without arguments; `null` in a completion is shown.
fn value(event: &Event) -> String {
    match &event.value {
        Value::Null if event.kind == Kind::Invoke => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::Process;

    use super::*;

    #[test]
    fn a_counterexample_shows_null_where_it_was_read() {
        let event = |kind| Event {
            index: 1,
            time: 0,
            process: Process::Client(0),
            kind,
            f: "read".to_owned(),
            key: None,
            value: Value::Null,
            node: None,
            error: None,
            version: None,
            extra: Vec::new(),
        };
        assert_eq!([Kind::Invoke, Kind::Ok].map(|kind| value(&event(kind))), ["", "null"]);
    }

    #[test]
    fn an_informational_check_has_no_colour_of_a_verdict() {
        let verdict = Verdict::Unknown { reason: "too few".to_owned() };
        let record = |finding| CheckRecord { finding, ..CheckRecord::required("holders", verdict.clone()) };
        assert_eq!([false, true].map(|finding| colour(&record(finding))), ["unknown", "informational"]);
    }
}
