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
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::audit::{Audit, StepOutputs};
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::replicated_log::{
    Entry, Index, LogConfig, LogTimeouts, NoLeader, Position, ReadId, ReplicatedLog, Snapshot, Term,
};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::roster::{ChangeRefusal, MemberChange, MemberId, Roster};
use grudge_nodes_core::replica::{NodeId, PersistentState, ReplicaEvent, Time, variant_name};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

mod admission;
mod audit;
mod disk;
mod election;
mod handover;
mod invariants;
mod joining;
mod log;
mod membership;
mod message;
mod read_index;
mod recovery;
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
        Raft::from_records(config, now, records)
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
        let is_new = std::mem::take(&mut self.log.rosters.is_new);
        if is_new { Some(self.log.rosters.latest()) } else { None }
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
        if self.admit(from, &message) {
            self.dispatch(from, message);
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
        if !records.is_empty() {
            self.disk.issued(self.log.last().index);
            out.push(RaftEffect::Persist(records));
        }
        if std::mem::take(&mut self.output.rewrite) {
            self.disk.issued(self.log.last().index);
            out.push(RaftEffect::Rewrite(self.all_records()));
        }

        out.append(&mut self.output.after_write);
    }

    fn persistent_state(&self) -> PersistentState {
        // The term, the vote and the log (Fig. 2), and the members, which are a part of the log (§6).
        let last = self.log.last();
        PersistentState::default()
            .with("term", self.term)
            .with("vote", self.vote.map(|node| node.0))
            .with("last entry", last)
            .with("log's digest", self.log.chain_at(last.index))
            .with("id", self.member())
            .with("list of members", self.log.rosters.latest())
    }

    fn audit(members: &[&Raft]) -> Audit {
        audit::of_cluster(members)
    }

    fn audit_step(&self, step: &StepOutputs<'_, RaftMessage, RaftRecord>) -> Audit {
        self.audit_outputs(step)
    }

    fn audit_at_rest(&self) -> Audit {
        self.audit_idleness()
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

    fn has_bug(&self, bug: Bug) -> bool {
        self.bugs.contains(&bug)
    }

    /// Records a violated invariant. The first one is kept for [`Raft::check`].
    fn record_violation(&mut self, violation: String) {
        tracing::debug!(node = %self.id, "{violation}");
        self.violation.get_or_insert(violation);
    }

    /// Delivers committed entries to the state machine. They need not wait for this member's disk, since a majority has
    /// them.
    fn deliver(&mut self) {
        assert!(self.delivered <= self.commit, "only committed entries were applied");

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
