//! The transfer of the lead (dissertation §3.10).
//!
//! The leader appends nothing more, waits until its successor has the whole log, and tells it to start an election at
//! once. That election is won before any other member's timeout.

use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::roster::{ChangeRefusal, MemberId};
use grudge_nodes_core::replica::{NodeId, Time};

use super::Raft;
use super::message::MessageBody;
use super::role::RoleState;

/// A transfer that is under way.
#[derive(Debug)]
pub(crate) struct Handover {
    successor: NodeId,
    /// The time at which the leader gives up, and serves again.
    deadline: Time,
    /// Set once the successor has been told.
    is_told: bool,
}

impl Raft {
    /// Begins to hand the lead to a voter, and returns its node.
    pub(super) fn begin_handover(&mut self, to: MemberId) -> Result<NodeId, ChangeRefusal> {
        let RoleState::Leader(leadership) = &mut self.state else { return Err(ChangeRefusal::NotLeader) };
        let voter = self.log.rosters.latest().voters().find(|(id, _)| *id == to);
        let (_, successor) = voter.ok_or(ChangeRefusal::BadTransferee)?;

        if successor != self.id {
            let deadline = self.now + self.timeouts.election_max;
            leadership.handover = Some(Handover { successor, deadline, is_told: false });
        }
        Ok(successor)
    }

    /// Tells the successor to take over once it has the whole log, or gives up.
    pub(super) fn advance_handover(&mut self) {
        let RoleState::Leader(leadership) = &mut self.state else { return };
        leadership.handover.take_if(|handover| handover.deadline <= self.now);
        let Some(handover) = leadership.handover.as_mut().filter(|handover| !handover.is_told) else { return };

        let successor = handover.successor;
        if leadership.followers.get(&successor).is_some_and(|progress| progress.matched == self.log.last().index) {
            handover.is_told = true;
            self.send(successor, MessageBody::TimeoutNow);
        }
    }

    /// Steps down once a committed change has taken this leader's vote (dissertation §4.2.2). The voter with the longest
    /// log is told to take over.
    pub(super) fn leave_unless_voter(&mut self) {
        let RoleState::Leader(leadership) = &self.state else { return };
        let roster = self.log.rosters.latest();
        if roster.version > self.commit || self.member().is_some_and(|own| roster.is_voter(own)) {
            return;
        }

        let matched = |node: &NodeId| leadership.followers.get(node).map(|progress| progress.matched);
        if let Some(successor) = roster.voters().map(|(_, node)| node).max_by_key(matched) {
            self.send(successor, MessageBody::TimeoutNow);
        }
        self.step_down();
    }

    /// Starts an election without a pre-vote, which the members that hear the leader would refuse.
    pub(super) fn on_timeout_now(&mut self) {
        if matches!(self.state, RoleState::Follower) && self.may_campaign() {
            self.set_leader(None);
            self.start_election(true);
        }
    }
}
