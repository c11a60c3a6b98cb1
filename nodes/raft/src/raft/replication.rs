//! Replication: AppendEntries at the leader and the followers, and the commit rule.

use std::collections::BTreeMap;

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::replicated_log::{
    Entry, Index, MAX_BATCH_BYTES, OfferPause, Position, ReplicatedLog, Snapshot, WINDOW_BYTES,
};
use grudge_nodes_core::replica::roster::{MemberId, Roster};
use grudge_nodes_core::replica::{NodeId, ReplicaEvent, Time};

use super::membership::Changes;
use super::message::{AppendOutcome, MessageBody, RaftEffect, RaftMessage, RaftRecord};
use super::read_index::ReadRounds;
use super::role::{RaftLeader, RoleState};
use super::{Raft, RaftLog};

/// A follower that rejects entries that it has acknowledged so many times in a row has lost them.
const MAX_LATE_REJECTIONS: u8 = 16;

/// A leader's view of a follower.
#[derive(Debug)]
pub(crate) struct Progress {
    /// The member that the node is. Answers of an earlier one with the same number do not count.
    member: MemberId,
    /// The index up to which the follower's log is durable and equal to the leader's (matchIndex).
    pub(crate) matched: Index,
    /// The next index to send (nextIndex).
    next: Index,
    mode: ProgressMode,
    /// The time of the last message from the follower.
    pub(crate) last_heard: Time,
    /// The newest read round that the follower sent back.
    pub(crate) round: u64,
    /// The news in the last message to the follower.
    last_sent: LeaderNews,
    /// A message must be sent even if there is nothing new.
    heartbeat_due: bool,
    offer_pause: OfferPause,
    /// The rejections of entries up to `matched` since the last acceptance.
    late_rejections: u8,
}

/// The numbers that every AppendEntries carries. If one has grown, a message is sent even without entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
struct LeaderNews {
    commit: Index,
    round: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProgressMode {
    /// The common prefix of the logs is unknown: one empty message at a time.
    Probe,
    /// The logs agree up to `next`, if no message is lost: batches are sent without waiting for replies.
    Stream,
}

impl Progress {
    /// Assumes that a follower has the log up to `last`, and knows of no match yet (Fig. 2). A rejection corrects that.
    fn new(member: MemberId, last: Index, now: Time) -> Progress {
        Progress {
            member,
            matched: 0,
            next: last + 1,
            mode: ProgressMode::Stream,
            last_heard: now,
            round: 0,
            last_sent: LeaderNews::default(),
            heartbeat_due: true,
            offer_pause: OfferPause::default(),
            late_rejections: 0,
        }
    }

    /// Passes on the messages to send to the follower now.
    fn send_news(&mut self, log: &RaftLog, commit: Index, round: u64, mut send: impl FnMut(MessageBody)) {
        let mut has_sent = false;

        // The follower's next entry was compacted away, so it gets the snapshot (§7).
        if self.next <= log.base().index {
            let snapshot = log.snapshot().expect("a log that does not begin at 1 has a snapshot").clone();
            self.next = snapshot.last.index + 1;
            self.mode = ProgressMode::Probe;
            self.offer_pause = OfferPause::AFTER_OFFER;
            send(MessageBody::Install { snapshot, roster: log.rosters.base().clone(), round });
            has_sent = true;
        }

        // Batches are pipelined: `next` moves on before the reply (dissertation §10.2.2). If one is lost, the follower
        // rejects the next message.
        while self.mode == ProgressMode::Stream
            && self.next <= log.last().index
            && log.bytes_between(self.matched, self.next - 1) < WINDOW_BYTES
        {
            assert!(self.matched < self.next, "entries that a follower has acknowledged are not sent again");

            let entries = log.batch(self.next, MAX_BATCH_BYTES);
            assert!(!entries.is_empty(), "the log has the next entry of a follower that needs no snapshot");

            let prev = position_before(log, self.next);
            self.next += entries.len() as Index;
            send(MessageBody::Append { prev, entries, commit, round });
            has_sent = true;
        }

        // A message without entries is the heartbeat (§5.2). It also probes for the common prefix, and spreads a new
        // commit index or read round.
        let news = LeaderNews { commit, round };
        if !has_sent && (self.heartbeat_due || self.last_sent < news) {
            let prev = position_before(log, self.next);
            send(MessageBody::Append { prev, entries: Vec::new(), commit, round });
            has_sent = true;
        }

        if has_sent {
            self.last_sent = news;
            self.heartbeat_due = false;
        }
    }

    /// Records that the follower's log matches up to `matched`.
    fn on_accepted(&mut self, matched: Index) {
        // Replies can be reordered, and matchIndex never falls (Fig. 2).
        self.matched = self.matched.max(matched);
        self.late_rejections = 0;

        // The follower has all that was sent, so a probe has found the common prefix.
        if self.matched + 1 >= self.next {
            self.next = self.matched + 1;
            self.mode = ProgressMode::Stream;
            self.offer_pause = OfferPause::default();
        }
    }

    /// Counts a rejection by a follower whose log ends at `end`. One whose files were replaced by older ones would stay
    /// behind for good if all its rejections were taken for late ones.
    fn notice_loss(&mut self, end: Index) {
        self.late_rejections += u8::from(end < self.matched);
        if self.late_rejections >= MAX_LATE_REJECTIONS {
            tracing::warn!(member = %self.member, "a follower has lost entries that it had acknowledged");
            self.late_rejections = 0;
            self.matched = 0;
        }
    }

    /// Records that the follower lacks the entry at `at`. `last_possible_match` is the last index at which the logs can
    /// agree.
    fn on_rejected(&mut self, at: Index, last_possible_match: Index) {
        // An outdated reply: the follower has the entry by now, or another probe is in flight.
        let stale = at <= self.matched || (self.mode == ProgressMode::Probe && at + 1 != self.next);
        if !stale && self.offer_pause.is_over() {
            // The leader goes back until the logs agree (§5.3): at least one entry, but not into what is known to
            // match.
            self.mode = ProgressMode::Probe;
            self.next = last_possible_match.min(at.saturating_sub(1)).max(self.matched) + 1;
            self.heartbeat_due = true;
        }
    }
}

impl Raft {
    /// Becomes the leader of the current term and begins it with an empty entry (§5.4.2, §8).
    pub(super) fn become_leader(&mut self) {
        assert!(self.vote == Some(self.id), "a leader has voted for itself in its term");

        let last = self.log.last().index;
        let now = self.now;

        // Planted bug raft-commit-old-term: the term begins without an empty entry, and the leader treats earlier
        // entries as its own.
        let first_index = last + u64::from(!self.has_bug(Bug::RaftCommitOldTerm));

        // The only voter is elected before its term and its vote are durable. If a learner heard of that term and the
        // power failed, the term could get another leader. The first entry is written together with both.
        let is_only_voter = self.log.rosters.latest().voters().all(|(_, node)| node == self.id);
        let silent_until = if is_only_voter { first_index } else { 0 };

        // Planted bug raft-member-no-noop: the members may change before an entry of this term is committed.
        let changes = Changes::after(if self.has_bug(Bug::RaftMemberNoNoop) { 0 } else { first_index });

        self.state = RoleState::Leader(Box::new(RaftLeader {
            first_index,
            inherited_commit: self.commit,
            silent_until,
            followers: BTreeMap::new(),
            proposals: Vec::new(),
            heartbeat_at: now + self.timeouts.heartbeat,
            reads: ReadRounds::default(),
            changes,
            handover: None,
        }));
        self.track_members();

        self.output.push_before_write(RaftEffect::Event(ReplicaEvent::Reached(Failpoint::RaftElected)));
        self.set_leader(Some(self.id));

        // Entries of earlier terms can only be committed together with one of this term. The empty entry does that
        // without waiting for a client.
        if first_index > last {
            self.append(Bytes::new());
        }
    }

    /// Makes the latest members the leader's followers.
    pub(super) fn track_members(&mut self) {
        let RoleState::Leader(leadership) = &mut self.state else { return };
        let roster = self.log.rosters.latest();
        leadership.followers.retain(|node, progress| roster.member_at(*node) == Some(progress.member));

        for (member, node) in roster.started().filter(|(_, node)| *node != self.id) {
            leadership.followers.entry(node).or_insert_with(|| Progress::new(member, self.log.last().index, self.now));
        }
    }

    /// Returns the leader's view of a follower.
    pub(super) fn progress_of(&self, node: NodeId) -> Option<&Progress> {
        let RoleState::Leader(leadership) = &self.state else { return None };
        leadership.followers.get(&node)
    }

    /// Returns the largest value that a majority of the voters has reached, where `own` is this leader's value.
    pub(super) fn reached_by_quorum<T: Ord + Default + Copy>(&self, own: T, value_of: fn(&Progress) -> T) -> T {
        let reached = |_, node| if node == self.id { Some(own) } else { self.progress_of(node).map(value_of) };
        self.log.rosters.latest().reached_by_majority(reached).unwrap_or_default()
    }

    /// Appends an entry of the current term to the leader's own log.
    pub(super) fn append(&mut self, data: Bytes) {
        assert!(self.is_leader(), "only the leader creates entries");

        let entry = Entry { at: Position { index: self.log.last().index + 1, term: self.term }, data };
        self.log.push(entry.clone());
        self.output.record(RaftRecord::Entry(entry));
    }

    /// Queues a proposal. A member that does not lead drops it.
    pub(super) fn on_propose(&mut self, data: Bytes) {
        // No proposal may pass for a change of the members.
        if let RoleState::Leader(leadership) = &mut self.state
            && data.first() != Some(&Entry::OWN)
        {
            leadership.proposals.push(data);
        }
    }

    /// Appends all waiting proposals together, unless a write is still in flight.
    pub(super) fn append_proposals(&mut self) {
        if !self.disk.is_idle() {
            return;
        }

        let RoleState::Leader(leadership) = &mut self.state else { return };

        // During a handover the log must not grow, or the successor would never have all of it.
        if leadership.handover.is_some() {
            return;
        }

        for data in std::mem::take(&mut leadership.proposals) {
            self.append(data);
        }
    }

    /// Schedules a message to each follower, if the heartbeat interval has passed.
    pub(super) fn schedule_heartbeats(&mut self) {
        let RoleState::Leader(leadership) = &mut self.state else { return };
        if self.now >= leadership.heartbeat_at {
            leadership.heartbeat_at = self.now + self.timeouts.heartbeat;
            for progress in leadership.followers.values_mut() {
                progress.heartbeat_due = true;
                progress.offer_pause.count_heartbeat();
            }
        }
    }

    /// Sends each follower the entries that it lacks. These messages need not wait for the leader's own write (§10.2.1
    /// of the dissertation).
    pub(super) fn replicate_to_all(&mut self) {
        let member = self.member();
        let Raft { state, log, output, commit, term, disk, .. } = self;
        let RoleState::Leader(leadership) = state else { return };
        if disk.durable() < leadership.silent_until {
            return;
        }

        let round = leadership.reads.round;

        for (&to, progress) in &mut leadership.followers {
            progress.send_news(log, *commit, round, |body| {
                output.push_before_write(RaftEffect::Send { to, message: RaftMessage { term: *term, member, body } });
            });
        }
    }

    /// Handles AppendEntries of the current term (Fig. 2).
    pub(super) fn on_append(&mut self, from: NodeId, prev: Position, entries: Vec<Entry>, commit: Index, round: u64) {
        if !self.accept_leader(from) {
            return;
        }

        if !is_contiguous(prev, &entries, self.term) {
            tracing::warn!(node = %self.id, %from, "dropped entries that are not consecutive");
            return;
        }

        let outcome = if prev.index < self.log.base().index {
            // Entries before the snapshot are committed, so the leader has them too.
            AppendOutcome::Accepted { matched: self.commit }
        } else if self.log.has(prev) {
            // The consistency check has passed: by log matching, the logs are equal up to `prev` (§5.3).
            let matched = prev.index + entries.len() as Index;
            if !self.append_from_leader(entries) {
                return;
            }

            // Entries after `matched` may be left over from another leader, so the commit index stops there.
            self.commit = self.commit.max(commit.min(matched));
            AppendOutcome::Accepted { matched }
        } else {
            // The leader's entries up to `prev` have no later term than it. So own entries of later terms cannot match,
            // and the hint skips them all (a variant of the optimization in §5.3).
            AppendOutcome::Rejected { at: prev.index, hint: self.log.last_not_after(prev) }
        };

        // The reply waits for the write, because the leader counts it as a durable copy.
        self.send(from, MessageBody::AppendReply { outcome, round });
    }

    /// Follows the sender as the leader of this term. Returns false if another leader of the same term is known, which
    /// violates election safety.
    fn accept_leader(&mut self, from: NodeId) -> bool {
        let other = match self.state {
            RoleState::Leader(_) => Some(self.id),
            _ => self.leader.filter(|leader| *leader != from),
        };

        if let Some(other) = other {
            self.record_violation(format!("election safety: {from} and {other} both lead term {}", self.term));
            return false;
        }

        self.follow(from);
        true
    }

    /// Appends the leader's entries and removes conflicting ones (§5.3). Returns false if they conflict with committed
    /// entries.
    fn append_from_leader(&mut self, entries: Vec<Entry>) -> bool {
        assert!(!self.is_leader(), "a leader never overwrites its own entries");

        for entry in entries {
            // The same index and term mean the same entry. A late or repeated message must not truncate the entries
            // after it.
            if self.log.has(entry.at) {
                continue;
            }

            // Another entry at this index is a conflict. The leader's log wins, and the entry goes with all that follow
            // it.
            if entry.at.index <= self.log.last().index {
                // Every leader has all committed entries (§5.4), so only a bug leads here.
                if entry.at.index <= self.commit {
                    let index = entry.at.index;
                    let term = entry.at.term;
                    self.record_violation(format!(
                        "{}: entry {index} is committed, but term {term} changes it",
                        self.id
                    ));
                    return false;
                }

                self.log.truncate_after(entry.at.index - 1);
                self.disk.truncated_after(entry.at.index - 1);
            }

            self.log.push(entry.clone());
            self.output.record(RaftRecord::Entry(entry));
        }

        true
    }

    /// Handles InstallSnapshot of the current term (§7).
    pub(super) fn on_install(&mut self, from: NodeId, snapshot: Snapshot, roster: Roster, round: u64) {
        if !self.accept_leader(from) {
            return;
        }

        // No leader has an entry of a later term, and no log comes near the end of the indices.
        if snapshot.last.term > self.term || snapshot.last.index > Index::MAX / 2 {
            tracing::warn!(node = %self.id, %from, "dropped a snapshot that no leader can have");
            return;
        }

        // A late snapshot must not take the state machine back.
        if snapshot.last.index > self.commit {
            // Unless the log has the snapshot's last entry, all of it is discarded (Fig. 13).
            if !self.log.has(snapshot.last) {
                self.disk.truncated_after(0);
            }

            self.log.install(snapshot.clone());
            if roster.version > 0 {
                self.log
                    .rosters
                    .rebase(snapshot.last.index, Roster { version: roster.version.min(snapshot.last.index), ..roster });
            }

            self.commit = snapshot.last.index;
            self.delivered = snapshot.last.index;

            // The rewrite contains the whole persistent state, so this step's other records are not needed.
            self.output.records.clear();
            self.output.rewrite = true;
            self.output.push_before_write(RaftEffect::Restore(snapshot));
            self.reached(Failpoint::RaftSnapshotInstalled);
        }

        let outcome = AppendOutcome::Accepted { matched: self.commit };
        self.send(from, MessageBody::AppendReply { outcome, round });
    }

    /// Handles a follower's reply to AppendEntries or InstallSnapshot.
    pub(super) fn on_append_reply(&mut self, from: NodeId, member: MemberId, outcome: AppendOutcome, round: u64) {
        let last = self.log.last().index;
        let RoleState::Leader(leadership) = &mut self.state else { return };
        let Some(progress) = leadership.followers.get_mut(&from).filter(|it| it.member == member) else { return };

        // Even a rejection shows that the follower accepts this leader's term.
        progress.last_heard = self.now;
        progress.round = progress.round.max(round);

        match outcome {
            // An index beyond the leader's log is invalid.
            AppendOutcome::Accepted { matched } if matched > last => return,
            AppendOutcome::Accepted { matched } => progress.on_accepted(matched),
            AppendOutcome::Rejected { at, hint } => {
                progress.notice_loss(hint.index);
                progress.on_rejected(at, self.log.last_not_after(hint).index);
            }
        }

        self.advance_commit();
        self.finish_read_round();
    }

    /// Commits the entries that a majority has, if the last of them is of the current term.
    pub(super) fn advance_commit(&mut self) {
        let RoleState::Leader(leadership) = &self.state else { return };
        let first_index = leadership.first_index;
        let before = self.commit;

        // Most replies answer a heartbeat, or come after those of a majority.
        if before == self.log.last().index {
            return;
        }

        // Only durable copies count, the leader's too (dissertation §10.2.1). Planted bug raft-no-fsync: the leader
        // counts itself before its write is durable.
        let own = if self.has_bug(Bug::RaftNoFsync) { self.log.last().index } else { self.disk.durable() };
        let reached = self.reached_by_quorum(own, |progress| progress.matched);

        // An entry of an earlier term can still be overwritten although a majority has it (§5.4.2, Fig. 8). It is safe
        // only behind a committed entry of this term. Planted bug raft-commit-old-term: entries of any term are
        // committed by counting.
        let own_term = self.log.term_at(reached) == Some(self.term) || self.has_bug(Bug::RaftCommitOldTerm);
        if reached > before && own_term {
            self.commit = reached;

            if before < first_index && first_index <= reached {
                self.reached(Failpoint::RaftEstablished);
            }
        }
    }
}

/// Returns the position before the entry `next`, which the follower must have to accept it (prevLogIndex and
/// prevLogTerm).
fn position_before(log: &RaftLog, next: Index) -> Position {
    let index = next - 1;
    Position { index, term: log.term_at(index).expect("what is sent follows on something in the log") }
}

/// Returns true if the entries follow `prev` without gaps, and their terms neither fall nor exceed `term`.
fn is_contiguous(prev: Position, entries: &[Entry], term: u64) -> bool {
    let mut before = prev;
    entries.iter().all(|entry| {
        let follows = entry.at.index == before.index + 1 && entry.at.term >= before.term && entry.at.term <= term;
        before = entry.at;
        follows
    })
}
