//! Linearizable reads without a log entry: ReadIndex (§6.4 of the dissertation).
//!
//! A leader may have been deposed without knowing it, so its commit index alone proves nothing. It begins a *round*,
//! whose number all later messages of the leader carry and followers send back. When a majority has sent back this
//! round or a later one of the same term, the leader was still leading at some moment after the read arrived, and the
//! commit index at the beginning of the round covers all earlier replies to clients. Rounds are counted within a term,
//! and replies of another term are dropped, so a reply cannot count for another term's round (compare etcd issue
//! 20418).

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{Index, NoLeader, ReadId};

use super::Raft;
use super::message::{MessageBody, RaftEffect};
use super::role::RoleState;

/// The pending reads of a leader.
#[derive(Debug, Default)]
pub(crate) struct ReadRounds {
    /// The newest round of this term.
    pub(crate) round: u64,
    /// Reads that arrived after the newest round began.
    waiting: Vec<ReadId>,
    /// The reads of the newest round, until a majority has sent it back.
    in_flight: Option<ReadBatch>,
}

/// Reads that share one round.
#[derive(Debug)]
struct ReadBatch {
    /// The commit index at the beginning of the round.
    index: Index,
    ids: Vec<ReadId>,
}

impl Raft {
    /// Asks the leader, or this leader's majority, for a read index.
    pub(super) fn request_read_index(&mut self) -> Result<ReadId, NoLeader> {
        let leader = self.leader.ok_or(NoLeader)?;

        self.reads += 1;
        let id = ReadId { node: self.id, life: self.incarnation, seq: self.reads };

        if leader == self.id {
            self.on_read_index(id);
        } else {
            self.send(leader, MessageBody::ReadIndex { id });
        }

        Ok(id)
    }

    /// Queues a read of this leader or of a follower for the next round.
    pub(super) fn on_read_index(&mut self, id: ReadId) {
        // Planted bug raft-stale-read: the leader replies at once, though another member may lead by now.
        if self.has_bug(Bug::RaftStaleRead) && matches!(self.state, RoleState::Leader(_)) {
            return self.answer_reads(self.commit, vec![id]);
        }

        if let RoleState::Leader(leadership) = &mut self.state {
            leadership.reads.waiting.push(id);
        }
    }

    /// Begins a round for the waiting reads, unless one is in progress.
    pub(super) fn start_read_round(&mut self) {
        let reuse = self.has_bug(Bug::RaftReadidReuse);
        let RoleState::Leader(leadership) = &mut self.state else { return };
        let reads = &mut leadership.reads;

        // Planted bug raft-readid-reuse (etcd issue 20418): later reads join the round in progress.
        if let Some(ReadBatch { index, ids }) = reads.in_flight.as_mut().filter(|_| reuse) {
            *index = self.commit;
            ids.append(&mut reads.waiting);
        }

        // A read cannot join the round in progress, whose replies may have been sent before it arrived.
        if reads.waiting.is_empty() || reads.in_flight.is_some() {
            return;
        }

        // A new leader has all committed entries, but knows which they are only once an entry of its own term is
        // committed (§8).
        if self.commit < leadership.first_index {
            return;
        }

        reads.round += 1;
        reads.in_flight = Some(ReadBatch { index: self.commit, ids: std::mem::take(&mut reads.waiting) });

        // The only member of a cluster is its own majority.
        self.finish_read_round();
    }

    /// Replies to the reads of the current round, if a majority has sent it back.
    pub(super) fn finish_read_round(&mut self) {
        let RoleState::Leader(leadership) = &self.state else { return };
        if leadership.reads.in_flight.is_none() {
            return;
        }

        // A member that sends the round back was still in this term after the reads arrived. If a majority was, no
        // later leader had been elected by then.
        let round = leadership.reads.round;
        let confirmed = self.reached_by_quorum(round, |progress| progress.round);
        if confirmed < round {
            return;
        }

        let RoleState::Leader(leadership) = &mut self.state else { return };
        if let Some(ReadBatch { index, ids }) = leadership.reads.in_flight.take() {
            self.answer_reads(index, ids);
        }
    }

    /// Tells the members at which the reads began to serve them once `index` is applied.
    fn answer_reads(&mut self, index: Index, ids: Vec<ReadId>) {
        for id in ids {
            if id.node == self.id {
                self.output.push_before_write(RaftEffect::ReadReady { id, index });
            } else {
                self.send(id.node, MessageBody::ReadIndexReply { id, index });
            }
        }
    }

    pub(super) fn on_read_index_reply(&mut self, id: ReadId, index: Index) {
        // Reads are numbered anew after a restart, so a reply to an earlier incarnation must release none.
        if id.node == self.id && id.life == self.incarnation {
            self.output.push_before_write(RaftEffect::ReadReady { id, index });
        }
    }
}
