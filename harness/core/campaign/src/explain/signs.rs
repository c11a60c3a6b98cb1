//! What shows of programs from outside: the calls of their clients, their roles, and the lines of their logs.

use std::time::Duration;

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_testbed::store::lanes::{LaneEvent, LaneKind};

use crate::symptom::brief;

/// Something that was seen at a time of the run.
pub(super) struct Sign {
    pub(super) at: Duration,
    pub(super) sentence: String,
}

/// Returns all signs of a run, in order.
pub(super) fn of(history: &History, lanes: &[LaneEvent]) -> Vec<Sign> {
    let sign = |time, sentence| Sign { at: Duration::from_nanos(time), sentence };
    let of_clients = history.events.iter().filter(|event| event.process != Process::Nemesis);

    let mut signs: Vec<Sign> = of_clients.map(|event| sign(event.time, describe_call(event))).collect();
    signs.extend(lanes.iter().map(|event| sign(event.time, describe_lane(event))));
    signs.sort_by_key(|sign| sign.at);
    signs
}

fn describe_call(Event { index, process, kind, f, node, .. }: &Event) -> String {
    let node = node.as_deref().unwrap_or("the cluster");
    let deed = match kind {
        Kind::Invoke => format!("client {process} sent `{f}` to {node}"),
        Kind::Ok => format!("{node} acknowledged `{f}` to client {process}"),
        Kind::Fail => format!("`{f}` of client {process} failed"),
        Kind::Info => format!("client {process} gave up its `{f}`"),
    };
    format!("{deed} (event {index})")
}

fn describe_lane(LaneEvent { node, kind, text, .. }: &LaneEvent) -> String {
    match kind {
        LaneKind::Leader => format!("{node} was seen to lead"),
        LaneKind::Follower => format!("{node} was seen to follow"),
        LaneKind::Leaderless => format!("{node} was seen without a leader"),
        LaneKind::Unreachable => format!("{node} stopped telling its role"),
        LaneKind::Failpoint => format!("{node} reached `{text}`"),
        LaneKind::Log => format!("{node} was seen to log `{}`", brief(text)),
    }
}
