//! The invariants of the broadcast that the simulator audits.

use grudge_nodes_core::replica::ReplicaEvent;
use grudge_nodes_core::replica::audit::{Audit, StepOutputs, ensure};
use grudge_nodes_core::replica::failpoint::Failpoint;

use super::leader::{FollowerStage, Leader, LeaderPhase};
use super::message::{Frame, FrameBody, Packet};
use super::{Zab, ZabMessage, ZabRecord, ZabRole, ZabStatus, Zxid};

impl Zab {
    /// Checks a peer by itself, and beside the one that has delivered most.
    pub(crate) fn audit(&self, foremost: &Zab) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);
        let log = &self.core.log;

        rule(self.core.durable <= self.core.writes(), "only writes that were issued count as durable")?;

        let mut unsettled = log.configurations().skip(1);
        rule(unsettled.all(|it| log.has_contained(it.version)), "uncommitted members come from the log")?;

        let committed = foremost.configuration().version;
        let has_settled = committed > self.delivered() || log.settled().version >= committed;
        rule(has_settled, "a peer knows the members that its delivered transactions have made")?;

        let is_in_sync = match &self.role {
            ZabRole::Silent | ZabRole::Looking(_) => false,
            ZabRole::Following(follower) => follower.is_in_sync(),
            ZabRole::Leading(leader) => matches!(leader.phase, LeaderPhase::Broadcast(_)),
        };
        rule(is_in_sync == (self.status() != ZabStatus::Looking), "a peer serves just in the phase of broadcast")?;

        match &self.role {
            ZabRole::Leading(leader) if is_in_sync => self.audit_leader(leader),
            _ => Ok(()),
        }
    }

    /// Checks that no delivered transaction depends on who happens to take part in the next election.
    pub(crate) fn audit_candidacy<'a>(&self, foremost: &Zab, peers: impl Iterator<Item = &'a Zab>) -> Audit {
        // Peers with other members would first learn the latest ones from each other.
        let takes_part =
            |peer: &Zab| !peer.core.abstains() && peer.core.log.latest().version == foremost.configuration().version;
        if self.core.log.last() >= foremost.delivered() || !takes_part(self) {
            return Ok(());
        }

        let supporters = peers.filter(|peer| takes_part(peer) && peer.core.own_vote() <= self.core.own_vote());
        let supporters: Vec<_> = supporters.map(|peer| peer.core.config.id).collect();

        let could_win = self.core.is_candidate() && self.core.log.latest().is_quorum(|id| supporters.contains(&id));
        ensure(self.core.config.id, !could_win, "a peer that could win an election has all delivered transactions")
    }

    fn audit_leader(&self, leader: &Leader) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);
        let last = self.core.log.last();

        rule(leader.committed == self.delivered(), "a leader delivers what it commits")?;
        rule(leader.durable.unwrap_or(Zxid::ZERO) <= last, "only transactions of the log count as durable")?;
        rule(leader.links.values().all(|link| link.sent <= last), "a leader sends only transactions of its log")
    }

    /// Checks a step by the rules of its phase.
    pub(crate) fn audit_step(&self, step: &StepOutputs<'_, ZabMessage, ZabRecord>, peers: &[&Zab]) -> Audit {
        let id = self.core.config.id;
        let has_reached = |point| step.events.contains(&&ReplicaEvent::Reached(point));

        step.audit_order(id, vouches_for)?;
        ensure(
            id,
            step.rewrites || !has_reached(Failpoint::ZabSnapInstalled),
            "a peer writes the snapshot that it installs",
        )?;

        let mut after_epoch = step.records.iter().skip_while(|record| !matches!(record, ZabRecord::CurrentEpoch(_)));
        let is_history = |record: &&ZabRecord| match record {
            ZabRecord::Txn { zxid, .. } => zxid.epoch() < self.core.log.current_epoch,
            other => matches!(other, ZabRecord::Truncate(_)),
        };
        ensure(id, !after_epoch.any(is_history), "a peer writes a leader's history before its epoch")?;

        match &self.role {
            ZabRole::Leading(_) => self.audit_step_of_leader(step, peers),
            ZabRole::Following(follower) if has_reached(Failpoint::ZabNewleaderAcked) => {
                let leader = peers.iter().find(|peer| peer.core.config.id == follower.vote.leader);
                leader.map_or(Ok(()), |leader| leader.audit_history_of(self))
            }
            _ => Ok(()),
        }
    }

    fn audit_step_of_leader(&self, step: &StepOutputs<'_, ZabMessage, ZabRecord>, peers: &[&Zab]) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);
        let log = &self.core.log;

        // Nothing is known of a peer that is down, or has lost its disk.
        let lacks = |peer: &Zab| !peer.core.abstains() && peer.core.log.last() < self.delivered();
        let may_have = |id| !peers.iter().any(|peer| peer.core.config.id == id && lacks(peer));
        let is_at_quorum = log.configurations().any(|configuration| configuration.is_quorum(may_have));
        rule(is_at_quorum || !step.applies(), "a leader commits only what a quorum of voters has")?;

        let changes_members = step.records.iter().any(|record| matches!(record, ZabRecord::Reconfiguration { .. }));
        let is_joint = log.configurations().any(|configuration| configuration.change.is_some());
        rule(is_joint || !changes_members, "the old voters take part in a change of members")
    }

    /// Checks the history that this leader has given to a follower, as far as both logs reach back.
    fn audit_history_of(&self, follower: &Zab) -> Audit {
        let own = &self.core.log;
        let given = &follower.core.log;

        // The leader may have given the link up meanwhile.
        let ZabRole::Leading(leader) = &self.role else { return Ok(()) };
        let stage = leader.links.get(&follower.core.config.id).map(|link| &link.stage);
        let Some(FollowerStage::Synchronising(end)) = stage.filter(|_| own.current_epoch == given.current_epoch) else {
            return Ok(());
        };

        let mut covered = own.after(Zxid::ZERO).take_while(|txn| txn.zxid <= *end);
        let is_prefix = covered.all(|txn| given.has_contained(txn.zxid))
            && given.after(Zxid::ZERO).all(|txn| own.has_contained(txn.zxid));
        ensure(self.core.config.id, is_prefix, "a leader gives a follower just the history that it has itself")
    }

    /// Checks that a peer has caught up with the one that has delivered most, and has nothing left to do.
    pub(crate) fn audit_at_rest(&self, foremost: &Zab) -> Audit {
        let rule = |holds, rule| ensure(self.core.config.id, holds, rule);

        rule(self.status() != ZabStatus::Looking, "each peer has a leader")?;
        rule(self.delivered() == foremost.delivered(), "each peer delivers all transactions")?;
        rule(self.delivered() == self.core.log.last(), "each transaction is committed or truncated")?;
        rule(self.core.durable == self.core.writes(), "each write counts as durable")?;

        let latest = self.core.log.latest();
        rule(latest.change.is_none(), "a change of members is completed")?;
        rule(latest.members.voters().eq(foremost.configuration().members.voters()), "all peers know the same voters")
    }
}

fn vouches_for(message: &ZabMessage, record: &ZabRecord) -> bool {
    let ZabMessage::Frame(Frame { body: FrameBody::Packet { packet, .. }, .. }) = message else { return false };
    match (packet, record) {
        (Packet::Ack { zxid: acknowledged }, ZabRecord::Txn { zxid, .. }) => zxid <= acknowledged,
        (Packet::AckEpoch { .. }, ZabRecord::AcceptedEpoch(_)) | (Packet::AckNewLeader, ZabRecord::CurrentEpoch(_)) => {
            true
        }
        _ => false,
    }
}
