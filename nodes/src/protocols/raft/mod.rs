//! The Raft consensus algorithm, without I/O.
//!
//! # Guarantees
//!
//! The five properties of the paper (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", Fig.
//! 3): a term has at most one leader (election safety); a leader never changes or removes its own entries (leader
//! append-only); logs that agree in the term of an entry agree in everything up to it (log matching); committed entries
//! are in the log of every later leader (leader completeness); no two members apply different entries at the same index
//! (state machine safety). They hold while messages are lost, repeated, delayed, reordered or from an earlier
//! incarnation of their sender, and while members crash, pause, and restart from their durable records. The log grows
//! while a majority can communicate fast enough.
//!
//! # Design
//!
//! Sections and figures are those of the paper's extended version, unless Ongaro's dissertation is named.
//!
//! - **Elections** ([`election`]): each timeout is drawn at random. A member first runs a pre-vote (dissertation §9.6),
//!   so that a member that was isolated does not depose a working leader. A member that heard from a leader within the
//!   minimum election timeout grants no vote (dissertation §4.2.3). A leader that has not heard a majority for the
//!   maximum election timeout steps down.
//! - **Replication** ([`replication`]): batches are sent without waiting for earlier replies. A follower that lacks
//!   entries replies with the last position at which the logs can agree, so the leader skips whole terms at once. Only
//!   entries of the leader's own term are committed by counting replicas (§5.4.2); each term begins with an empty one.
//! - **Durability**: the output of a step is divided into effects that need not wait for the disk (a leader's entries,
//!   committed entries) and effects that must (votes, acknowledgements). [`Raft::drain`] puts the write between the
//!   two. A leader counts itself when its own write is durable. New proposals wait while a write is in flight and are
//!   then written together: one flush for many, with any driver.
//! - **Reads** ([`read_index`]): the leader records its commit index, and serves a read at that index once a majority
//!   has replied to a message that was sent after the read arrived (dissertation §6.4). Reads that arrive meanwhile
//!   share the next round.
//! - **Forwarding**: followers forward proposals and reads to the leader, once. A forwarded proposal names the term of
//!   its leader, and no other leader accepts it. So once a member has applied an entry of a later term, an unseen
//!   proposal of an earlier term can never be committed.
//! - **Compaction**: the state machine provides a snapshot, and the write-ahead log is rewritten to the snapshot and
//!   the entries after it. A follower whose next entry the leader no longer has gets the snapshot.
//! - **Members** ([`membership`], [`joining`]): they change by one voter at a time, through entries of the log. Learners
//!   get the log without a vote. The leader can hand its role to another voter ([`handover`]).
//!
//! # Not supported
//!
//! Joint consensus, and lease-based reads.

use std::collections::BTreeSet;

use bytes::Bytes;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::replica::address::HostPort;
use crate::replica::bugs::Bug;
use crate::replica::failpoint::Failpoint;
use crate::replica::replicated_log::{
    Entry, Index, LogConfig, LogTimeouts, NoLeader, Position, ReadId, ReplicatedLog, Snapshot, Term,
};
use crate::replica::request_id::RequestId;
use crate::replica::roster::{ChangeRefusal, MemberChange, MemberId, Roster};
use crate::replica::variant_name;
use crate::replica::{NodeId, ReplicaEvent, Time};

mod disk;
mod election;
mod handover;
pub(crate) mod info;
mod invariants;
mod joining;
mod log;
mod membership;
mod message;
mod read_index;
mod replication;
mod role;
mod rosters;
#[cfg(test)]
mod tests;

pub use invariants::RaftInvariants;
pub use log::RaftLog;
pub use message::{AppendOutcome, JoinRefusal, MessageBody, RaftEffect, RaftMessage, RaftRecord};
pub use role::RaftRole;

use disk::{StepOutput, WriteTracker};
use joining::Standing;
use role::RoleState;

/// Maximum number of entries that one step applies, so that a long log does not delay heartbeats.
const MAX_ENTRIES_PER_STEP: Index = 4_096;
/// The same limit in bytes.
const MAX_BYTES_PER_STEP: usize = 2 << 20;

/// One member of the cluster.
#[derive(Debug)]
pub struct Raft {
    id: NodeId,
    standing: Standing,
    /// Its address for peers, if it is known.
    address: Option<HostPort>,
    /// The nodes that it was told of at its start, which it asks to join.
    contacts: BTreeSet<NodeId>,
    timeouts: LogTimeouts,
    bugs: Vec<Bug>,
    keep_entries: Index,
    rng: ChaCha8Rng,
    now: Time,
    /// The number of times that it was started, this time included.
    incarnation: u64,
    /// The latest term that it has seen (currentTerm).
    term: Term,
    /// The candidate for which it has voted in that term (votedFor).
    vote: Option<NodeId>,
    log: RaftLog,
    /// The last index known to be committed.
    commit: Index,
    /// The last index handed to the state machine.
    delivered: Index,
    leader: Option<NodeId>,
    /// The time of the last message from the leader.
    leader_heard: Time,
    /// The time at which it asks for votes, unless it leads.
    election_deadline: Time,
    state: RoleState,
    /// Number of reads that this member received in this incarnation.
    reads: u64,
    output: StepOutput,
    disk: WriteTracker,
    violation: Option<String>,
}

impl ReplicatedLog for Raft {
    type Record = RaftRecord;
    type Message = RaftMessage;

    const APPLIES_DURABLE: bool = true;

    fn message_name(message: &RaftMessage) -> String {
        variant_name(&message.body)
    }

    fn recover(config: LogConfig, now: Time, records: Vec<RaftRecord>) -> Self {
        // The term, the vote and the log are the persistent state (Fig. 2).
        let mut incarnation = 0;
        let mut term = 0;
        let mut vote = None;
        let mut log = RaftLog::default();
        let mut standing = match config.joining.filter(|_| records.is_empty()) {
            Some(token) => Standing::joining(token),
            None => Standing::Member(MemberId::founder(config.id)),
        };

        for record in records {
            match record {
                RaftRecord::Life(number) => incarnation = number,

                RaftRecord::HardState { term: stored_term, vote: stored_vote } => {
                    term = stored_term;
                    vote = stored_vote;
                }

                RaftRecord::Entry(entry) => log.replay(entry),
                RaftRecord::Snapshot(snapshot) => log.install(snapshot),
                RaftRecord::Roster(roster) => log.rosters.rebase(log.base().index, roster),
                RaftRecord::Joining(token) => standing = Standing::joining(token),
                RaftRecord::Joined(id) => standing = Standing::Member(id),
            }
        }

        // The founders are those of the first start, whatever is given now: a change that is in the log may yet be
        // removed. Only their addresses are taken anew. A node that has joined knows no members but those in its log.
        let base = log.rosters.base();
        let is_first_start = standing.record().is_none() && base.seats.is_empty();
        if is_first_start {
            log.rosters.rebase(0, config.founders());
        } else if base.version == 0 {
            log.rosters.rebase(0, base.clone().with_addresses(&config.addresses));
        }

        // Each member and each incarnation has its own random timeouts, or the same votes would split again and again
        // (§5.2).
        incarnation += 1;
        let mut rng = ChaCha8Rng::seed_from_u64(config.seed);
        rng.set_stream(config.id.0 << 32 | incarnation);

        // The commit index is volatile. Beyond the snapshot, a leader has to say again what is committed.
        let applied = log.snapshot().map_or(0, |snapshot| snapshot.last.index);
        let mut raft = Raft {
            id: config.id,
            standing,
            address: config.addresses.get(&config.id).cloned(),
            contacts: config.peers.into_iter().collect(),
            timeouts: config.timeouts,
            bugs: config.bugs,
            keep_entries: config.keep_entries,
            rng,
            now,
            incarnation,
            term,
            vote,
            disk: WriteTracker::with_durable(log.last().index),
            log,
            commit: applied,
            delivered: applied,
            leader: None,
            leader_heard: now,
            election_deadline: now,
            state: RoleState::Follower,
            reads: 0,
            output: StepOutput::default(),
            violation: None,
        };

        // This record comes first, so that no crash leaves a node that joins with the log of a founder.
        if let Standing::Joining(_) = raft.standing {
            raft.output.records.extend(raft.standing.record());
        }

        // The incarnation is written before any message is sent: the ids that contain it must be unique.
        raft.output.record(RaftRecord::Life(incarnation));
        if is_first_start {
            raft.output.record(RaftRecord::Roster(raft.log.rosters.base().clone()));
        }

        raft.reset_election_deadline();
        raft
    }

    fn beginning_with(snapshot: Snapshot) -> Option<Vec<RaftRecord>> {
        Some(vec![RaftRecord::HardState { term: snapshot.last.term, vote: None }, RaftRecord::Snapshot(snapshot)])
    }

    fn has_changed_members(records: &[RaftRecord]) -> bool {
        records.iter().any(|record| match record {
            RaftRecord::Entry(entry) => entry.data.first() == Some(&Entry::OWN),
            RaftRecord::Roster(roster) => roster.version > 0,
            RaftRecord::Joining(_) | RaftRecord::Joined(_) => true,
            RaftRecord::Life(_) | RaftRecord::HardState { .. } | RaftRecord::Snapshot(_) => false,
        })
    }

    fn member(&self) -> Option<MemberId> {
        match self.standing {
            Standing::Member(id) | Standing::Removed(id) => Some(id),
            Standing::Joining(_) => None,
        }
    }

    fn roster(&self) -> Option<&Roster> {
        Some(self.log.rosters.at(self.commit))
    }

    fn take_new_roster(&mut self) -> Option<&Roster> {
        std::mem::take(&mut self.log.rosters.is_new).then(|| self.log.rosters.latest())
    }

    fn is_removed(&self) -> bool {
        matches!(self.standing, Standing::Removed(_))
    }

    fn change_members(&mut self, id: RequestId, change: MemberChange) -> Result<(), ChangeRefusal> {
        match self.leader {
            Some(leader) if leader != self.id => self.send(leader, MessageBody::ChangeMembers { id, change }),
            _ => self.on_change_members(id, change),
        }
        Ok(())
    }

    fn transfer_lead(&mut self, now: Time, to: MemberId) -> Result<NodeId, ChangeRefusal> {
        self.now = now;
        self.begin_handover(to)
    }

    fn hears(&mut self, now: Time, from: NodeId) {
        self.now = now;
        self.on_arriving(from);
    }

    fn life(&self) -> u64 {
        self.incarnation
    }

    fn term(&self) -> Term {
        self.term
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn is_leader(&self) -> bool {
        matches!(self.state, RoleState::Leader(_))
    }

    fn last_index(&self) -> Index {
        self.log.last().index
    }

    fn commit(&self) -> Index {
        self.commit
    }

    fn snapshot(&self) -> Option<&Snapshot> {
        self.log.snapshot()
    }

    fn propose(&mut self, data: Bytes) -> Result<Term, NoLeader> {
        if self.is_leader() {
            self.on_propose(data);
        } else {
            // Only the leader appends to the log (§5.3).
            let leader = self.leader.ok_or(NoLeader)?;
            self.send(leader, MessageBody::Propose { data });
        }

        Ok(self.term)
    }

    fn read(&mut self) -> Result<ReadId, NoLeader> {
        self.request_read_index()
    }

    fn compact(&mut self, applied: Index, state: impl FnOnce() -> Bytes) -> bool {
        let before = self.log.snapshot().map_or(0, |snapshot| snapshot.last.index);
        let Some(term) = self.log.term_at(applied) else { return false };
        let Some(chain) = self.log.chain_at(applied) else { return false };

        // A snapshot covers only committed entries (§7).
        if applied <= before || applied > self.delivered {
            return false;
        }

        // It keeps the position of its last entry, for the consistency check of the entry after it (§7).
        let last = Position { index: applied, term };
        self.log.compact(Snapshot { last, chain, data: state() }, self.keep_entries);
        self.output.rewrite = true;
        self.reached(Failpoint::RaftSnapshotTaken);
        true
    }

    fn snapshot_in(message: &RaftMessage) -> Option<&Snapshot> {
        match &message.body {
            MessageBody::Install { snapshot, .. } => Some(snapshot),
            _ => None,
        }
    }

    fn receive(&mut self, now: Time, from: NodeId, message: RaftMessage) {
        self.now = now;
        let RaftMessage { term, member, body } = message;

        // These concern no term.
        let body = match body {
            MessageBody::Join { holder, address } => return self.on_join(from, holder, address),
            MessageBody::JoinReply { token, result } => return self.on_join_reply(token, result),
            MessageBody::Removed(id) => return self.on_removed(id),
            MessageBody::ChangeMembersReply { id, result } => return self.on_change_members_reply(id, result),
            body => body,
        };

        let Some(member) = member.filter(|member| self.takes_messages_of(from, *member)) else { return };
        match body {
            MessageBody::Inquiry
            | MessageBody::PreVote { .. }
            | MessageBody::Vote { .. }
            | MessageBody::AppendReply { .. }
                if self.was_removed(member) =>
            {
                return self.send(from, MessageBody::Removed(member));
            }
            MessageBody::Inquiry => return,

            // Neither a pre-vote nor its approval means that the term has begun (dissertation §9.6).
            MessageBody::PreVote { last } => return self.on_pre_vote(from, term, last),
            MessageBody::PreVoteReply { granted: true } => return self.on_pre_vote_granted(member, term),

            // An isolated member must not depose a leader that others hear (dissertation §4.2.3).
            MessageBody::Vote { is_transfer: false, .. } if term > self.term && self.hears_leader() => return,
            _ => {}
        }

        // A request of an earlier term is rejected (§5.1).
        if term < self.term {
            return self.refuse_old_term(from, &body);
        }

        // Any other message of a later term makes this member a follower in that term (§5.1).
        if term > self.term {
            self.adopt_term(term);
        }

        match body {
            MessageBody::Vote { last, .. } => self.on_vote(from, last),
            MessageBody::VoteReply { granted } => self.on_vote_reply(member, granted),
            MessageBody::Append { prev, entries, commit, round } => self.on_append(from, prev, entries, commit, round),
            MessageBody::Install { snapshot, roster, round } => self.on_install(from, snapshot, roster, round),
            MessageBody::AppendReply { outcome, round } => self.on_append_reply(from, member, outcome, round),
            MessageBody::KeepAlive => self.on_keep_alive(from),
            MessageBody::Propose { data } => self.on_propose(data),
            MessageBody::ReadIndex { id } => self.on_read_index(id),
            MessageBody::ReadIndexReply { id, index } => self.on_read_index_reply(id, index),
            MessageBody::TimeoutNow => self.on_timeout_now(),
            MessageBody::ChangeMembers { id, change } => self.on_change_members(id, change),

            // The rest was handled above.
            _ => {}
        }
    }

    fn keep_alive(&self) -> Vec<(NodeId, RaftMessage)> {
        // A leader writes to all followers, and a follower to its leader.
        let peers: Vec<NodeId> = match &self.state {
            RoleState::Leader(leadership) => leadership.followers.keys().copied().collect(),
            _ => self.leader.into_iter().collect(),
        };

        let message = RaftMessage { term: self.term, member: self.member(), body: MessageBody::KeepAlive };
        peers.into_iter().map(|peer| (peer, message.clone())).collect()
    }

    fn tick(&mut self, now: Time) {
        self.now = now;
        if matches!(self.state, RoleState::Leader(_)) {
            self.check_quorum();
            self.schedule_heartbeats();
        } else if now >= self.election_deadline {
            // No leader was heard and no vote was granted for a whole election timeout (§5.2).
            if self.may_campaign() { self.start_pre_vote() } else { self.ask_for_standing() }
        }
    }

    fn wake(&self) -> Time {
        match &self.state {
            // The last step has left committed entries to apply.
            _ if self.delivered < self.commit => self.now,
            RoleState::Leader(leadership) => leadership.heartbeat_at,
            _ => self.election_deadline,
        }
    }

    fn persisted(&mut self, n: u64) {
        self.disk.persisted(n);

        // The leader's own write may be the one that completes a majority.
        self.advance_commit();
    }

    fn drain(&mut self, out: &mut Vec<RaftEffect>) {
        // The order matters: the messages to the followers carry the new entries and the new read round.
        self.advance_handover();
        self.advance_changes();
        self.append_proposals();
        self.start_read_round();
        self.replicate_to_all();
        self.deliver();
        self.leave_unless_voter();

        // Planted bug raft-no-fsync (etcd issue 14143): effects that must wait for the write are released before it.
        let acknowledge_early = self.has_bug(Bug::RaftNoFsync);
        let records = std::mem::take(&mut self.output.records);
        out.append(&mut self.output.before_write);

        if acknowledge_early {
            out.append(&mut self.output.after_write);
        }

        // The persistent state is on disk before any request is answered (Fig. 2): all later effects wait for these
        // writes.
        let append = (!records.is_empty()).then_some(RaftEffect::Persist(records));
        let rewrite = std::mem::take(&mut self.output.rewrite).then(|| RaftEffect::Rewrite(self.all_records()));
        for write in append.into_iter().chain(rewrite) {
            self.disk.issued(self.log.last().index);
            out.push(write);
        }

        out.append(&mut self.output.after_write);
    }

    fn check(&self) -> Result<(), String> {
        let last = self.log.last();
        let base = self.log.base();
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }

        let ordered = base.index <= self.delivered && self.delivered <= self.commit && self.commit <= last.index;
        if !ordered {
            return Err(format!(
                "{}: base {} ≤ applied {} ≤ committed {} ≤ last {} does not hold",
                self.id, base.index, self.delivered, self.commit, last.index
            ));
        }

        if self.term < last.term {
            return Err(format!("{}: its log reaches term {}, beyond its own {}", self.id, last.term, self.term));
        }

        if let RoleState::Leader(leadership) = &self.state
            && let Some((peer, progress)) =
                leadership.followers.iter().find(|(_, progress)| progress.matched > last.index)
        {
            return Err(format!(
                "{}: {peer} acknowledged {}, but the leader's log ends at {}",
                self.id, progress.matched, last.index
            ));
        }

        Ok(())
    }
}

impl Raft {
    /// Returns the member's number.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the member's role.
    #[must_use]
    pub fn role(&self) -> RaftRole {
        self.state.role()
    }

    /// Returns the member's log.
    #[must_use]
    pub fn log(&self) -> &RaftLog {
        &self.log
    }

    /// Returns true if this node is a member, and the sender may be one. It need not be among the known members, since
    /// this log may lack the entry that has added it (dissertation §4.1).
    fn takes_messages_of(&self, from: NodeId, member: MemberId) -> bool {
        let roster = self.log.rosters.latest();
        let knows_all_founders = roster.version == 0 && !roster.seats.is_empty();
        if from == self.id || (knows_all_founders && member.since() == 0 && roster.member_at(from) != Some(member)) {
            tracing::warn!(node = %self.id, %from, "dropped a message from somebody who is not a member");
            return false;
        }

        self.member().is_some()
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug)
    }

    /// Records a violated invariant. The first one is kept for [`Raft::check`].
    fn record_violation(&mut self, violation: String) {
        tracing::debug!(node = %self.id, "{violation}");
        self.violation.get_or_insert(violation);
    }

    /// Rejects a message of an earlier term, if the sender can use the reply.
    fn refuse_old_term(&mut self, from: NodeId, body: &MessageBody) {
        match body {
            // The reply carries this member's term, which makes the outdated candidate or leader step down (§5.1).
            MessageBody::Vote { .. } => self.send(from, MessageBody::VoteReply { granted: false }),

            MessageBody::Append { .. } | MessageBody::Install { .. } => {
                let outcome = AppendOutcome::Rejected { at: 0, hint: Position::default() };
                self.send(from, MessageBody::AppendReply { outcome, round: 0 });
            }

            _ => {}
        }
    }

    /// Returns the records that replace the whole write-ahead log.
    fn all_records(&self) -> Vec<RaftRecord> {
        let state = [RaftRecord::Life(self.incarnation), self.hard_state()];
        state.into_iter().chain(self.standing.record()).chain(self.log.records()).collect()
    }

    /// Delivers committed entries to the state machine. They need not wait for this member's disk, since a majority has
    /// them.
    fn deliver(&mut self) {
        let before = self.delivered;
        let last = self.commit.min(before.saturating_add(MAX_ENTRIES_PER_STEP));

        // Entries are applied in the order of the log, each once (§5.3).
        while self.delivered < last && self.log.bytes_between(before, self.delivered) < MAX_BYTES_PER_STEP {
            self.delivered += 1;
            let entry = self.log.entry(self.delivered).expect("committed entries stay until they were applied");
            self.output.push_before_write(RaftEffect::Apply(entry.clone()));
        }
    }

    /// Sends a message after everything recorded so far is durable.
    fn send(&mut self, to: NodeId, body: MessageBody) {
        self.send_in(self.term, to, body);
    }

    /// Sends a message that names this term, unless the receiver is this node.
    fn send_in(&mut self, term: Term, to: NodeId, body: MessageBody) {
        if to != self.id {
            let message = RaftMessage { term, member: self.member(), body };
            self.output.push_after_write(RaftEffect::Send { to, message });
        }
    }

    /// Reports a failpoint after everything recorded so far is durable and all earlier effects have been released.
    fn reached(&mut self, point: Failpoint) {
        self.output.push_after_write(RaftEffect::Event(ReplicaEvent::Reached(point)));
    }

    fn record_hard_state(&mut self) {
        let state = self.hard_state();
        self.output.record(state);
    }

    fn hard_state(&self) -> RaftRecord {
        // Planted bug raft-vote-lost: the term survives a restart, but the vote does not.
        let vote = self.vote.filter(|_| !self.has_bug(Bug::RaftVoteLost));
        RaftRecord::HardState { term: self.term, vote }
    }

    /// Sets the known leader, and reports an event if it has changed.
    fn set_leader(&mut self, leader: Option<NodeId>) {
        if self.leader == leader {
            return;
        }

        self.leader = leader;
        let epoch = self.term;
        let event = match leader {
            Some(leader) if leader == self.id => ReplicaEvent::Leading { epoch },
            Some(leader) => ReplicaEvent::Following { epoch, leader },
            None => ReplicaEvent::Looking,
        };

        self.output.push_after_write(RaftEffect::Event(event));
        self.output.push_before_write(RaftEffect::LeaderChanged);
    }

    fn reset_election_deadline(&mut self) {
        // Random timeouts make it likely that one member campaigns, and wins, before the others begin (§5.2).
        let timeout = self.rng.random_range(self.timeouts.election_min..=self.timeouts.election_max);
        self.election_deadline = self.now + timeout;
    }
}
