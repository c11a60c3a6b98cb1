//! Phase 2 of multi-Paxos: the leader proposes a value for each slot, and sends each acceptor what it lacks.

use std::collections::{BTreeMap, VecDeque};

use grudge_nodes_core::replica::failpoint::Failpoint;
use grudge_nodes_core::replica::replicated_log::{Index, LogEffect, OfferPause, ReadId, WINDOW_BYTES};
use grudge_nodes_core::replica::{NodeId, ReplicaEvent, Time, roster};

use super::MultiPaxos;
use super::message::{MultiStep, SlotValue};

/// The state of a leader, whose ballot a majority has promised.
#[derive(Debug)]
pub(super) struct Leadership {
    acceptors: BTreeMap<NodeId, AcceptorProgress>,
    /// The last slot that was proposed.
    last: Index,
    /// The values for the slots after it. They wait while too many bytes are proposed and not chosen.
    backlog: VecDeque<SlotValue>,
    unchosen: InFlight,
    /// A number that each read and each repetition raises. An answer that echoes it was sent after all of them began.
    round: u64,
    /// The reads that wait for a majority, oldest first.
    reads: VecDeque<PendingRead>,
}

/// A read that waits until a majority has confirmed the leader's ballot.
#[derive(Debug)]
struct PendingRead {
    id: ReadId,
    /// The round that a majority must echo.
    round: u64,
    /// The slot that must be applied before the read is served.
    index: Index,
}

/// A leader's view of another acceptor.
#[derive(Debug, Default)]
struct AcceptorProgress {
    /// Each slot up to here has its vote in this ballot, or is known there to be chosen.
    through: Index,
    /// The last slot that it was sent.
    sent: Index,
    unacknowledged: InFlight,
    /// The newest read round that it has echoed.
    round: u64,
    /// The round of the last repetition. Earlier answers do not show whether that has arrived.
    repeated_in: u64,
    offer_pause: OfferPause,
    last_heard: Time,
}

/// The sizes of batches, each with its last slot.
#[derive(Debug, Default)]
struct InFlight {
    batches: VecDeque<(Index, usize)>,
    bytes: usize,
}

impl InFlight {
    fn has_room(&self) -> bool {
        self.bytes < WINDOW_BYTES
    }

    fn add(&mut self, last: Index, bytes: usize) {
        self.batches.push_back((last, bytes));
        self.bytes += bytes;
    }

    fn arrived(&mut self, through: Index) {
        let count = self.batches.partition_point(|(last, _)| *last <= through);
        self.bytes -= self.batches.drain(..count).map(|(_, bytes)| bytes).sum::<usize>();
    }
}

impl Leadership {
    /// Returns the highest value that a majority has reached, where `own` is the leader's value.
    fn reached_by_majority<T: Ord + Copy>(&self, own: T, value_of: fn(&AcceptorProgress) -> T) -> T {
        roster::reached_by_majority(self.acceptors.values().map(value_of).chain([own])).unwrap_or(own)
    }

    /// Notes a sign of life.
    pub(super) fn hears(&mut self, now: Time, from: NodeId) {
        self.acceptors.entry(from).and_modify(|progress| progress.last_heard = now);
    }

    /// Takes the values for the next slots from the backlog.
    fn take_proposals(&mut self) -> Vec<SlotValue> {
        let mut values = Vec::new();
        while self.unchosen.has_room()
            && let Some(value) = self.backlog.pop_front()
        {
            self.last += 1;
            self.unchosen.add(self.last, value.size());
            values.push(value);
        }
        values
    }
}

impl MultiPaxos {
    /// Begins to lead, with these values for the slots after the last applied one.
    pub(super) fn lead(&mut self, now: Time, values: Vec<SlotValue>) {
        self.effects.push(LogEffect::Event(ReplicaEvent::Reached(Failpoint::MultiPaxosElected)));
        self.set_leader(Some(self.config.id));

        let last = self.applied.index;
        let progress = || AcceptorProgress { sent: last, last_heard: now, ..AcceptorProgress::default() };
        self.leadership = Some(Leadership {
            acceptors: self.config.peers.iter().map(|peer| (*peer, progress())).collect(),
            last,
            backlog: values.into(),
            unchosen: InFlight::default(),
            round: 0,
            reads: VecDeque::new(),
        });

        self.wake = now + self.config.timeouts.heartbeat;
        self.advance();
    }

    /// Gives a value the next slot. The promises of phase 1 hold for all of them, so no further Prepare is needed (§3).
    pub(super) fn replicate(&mut self, value: SlotValue) {
        let Some(leadership) = &mut self.leadership else { return };
        leadership.backlog.push_back(value);
        self.advance();
    }

    /// Begins a round of heartbeats for a read, because another member may lead by now.
    pub(super) fn confirm_read(&mut self, id: ReadId) {
        let Some(leadership) = &mut self.leadership else { return };

        // The read waits for all slots that have a value: an earlier leader may have acknowledged the inherited ones.
        let index = leadership.last + leadership.backlog.len() as u64;
        leadership.round += 1;
        leadership.reads.push_back(PendingRead { id, round: leadership.round, index });

        self.send_to_all();
        self.advance();
    }

    /// Handles phase 2b: records how far an acceptor has voted in the leader's ballot.
    pub(super) fn on_accepted(&mut self, now: Time, from: NodeId, through: Index, round: u64, lacks: bool) {
        let Some(leadership) = &mut self.leadership else { return };
        let Some(progress) = leadership.acceptors.get_mut(&from) else { return };

        // An acceptor that restarts forgets which slots are chosen, so `through` can go back.
        progress.through = through;
        progress.round = progress.round.max(round);
        progress.last_heard = now;
        progress.unacknowledged.arrived(through);
        progress.sent = progress.sent.max(through.min(leadership.last));

        // Slots are sent again only when they are known to be lost, not because a slow link is still busy with them.
        if lacks && round >= progress.repeated_in && progress.offer_pause.is_over() {
            leadership.round += 1;
            progress.repeated_in = leadership.round;
            progress.sent = through.min(leadership.last);
            progress.unacknowledged = InFlight::default();
        }

        self.send_values(from);
        self.advance();
    }

    /// Proposes the backlog, and commits the slots and releases the reads that a majority has confirmed.
    fn advance(&mut self) {
        self.release_reads();

        loop {
            let has_proposed = self.propose_backlog();
            if !self.commit_chosen() && !has_proposed {
                return;
            }
        }
    }

    /// Phase 2a: proposes values for the next slots. Returns false if there are none, or no room for them.
    fn propose_backlog(&mut self) -> bool {
        let Some(leadership) = &mut self.leadership else { return false };
        let after = leadership.last;
        let values = leadership.take_proposals();
        let last = leadership.last;
        if values.is_empty() {
            return false;
        }

        // The leader is an acceptor, too. Its write follows the messages, so that all disks write at the same time.
        let write = self.vote(after, values);
        assert!(self.through >= last, "a leader has voted in every slot that it has proposed");

        self.send_to_all();
        self.effects.extend(write);
        true
    }

    /// Applies the slots for which a majority has voted in this ballot (§2.2). Returns false if there are none.
    fn commit_chosen(&mut self) -> bool {
        let Some(leadership) = &mut self.leadership else { return false };
        let commit = leadership.reached_by_majority(self.through, |progress| progress.through).min(self.through);
        if commit <= self.applied.index {
            return false;
        }

        leadership.unchosen.arrived(commit);
        self.learn(commit);

        // The clients of followers wait for this news.
        self.send_to_all();
        true
    }

    fn release_reads(&mut self) {
        let Some(leadership) = &mut self.leadership else { return };

        // A majority that echoes a round had promised no higher ballot when the round began. So no newer leader can
        // have acknowledged a write before the reads up to that round arrived.
        let round = leadership.reached_by_majority(leadership.round, |progress| progress.round);
        let confirmed = leadership.reads.partition_point(|read| read.round <= round);
        for PendingRead { id, index, .. } in leadership.reads.drain(..confirmed) {
            self.effects.push(if id.node == self.config.id {
                LogEffect::ReadReady { id, index }
            } else {
                LogEffect::Send { to: id.node, message: (self.promised, MultiStep::ReadReady(id, index)) }
            });
        }
    }

    /// Sends a message to each acceptor, or steps down if no majority answers.
    pub(super) fn heartbeat(&mut self, now: Time) {
        let Some(leadership) = &mut self.leadership else { return };

        // Without a majority nothing can be chosen here, and clients should ask another member.
        let majority_heard = leadership.reached_by_majority(now, |progress| progress.last_heard);
        if majority_heard + self.config.timeouts.election_max < now {
            self.set_leader(None);
            return self.postpone_campaign(now);
        }

        for progress in leadership.acceptors.values_mut() {
            progress.offer_pause.count_heartbeat();
        }

        self.send_to_all();
        self.wake = now + self.config.timeouts.heartbeat;
    }

    /// Sends each acceptor its next values, or else a heartbeat.
    fn send_to_all(&mut self) {
        for peer in self.config.peers.clone() {
            if !self.send_values(peer)
                && let Some(leadership) = &self.leadership
            {
                let after = leadership.acceptors[&peer].sent;
                let round = leadership.round;
                self.send(peer, MultiStep::Accept { after, values: Vec::new(), commit: self.applied.index, round });
            }
        }
    }

    /// Sends an acceptor its next values, as far as its window allows. Returns false if nothing was sent.
    fn send_values(&mut self, to: NodeId) -> bool {
        let Some(Leadership { acceptors, last, round, .. }) = &mut self.leadership else { return false };
        let Some(progress) = acceptors.get_mut(&to) else { return false };
        let before = self.effects.len();

        while progress.sent < *last && progress.unacknowledged.has_room() {
            let after = progress.sent;

            let step = match &self.snapshot {
                // If the next value is no longer in memory, only the snapshot has its effect.
                Some(snapshot) if !self.votes.contains_key(&(after + 1)) => {
                    progress.sent = snapshot.last.index;
                    progress.offer_pause = OfferPause::AFTER_OFFER;

                    // Nothing more is sent until the acceptor has installed it.
                    progress.unacknowledged.add(progress.sent, WINDOW_BYTES);
                    MultiStep::Install(snapshot.clone())
                }

                _ => {
                    let votes = super::batch(self.votes.range(after + 1..=*last));
                    let values: Vec<SlotValue> = votes.map(|(_, vote)| vote.value).collect();
                    progress.sent += values.len().max(1) as u64;
                    progress.unacknowledged.add(progress.sent, values.iter().map(SlotValue::size).sum());
                    MultiStep::Accept { after, values, commit: self.applied.index, round: *round }
                }
            };
            self.effects.push(LogEffect::Send { to, message: (self.promised, step) });
        }

        self.effects.len() > before
    }
}
