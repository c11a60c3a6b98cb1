//! The section with the result of each check, and its counterexample.

use anyhow::Result;
use grudge_checkers::history::{Event, History, Kind};
use grudge_checkers::timeline;
use grudge_checkers::verdict::{Verdict, Witness};
use maud::{Markup, PreEscaped, html};
use serde_json::Value;

use crate::report::{CheckRecord, Results};

pub(super) fn section(results: &Results, _: &History) -> Result<Markup> {
    Ok(html! { section { h2 { "Checks" } @for judged in &results.judgements { (judgement(judged)) } } })
}

fn judgement(judged: &CheckRecord) -> Markup {
    // Informational checks do not affect the verdict and have no colour.
    let colour = if judged.finding { "informational" } else { judged.verdict.name() };
    html! {
        article class=(colour) {
            h3 {
                span.badge { (judged.verdict.name()) } " " (judged.checker)
                @if judged.finding { span.quiet { " (informational)" } }
            }
            @for note in &judged.notes { p.quiet { (note) } }
            @match &judged.verdict {
                Verdict::Valid => {}
                Verdict::Unknown { reason } => p { (reason) },
                Verdict::Invalid { witness } => (self::witness(witness)),
            }
        }
    }
}

fn witness(witness: &Witness) -> Markup {
    html! {
        p { (witness.reason) }
        @if !witness.events.is_empty() {
            div.wide { (PreEscaped(timeline::svg(witness))) }
            div.wide {
                table {
                    thead { tr { @for title in
                        ["index", "time", "process", "type", "f", "key", "value", "node", "error", "version"]
                        { th { (title) } } } }
                    tbody { @for event in &witness.events { (row(event)) } }
                }
            }
        }
    }
}

fn row(event: &Event) -> Markup {
    html! {
        tr class=(event.kind) {
            td.number { (event.index) }
            td.number { (format!("{:.6} s", event.time as f64 / 1e9)) }
            td.number { (event.process) }
            td { span.outcome { (event.kind) } }
            td { (event.f) }
            td { (event.key.as_deref().unwrap_or("")) }
            td { code { (value(event)) } }
            td { (event.node.as_deref().unwrap_or("")) }
            td { (event.error.as_deref().unwrap_or("")) }
            td.number { @if let Some(version) = event.version { (version) } }
        }
    }
}

/// The value of an event. It is empty for an invocation without arguments; `null` in a completion is shown.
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
        let judged = |finding| CheckRecord { finding, ..CheckRecord::required("holders", verdict.clone()) };
        assert!(judgement(&judged(false)).into_string().contains("<article class=\"unknown\">"));
        assert!(judgement(&judged(true)).into_string().contains("<article class=\"informational\">"));
    }
}
