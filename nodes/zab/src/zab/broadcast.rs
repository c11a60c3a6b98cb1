//! The broadcast phase at the leader: PROPOSAL, fsync, ACK, quorum, COMMIT, in the order of the zxids.
//!
//! A follower acknowledges in order, so one zxid tells how far its log is durable. The transactions that a quorum has
//! acknowledged are committed together. The leader sends a proposal before it is on its own disk, and counts itself
//! once it is. Transactions that come while it writes wait, and then share one PROPOSAL, one fsync and one ACK.
//!
//! A peer that does not vote gets each transaction once, by INFORM, when it is committed. It acknowledges nothing.
//! Under load one INFORM has the transactions of several commits, which spares the leader messages and the peer fsyncs.

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{NodeId, Time};

use super::core::PeerCore;
use super::leader::{Barrier, FollowerConnection, FollowerStage, Leader, LeaderPhase, PendingWrite, gets_proposals};
use super::message::{Packet, Txn};
use super::synchronisation::batches;
use super::{FollowerLink, ZabEffect, ZabError, ZabRecord, Zxid};

/// A leader steps down when so many bytes of transactions wait for its disk.
const MAX_WAITING_BYTES: usize = 256 << 20;
/// The time for which an INFORM may wait for further commits that are under way.
const INFORM_INTERVAL: Time = Time::from_millis(8);

impl FollowerConnection {
    /// Sends the committed transactions that the peer has not been sent.
    fn inform(&mut self, core: &PeerCore, now: Time, committed: Zxid, out: &mut Vec<ZabEffect>) {
        if self.has_history() && self.sent < committed {
            for txns in batches(core.log.after(self.sent).take_while(|txn| txn.zxid <= committed)) {
                self.endpoint.send(now, Packet::Inform(txns), out);
            }
            self.sent = committed;
        }
    }
}

impl Leader {
    /// Proposes the next transaction.
    pub(super) fn propose(
        &mut self,
        core: &mut PeerCore,
        now: Time,
        payload: Bytes,
        out: &mut Vec<ZabEffect>,
    ) -> Result<Zxid, ZabError> {
        let txn = self.next_txn(payload)?;
        let zxid = txn.zxid;
        self.enqueue(core, now, txn, out);
        Ok(zxid)
    }

    /// Gives a payload the next zxid.
    pub(super) fn next_txn(&mut self, payload: Bytes) -> Result<Txn, ZabError> {
        let LeaderPhase::Broadcast(epoch) = self.phase else { return Err(ZabError::NotLeading) };
        if self.waiting_bytes > MAX_WAITING_BYTES {
            return Err(ZabError::DiskStalled);
        }

        // An epoch has one leader, so the epoch and a counter name a transaction for ever.
        self.counter = self.counter.checked_add(1).ok_or(ZabError::EpochExhausted)?;
        Ok(Txn { zxid: Zxid::new(epoch, self.counter), payload, configuration: None })
    }

    pub(super) fn enqueue(&mut self, core: &mut PeerCore, now: Time, txn: Txn, out: &mut Vec<ZabEffect>) {
        assert!(
            self.phase == LeaderPhase::Broadcast(txn.zxid.epoch()),
            "a leader proposes only in its established epoch"
        );
        assert!(
            self.waiting.last().is_none_or(|last| last.zxid < txn.zxid),
            "proposals wait in the order of their zxids"
        );

        self.waiting_bytes += txn.size();
        self.waiting.push(txn);
        self.propose_waiting(core, now, out);
    }

    /// Sends and writes the waiting transactions, unless a write is still in flight.
    fn propose_waiting(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        if !self.writing.is_empty() {
            return;
        }
        let Some(last) = self.waiting.last().map(|txn| txn.zxid) else { return };

        let records = self.waiting.iter().map(ZabRecord::from).collect();
        for txn in self.waiting.drain(..) {
            core.append(txn);
        }
        self.waiting_bytes = 0;

        // A follower whose history is still on its way gets the proposals behind it. One that has not been sent its
        // history will find them there. A new voter also gets the open proposals that it was not informed of.
        for (_, peer) in self.links.iter_mut().filter(|(id, peer)| peer.has_history() && gets_proposals(core, **id)) {
            peer.inform(core, now, self.committed, out);
            for txns in batches(core.log.after(peer.sent)) {
                peer.endpoint.send(now, Packet::Proposal(txns), out);
            }
            peer.sent = last;
        }

        // The leader writes after it has sent, so that all disks work at the same time.
        let write = core.persist(records, out);
        self.writing.push_back(PendingWrite { number: write, last });
    }

    /// Handles the durability of the leader's own writes.
    pub(super) fn on_durable(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        while let Some(PendingWrite { number, last }) = self.writing.front().copied()
            && number <= core.durable
        {
            self.writing.pop_front();
            self.durable = Some(last);
        }

        // The leader's own write may complete a quorum, for NEWLEADER or for a proposal.
        self.on_synchronised(core, now, out);
        self.propose_waiting(core, now, out);
    }

    /// Commits the transactions that are durable at a quorum.
    pub(super) fn advance(&mut self, core: &mut PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        assert!(matches!(self.phase, LeaderPhase::Broadcast(_)), "only an established leader commits");

        // Many acknowledgements come after those of a quorum.
        if self.committed == core.log.last() {
            return;
        }

        let Some(committed) = self.durable_at_quorum(core).filter(|zxid| *zxid > self.committed) else { return };
        self.committed = committed;

        // The leader delivers first, so that its clients are answered before the followers are told.
        core.deliver(committed, out);

        // COMMIT follows its proposal on the link, so a follower has the transaction even if it has not acknowledged it yet.
        for peer in self.links.values_mut() {
            if peer.sent >= committed && matches!(peer.stage, FollowerStage::InSync(_)) {
                peer.endpoint.send(now, Packet::Commit { zxid: committed }, out);
            }
        }

        // A peer that is still joining will be told by UPTODATE how far to deliver, and must have all of that.
        let is_idle = committed == core.log.last() && self.waiting.is_empty();
        let is_joining = |peer: &FollowerConnection| !matches!(peer.stage, FollowerStage::InSync(_));
        if is_idle || now >= self.informed_at + INFORM_INTERVAL || self.links.values().any(is_joining) {
            self.inform_all(core, now, out);
        }
    }

    /// Sends all committed transactions to the peers that do not vote.
    pub(super) fn inform_all(&mut self, core: &PeerCore, now: Time, out: &mut Vec<ZabEffect>) {
        self.informed_at = now;
        self.links.values_mut().for_each(|peer| peer.inform(core, now, self.committed, out));
    }

    /// Returns the last transaction that a quorum has acknowledged. An ACK covers all earlier transactions.
    fn durable_at_quorum(&self, core: &PeerCore) -> Option<Zxid> {
        let acknowledged = |id: NodeId| match self.links.get(&id).map(|peer| &peer.stage) {
            Some(FollowerStage::InSync(acked)) => Some(*acked),
            _ => self.durable.filter(|_| id == core.config.id),
        };

        // Planted bug zab-observer-counts: any acknowledgements do, if they are as many as a majority of the voters.
        if core.config.has(Bug::ZabObserverCounts) {
            let mut all: Vec<Zxid> = self.links.keys().filter_map(|id| acknowledged(*id)).chain(self.durable).collect();
            all.sort_unstable_by(|a, b| b.cmp(a));
            return all.get(core.log.latest().members.majority() - 1).copied();
        }

        core.log.latest().reached_by_quorum(acknowledged)
    }

    /// Sends a message of the state machine to a follower.
    pub(super) fn tell_follower(
        &mut self,
        core: &PeerCore,
        now: Time,
        link: FollowerLink,
        app: Bytes,
        out: &mut Vec<ZabEffect>,
    ) -> Result<(), ZabError> {
        let committed = self.committed;
        let peer = self.in_sync(link).ok_or(ZabError::LinkClosed)?;
        peer.inform(core, now, committed, out);
        peer.endpoint.send(now, Packet::App(app), out);
        Ok(())
    }

    /// Starts a heartbeat that all followers in sync must answer. A follower that answers has accepted no later epoch
    /// yet. So if a quorum answers, no later leader was established before the call.
    pub(super) fn barrier(&mut self, core: &PeerCore, token: u64, out: &mut Vec<ZabEffect>) -> Result<(), ZabError> {
        let LeaderPhase::Broadcast(_) = self.phase else { return Err(ZabError::NotLeading) };

        // Only answers to a heartbeat that is sent after the call prove anything.
        self.beat += 1;
        self.barriers.push_back(Barrier { beat: self.beat, token });

        self.ping_followers(out);
        self.confirm(core, out);
        Ok(())
    }

    /// Confirms the barriers that a quorum has answered.
    pub(super) fn confirm(&mut self, core: &PeerCore, out: &mut Vec<ZabEffect>) {
        while let Some(Barrier { beat, token }) = self.barriers.front().copied() {
            let has_answered = |id: NodeId| match self.links.get(&id) {
                Some(peer) => matches!(peer.stage, FollowerStage::InSync(_)) && peer.beat >= beat,
                None => id == core.config.id,
            };

            // Later barriers have later heartbeats, so they wait, too.
            if !core.is_quorum(has_answered) {
                return;
            }

            self.barriers.pop_front();
            out.push(ZabEffect::Confirmed { token });
        }
    }
}
