//! The events of nodes, in every world, and the counting of those that a trigger waits for.

use std::time::Duration;

use grudge_checkers_history::{Event, Process};
use grudge_clients::Role;
use grudge_console::names::{shortened, value_name};
use grudge_nodes_core::replica::ReplicaEvent;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_store::lanes::{LaneEvent, LaneKind};

use super::{Crash, NodeCondition, Observation, ObservedRole};

/// The length to which a log line is shortened in its lane.
const MAX_LINE_LENGTH: usize = 300;

/// Something that a node has done.
#[derive(Clone)]
pub struct NodeEvent {
    /// The time by the clock of its world. On real processes it is the time at which the event was noticed.
    pub at: Duration,
    /// The node's name.
    pub node: String,
    pub kind: NodeEventKind,
}

/// The kinds of [`NodeEvent`].
#[derive(Clone, PartialEq)]
pub enum NodeEventKind {
    /// It has taken a role. The detail names its term and its leader, if it has told them.
    Role { role: ObservedRole, detail: String },
    /// It has ceased to answer the question for its role.
    Unreachable,
    /// It has reached a failpoint.
    Reached(Failpoint),
    /// It has written this line to its log.
    Logged(String),
    /// It has a new connection with another node.
    Connected,
    /// It has sent a message of this kind.
    Sent(String),
    /// It has handled a message of this kind.
    Received(String),
    /// It has died, and no fault has killed it.
    Crashed(Box<Crash>),
}

impl NodeEvent {
    pub fn new(at: Duration, node: &str, kind: NodeEventKind) -> NodeEvent {
        NodeEvent { at, node: node.to_owned(), kind }
    }

    /// Converts the report of a replica, if it is one of a role or a failpoint.
    pub fn of_replica(at: Duration, node: &str, event: &ReplicaEvent) -> Option<NodeEvent> {
        let kind = match event {
            ReplicaEvent::Reached(point) => NodeEventKind::Reached(*point),
            _ => NodeEventKind::Role { role: role_after(event)?, detail: LaneEvent::of_replica(at, node, event)?.text },
        };
        Some(NodeEvent::new(at, node, kind))
    }

    /// Returns its row in the lanes of a run that has begun at `start`, if it has one. Earlier events get the time 0.
    pub fn lane(&self, start: Duration) -> Option<LaneEvent> {
        let (kind, text) = match &self.kind {
            NodeEventKind::Role { role: ObservedRole::Leader, detail } => (LaneKind::Leader, detail.clone()),
            NodeEventKind::Role { role: ObservedRole::Follower, detail } => (LaneKind::Follower, detail.clone()),
            NodeEventKind::Role { role: ObservedRole::Looking, detail } => (LaneKind::Leaderless, detail.clone()),
            NodeEventKind::Unreachable => (LaneKind::Unreachable, String::new()),
            NodeEventKind::Reached(point) => (LaneKind::Failpoint, value_name(point)),
            NodeEventKind::Logged(line) => (LaneKind::Log, shortened(line, MAX_LINE_LENGTH)),
            NodeEventKind::Connected
            | NodeEventKind::Sent(_)
            | NodeEventKind::Received(_)
            | NodeEventKind::Crashed(_) => return None,
        };
        Some(LaneEvent::new(self.at.saturating_sub(start), &self.node, kind, text))
    }
}

impl NodeEventKind {
    /// Converts the role that a node has named when it was asked, unless it has no way to tell.
    pub(crate) fn of_answer(answer: Role) -> Option<NodeEventKind> {
        let role = match answer {
            Role::Leader => ObservedRole::Leader,
            Role::Follower => ObservedRole::Follower,
            Role::Looking => ObservedRole::Looking,
            Role::Equal => return None,
        };
        Some(NodeEventKind::Role { role, detail: String::new() })
    }

    fn shows(&self, observation: &Observation) -> bool {
        match (self, observation) {
            (NodeEventKind::Role { role, .. }, Observation::Role(wanted)) => role == wanted,
            (NodeEventKind::Logged(line), Observation::Log(text)) => line.contains(text),
            (NodeEventKind::Connected, Observation::Connection) => true,
            (NodeEventKind::Sent(name), Observation::Sent(wanted))
            | (NodeEventKind::Received(name), Observation::Received(wanted)) => name == wanted,
            _ => false,
        }
    }
}

/// Returns the role that the report of a replica announces.
pub fn role_after(event: &ReplicaEvent) -> Option<ObservedRole> {
    match event {
        ReplicaEvent::Leading { .. } => Some(ObservedRole::Leader),
        ReplicaEvent::Following { .. } => Some(ObservedRole::Follower),
        ReplicaEvent::Looking => Some(ObservedRole::Looking),
        _ => None,
    }
}

/// Counts events until a condition is met.
pub struct Countdown {
    condition: NodeCondition,
    seen: u64,
}

impl Countdown {
    pub fn new(condition: NodeCondition) -> Countdown {
        Countdown { condition, seen: 0 }
    }

    /// Returns the kind of event that it waits for.
    pub fn observation(&self) -> &Observation {
        &self.condition.what
    }

    /// Returns true if the events of this node count.
    pub(crate) fn concerns(&self, node: &str) -> bool {
        self.condition.node.as_deref().is_none_or(|only| only == node)
    }

    /// Counts an event of a node, and returns true if the condition is met with it.
    pub fn count(&mut self, node: &str, event: &NodeEventKind) -> bool {
        event.shows(&self.condition.what) && self.count_at(node)
    }

    /// Counts a row of the history. Returns its node if the condition is met with it.
    pub fn count_row<'a>(&mut self, row: &'a Event) -> Option<&'a str> {
        let Observation::Operation(kind, name) = &self.condition.what else { return None };
        let is_meant = row.kind == *kind && row.f == *name && row.process != Process::Nemesis;
        row.node.as_deref().filter(|node| is_meant && self.count_at(node))
    }

    fn count_at(&mut self, node: &str) -> bool {
        if !self.concerns(node) {
            return false;
        }

        self.seen += 1;
        self.seen >= self.condition.nth
    }
}

#[cfg(test)]
mod tests {
    use grudge_nodes_core::replica::NodeId;

    use super::*;

    #[test]
    fn a_condition_counts_only_its_own_events_at_its_own_node() {
        let what = Observation::Log("ready".to_owned());
        let mut countdown = Countdown::new(NodeCondition { what, node: Some("n2".to_owned()), nth: 2 });

        let lines = [("n2", "is ready"), ("n1", "is ready"), ("n2", "stopping"), ("n2", "ready again")];
        let met = lines.map(|(node, line)| countdown.count(node, &NodeEventKind::Logged(line.to_owned())));
        assert_eq!(met, [false, false, false, true]);
    }

    #[test]
    fn a_role_from_before_the_run_stands_at_the_beginning_of_its_lane() {
        let following = ReplicaEvent::Following { epoch: 4, leader: NodeId(2) };
        let event = NodeEvent::of_replica(Duration::from_secs(1), "n1", &following).expect("it is a role");

        let row = LaneEvent::new(Duration::ZERO, "n1", LaneKind::Follower, "of n2 in term 4");
        assert_eq!(event.lane(Duration::from_secs(2)), Some(row));
    }
}
