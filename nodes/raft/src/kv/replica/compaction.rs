//! The compaction of the log and of old revisions, and the snapshots that a replica takes and receives.

use grudge_nodes_core::replica::replicated_log::{Position, ReplicatedLog, Snapshot};
use grudge_nodes_core::replica::{Checkpoint, NodeId, ReplicaEvent, Time};
use grudge_nodes_core::storage::log_growth::LogGrowth;
use grudge_nodes_core::storage::snapshot::{SnapshotState, Snapshots, TransferEffect};

use super::{KvOutput, KvReplica};
use crate::kv::api::Error;
use crate::kv::command::Operation;
use crate::kv::{CompactionTrigger, KvMessage, KvState};

impl<L: ReplicatedLog> KvReplica<L> {
    /// Returns the log of a member whose cluster begins with this state; none if its protocol has no such beginning.
    pub fn first_checkpoint(state: KvState, piece_bytes: usize) -> Option<Checkpoint<L::Record>> {
        Self::checkpoint_after(Position::default(), state, piece_bytes)
    }

    /// Returns the log of a member that is restored from a backup of this replica; none unless it is an established leader.
    pub fn restored_log(&self) -> Option<Checkpoint<L::Record>> {
        if !self.is_leader() || self.applied.term != self.log.term() {
            return None;
        }
        Self::checkpoint_after(self.applied, self.state.as_backup(), self.config.piece_bytes)
    }

    /// Does what [`KvReplica::first_checkpoint`] does for a cluster whose indexes and terms go on after those of another.
    pub fn checkpoint_after(old: Position, state: KvState, piece_bytes: usize) -> Option<Checkpoint<L::Record>> {
        let last = Position { index: old.index + 1, term: old.term.max(1) };
        let mut snapshots = Snapshots::<KvState, ()>::recover(piece_bytes, None, Vec::new());
        let data = snapshots.take(last.index, state);

        let records = L::beginning_with(Snapshot { last, chain: 0, data })?;
        Some(Checkpoint { redundant: false, ..snapshots.checkpoint(records) })
    }

    /// Replaces the log by a snapshot of the state if the log is large enough. Returns true if it did.
    pub(super) fn compact(&mut self, now: Time) -> bool {
        self.is_snapshot_due() && self.take_snapshot(now)
    }

    pub(super) fn is_snapshot_due(&self) -> bool {
        let snapshot_index = self.log.snapshot().map_or(0, |snapshot| snapshot.last.index);
        match self.config.compaction.trigger {
            CompactionTrigger::Bytes(bytes) => self.growth.exceeds(bytes),
            CompactionTrigger::Entries(max_entries) => self.applied.index >= snapshot_index.saturating_add(max_entries),
        }
    }

    /// Replaces the log by a snapshot of the state, unless a peer needs the last one or the state lacks
    /// tombstones. Returns true if it did.
    pub(super) fn take_snapshot(&mut self, now: Time) -> bool {
        if !self.snapshots.may_take(now) || self.state.store().is_deleting() {
            return false;
        }

        // The clone shares its memory with the state, so it costs little.
        self.log.compact(self.applied.index, || {
            self.growth = LogGrowth::after(self.state.size());
            self.snapshots.take(self.applied.index, self.state.clone())
        })
    }

    /// At the leader, proposes to compact the revisions beyond the limit.
    pub(super) fn compact_history(&mut self, now: Time) {
        // The compaction goes through the log, so that all replicas refuse the same revisions.
        if let Some(limit) = self.config.history.filter(|_| self.is_leader())
            && let Some(revision) = self.auto_compaction.due(limit, now, self.state.revision())
            && revision > self.state.store().compacted()
        {
            self.propose_own(Operation::Compact { revision });
        }
    }

    /// Passes a message to the log. One that offers a newer snapshot is held back until all pieces have arrived.
    pub(super) fn on_log_message(&mut self, now: Time, from: NodeId, message: L::Message, out: &mut Vec<KvOutput<L>>) {
        let effect = match L::snapshot_in(&message).filter(|snapshot| snapshot.last.index > self.log.commit()) {
            Some(snapshot) => self.snapshots.offered(now, from, (snapshot.last.index, snapshot.data.clone()), message),
            None => Some(TransferEffect::Deliver(from, message)),
        };
        self.transfer(now, effect, out);
    }

    /// Performs an effect of a snapshot transfer.
    pub(super) fn transfer(
        &mut self,
        now: Time,
        effect: Option<TransferEffect<L::Message>>,
        out: &mut Vec<KvOutput<L>>,
    ) {
        match effect {
            Some(TransferEffect::Send(to, message)) => {
                out.push(KvOutput::Send { to, message: KvMessage::Transfer(message) })
            }
            Some(TransferEffect::Deliver(from, message)) => {
                self.log.receive(now, from, message);
                self.snapshots.follow(self.log.snapshot().map(|it| (it.last.index, &it.data)), self.applied.index);
            }
            None => {}
        }
    }

    /// Replaces the state by that of the log's snapshot, which ends at `applied`.
    pub(super) fn load_snapshot(&mut self) {
        let state = self.snapshots.state_at(self.applied.index).expect("the log sees only complete snapshots");
        let replaced = std::mem::replace(&mut self.state, state.clone().with_batches(self.config.batches()));
        self.garbage.push(Box::new(replaced));
        self.growth = LogGrowth::after(self.state.size());
    }

    /// Installs a snapshot that was received from the leader.
    pub(super) fn restore(&mut self, last: Position, out: &mut Vec<KvOutput<L>>) {
        self.applied = last;
        self.countdown = None;
        self.garbage.push(Box::new(std::mem::take(&mut self.backlog)));
        self.backlog.renew_allowance(self.config.batches());
        self.load_snapshot();

        // The snapshot does not show whether it contains these proposals.
        self.fail_proposals_before(last.term.saturating_add(1), Error::Timeout, out);
        out.push(KvOutput::Event(ReplicaEvent::Restored { position: last.index }));

        self.watchers.restored(self.state.store());
        self.serve_watches(out);
    }
}
