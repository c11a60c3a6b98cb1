//! The triggers `role`, `sent` and `received` in simulation.

use grudge_nodes::replica::ReplicaEvent;
use grudge_nodes::runtime::sim::{Activity, ActivityKind};

use crate::cluster::{NodeCondition, Observation, ObservedRole};
use crate::nemesis::StepId;

/// The conditions that steps wait for. The count of each is the number of occurrences that are left.
#[derive(Default)]
pub(super) struct Conditions(Vec<(StepId, NodeCondition)>);

impl Conditions {
    pub(super) fn add(&mut self, step: StepId, condition: NodeCondition) {
        self.0.push((step, condition));
    }

    /// Returns the names of the messages that are waited for.
    pub(super) fn messages(&self) -> Vec<String> {
        let name = |(_, condition): &(StepId, NodeCondition)| match &condition.what {
            Observation::Sent(name) | Observation::Received(name) => Some(name.clone()),
            _ => None,
        };
        self.0.iter().filter_map(name).collect()
    }

    /// Counts an activity, and returns the steps whose condition it has met.
    pub(super) fn met_by(&mut self, activity: &Activity) -> Vec<StepId> {
        let mut met = Vec::new();
        self.0.retain_mut(|(step, condition)| {
            let is_meant = |node: &String| *node == activity.node.to_string();
            if shows(&activity.kind, &condition.what) && condition.node.as_ref().is_none_or(is_meant) {
                condition.nth -= 1;
            }

            met.extend((condition.nth == 0).then_some(*step));
            condition.nth > 0
        });
        met
    }
}

fn shows(activity: &ActivityKind, observation: &Observation) -> bool {
    match (activity, observation) {
        (ActivityKind::Sent { name, .. }, Observation::Sent(wanted))
        | (ActivityKind::Received { name, .. }, Observation::Received(wanted)) => name == wanted,
        (ActivityKind::Reported(event), Observation::Role(wanted)) => role(event) == Some(*wanted),
        _ => false,
    }
}

/// Returns the role that an event announces.
pub(crate) fn role(event: &ReplicaEvent) -> Option<ObservedRole> {
    match event {
        ReplicaEvent::Leading { .. } => Some(ObservedRole::Leader),
        ReplicaEvent::Following { .. } => Some(ObservedRole::Follower),
        ReplicaEvent::Looking => Some(ObservedRole::Looking),
        _ => None,
    }
}
