//! A state machine on Raft, as a part of a service.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::protocols::raft::{Raft, RaftMessage, RaftRecord};
use crate::replica::encoding::encode;
use crate::replica::replicated_log::{Entry, Index, LogConfig, LogEffect, Position, ReadId, ReplicatedLog, Snapshot};
use crate::replica::request_id::{AppliedRequests, RequestId};
use crate::replica::{NodeId, ReplicaEvent};
use crate::service::{HttpRequest, HttpResponse, Io, Service};
use crate::storage::log_growth::LogGrowth;

/// A log of at most so many bytes is not replaced by a snapshot.
const MIN_LOG_BYTES: usize = 32 << 10;
/// Number of entries before a snapshot that stay in memory.
const KEEP_ENTRIES: u64 = 64;

/// A state that changes only by commands, in the same way at every node.
pub(super) trait StateMachine: Debug + Default + Serialize + DeserializeOwned {
    type Command: Serialize + DeserializeOwned;
    /// An effect of a command on which the service acts.
    type Change;

    fn apply(&mut self, index: Index, command: Self::Command, changes: &mut Vec<Self::Change>) -> HttpResponse;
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
    requests: AppliedRequests,
    applied: Position,
    growth: LogGrowth,
    /// The size of the state when it was last reported.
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

impl<M: StateMachine> Replicated<M> {
    pub fn recover(io: &mut Io<impl Service>, records: Vec<RaftRecord>) -> Replicated<M> {
        let config =
            LogConfig { keep_entries: KEEP_ENTRIES, ..LogConfig::new(io.me, io.nodes.clone(), io.config.seed) };

        let mut replicated = Replicated {
            log: Raft::recover(config, io.now, records),
            state: M::default(),
            requests: AppliedRequests::default(),
            applied: Position::default(),
            growth: LogGrowth::default(),
            state_size: 0,
            durable: 0,
            unconfirmed: BTreeMap::new(),
            confirmed: BTreeMap::new(),
        };
        io.report(ReplicaEvent::Looking);

        if let Some(snapshot) = replicated.log.snapshot().cloned() {
            replicated.restore(io, &snapshot);
        }
        replicated
    }

    /// Returns true if this node leads, and has applied all that earlier leaders have committed.
    pub fn is_established(&self) -> bool {
        // Each term begins with an empty entry, which comes after all committed entries of earlier terms.
        self.log.is_leader() && self.applied.term == self.log.term()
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
        if Raft::snapshot_in(&message).is_none_or(|snapshot| Self::decode(snapshot).is_some()) {
            self.log.receive(io.now, from, message);
        }
    }

    fn decode(snapshot: &Snapshot) -> Option<(M, AppliedRequests)> {
        postcard::from_bytes(&snapshot.data).ok()
    }

    fn restore(&mut self, io: &mut Io<impl Service>, snapshot: &Snapshot) {
        (self.state, self.requests) = Self::decode(snapshot).expect("it was decoded before the log saw it");
        self.applied = snapshot.last;
        self.growth = LogGrowth::after(snapshot.data.len());
        io.report(ReplicaEvent::Restored { position: snapshot.last.index });
    }

    fn apply(&mut self, io: &mut Io<impl Service>, entry: &Entry, changes: &mut Vec<M::Change>) {
        let state = (&self.state, &self.requests);
        if let Some(event) = ReplicaEvent::encoded_state_if_due(self.applied.index, &mut self.state_size, &state) {
            io.report(event);
        }

        self.applied = entry.at;
        self.growth.add(&entry.data);
        io.report(ReplicaEvent::Applied { position: entry.at.index, digest: entry.digest() });

        // The entry with which a leader begins has no command. A forwarded proposal may be in the log twice, and is
        // applied once.
        if let Ok((id, command)) = postcard::from_bytes(&entry.data)
            && self.requests.first_time(id)
        {
            let response = self.state.apply(entry.at.index, command, changes);

            // Every node applies the command; the one at which the request waits answers it.
            if io.is_waiting(id) {
                io.reply(id, response);
            }
        }
    }

    /// Lets the log see the time and the disk, and performs its effects. All writes of the service must be the log's.
    pub fn settle(
        &mut self,
        io: &mut Io<impl Service<Record = RaftRecord, Message: From<RaftMessage>>>,
    ) -> LogNews<M::Change> {
        if std::mem::replace(&mut self.durable, io.durable) < io.durable {
            self.log.persisted(io.durable);
        }

        if io.now >= self.log.wake() {
            self.log.tick(io.now);
        }

        let mut news = LogNews { changes: Vec::new(), restored: false, reads: Vec::new() };
        self.perform(io, &mut news);

        let due = self.growth.exceeds(MIN_LOG_BYTES);
        let snapshot = || {
            let state = encode(&(&self.state, &self.requests));
            self.growth = LogGrowth::after(state.len());
            state
        };

        if due && self.log.compact(self.applied.index, snapshot) {
            self.perform(io, &mut news);
        }

        // A read is linearizable once the state includes all that was committed when it began (Raft dissertation §6.4).
        while let Some(read) = self.confirmed.first_entry().filter(|read| read.key().0 <= self.applied.index) {
            news.reads.push(read.remove());
        }

        // A read whose message was lost is never confirmed. It is forgotten when its request has timed out.
        while let Some(lost) = self.unconfirmed.first_entry().filter(|read| !io.is_waiting(read.get().0)) {
            lost.remove();
        }
        news
    }

    /// Carries out the log's effects in order.
    fn perform(
        &mut self,
        io: &mut Io<impl Service<Record = RaftRecord, Message: From<RaftMessage>>>,
        news: &mut LogNews<M::Change>,
    ) {
        let mut effects = Vec::new();
        self.log.drain(&mut effects);

        for effect in effects {
            match effect {
                LogEffect::Send { to, message } => io.send(to, message),
                LogEffect::Persist(records) => io.persist(records),
                LogEffect::Rewrite(records) => io.rewrite(records),
                LogEffect::Event(event) => io.report(event),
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
