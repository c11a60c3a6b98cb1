//! The timeline of a run: what happened at each node, in the same terms for every world.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum;
use grudge_lab::{Observations, role_after};
use grudge_linux::disk::FileCall;
use grudge_nodes::replica::ReplicaEvent;
use grudge_nodes::replica::failpoint::Failpoint;
use grudge_nodes::runtime::sim::{Activity, ActivityKind};
use grudge_testbed::cluster::maelstrom::{Passage, Traffic};
use grudge_testbed::cluster::{Observation, ObservedRole};
use grudge_testbed::fault::{Fault, FaultKind, PartitionFault, PartitionShape};
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::episodes::cues::Cue;
use grudge_testbed::store::file_calls::FileCallRow;
use grudge_testbed::store::lanes::{LaneEvent, LaneKind};
use grudge_testbed::store::messages::{Fate, MessageRecord};

use super::log_template;
use crate::shrink::node_id;

/// Something that happened at a node.
pub(super) struct Happening {
    /// The time of the run.
    pub(super) at: Duration,
    /// The node's index, from 0.
    pub(super) node: usize,
    pub(super) what: What,
}

impl Happening {
    /// Returns the call and the pattern of its file, if it is such a call.
    pub(super) fn call_on_file(&self) -> Option<(FileCall, &str)> {
        match &self.what {
            What::Cue(Cue::File(call, file)) => Some((*call, file)),
            _ => None,
        }
    }

    /// Returns true if its node has become leader.
    pub(super) fn is_election(&self) -> bool {
        matches!(self.what, What::Cue(Cue::Observed(Observation::Role(ObservedRole::Leader))))
    }
}

/// The kinds of [`Happening`].
pub(super) enum What {
    Cue(Cue),
    FaultBegan(FaultKind),
    FaultEnded(FaultKind),
    /// Its state machine is at this position of the log.
    Applied(u64),
    /// It is in this term or epoch.
    Epoch(u64),
}

/// Returns the timeline of a run with so many nodes.
pub(super) fn of(observations: Observations, schedule: &Schedule, nodes: usize) -> Vec<Happening> {
    let of_nodes = match observations {
        Observations::Steps(activity) => of_steps(activity),
        Observations::Signs { lanes, calls, messages } => {
            let mut timeline = of_signs(&lanes, calls);
            let has_told_roles = timeline.iter().any(Happening::is_election);
            timeline.extend(of_messages(messages, nodes).into_iter().filter(|it| !has_told_roles || !it.is_election()));
            timeline
        }
    };
    with_faults(of_nodes, schedule)
}

fn of_steps(activity: Vec<Activity>) -> Vec<Happening> {
    let mut timeline = Vec::with_capacity(activity.len());
    for Activity { at, node, kind } in activity {
        let mut push = |what| timeline.push(Happening { at, node: node.0 as usize - 1, what });
        match kind {
            ActivityKind::Sent { name, .. } => push(What::Cue(Cue::Observed(Observation::Sent(name)))),
            ActivityKind::Received { name, .. } => push(What::Cue(Cue::Observed(Observation::Received(name)))),
            ActivityKind::Reported(ReplicaEvent::Reached(point)) => push(What::Cue(Cue::Point(point))),
            ActivityKind::Reported(ReplicaEvent::Applied { position, .. } | ReplicaEvent::Restored { position }) => {
                push(What::Applied(position));
            }
            ActivityKind::Reported(event) => {
                if let ReplicaEvent::Leading { epoch } | ReplicaEvent::Following { epoch, .. } = event {
                    push(What::Epoch(epoch));
                }
                if let Some(role) = role_after(&event) {
                    push(What::Cue(role_cue(role)));
                }
            }
            _ => {}
        }
    }
    timeline
}

fn of_signs(lanes: &[LaneEvent], calls: Vec<FileCallRow>) -> Vec<Happening> {
    let happening = |time: u64, node: &str, cue: Cue| {
        Some(Happening { at: Duration::from_nanos(time), node: index(node)?, what: What::Cue(cue) })
    };

    let in_lanes = lanes.iter().filter_map(|event| happening(event.time, &event.node, lane_cue(event)?));
    let on_files = calls
        .into_iter()
        .filter_map(|row| happening(row.time, &row.node, Cue::File(row.call, in_any_instance(row.file))));
    in_lanes.chain(on_files).collect()
}

/// Widens the pattern of a file whose folder has a number in its name. The rest of that name is often drawn at random, and
/// differs in the next run.
fn in_any_instance(pattern: String) -> String {
    let Some((folder, file)) = pattern.rsplit_once('/') else { return pattern };
    match folder.split_once("{number}") {
        Some((stem, rest)) if folder != "{number}" && !rest.contains('/') => format!("{stem}*/{file}"),
        _ => pattern,
    }
}

/// Returns what Maelstrom's nodes have sent to each other and received, and the leaders that this shows.
fn of_messages(messages: impl Iterator<Item = MessageRecord>, nodes: usize) -> Vec<Happening> {
    // The journal has the names by which the program knows the nodes. If those count from 0, that is the last node.
    let index = |name: &str| Some((node_id(name)?.0 as usize + nodes - 1) % nodes);

    let mut traffic = Traffic::new(nodes);
    let mut timeline = Vec::new();

    for message in messages.filter(|message| !message.kind.is_empty()) {
        let Some((from, to)) = index(&message.from).zip(index(&message.to)) else { continue };
        let was_delivered = message.fate == Fate::Delivered;

        let mut push = |seconds: f64, node, what| {
            let at = Duration::try_from_secs_f64(seconds).unwrap_or_default();
            timeline.push(Happening { at, node, what: What::Cue(Cue::Observed(what)) });
        };

        push(message.sent, from, Observation::Sent(message.kind.clone()));
        if was_delivered {
            push(message.ended, to, Observation::Received(message.kind));
        }
        if let Some(leader) = traffic.add(Passage { from, to, was_delivered }) {
            push(message.ended, leader, Observation::Role(ObservedRole::Leader));
        }
    }
    timeline
}

fn lane_cue(event: &LaneEvent) -> Option<Cue> {
    match event.kind {
        LaneKind::Leader => Some(role_cue(ObservedRole::Leader)),
        LaneKind::Follower => Some(role_cue(ObservedRole::Follower)),
        LaneKind::Leaderless => Some(role_cue(ObservedRole::Looking)),
        LaneKind::Unreachable => None,
        LaneKind::Failpoint => Failpoint::from_str(&event.text, false).ok().map(Cue::Point),
        // An indented line continues the one before it, as in a stack trace.
        LaneKind::Log if event.is_omission() || event.text.starts_with([' ', '\t']) => None,
        LaneKind::Log => log_template::of(&event.text).map(|text| Cue::Observed(Observation::Log(text.to_owned()))),
    }
}

fn role_cue(role: ObservedRole) -> Cue {
    Cue::Observed(Observation::Role(role))
}

/// Adds the beginning and the end of each fault, and sorts by time.
fn with_faults(mut timeline: Vec<Happening>, schedule: &Schedule) -> Vec<Happening> {
    let mut ends = Vec::new();
    for recorded in &schedule.faults {
        let Some(fault) = &recorded.done else { continue };

        // On real processes, the recorded end of a kill is when the node serves again, not when it starts.
        let planned = recorded.hold.map(|hold| recorded.start + hold.as_secs_f64());
        let end = recorded.stop.map(|stop| planned.map_or(stop, |planned| planned.min(stop)));

        for node in victims(fault) {
            let at = |seconds: f64, what| Happening { at: Duration::from_secs_f64(seconds), node, what };
            timeline.push(at(recorded.start, What::FaultBegan(fault.kind())));
            ends.extend(end.map(|end| at(end, What::FaultEnded(fault.kind()))));
        }
    }

    timeline.append(&mut ends);
    timeline.sort_by_key(|happening| happening.at);
    timeline
}

/// Returns the nodes that a fault with exact targets hits. Of a partition, these are those that lose the most links.
fn victims(fault: &Fault) -> Vec<usize> {
    let Fault::Partition(PartitionFault(PartitionShape::Links(cuts))) = fault else {
        return fault.node_names().into_iter().filter_map(index).collect();
    };

    let mut lost: BTreeMap<usize, usize> = BTreeMap::new();
    for (receiver, senders) in cuts {
        for node in senders.iter().flat_map(|sender| [sender, receiver]).filter_map(|name| index(name)) {
            *lost.entry(node).or_default() += 1;
        }
    }

    let most = lost.values().max().copied();
    lost.into_iter().filter(|(_, links)| Some(*links) == most).map(|(node, _)| node).collect()
}

/// Returns the index of a node's name.
fn index(name: &str) -> Option<usize> {
    (node_id(name)?.0 as usize).checked_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rest_of_a_numbered_folder_is_widened() {
        let patterns = ["shard{number}-kUYPy/index", "{number}/index", "wal/{number}.log"].map(str::to_owned);
        assert_eq!(patterns.map(in_any_instance), ["shard*/index", "{number}/index", "wal/{number}.log"]);
    }
}
