//! A state machine on Raft, as a part of a service.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;

use bytes::Bytes;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::replica::replicated_log::{
    Entry, Index, LogConfig, LogEffect, Position, ReadId, ReplicatedLog, Snapshot,
};
use grudge_nodes_core::replica::request_id::{AppliedRequests, RequestId};
use grudge_nodes_core::replica::{NodeId, ReplicaEvent, Time};
use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io, REQUEST_TIMEOUT, Service};
use grudge_nodes_core::storage::log_growth::LogGrowth;
use grudge_nodes_raft::raft::{Raft, RaftMessage, RaftRecord};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::READS_PER_STEP;
use super::snapshot_transfer::{SnapshotMessage, TransferStep, Transfers};

/// A log of at most so many bytes is not replaced by a snapshot.
const MIN_LOG_BYTES: usize = 32 << 10;
/// One step encodes about so many bytes of a snapshot.
const SNAPSHOT_BYTES_PER_STEP: usize = 32 << 10;
/// Number of entries before a snapshot that stay in memory.
const KEEP_ENTRIES: u64 = 64;
/// The distance between the positions, and the epochs, that two logs of one cluster report.
const GROUP_SPACING: u64 = 1_000_000_000_000;

/// A service that has a replicated state. All its writes must be the log's.
pub(super) trait Replicating:
    Service<Record = RaftRecord, Message: From<RaftMessage> + From<SnapshotMessage>>
{
}

impl<S: Service<Record = RaftRecord, Message: From<RaftMessage> + From<SnapshotMessage>>> Replicating for S {}

/// The nodes that share a log.
#[derive(Debug)]
pub(super) struct LogGroup {
    /// Its number among the groups of the cluster, from 0.
    pub number: u64,
    pub members: Vec<NodeId>,
}

impl LogGroup {
    /// Reports an event in this group's own range of numbers, so that the invariants over all replicas compare only
    /// nodes that share a log.
    fn report(&self, io: &mut Io<impl Service>, mut event: ReplicaEvent) {
        if let ReplicaEvent::Leading { epoch: number }
        | ReplicaEvent::Following { epoch: number, .. }
        | ReplicaEvent::Restored { position: number }
        | ReplicaEvent::Applied { position: number, .. }
        | ReplicaEvent::State { position: number, .. } = &mut event
        {
            *number = number.saturating_add(self.number * GROUP_SPACING);
        }
        io.report(event);
    }
}

/// The requests that this node answers for nodes outside its group, which do not see the log.
#[derive(Debug, Default)]
struct Guests {
    waiting: BTreeSet<RequestId>,
    /// The time at which each has timed out at its own node, the earliest first.
    deadlines: VecDeque<(Time, RequestId)>,
}

impl Guests {
    fn admit(&mut self, now: Time, id: RequestId) {
        self.waiting.insert(id);
        self.deadlines.push_back((now + REQUEST_TIMEOUT, id));
    }

    fn expire(&mut self, now: Time) {
        while let Some(&(_, id)) = self.deadlines.front().filter(|(deadline, _)| *deadline <= now) {
            self.waiting.remove(&id);
            self.deadlines.pop_front();
        }
    }
}

/// The bytes of a state as it was when they were asked for.
pub(super) type EncodedParts = Box<dyn Iterator<Item = Bytes> + Send>;

/// A snapshot that is encoded in several steps, while the log goes on.
struct UnfinishedSnapshot {
    index: Index,
    encoded: Vec<u8>,
    rest: EncodedParts,
}

impl UnfinishedSnapshot {
    /// Encodes the next parts. Returns true if none is left.
    fn advance(&mut self) -> bool {
        let enough = self.encoded.len() + SNAPSHOT_BYTES_PER_STEP;
        self.rest.all(|part| {
            self.encoded.extend_from_slice(&part);
            self.encoded.len() < enough
        })
    }
}

impl Debug for UnfinishedSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "UnfinishedSnapshot({})", self.index)
    }
}

/// A state that changes only by commands, in the same way at every node.
pub(super) trait StateMachine: Debug + Default + Serialize + DeserializeOwned {
    type Command: Serialize + DeserializeOwned;
    /// An effect of a command on which the service acts.
    type Change;
    /// The result of a command. Only the node at which its client waits makes a response of it.
    type Outcome: Into<HttpResponse>;

    fn apply(&mut self, index: Index, command: Self::Command, changes: &mut Vec<Self::Change>) -> Self::Outcome;

    /// Returns its own encoding. A state that may be large encodes the parts only when they are taken.
    fn encoded_parts(&self) -> EncodedParts {
        Box::new(std::iter::once(encode(self)))
    }

    /// Returns the parts of the state that its own encoding skips, because the snapshots of earlier releases lack them.
    /// They come last in a snapshot.
    fn additions(&self) -> impl Serialize {}

    /// Decodes the additions of a snapshot that has any. Returns `None` if they are malformed.
    fn restore_additions(&mut self, _bytes: &[u8]) -> Option<()> {
        Some(())
    }
}

/// The effects of the log that a service has to handle.
pub(super) struct LogNews<C> {
    pub changes: Vec<C>,
    /// Set if a snapshot has replaced the state, so that anything may have changed.
    pub restored: bool,
    /// The reads that the state is now recent enough for.
    pub reads: Vec<(RequestId, HttpRequest)>,
}

#[derive(Debug)]
pub(super) struct Replicated<M> {
    pub log: Raft,
    pub state: M,
    group: LogGroup,
    guests: Guests,
    transfers: Transfers,
    requests: AppliedRequests,
    applied: Position,
    growth: LogGrowth,
    unfinished: Option<UnfinishedSnapshot>,
    /// The size of the state when it was last encoded.
    state_size: usize,
    durable: u64,
    /// The reads that wait for their read index.
    unconfirmed: BTreeMap<ReadId, (RequestId, HttpRequest)>,
    /// The reads that wait until that index is applied.
    confirmed: BTreeMap<(Index, ReadId), (RequestId, HttpRequest)>,
}

pub(super) fn no_leader() -> HttpResponse {
    HttpResponse::unavailable("no-leader")
}

/// Returns the contents of a snapshot.
fn stored(state: &impl StateMachine, requests: &AppliedRequests) -> impl Serialize {
    (state, requests, state.additions())
}

impl<M: StateMachine> Replicated<M> {
    /// Starts a node whose log all nodes share.
    pub fn recover(io: &mut Io<impl Service>, records: Vec<RaftRecord>) -> Replicated<M> {
        Replicated::recover_in(LogGroup { number: 0, members: io.nodes.clone() }, io, records)
    }

    /// Starts a node whose log only some of the cluster's nodes share.
    pub fn recover_in(group: LogGroup, io: &mut Io<impl Service>, records: Vec<RaftRecord>) -> Replicated<M> {
        let config =
            LogConfig { keep_entries: KEEP_ENTRIES, ..LogConfig::new(io.me, group.members.clone(), io.config.seed) };

        let mut replicated = Replicated {
            log: Raft::recover(config, io.now, records),
            state: M::default(),
            group,
            guests: Guests::default(),
            transfers: Transfers::new(),
            requests: AppliedRequests::default(),
            applied: Position::default(),
            growth: LogGrowth::default(),
            unfinished: None,
            state_size: 0,
            durable: 0,
            unconfirmed: BTreeMap::new(),
            confirmed: BTreeMap::new(),
        };
        io.report(ReplicaEvent::Looking);

        if let Some(snapshot) = replicated.log.snapshot().cloned() {
            replicated.restore(io, &snapshot);
        } else if replicated.group.number > 0 {
            // Otherwise its first entry would seem to skip those of the groups before it.
            replicated.group.report(io, ReplicaEvent::Restored { position: 0 });
        }
        replicated
    }

    /// Returns true if this node leads, and has applied all that earlier leaders have committed.
    pub fn is_established(&self) -> bool {
        // Each term begins with an empty entry, which comes after all committed entries of earlier terms.
        self.log.is_leader() && self.applied.term == self.log.term()
    }

    /// Notes that a request is about to be proposed or read here. If it has come from outside the group, this node has
    /// to answer it.
    pub fn expect(&mut self, io: &Io<impl Service>, id: RequestId) {
        if !self.group.members.contains(&id.node) {
            self.guests.admit(io.now, id);
        }
    }

    /// Proposes a command. Its request is answered when it is applied.
    pub fn propose(&mut self, id: RequestId, command: &M::Command) -> Result<(), HttpResponse> {
        self.log.propose(encode(&(id, command))).map(drop).map_err(|_| no_leader())
    }

    /// Begins a linearizable read, which comes back in [`LogNews::reads`].
    pub fn read(&mut self, id: RequestId, request: &HttpRequest) -> Result<(), HttpResponse> {
        let read = self.log.read().map_err(|_| no_leader())?;
        self.unconfirmed.insert(read, (id, request.clone()));
        Ok(())
    }

    pub fn receive(&mut self, io: &Io<impl Service>, from: NodeId, message: RaftMessage) {
        // A snapshot that cannot be decoded is dropped before it can replace the log.
        if Raft::snapshot_in(&message).is_none_or(|snapshot| self.is_late(snapshot) || Self::decode(snapshot).is_some())
        {
            self.log.receive(io.now, from, message);
        }
    }

    /// Returns true if the log will acknowledge a snapshot without looking at its data.
    fn is_late(&self, snapshot: &Snapshot) -> bool {
        snapshot.last.index <= self.log.commit()
    }

    pub fn receive_snapshot(&mut self, io: &mut Io<impl Replicating>, from: NodeId, message: SnapshotMessage) {
        let step = match message {
            SnapshotMessage::Offer(offer)
                if Raft::snapshot_in(&offer).is_some_and(|snapshot| self.is_late(snapshot)) =>
            {
                Some(TransferStep::Deliver(from, offer))
            }
            message => self.transfers.receive(io.now, from, message),
        };
        self.transfer(io, step);
    }

    fn transfer(&mut self, io: &mut Io<impl Replicating>, step: Option<TransferStep>) {
        match step {
            Some(TransferStep::Send(to, message)) => io.send(to, message),
            Some(TransferStep::Deliver(from, message)) => self.receive(io, from, message),
            None => {}
        }
    }

    /// Notes that a large message of a peer is arriving, behind which its heartbeats wait.
    pub fn hears(&mut self, io: &Io<impl Service>, from: NodeId) {
        self.log.hears(io.now, from);
        self.transfers.hears(io.now, from);
    }

    /// Returns the messages that keep the leader in place while a large snapshot is written.
    pub fn keep_alive<T: From<RaftMessage>>(&self) -> Vec<(NodeId, T)> {
        self.log.keep_alive().into_iter().map(|(to, message)| (to, message.into())).collect()
    }

    /// Returns the latest time for the next call of [`Replicated::settle`].
    pub fn wake(&self) -> Time {
        if self.has_ready_read() || self.unfinished.is_some() {
            Time::ZERO
        } else {
            self.log.wake().min(self.transfers.wake())
        }
    }

    fn has_ready_read(&self) -> bool {
        self.confirmed.keys().next().is_some_and(|(index, _)| *index <= self.applied.index)
    }

    fn decode(snapshot: &Snapshot) -> Option<(M, AppliedRequests)> {
        let ((mut state, requests), additions) = postcard::take_from_bytes::<(M, _)>(&snapshot.data).ok()?;
        if !additions.is_empty() {
            state.restore_additions(additions)?;
        }
        Some((state, requests))
    }

    fn restore(&mut self, io: &mut Io<impl Service>, snapshot: &Snapshot) {
        (self.state, self.requests) = Self::decode(snapshot).expect("it was decoded before the log saw it");
        self.applied = snapshot.last;
        self.unfinished = None;
        self.state_size = snapshot.data.len();
        self.growth = LogGrowth::after(self.state_size);
        self.transfers.withdraw();
        self.group.report(io, ReplicaEvent::Restored { position: snapshot.last.index });
    }

    fn apply(&mut self, io: &mut Io<impl Service>, entry: &Entry, changes: &mut Vec<M::Change>) {
        let due = ReplicaEvent::encoded_state_if_due(
            self.applied.index,
            &mut self.state_size,
            &stored(&self.state, &self.requests),
        );
        if let Some(event) = due {
            self.group.report(io, event);
        }

        self.applied = entry.at;
        self.growth.add(&entry.data);
        self.group.report(io, ReplicaEvent::Applied { position: entry.at.index, digest: entry.digest() });

        // The entry with which a leader begins has no command. A forwarded proposal may be in the log twice, and is
        // applied once.
        if let Ok((id, command)) = postcard::from_bytes(&entry.data)
            && self.requests.first_time(id)
        {
            let outcome = self.state.apply(entry.at.index, command, changes);

            // Every node applies the command; the one at which the request waits answers it.
            if io.is_waiting(id) || self.guests.waiting.remove(&id) {
                io.reply(id, outcome.into());
            }
        }
    }

    /// Lets the log see the time and the disk, and performs its effects.
    pub fn settle(&mut self, io: &mut Io<impl Replicating>) -> LogNews<M::Change> {
        if std::mem::replace(&mut self.durable, io.durable) < io.durable {
            self.log.persisted(io.durable);
        }

        if io.now >= self.log.wake() {
            self.log.tick(io.now);
        }

        let step = self.transfers.tick(io.now, self.applied.index);
        self.transfer(io, step);
        self.guests.expire(io.now);

        let mut news = LogNews { changes: Vec::new(), restored: false, reads: Vec::new() };
        self.perform(io, &mut news, Io::rewrite);

        if self.compact(io) {
            self.transfers.withdraw();
            self.perform(io, &mut news, Io::compact);
        }

        // A read is linearizable once the state includes all that was committed when it began (Raft dissertation §6.4).
        while news.reads.len() < READS_PER_STEP && self.has_ready_read() {
            news.reads.extend(self.confirmed.pop_first().map(|(_, read)| read));
        }

        // A read whose message was lost is never confirmed. It is forgotten when its request has timed out.
        let is_waiting = |id| io.is_waiting(id) || self.guests.waiting.contains(&id);
        while let Some(lost) = self.unconfirmed.first_entry().filter(|read| !is_waiting(read.get().0)) {
            lost.remove();
        }
        news
    }

    /// Begins a snapshot if one is due, and goes on with it. Returns true when it has replaced the log.
    fn compact(&mut self, io: &mut Io<impl Service>) -> bool {
        if !self.transfers.allow_compaction(io.now) {
            self.unfinished = None;
        } else if self.unfinished.is_none() && self.growth.exceeds(MIN_LOG_BYTES) {
            let last = encode(&(&self.requests, self.state.additions()));
            let rest = Box::new(self.state.encoded_parts().chain([last]));

            // To move the bytes later would be a long step. Room that is not used takes no memory.
            let room = self.log.snapshot().map_or(0, |snapshot| 2 * snapshot.data.len());
            self.unfinished =
                Some(UnfinishedSnapshot { index: self.applied.index, encoded: Vec::with_capacity(room), rest });
        }

        let Some(snapshot) = self.unfinished.take_if(UnfinishedSnapshot::advance) else { return false };
        self.state_size = snapshot.encoded.len();
        self.growth = LogGrowth::after(self.state_size);

        if let Some(replaced) = self.log.snapshot().filter(|replaced| replaced.data.len() > MIN_LOG_BYTES) {
            io.discard(Box::new(replaced.clone()));
        }
        self.log.compact(snapshot.index, || snapshot.encoded.into())
    }

    /// Carries out the log's effects in order. `replace` replaces its records.
    fn perform<S: Replicating>(
        &mut self,
        io: &mut Io<S>,
        news: &mut LogNews<M::Change>,
        replace: fn(&mut Io<S>, Vec<RaftRecord>),
    ) {
        let mut effects = Vec::new();
        self.log.drain(&mut effects);

        for effect in effects {
            match effect {
                LogEffect::Send { to, message } => io.send(to, self.transfers.outgoing::<S::Message>(message)),
                LogEffect::Persist(records) => io.persist(records),
                LogEffect::Rewrite(records) => replace(io, records),
                LogEffect::Event(event) => self.group.report(io, event),
                LogEffect::Apply(entry) => self.apply(io, &entry, &mut news.changes),

                LogEffect::Restore(snapshot) => {
                    self.restore(io, &snapshot);
                    news.restored = true;
                }

                LogEffect::ReadReady { id, index } => {
                    if let Some(read) = self.unconfirmed.remove(&id) {
                        self.confirmed.insert((index, id), read);
                    }
                }

                // A service asks for no change of the members.
                LogEffect::MembersChanged { .. } => {}

                // The new leader knows nothing of these reads. They have changed nothing, so their clients can try
                // again.
                LogEffect::LeaderChanged => {
                    for (id, _) in std::mem::take(&mut self.unconfirmed).into_values() {
                        io.reply(id, no_leader());
                    }
                }
            }
        }
    }
}
