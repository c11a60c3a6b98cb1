//! The synchronisation phase at the leader: a quorum adopts the leader's history before clients are served.
//!
//! The follower's ACKEPOCH contains a summary of its log, from which the leader finds the end of their common prefix:
//! - if the follower's log continues after it: TRUNC to it. The transactions removed were never committed, so never
//!   delivered;
//! - if the leader's log continues after it: DIFF with the missing transactions;
//! - if the leader's log begins after it: SNAP, the leader's snapshot, then DIFF.
//!
//! Apache's leader knows only the follower's last zxid, and so must not truncate across epochs: the greatest own zxid
//! below it may be missing at the follower. With the summary the prefix is exact.
//!
//! Then comes NEWLEADER. The follower makes the history durable, *then* its current epoch, *then* acknowledges. A
//! quorum of acknowledgements (including the leader itself) establishes the leader: its whole history is committed.
//! UPTODATE tells each follower how far it may deliver. Proposals made meanwhile follow NEWLEADER on the link. Commits
//! are sent only after UPTODATE, which covers all earlier ones.
//!
//! A peer that does not vote waits until the leader is established, and then gets the committed part of the history.

use std::sync::Arc;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::{NodeId, Time};

use super::core::PeerCore;
use super::leader::{FollowerStage, Leader, LeaderPhase, PendingWrite, gets_proposals};
use super::message::{Packet, Summary, Txn};
use super::{ZabEffect, ZabRecord, ZabStatus, Zxid};

/// Approximate size in bytes of the transactions in one DIFF or PROPOSAL.
pub(super) const MAX_BATCH_BYTES: usize = 256 * 1024;

impl Leader {
    /// Begins the phase after a quorum has promised: the leader's history becomes that of the epoch.
    pub(super) fn begin_synchronisation(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        epoch: u32,
        out: &mut Vec<ZabEffect>,
    ) {
        assert!(core.log.accepted_epoch == epoch, "a leader has itself promised the epoch that it begins");

        self.phase = LeaderPhase::Synchronisation(epoch);

        // This write is the leader's own acknowledgement of NEWLEADER. It counts once it is durable.
        core.log.current_epoch = epoch;
        let write = core.persist(vec![ZabRecord::CurrentEpoch(epoch)], out);
        out.push(ZabEffect::Reached(Failpoint::ZabPromised));
        self.writing.push_back(PendingWrite { number: write, last: core.log.last() });

        self.synchronise(core, now, out);
    }

    /// Sends the history to all followers that wait for it.
    pub(super) fn synchronise(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        let (LeaderPhase::Synchronisation(epoch) | LeaderPhase::Broadcast(epoch)) = self.phase else { return };
        let mut unrecoverable: Vec<NodeId> = Vec::new();

        for (id, peer) in &mut self.links {
            let FollowerStage::Promised(summary) = &peer.stage else { continue };
            let through = match self.phase {
                _ if gets_proposals(core, *id) => core.log.last(),
                LeaderPhase::Broadcast(_) => self.committed,
                _ => continue,
            };

            let Some(History { packets, end }) = history(core, summary, through) else {
                tracing::error!("{id} shares no history with this leader, which has no snapshot to send");
                unrecoverable.push(*id);
                continue;
            };

            for packet in packets {
                peer.endpoint.send(now, packet, out);
            }

            // NEWLEADER ends the history. The follower gets all later proposals behind it, so it misses none.
            peer.endpoint.send(now, Packet::NewLeader { epoch }, out);
            peer.stage = FollowerStage::Synchronising(end);
            peer.sent = end;
        }

        for id in unrecoverable {
            self.drop_link(id, out);
        }
    }

    /// Establishes the leader once a quorum, in which it counts itself, has its history. Then sends UPTODATE to the
    /// followers that have it.
    pub(super) fn on_synchronised(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        if let LeaderPhase::Synchronisation(epoch) = self.phase {
            // Before a quorum has the history, a later leader could still be elected without it.
            let has_history = |id: NodeId| match self.links.get(&id) {
                Some(peer) => matches!(peer.stage, FollowerStage::Synchronised(_)),
                None => id == core.config.id && self.durable.is_some(),
            };
            if !core.is_quorum(has_history) {
                return;
            }

            assert!(core.log.current_epoch == epoch, "a leader has adopted its epoch before it is established");
            assert!(self.waiting.is_empty(), "nothing is proposed before the leader is established");

            // The whole history is committed now, including proposals that earlier leaders left open. It is delivered
            // before the first new proposal, which keeps the primary order.
            self.phase = LeaderPhase::Broadcast(epoch);
            self.committed = core.log.last();
            core.deliver(self.committed, out);
            core.set_status(ZabStatus::Leading { epoch }, out);
            out.push(ZabEffect::Reached(Failpoint::ZabEstablished));
            self.synchronise(core, now, out);
        }

        // UPTODATE lets a follower deliver and serve clients.
        if let LeaderPhase::Broadcast(_) = self.phase {
            for peer in self.links.values_mut() {
                if let FollowerStage::Synchronised(through) = peer.stage {
                    peer.stage = FollowerStage::InSync(through);
                    peer.endpoint.send(now, Packet::UpToDate { committed: self.committed }, out);
                }
            }

            // These followers now count for the open proposals that came with the history.
            self.advance(core, now, out);
        }
    }
}

/// The packets that bring a follower's log up to date.
struct History {
    packets: Vec<Packet>,
    /// The last transaction of the follower's log after them.
    end: Zxid,
}

/// Returns the packets that make the follower's log a prefix of the leader's that includes `through`. `None` if the
/// leader has neither a common transaction nor a snapshot, which no correct history leads to.
fn history(core: &PeerCore, summary: &Summary, through: Zxid) -> Option<History> {
    let settled = Arc::clone(core.log.settled());
    let mut packets = Vec::new();

    let knows_origin = core.log.origin.is_some() || core.log.last() == Zxid::ZERO;
    if knows_origin && summary.origin != core.log.origin {
        packets.push(Packet::Origin(core.log.origin));
    }

    let from = match core.log.common(summary) {
        Some(common) => {
            if settled.supersedes(&summary.settled) {
                packets.push(Packet::Settled(settled));
            }

            // TRUNC: the leader has all committed transactions, so those that only the follower has were never
            // committed.
            if summary.last() > common && !core.config.has(Bug::ZabSkipTrunc) {
                packets.push(Packet::Trunc { zxid: common });
            }
            common
        }

        None => {
            // SNAP: the leader's log no longer reaches back to the follower's.
            let (zxid, state) = core.log.snapshot()?;
            packets.push(Packet::Snap { zxid: *zxid, state: state.clone(), settled });
            *zxid
        }
    };

    // DIFF: the rest of the leader's log.
    let missed =
        core.log.after(from).take_while(|txn| txn.zxid <= through).filter(|txn| !core.log.is_missing(txn.zxid));
    packets.extend(batches(missed).map(|txns| Packet::Diff { txns }));
    Some(History { packets, end: through.max(from) })
}

/// Divides transactions into those of each packet.
pub(super) fn batches<'a>(txns: impl IntoIterator<Item = &'a Txn>) -> impl Iterator<Item = Vec<Txn>> {
    let mut txns = txns.into_iter();
    std::iter::from_fn(move || {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while bytes < MAX_BATCH_BYTES
            && let Some(txn) = txns.next()
        {
            bytes += txn.size();
            batch.push(txn.clone());
        }

        if batch.is_empty() { None } else { Some(batch) }
    })
}
