//! The section with the time between the acknowledgement of a lost write and the faults that may have taken it.

use std::ops::RangeInclusive;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_testbed::console::names::shortened;
use grudge_testbed::console::text::plain;
use grudge_testbed::store::lanes::LaneKind;
use maud::{Markup, html};

use super::prelude::{Happening, happenings_table, of_lane, other_faults};
use super::system_calls::{self, ListedCall};
use super::text::sentence;
use super::view::RunView;
use crate::LostWrite;
use crate::calls::brief;
use crate::plot::seconds;
use crate::suspects::ShownFaults;

/// The most system calls of one kind on each side of the acknowledgement.
const MAX_CALLS: usize = 3;
/// The most log lines and changes of roles.
const MAX_LANE_EVENTS: usize = 8;
/// The most faults that have a row each.
const MAX_FAULTS: usize = 12;
/// The most characters of the operation.
const MAX_CHARS: usize = 200;

pub(super) fn section(run: &RunView<'_>) -> Markup {
    let Some(lost) = run.results.lost_write() else { return Markup::default() };
    let period = seconds(lost.call.time)..=lost.deadline();

    let calls = calls(run, &lost, &period);
    let has_calls = !calls.is_empty();

    let lane_events = run.lanes.iter().filter(|event| event.kind != LaneKind::Failpoint && !event.is_omission());
    let lane_events = lane_events.filter(|event| period.contains(&seconds(event.time))).take(MAX_LANE_EVENTS);

    let mut happenings = of_clients(&lost);
    happenings.extend(faults(&lost));
    happenings.extend(calls);
    happenings.extend(lane_events.map(|event| of_lane(run, event)));
    happenings.shared_sort_by(|one, other| one.second.total_cmp(&other.second));

    html! {
        section {
            h2 { "Where the write was lost" }
            (happenings_table(happenings, 4))
            p.quiet {
                @if has_calls { "The system calls are those on files and connections that are nearest to the acknowledgement. " }
                "A history shows that the write was gone by the time of the read, not which fault took it."
            }
        }
    }
}

/// Returns the call of the write, its acknowledgement, and the read that lacks it.
fn of_clients(LostWrite { call, acknowledgement, read, .. }: &LostWrite<'_>) -> Vec<Happening> {
    let operation = plain(&shortened(&format!("{} {}", call.f, brief(&call.value)), MAX_CHARS));
    let key = call.key.as_deref().map(|key| plain(&shortened(key, MAX_CHARS)));

    let sent = html! {
        "Client " (call.process) " sends " code { (operation) } @if let Some(key) = key { " for key " code { (key) } } "."
    };
    let acknowledged = html! { strong { "The write is acknowledged." } };
    let missed = html! { strong.wrong { "A " code { (plain(&read.f)) } " lacks it." } };

    let rows = [(call, sent), (acknowledgement, acknowledged), (read, missed)];
    rows.map(|(event, what)| Happening {
        second: seconds(event.time),
        node: event.node.clone().unwrap_or_default(),
        what,
    })
    .into()
}

fn faults(lost: &LostWrite<'_>) -> Vec<Happening> {
    let faults = ShownFaults::of(lost.faults.clone(), MAX_FAULTS);

    let rows = faults.shown.iter().map(|span| Happening {
        second: span.start,
        node: span.targets().join(" "),
        what: html! { b { "Fault: " } (sentence(&span.in_words())) " (" (span.drawn) ")." },
    });
    rows.chain(other_faults(&faults)).collect()
}

/// Returns the calls of the acknowledging node just before and after its answer.
fn calls(run: &RunView<'_>, lost: &LostWrite<'_>, period: &RangeInclusive<f64>) -> Vec<Happening> {
    let acknowledgement = lost.acknowledgement;
    let is_of_node = |call: &ListedCall| acknowledgement.node.as_ref() == Some(&call.node);

    // A read that has found nothing has changed nothing.
    let calls = system_calls::listed(run.folder).filter(|call| period.contains(&call.second) && is_of_node(call));
    let calls = calls.filter(|call| !call.text.ends_with("= EAGAIN"));

    // A call on a file has its path in quotes, and one on a connection names its peer. The others only schedule threads.
    // Each kind has its own share, so that a busy network cannot push out the one fsync.
    let (on_files, mut on_connections): (Vec<_>, Vec<_>) = calls.partition(|call| call.text.contains('"'));
    on_connections.retain(|call| call.text.contains(" with "));

    let nearest = |calls: Vec<ListedCall>| {
        let at = calls.partition_point(|call| call.second <= seconds(acknowledgement.time));
        calls.into_iter().take(at + MAX_CALLS).skip(at.saturating_sub(MAX_CALLS))
    };
    let row =
        |call: ListedCall| Happening { second: call.second, node: call.node, what: html! { code { (call.text) } } };
    nearest(on_files).chain(nearest(on_connections)).map(row).collect()
}
