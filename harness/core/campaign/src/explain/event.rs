//! Describes a moment of a run in a sentence.

use std::time::Duration;

use grudge_lab::{Observations, Trial};
use grudge_nodes::replica::{NodeId, ReplicaEvent};
use grudge_nodes::runtime::sim::{Activity, ActivityKind};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::value_name;
use grudge_testbed::fault::{Fault, FaultKind};
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::schedule::RecordedFault;

use super::signs::{self, Sign};
use crate::shrink::node_id;

/// All that has happened in a run.
pub(super) struct Course {
    /// The steps of state machines.
    activity: Vec<Activity>,
    /// What was seen of programs instead.
    signs: Vec<Sign>,
    pub(super) schedule: Schedule,
}

impl Course {
    /// Takes what a run has shown of its nodes. On their clock, its history begins at `start`.
    pub(super) fn of(trial: &mut Trial, start: Duration) -> Result<Course, Failure> {
        let (activity, signs) = match trial.take_observations() {
            Observations::Steps(activity) => (activity, Vec::new()),
            Observations::Signs { lanes, .. } => (Vec::new(), signs::of(trial.history()?.as_ref(), &lanes)),
        };

        let mut schedule = trial.schedule()?;
        for fault in &mut schedule.faults {
            fault.start += start.as_secs_f64();
            fault.stop = fault.stop.map(|stop| stop + start.as_secs_f64());
        }
        Ok(Course { activity, signs, schedule })
    }

    /// Returns the times at which anything has happened, in order.
    pub(super) fn times(&self) -> Vec<Duration> {
        let of_faults = self.schedule.faults.iter().flat_map(|fault| [Some(fault.start), fault.stop]).flatten();
        let of_nodes = self.activity.iter().map(|activity| activity.at).chain(self.signs.iter().map(|sign| sign.at));

        let mut times: Vec<Duration> = of_faults.map(time).chain(of_nodes).chain([Duration::ZERO]).collect();
        times.sort_unstable();
        times.dedup();
        times
    }

    pub(super) fn until(&self, at: Duration) -> &[Activity] {
        &self.activity[..self.activity.partition_point(|activity| activity.at <= at)]
    }

    pub(super) fn has_timeout_at(&self, at: Duration) -> bool {
        self.until(at).iter().rev().take_while(|it| it.at == at).any(|it| it.kind == ActivityKind::TimedOut)
    }

    /// Returns the faults that were in force, each with its exact targets.
    fn injected(&self) -> impl Iterator<Item = (&RecordedFault, &Fault)> {
        self.schedule.faults.iter().filter_map(|recorded| Some((recorded, recorded.done.as_ref()?)))
    }
}

/// Converts a time of the schedule to the nanosecond at which it was recorded.
pub(super) fn time(seconds: f64) -> Duration {
    Duration::from_nanos((seconds * 1e9).round() as u64)
}

/// Says what happened at this time: faults began or ended, or a node took a step.
pub(super) fn describe(run: &Course, at: Duration) -> String {
    let past = run.until(at);

    // A node that is killed may start again at once, which is not what it had done before.
    let death = past.iter().position(|activity| activity.at == at && activity.kind == ActivityKind::Died);
    let before_faults = &past[..death.unwrap_or(past.len())];

    let begun = run.injected().filter(|(recorded, _)| time(recorded.start) == at);
    let ended = run.injected().filter(|(recorded, _)| time(recorded.start) < at && recorded.stop.map(time) == Some(at));
    let faults: Vec<String> = begun
        .map(|(recorded, fault)| beginning(recorded, fault, before_faults))
        .chain(ended.map(|(recorded, _)| format!("the fault `{}` ended", recorded.drawn)))
        .collect();
    if faults.is_empty() { describe_step(run, at, None) } else { faults.join(", and ") }
}

/// Says which step a node has taken at this time. If several have, the suspect comes first.
pub(super) fn describe_step(run: &Course, at: Duration, suspect: Option<NodeId>) -> String {
    let past = run.until(at);
    let of_suspect = past.iter().rev().take_while(|it| it.at == at).find(|it| Some(it.node) == suspect);
    let step = match (of_suspect.or(past.last()), run.signs.iter().find(|sign| sign.at == at)) {
        (Some(Activity { node, .. }), _) => {
            format!("{node}{} {}", role(*node, past, at), listed(last_step(*node, past)))
        }
        (None, Some(sign)) => sign.sentence.clone(),
        (None, None) => return "the run began".to_owned(),
    };

    let is_active =
        |recorded: &RecordedFault| time(recorded.start) < at && recorded.stop.is_none_or(|stop| at < time(stop));
    let active: Vec<String> = run
        .injected()
        .filter(|(it, _)| is_active(it))
        .map(|(it, done)| format!("`{}`", if it.drawn.is_at_trigger() { done } else { &it.drawn }))
        .collect();
    if active.is_empty() { step } else { format!("{step}, during {}", listed(active)) }
}

/// Describes the beginning of a fault. If it hit one node, that is with what the node had just done.
fn beginning(recorded: &RecordedFault, fault: &Fault, past: &[Activity]) -> String {
    let names = recorded
        .here
        .as_deref()
        .filter(|_| recorded.drawn.is_at_trigger())
        .map_or(fault.node_names(), |node| vec![node]);
    let verb = match fault.kind() {
        FaultKind::Kill => "killed",
        FaultKind::Power => "left without power",
        FaultKind::Pause => "paused",
        FaultKind::Partition if names.len() == 1 => "cut off",
        FaultKind::Partition => return format!("the links {} were cut", fault.targets()),
        _ => return format!("the fault `{fault}` began"),
    };

    let nodes: Vec<NodeId> = names.iter().copied().filter_map(node_id).collect();
    let [node] = nodes[..] else {
        let syncing: Vec<String> =
            nodes.iter().filter(|node| is_syncing(**node, past)).map(NodeId::to_string).collect();
        let unsynced = if syncing.is_empty() {
            String::new()
        } else {
            format!(", before the fsync of {} returned", listed(syncing))
        };
        return format!("{} were {verb}{unsynced}", listed(nodes.iter().map(NodeId::to_string).collect()));
    };

    let step = Some(last_step(node, past)).filter(|deeds| !deeds.is_empty());
    let after = step.map(|deeds| format!(" after it had {}", listed(deeds))).unwrap_or_default();
    let unsynced = if is_syncing(node, past) { ", before its fsync returned" } else { "" };
    format!("{node}{} was {verb}{after}{unsynced}", role(node, past, time(recorded.start)))
}

/// Returns the deeds of a node's last step, in words that can follow both "n1" and "it had".
fn last_step(node: NodeId, past: &[Activity]) -> Vec<String> {
    let own = || past.iter().rev().filter(|activity| activity.node == node && activity.kind != ActivityKind::Died);
    let last = own().next().map(|activity| activity.at);
    let step: Vec<&Activity> = own().take_while(|activity| Some(activity.at) == last).collect();

    let mut deeds = Vec::new();
    for deed in step.into_iter().rev().filter_map(|activity| deed(&activity.kind)) {
        if !deeds.contains(&deed) {
            deeds.push(deed);
        }
    }
    deeds
}

fn deed(kind: &ActivityKind) -> Option<String> {
    Some(match kind {
        ActivityKind::Received { name, from } => format!("received `{name}` from {from}"),
        ActivityKind::Sent { name, .. } => format!("sent `{name}`"),
        ActivityKind::Requested => "handled a request".to_owned(),
        ActivityKind::Replied { .. } => "answered a client".to_owned(),
        ActivityKind::TimedOut => "handled a timeout".to_owned(),
        ActivityKind::SyncBegan => "started an fsync".to_owned(),
        ActivityKind::SyncReturned => "finished an fsync".to_owned(),
        ActivityKind::Started => "started".to_owned(),
        ActivityKind::Reported(ReplicaEvent::Leading { epoch }) => format!("won term {epoch}"),
        ActivityKind::Reported(ReplicaEvent::Following { epoch, leader }) => format!("joined {leader} in term {epoch}"),
        ActivityKind::Reported(ReplicaEvent::Looking) => "lost its leader".to_owned(),
        ActivityKind::Reported(ReplicaEvent::Restored { .. }) => "loaded a snapshot".to_owned(),
        ActivityKind::Reported(ReplicaEvent::Applied { .. }) => "applied entries".to_owned(),
        ActivityKind::Reported(ReplicaEvent::Reached(point)) => format!("reached `{}`", value_name(point)),
        ActivityKind::Reported(ReplicaEvent::State { .. }) | ActivityKind::Died => return None,
    })
}

/// Returns the words that follow the name of a node that led before this time.
fn role(node: NodeId, past: &[Activity], at: Duration) -> &'static str {
    let mut own = past.iter().rev().filter(|activity| activity.node == node && activity.at < at);
    let leads = own.find_map(|activity| match activity.kind {
        ActivityKind::Reported(ReplicaEvent::Leading { .. }) => Some(true),
        ActivityKind::Reported(ReplicaEvent::Following { .. } | ReplicaEvent::Looking) | ActivityKind::Started => {
            Some(false)
        }
        _ => None,
    });
    if leads == Some(true) { " (leader)" } else { "" }
}

fn is_syncing(node: NodeId, past: &[Activity]) -> bool {
    let mut own = past.iter().rev().filter(|activity| activity.node == node);
    let last =
        own.find(|it| matches!(it.kind, ActivityKind::SyncBegan | ActivityKind::SyncReturned | ActivityKind::Started));
    last.is_some_and(|activity| activity.kind == ActivityKind::SyncBegan)
}

/// Joins words as a sentence does: `a, b and c`.
fn listed(mut words: Vec<String>) -> String {
    let last = words.pop().unwrap_or_default();
    if words.is_empty() { last } else { format!("{} and {last}", words.join(", ")) }
}
