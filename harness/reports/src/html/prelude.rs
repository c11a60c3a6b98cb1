//! The section with what happened just before a violation: faults, elections and log lines, with links to the files.

use grudge_checkers::history::Event;
use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::verdict::Witness;
use grudge_testbed::console::names::capitalized;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::lanes::{LaneEvent, LaneKind};
use maud::{Markup, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::checks::event_table;
use super::layout::{folding, table};
use super::text::sentence;
use super::view::RunView;
use crate::lead_up::{LeadUp, shown_line};
use crate::plot::seconds;
use crate::suspects::ShownFaults;

// The most rows of each kind.
const MAX_FAULTS: usize = 60;
const MAX_ROLES: usize = 8;
/// The number of operations that are shown on each side of the violation.
const NEARBY_CALLS: usize = 10;

/// A row of the table.
pub(super) struct Happening {
    pub second: f64,
    pub node: String,
    pub what: Markup,
}

/// Renders rows whose times have so many decimals.
pub(super) fn happenings_table(happenings: Vec<Happening>, decimals: usize) -> Markup {
    let rows = html! {
        @for Happening { second, node, what } in happenings {
            tr { td.number { (format!("{second:.decimals$} s")) } td.number { (node) } td width="100%" { (what) } }
        }
    };
    html! { div.happenings { (table(&["time", "node", "event"], rows)) } }
}

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Some(witness) = run.results.witness() else { return Markup::default() };
    let lead_up = LeadUp::of(run.results, run.lanes);
    let moment = lead_up.moment;

    let mut roles: Vec<_> = lead_up.roles().take(MAX_ROLES).collect();
    roles.reverse();

    let mut happenings = faults(run, witness, moment);
    happenings.extend(roles.into_iter().chain(lead_up.lines()).map(|event| of_lane(run, event)));

    // What a node has logged before its crash may have been noticed after it.
    let last = happenings.iter().map(|happening| happening.second).filter(|_| run.results.crash().is_some());
    let ending = moment.map(|moment| violation(run, last.fold(moment, f64::max)));
    happenings.extend(ending);
    happenings.shared_sort_by(|one, other| one.second.total_cmp(&other.second));

    let content = html! {
        (happenings_table(happenings, 2))
        p.quiet {
            "These are the faults of that time, and the last roles, distinct log lines and errors. Each has the "
            "time at which it was noticed: up to 0.1 s late, or 0.5 s for a role that is asked for."
        }
        (links(run, &lead_up))
        @if let Some(event) = run.results.last_event() {
            details { summary { "The history around the violation" } (event_table(nearby(run, event).into_iter())) }
        }
    };

    // What came just before the read that misses a write is seldom what has lost it.
    let title = if moment.is_some() { "What led up to it" } else { "How the run ended" };
    folding(title, run.results.lost_write().is_some(), content)
}

fn violation(run: &RunView<'_>, second: f64) -> Happening {
    let what = match run.results.crash() {
        None => html! { strong { "The violation shows." } },
        Some(crash) => html! {
            strong { "It crashes (" (plain(crash.status)) ")." }
            @if let Some(line) = crash.logged { " " code { (plain(line)) } }
        },
    };
    Happening { second, node: run.results.failing_node().unwrap_or_default().to_owned(), what }
}

/// Returns the beginnings and ends of the faults that may have caused a counterexample.
fn faults(run: &RunView<'_>, witness: &Witness, moment: Option<f64>) -> Vec<Happening> {
    let until = moment.unwrap_or(run.results.seconds);
    let mut suspects = run.results.suspects(&run.results.period(&witness.events, moment));
    suspects.retain(|span| span.start <= until || span.unproven);
    let faults = ShownFaults::of(suspects, MAX_FAULTS);

    let mut happenings = Vec::from_iter(other_faults(&faults));
    for span in faults.shown {
        let node = span.targets().join(" ");
        let words = span.in_words();
        let begins = html! {
            b { "Fault: " } (sentence(&words)) @if !words.contains(&span.drawn) { " (" (span.drawn) ")" } "."
            @if let Some(file) = span.interrupted_file() { " It hit during a call on " code { (plain(file)) } "." }
        };
        happenings.push(Happening { second: span.start, node: node.clone(), what: begins });

        let ending = if span.ends_with_restart() { "Restarted" } else { "Healed" };
        let ends = html! { b { (ending) } " (" (span.drawn) ")." };
        let last_restart = run.results.has_crashed_at_restart(span).then_some(until);
        let end =
            span.end.filter(|end| *end <= until).or(last_restart).filter(|_| !span.is_momentary() && !span.unproven);
        happenings.extend(end.map(|second| Happening { second, node, what: ends }));
    }
    happenings
}

/// Returns the one row for all faults that have none of their own.
pub(super) fn other_faults(faults: &ShownFaults<'_>) -> Option<Happening> {
    let (period, words) = faults.others_period().zip(faults.others_in_words())?;
    Some(Happening { second: *period.start(), node: String::new(), what: html! { b { (words) "." } } })
}

pub(super) fn of_lane(run: &RunView<'_>, event: &LaneEvent) -> Happening {
    let what = match event.kind {
        LaneKind::Log => {
            html! { a href=[log_link(run, &event.node, Some(event))] { code { (shown_line(&event.text)) } } }
        }
        _ => html! { (capitalized(&event.words())) "." },
    };
    Happening { second: seconds(event.time), node: event.node.clone(), what }
}

/// Renders links to the log of each node and to the history. A browser opens them at the violation.
fn links(run: &RunView<'_>, lead_up: &LeadUp<'_>) -> Markup {
    let lines = lead_up.events.iter().copied().filter(|event| event.kind == LaneKind::Log && !event.is_omission());
    let last_line = |node: &str| lines.clone().rfind(|line| line.node == node);
    let row = run.results.last_event().map(|event| text_fragment(&format!("{},{}", event.index, event.time)));

    html! {
        p.legend {
            @for node in (1..=run.results.spec.nodes).map(|id| format!("n{id}")) {
                @if let Some(link) = log_link(run, &node, last_line(&node)) { a href=(link) { "log of " (node) } }
            }
            a href={ "history.csv" (row.unwrap_or_default()) } { "history.csv" }
            a href="schedule.toml" { "schedule.toml" }
        }
    }
}

/// Returns the address of a line in the log of a node, if the run has that log.
fn log_link(run: &RunView<'_>, node: &str, line: Option<&LaneEvent>) -> Option<String> {
    let path = format!("nodes/{}/log", utf8_percent_encode(node, NON_ALPHANUMERIC));

    // A fragment matches whole words only, and the last one may have been cut.
    let words = line.map(|line| line.text.split_whitespace().filter(|word| !word.ends_with('…')).take(12));
    let fragment = words.map(|words| text_fragment(&words.collect::<Vec<_>>().join(" ")));
    run.folder.join(&path).is_file().then(|| path + &fragment.unwrap_or_default())
}

/// Returns the end of an address at which a browser scrolls to this text (URL Fragment Text Directives).
fn text_fragment(text: &str) -> String {
    format!("#:~:text={}", utf8_percent_encode(text, NON_ALPHANUMERIC))
}

/// Returns the events of the operations on the same key that were invoked just before and after an event.
fn nearby<'r>(run: &RunView<'r>, event: &Event) -> Vec<&'r Event> {
    let calls: Vec<_> = run.calls.iter().filter(|call| call.invoke.key == event.key).collect();
    let at = calls.partition_point(|call| call.invoke.index <= event.index);

    let shown = calls.iter().skip(at.saturating_sub(NEARBY_CALLS)).take(2 * NEARBY_CALLS);
    let mut events: Vec<_> = shown.flat_map(|call| [call.invoke].into_iter().chain(call.completion)).collect();
    events.shared_sort_by_key(|event| event.index);
    events
}
