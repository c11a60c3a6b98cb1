//! Multi-Paxos (Lamport, "Paxos Made Simple", §3), as a replicated log under the key-value store.
//!
//! # Promise
//!
//! That of Raft: all members apply the same entries in the same order, while a majority reaches a leader.
//!
//! # How
//!
//! Each slot of the log is an instance of Paxos. A candidate prepares once for all slots that it does not know to be
//! chosen; as leader it needs only phase 2. Unlike in Raft, a member with an old log can lead, because the promises
//! bring it the votes that it lacks, and a log can have holes, which the next leader fills with no-ops.
//!
//! A value of an old leader can therefore be chosen behind those of a newer one, long after its client was told that it
//! failed. Such a value is applied as a no-op.
//!
//! A member that hears a leader ignores candidates, and a candidate promises its own ballot last. So a member that was
//! cut off does not depose the leader. A read waits for a round of heartbeats, like Raft's read index.
//!
//! # Left out
//!
//! Changes of membership, and leases for reads.

mod campaign;
mod leader;
mod message;

use std::collections::BTreeMap;

use bytes::Bytes;
use grudge_nodes_core::replica::audit::{Audit, StepOutputs, ensure};
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{
    Entry, Index, LogConfig, LogEffect, MAX_BATCH_BYTES, MAX_KEPT_BYTES, NoLeader, Position, ReadId, ReplicatedLog,
    Snapshot, Term,
};
use grudge_nodes_core::replica::{NodeId, ReplicaEvent, Time, variant_name};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use self::campaign::Campaign;
use self::leader::Leadership;
use self::message::{MultiMessage, MultiRecord, MultiStep, SlotValue, SlotVote};

/// An acceptor votes at most so far ahead of the slots that it knows to be chosen, which bounds the holes.
const WINDOW: Index = 1 << 16;
/// No ballot or slot gets so high; a message with a higher one is dropped.
const MAX_NUMBER: u64 = 1 << 60;

/// One member: acceptor and learner, and at times candidate or leader.
#[derive(Debug)]
pub struct MultiPaxos {
    /// Its `peers` are the other members.
    config: LogConfig,
    /// The number of times that it was started, this time included.
    incarnation: u64,
    /// The highest ballot that it has promised. It votes in no lower one.
    promised: Term,
    /// Its last vote in each slot.
    votes: BTreeMap<Index, SlotVote>,
    snapshot: Option<Snapshot>,
    /// The last slot that was applied, with the highest origin up to it.
    applied: Position,
    /// Each slot up to here is applied, or has a vote of the promised ballot.
    through: Index,
    /// The highest ballot that any message had.
    highest_ballot: Term,
    leader: Option<NodeId>,
    leader_heard: Time,
    campaign: Option<Campaign>,
    leadership: Option<Leadership>,
    /// The time of the next heartbeat, or of the next campaign.
    wake: Time,
    /// The number of reads that this incarnation has begun.
    reads: u64,
    rng: ChaCha8Rng,
    effects: Vec<LogEffect<MultiMessage, MultiRecord>>,
}

/// Takes the votes for one message. The size is tested before a vote is added, so that even the largest one is sent.
fn batch<'a>(votes: impl Iterator<Item = (&'a Index, &'a SlotVote)>) -> impl Iterator<Item = (Index, SlotVote)> {
    votes.scan(0, |bytes, (slot, vote)| {
        let fits = *bytes < MAX_BATCH_BYTES;
        *bytes += vote.value.size();
        fits.then(|| (*slot, vote.clone()))
    })
}

impl MultiPaxos {
    fn send(&mut self, to: NodeId, step: MultiStep) {
        self.effects.push(LogEffect::Send { to, message: (self.promised, step) });
    }

    fn snapshot_index(&self) -> Index {
        self.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index)
    }

    fn votes_after(&self, slot: Index) -> impl Iterator<Item = (Index, SlotVote)> {
        self.votes.range(slot.saturating_add(1)..).map(|(slot, vote)| (*slot, vote.clone()))
    }

    /// Schedules the next campaign. The random delay keeps candidates from outbidding each other for ever (§2.4).
    fn postpone_campaign(&mut self, now: Time) {
        self.wake = now + self.rng.random_range(self.config.timeouts.election_min..=self.config.timeouts.election_max);
    }

    /// Ends any campaign or leadership, and reports the leader if it has changed.
    fn set_leader(&mut self, leader: Option<NodeId>) {
        self.campaign = None;
        self.leadership = None;

        if std::mem::replace(&mut self.leader, leader) != leader {
            let event = match leader {
                None => ReplicaEvent::Looking,
                Some(leader) if leader == self.config.id => ReplicaEvent::Leading { epoch: self.promised },
                Some(leader) => ReplicaEvent::Following { epoch: self.promised, leader },
            };
            self.effects.extend([LogEffect::LeaderChanged, LogEffect::Event(event)]);
        }
    }

    /// Promises to vote in no ballot below this one.
    fn promise(&mut self, ballot: Term) {
        if ballot <= self.promised {
            return;
        }

        // The promise must be durable before any message reveals it (§2.5). Later effects wait for this write.
        self.promised = ballot;
        self.effects.push(LogEffect::Persist(vec![MultiRecord::Promised(ballot)]));

        // Votes of lower ballots do not count for this one, whose leader may propose other values.
        self.through = self.applied.index;
        self.set_leader(None);
    }

    /// Follows the sender of a phase 2 message, which has the promises of a majority.
    fn follow(&mut self, now: Time, ballot: Term, leader: NodeId) {
        assert!(ballot >= self.promised, "an acceptor follows no ballot below its promise");

        self.promise(ballot);
        self.set_leader(Some(leader));
        self.leader_heard = now;
        self.postpone_campaign(now);
    }

    /// Postpones the timeout for this peer. It confirms no read, and makes no leader known.
    fn on_keep_alive(&mut self, now: Time, from: NodeId) {
        if let Some(leadership) = &mut self.leadership {
            leadership.hears(now, from);
        } else if self.leader == Some(from) {
            self.leader_heard = now;
            self.postpone_campaign(now);
        } else if self.leader.is_none() && self.campaign.is_none() {
            // The sender may be a candidate that is collecting votes.
            self.postpone_campaign(now);
        }
    }

    /// Phase 1b: promises a candidate's ballot, which is at least the promised one, and reports the votes after
    /// `after`.
    fn on_prepare(&mut self, now: Time, from: NodeId, ballot: Term, after: Index) {
        assert!(ballot >= self.promised, "an acceptor promises no ballot below an earlier promise");

        // An acceptor may always ignore a request (§2.2). It does so while a leader is alive, so that a member that was
        // cut off does not depose it.
        let hears_other_leader = self.leader.is_some_and(|leader| leader != from)
            && now < self.leader_heard + self.config.timeouts.election_min;
        if hears_other_leader || self.is_leader() {
            return;
        }

        // Votes that a snapshot has replaced cannot be reported. The member that is furthest ahead can still lead.
        if after < self.snapshot_index() {
            return;
        }

        self.promise(ballot);
        self.postpone_campaign(now);

        let votes: Vec<_> = batch(self.votes.range(after.saturating_add(1)..)).collect();
        let more = votes.last().is_some_and(|(slot, _)| *slot < self.last_index());
        self.send(from, MultiStep::Promise { after, votes, more });
    }

    /// Phase 2b: votes in the promised ballot for values in the slots after `after`. Returns the write, which has to
    /// come before the votes are acknowledged or counted (§2.5).
    #[must_use]
    fn vote(&mut self, after: Index, values: Vec<SlotValue>) -> Option<LogEffect<MultiMessage, MultiRecord>> {
        let ballot = self.promised;
        let mut records = Vec::new();

        for (slot, value) in (after + 1..).zip(values) {
            // A leader proposes one value for a slot, so a repeated Accept needs no second write.
            if slot > self.applied.index && self.votes.get(&slot).is_none_or(|vote| vote.ballot != ballot) {
                let vote = SlotVote { ballot, value };
                records.push(MultiRecord::Voted(slot, vote.clone()));
                self.votes.insert(slot, vote);
            }
        }

        // Only votes of this ballot are known to have the leader's values, and the acknowledgement stops at the first
        // hole. With the planted bug, older votes count too.
        let any_ballot = self.config.bugs.contains(&Bug::MultiPaxosOldVote);
        while self.votes.get(&(self.through + 1)).is_some_and(|vote| vote.ballot == ballot || any_ballot) {
            self.through += 1;
        }

        if records.is_empty() { None } else { Some(LogEffect::Persist(records)) }
    }

    /// Applies the chosen slots of which this member has the leader's values.
    fn learn(&mut self, commit: Index) {
        assert!(self.applied.index <= self.through, "the slots that a member acknowledges include the applied ones");

        for index in self.applied.index + 1..=commit.min(self.through) {
            let SlotValue { origin, data } = &self.votes[&index].value;

            // An old leader's value that is chosen behind a newer leader's becomes a no-op: its client may have been
            // told that it failed.
            let data = if *origin < self.applied.term { Bytes::new() } else { data.clone() };

            self.applied = Position { index, term: self.applied.term.max(*origin) };
            self.effects.push(LogEffect::Apply(Entry { at: self.applied, data }));
        }
    }

    /// Replaces the log on disk up to a snapshot. The last `keep` slots that it covers stay in memory, as far as
    /// [`MAX_KEPT_BYTES`] allows.
    fn store_snapshot(&mut self, snapshot: Snapshot, keep: u64) {
        assert!(snapshot.last.index == self.applied.index, "a snapshot ends at the last applied slot");

        let last = snapshot.last.index;
        let mut bytes = 0;
        let kept = self.votes.range(..=last).rev().take_while(|(slot, vote)| {
            bytes += vote.value.size();
            last - **slot < keep && bytes <= MAX_KEPT_BYTES
        });
        let first_kept = kept.last().map_or(last + 1, |(slot, _)| *slot);
        self.votes = self.votes.split_off(&first_kept);

        // The promise and the votes in open slots must survive the rewrite.
        let head = [
            MultiRecord::Life(self.incarnation),
            MultiRecord::Promised(self.promised),
            MultiRecord::Snapshot(snapshot.clone()),
        ];
        let votes = self.votes_after(last).map(|(slot, vote)| MultiRecord::Voted(slot, vote));
        self.effects.push(LogEffect::Rewrite(head.into_iter().chain(votes).collect()));

        self.snapshot = Some(snapshot);
    }

    /// Adopts the leader's snapshot, if it is ahead of the applied slots.
    fn install(&mut self, snapshot: Snapshot) {
        let is_ahead = (self.applied.index + 1..MAX_NUMBER).contains(&snapshot.last.index);
        if !is_ahead || snapshot.last.term > self.promised {
            return;
        }

        // A snapshot contains only chosen values, so it may replace any votes in its slots.
        self.applied = snapshot.last;
        self.through = snapshot.last.index;
        self.store_snapshot(snapshot.clone(), 0);
        self.effects.push(LogEffect::Restore(snapshot));
    }

    /// Handles phase 2a of a ballot that is at least the promised one.
    fn on_accept(&mut self, leader: NodeId, after: Index, values: Vec<SlotValue>, commit: Index, round: u64) {
        assert!(self.leader == Some(leader), "an acceptor votes only for the values of the leader that it follows");

        if after < self.applied.index + WINDOW {
            let write = self.vote(after, values);
            self.effects.extend(write);
        }

        // Acceptors answer only the leader, which tells all learners what is chosen (§2.3).
        self.send(leader, MultiStep::Accepted { through: self.through, round, lacks: self.through < after });
        self.learn(commit);
    }
}

impl ReplicatedLog for MultiPaxos {
    type Record = MultiRecord;
    type Message = MultiMessage;

    fn message_name((_, step): &MultiMessage) -> String {
        variant_name(step)
    }

    fn recover(mut config: LogConfig, now: Time, records: Vec<MultiRecord>) -> Self {
        config.peers.retain(|peer| *peer != config.id);

        let mut incarnation = 1;
        let mut promised = 0;
        let mut votes = BTreeMap::new();
        let mut snapshot = None;
        for record in records {
            match record {
                MultiRecord::Life(last) => incarnation = last + 1,
                MultiRecord::Promised(ballot) => promised = ballot,
                MultiRecord::Voted(slot, vote) => {
                    votes.insert(slot, vote);
                }
                MultiRecord::Snapshot(stored) => snapshot = Some(stored),
            }
        }

        // The log does not record which slots are chosen. Beyond the snapshot, a leader has to say so again.
        let applied = snapshot.as_ref().map_or_else(Position::default, |snapshot| snapshot.last);
        let mut member = MultiPaxos {
            rng: ChaCha8Rng::seed_from_u64(config.seed ^ incarnation.rotate_left(32)),
            config,
            incarnation,
            promised,
            votes,
            snapshot,
            applied,
            through: applied.index,
            highest_ballot: promised,
            leader: None,
            leader_heard: now,
            campaign: None,
            leadership: None,
            wake: now,
            reads: 0,
            effects: vec![LogEffect::Persist(vec![MultiRecord::Life(incarnation)])],
        };

        member.postpone_campaign(now);
        member
    }

    fn beginning_with(snapshot: Snapshot) -> Option<Vec<MultiRecord>> {
        Some(vec![MultiRecord::Promised(snapshot.last.term), MultiRecord::Snapshot(snapshot)])
    }

    fn hears(&mut self, now: Time, from: NodeId) {
        self.on_keep_alive(now, from);

        // The message may be a part of a promise, or the first of a new leader.
        if self.leader.is_none() {
            self.postpone_campaign(now);
        }

        // The answers to the sender's heartbeats will be late. A candidate's acceptors must not start a campaign.
        if self.leader.is_none_or(|leader| leader == from) {
            self.effects.extend(self.keep_alive().into_iter().map(|(to, message)| LogEffect::Send { to, message }));
        }
    }

    fn keep_alive(&self) -> Vec<(NodeId, MultiMessage)> {
        // A follower writes to its leader, and any other member to all.
        let is_due = |peer: &&NodeId| self.is_leader() || self.leader.is_none_or(|leader| leader == **peer);
        self.config.peers.iter().filter(is_due).map(|peer| (*peer, (self.promised, MultiStep::KeepAlive))).collect()
    }

    fn life(&self) -> u64 {
        self.incarnation
    }

    fn term(&self) -> Term {
        self.promised
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn is_leader(&self) -> bool {
        self.leadership.is_some()
    }

    fn last_index(&self) -> Index {
        self.votes.last_key_value().map_or(self.applied.index, |(slot, _)| *slot)
    }

    fn commit(&self) -> Index {
        self.applied.index
    }

    fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    fn propose(&mut self, data: Bytes) -> Result<Term, NoLeader> {
        match self.leader.ok_or(NoLeader)? {
            _ if self.is_leader() => self.replicate(SlotValue { origin: self.promised, data }),
            leader => self.send(leader, MultiStep::Propose(data)),
        }

        Ok(self.promised)
    }

    fn read(&mut self) -> Result<ReadId, NoLeader> {
        self.reads += 1;
        let id = ReadId { node: self.config.id, life: self.incarnation, seq: self.reads };

        match self.leader.ok_or(NoLeader)? {
            _ if self.is_leader() => self.confirm_read(id),
            leader => self.send(leader, MultiStep::Read(id)),
        }

        Ok(id)
    }

    fn compact(&mut self, applied: Index, state: impl FnOnce() -> Bytes) -> bool {
        let due = applied == self.applied.index && applied > self.snapshot_index();
        if due {
            self.store_snapshot(Snapshot { last: self.applied, chain: 0, data: state() }, self.config.keep_entries);
        }
        due
    }

    fn snapshot_in((_, step): &MultiMessage) -> Option<&Snapshot> {
        if let MultiStep::Install(snapshot) = step { Some(snapshot) } else { None }
    }

    fn receive(&mut self, now: Time, from: NodeId, (ballot, step): MultiMessage) {
        if ballot > MAX_NUMBER || !self.config.peers.contains(&from) {
            return;
        }

        self.highest_ballot = self.highest_ballot.max(ballot);
        let leads = self.is_leader() && ballot == self.promised;
        match step {
            // The promise is kept (§2.2, P1a). The refusal carries the higher ballot, so that the sender can give up.
            MultiStep::Prepare { .. } | MultiStep::Accept { .. } | MultiStep::Install(_) if ballot < self.promised => {
                self.send(from, MultiStep::Refused);
            }

            MultiStep::Prepare { after } => self.on_prepare(now, from, ballot, after),
            MultiStep::Promise { after, votes, more } => self.on_promise(now, from, ballot, after, votes, more),
            MultiStep::KeepAlive => self.on_keep_alive(now, from),

            MultiStep::Accept { after, values, commit, round } => {
                self.follow(now, ballot, from);
                self.on_accept(from, after, values, commit, round);
            }

            MultiStep::Install(snapshot) => {
                self.follow(now, ballot, from);
                self.install(snapshot);
            }

            // An acceptor has promised a higher ballot, and will never vote in this one again.
            MultiStep::Refused if self.is_leader() && ballot > self.promised => self.set_leader(None),

            // Votes, proposals and reads count only in the ballot for which they were sent.
            MultiStep::Accepted { through, round, lacks } if leads => {
                self.on_accepted(now, from, through, round, lacks)
            }
            MultiStep::Propose(data) if leads => self.replicate(SlotValue { origin: ballot, data }),
            MultiStep::Read(id) if leads && id.node == from => self.confirm_read(id),

            // Reads are numbered anew after a restart, so an answer to an earlier incarnation must release none.
            MultiStep::ReadReady(id, index) if id.life == self.incarnation => {
                self.effects.push(LogEffect::ReadReady { id, index })
            }
            // The rest was meant for an earlier leadership or incarnation.
            MultiStep::Refused
            | MultiStep::Accepted { .. }
            | MultiStep::Propose(_)
            | MultiStep::Read(_)
            | MultiStep::ReadReady(..) => {}
        }
    }

    fn tick(&mut self, now: Time) {
        if now >= self.wake {
            if self.is_leader() { self.heartbeat(now) } else { self.begin_campaign(now) }
        }
    }

    fn wake(&self) -> Time {
        self.wake
    }

    /// Effects wait behind the writes before them, so a leader can count its own vote at once.
    fn persisted(&mut self, _: u64) {}

    fn drain(&mut self, out: &mut Vec<LogEffect<MultiMessage, MultiRecord>>) {
        out.append(&mut self.effects);
    }

    fn audit_step(&self, _: &StepOutputs<'_, MultiMessage, MultiRecord>) -> Audit {
        let open = self.votes.range(self.applied.index + 1..);
        let is_current =
            open.take_while(|(slot, _)| **slot <= self.through).all(|(_, vote)| vote.ballot == self.promised);
        ensure(self.config.id, is_current, "an acceptor acknowledges only votes of the ballot that it has promised")
    }

    fn check(&self) -> Result<(), String> {
        let id = self.config.id;
        let applied = self.applied.index;
        let through = self.through;
        let last = self.last_index();

        if (applied..=last).contains(&through) {
            return Ok(());
        }

        Err(format!("{id}: acknowledges slot {through}, but has applied {applied} and voted up to {last}"))
    }
}
