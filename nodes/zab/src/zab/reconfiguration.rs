//! A change of members at the leader, in the two steps of [joint consensus](super::configuration).

use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{NodeId, Time};

use super::configuration::{Change, Configuration, Members};
use super::core::PeerCore;
use super::leader::{FollowerConnection, FollowerStage, Leader, LeaderPhase};
use super::{ZabEffect, ZabError};

impl Leader {
    /// Checks that a change to these members can begin now.
    pub(super) fn check_change(&self, core: &PeerCore, members: &Members) -> Result<(), ZabError> {
        if !matches!(self.phase, LeaderPhase::Broadcast(_)) {
            return Err(ZabError::NotLeading);
        }
        if self.has_uncommitted_configuration(core) || core.log.latest().change.is_some() {
            return Err(ZabError::ChangeInProgress);
        }

        // Otherwise the ensemble would stand still until the missing voters come. The link of a member that was removed
        // and added again may be that of its former process, so a new voter must have answered since. That also holds
        // for one to which the others have given its vote without it.
        let is_in_sync = |id: NodeId| match self.links.get(&id).filter(|link| link.beat >= link.beat_of_admission) {
            Some(FollowerConnection { stage: FollowerStage::InSync(_), beat, .. }) => {
                *beat >= self.beat_of_change || core.log.latest().is_voter(id)
            }
            _ => id == core.config.id,
        };
        if members.has_majority(is_in_sync) { Ok(()) } else { Err(ZabError::NoQuorumInSync) }
    }

    /// Proposes the first step of a change.
    pub(super) fn begin_change(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        change: Change,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), ZabError> {
        self.check_change(core, &change.members)?;

        self.beat += 1;
        self.beat_of_change = self.beat;
        self.ping_followers(out);

        let is_new = |id: &NodeId| change.members.0.contains_key(id) && !core.log.latest().members.0.contains_key(id);
        for (_, link) in self.links.iter_mut().filter(|(id, _)| is_new(id)) {
            link.beat_of_admission = self.beat;
        }

        // Planted bug zab-reconfig-no-old-quorum: the new voters decide alone, while the old ones can still elect a
        // leader of their own.
        if core.config.has(Bug::ZabReconfigNoOldQuorum) {
            return self.propose_configuration(core, now, change.members, None, change.payload, out);
        }

        let old = core.log.latest().members.clone();
        self.propose_configuration(core, now, old, Some(change), Bytes::new(), out)
    }

    /// Proposes the second step if the first is committed, under this leader or an earlier one.
    pub(super) fn finish_change(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), ZabError> {
        let Some(change) = &core.log.latest().change else { return Ok(()) };
        if !matches!(self.phase, LeaderPhase::Broadcast(_)) || self.has_uncommitted_configuration(core) {
            return Ok(());
        }

        let Change { members, payload } = change.clone();
        self.propose_configuration(core, now, members, None, payload, out)
    }

    /// Returns true if a committed change has taken this leader's vote. Until the commit it leads without counting
    /// itself.
    pub(super) fn is_retired(&self, core: &PeerCore) -> bool {
        matches!(self.phase, LeaderPhase::Broadcast(_)) && !core.is_candidate()
    }

    fn has_uncommitted_configuration(&self, core: &PeerCore) -> bool {
        core.log.latest().version > self.committed || self.waiting.iter().any(|txn| txn.configuration.is_some())
    }

    fn propose_configuration(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        members: Members,
        change: Option<Change>,
        payload: Bytes,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), ZabError> {
        assert!(
            !self.has_uncommitted_configuration(core),
            "a configuration is proposed only when the last is committed"
        );

        let mut txn = self.next_txn(payload)?;
        txn.configuration = Some(Arc::new(Configuration { version: txn.zxid, members, change }));
        self.enqueue(core, now, txn, out);
        Ok(())
    }
}
