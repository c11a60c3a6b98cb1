//! The discovery phase at the leader: it chooses a new epoch, and a quorum promises to accept no older one.
//!
//! - FOLLOWERINFO contains the epoch that a peer has accepted. The new epoch is greater than those of a quorum.
//! - LEADERINFO contains the new epoch. A follower accepts it, durably, if it is greater than its accepted epoch. If it
//!   is equal, the follower had promised before, and does not count again. So at most one leader of an epoch can
//!   collect a quorum of promises.
//! - ACKEPOCH contains a summary of the follower's history. If one of the promising followers has a later history
//!   (current epoch, then last zxid) than the leader, the leader steps down, because it may lack committed
//!   transactions.

use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, Time};

use super::core::{PeerCore, StepDown, step_down};
use super::leader::{FollowerStage, Leader, LeaderPhase};
use super::message::{Packet, Summary};
use super::{ZabEffect, ZabRecord};

impl Leader {
    /// Records the accepted epoch of a peer or of the leader itself.
    pub(super) fn on_follower_info(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        from: NodeId,
        accepted_epoch: u32,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        core.highest_epoch = core.highest_epoch.max(accepted_epoch);

        match self.phase {
            LeaderPhase::Discovery => {
                self.accepted_epochs.insert(from, accepted_epoch);

                // A quorum overlaps every quorum that has promised an earlier epoch, so the new epoch will exceed them
                // all.
                if core.is_quorum(|peer| self.accepted_epochs.contains_key(&peer)) {
                    self.choose_epoch(core, now, out)?;
                }
                Ok(())
            }

            LeaderPhase::Promise(epoch) | LeaderPhase::Synchronisation(epoch) | LeaderPhase::Broadcast(epoch) => {
                if accepted_epoch > epoch {
                    // The peer could never join this epoch; it needs one greater than its own.
                    return step_down(format!("{from} has accepted epoch {accepted_epoch}, above {epoch}"));
                }

                // A peer that comes late is invited to the epoch that is chosen already.
                self.send_leader_info(now, epoch, out);
                Ok(())
            }
        }
    }

    /// Chooses an epoch above all accepted ones, and asks the followers to promise it.
    fn choose_epoch(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) -> Result<(), StepDown> {
        let Some(epoch) = core.highest_epoch.checked_add(1) else {
            return step_down("the epochs are exhausted");
        };

        assert!(epoch > core.log.accepted_epoch, "a new epoch is above the leader's own promise");

        // The leader makes the same durable promise as its followers, so it cannot choose this epoch again after a
        // crash.
        core.log.accepted_epoch = epoch;
        core.persist(vec![ZabRecord::AcceptedEpoch(epoch)], out);
        out.push(ZabEffect::Reached(Failpoint::ZabEpochAccepted));

        self.phase = LeaderPhase::Promise(epoch);
        self.send_leader_info(now, epoch, out);

        self.promises.insert(core.config.id);
        self.count_promises(core, now, out);
        Ok(())
    }

    /// Sends LEADERINFO to the followers that wait for it.
    fn send_leader_info(&mut self, now: Time, epoch: u32, out: &mut Vec<ZabEffect>) {
        for peer in self.links.values_mut().filter(|peer| matches!(peer.stage, FollowerStage::Connected)) {
            peer.stage = FollowerStage::Invited;
            peer.endpoint.send(now, Packet::LeaderInfo { epoch }, out);
        }
    }

    /// Handles ACKEPOCH: a follower's promise, with a summary of its history.
    #[expect(clippy::too_many_arguments, reason = "the packet's fields")]
    pub(super) fn on_ack_epoch(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        from: NodeId,
        counts: bool,
        current_epoch: u32,
        summary: Summary,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), StepDown> {
        assert!(self.phase != LeaderPhase::Discovery, "a follower is invited only once the epoch is chosen");

        // The epoch must begin with the latest history of the promising quorum, which has all committed transactions.
        // In the paper the leader fetches it; in ZAB 1.0 it must be the leader's own, or the election is repeated.
        let theirs = (current_epoch, summary.last());
        let ours = (core.log.current_epoch, core.log.last());
        let promising = matches!(self.phase, LeaderPhase::Promise(_));
        if counts && promising && theirs > ours && core.log.latest().is_voter(from) {
            return step_down(format!("{from} has the later history: {theirs:?} against {ours:?}"));
        }

        if let Some(peer) = self.links.get_mut(&from) {
            peer.stage = FollowerStage::Promised(summary);
        }

        // A follower that had accepted this epoch before may have promised it to another leader.
        if counts {
            self.promises.insert(from);
        }

        // A follower that joins after the quorum has promised gets the history at once.
        if promising {
            self.count_promises(core, now, out);
        } else {
            self.synchronise(core, now, out);
        }

        Ok(())
    }

    /// Ends the discovery once a quorum has promised. No earlier leader can get a proposal committed after that.
    fn count_promises(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        if let LeaderPhase::Promise(epoch) = self.phase
            && core.is_quorum(|peer| self.promises.contains(&peer))
        {
            self.begin_synchronisation(core, now, epoch, out);
        }
    }
}
