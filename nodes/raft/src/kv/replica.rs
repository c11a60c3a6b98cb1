//! A replica: the consensus and the state machine joined.

mod admin;
mod applying;
mod audit;
mod compaction;
mod leases;
mod queries;

use std::collections::{BTreeMap, VecDeque};

use grudge_nodes_core::replica::audit::Audit;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::replica::replicated_log::{Index, LogEffect, Position, ReplicatedLog, Term};
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::replica::roster::MemberId;
use grudge_nodes_core::replica::{
    self, ClientId, Garbage, Input, NodeId, PersistentState, ReplicaEvent, Time, variant_name,
};
use grudge_nodes_core::storage::log_growth::LogGrowth;
use grudge_nodes_core::storage::snapshot::Snapshots;
use grudge_nodes_core::storage::wal::Recovered;

use self::admin::Administration;
use self::applying::Backlog;
use self::queries::LargeQuery;
use super::api::{
    AdminResponse, Consistency, Error, KvHeader, KvRangeRequest, KvReply, KvRequest, KvResponse, MAX_REQUEST_BYTES,
    ResponseWithHeader,
};
use super::auto_compaction::AutoCompaction;
use super::command::{Command, Operation};
use super::lease::Countdown;
use super::message::{KvMessage, LeaseRequest};
use super::mvcc::Survey;
use super::pending::{ForwardedRequest, PendingRead, PendingReads, Proposal, ReadRequest, Requester};
use super::state::Query;
use super::watch::Watchers;
use super::{KvConfig, KvState, txn};
use crate::raft::Raft;

type KvOutput<L> = replica::Output<KvReplica<L>>;

/// A replica of the key-value store, on a replicated log.
#[derive(Debug)]
pub struct KvReplica<L: ReplicatedLog = Raft> {
    config: KvConfig,
    log: L,
    state: KvState,
    /// The last entry of the log that the state contains.
    applied: Position,
    backlog: Backlog,
    large_queries: VecDeque<LargeQuery>,
    /// What this step has discarded, and would take long to free.
    garbage: Vec<Garbage>,
    growth: LogGrowth,
    /// Empty between steps; kept for its capacity.
    effects: Vec<LogEffect<L::Message, L::Record>>,
    /// The number of requests numbered in this incarnation.
    requests: u64,
    /// The numbers of requests that need one answer, and of those answers, for the audit.
    calls: usize,
    answers: usize,
    /// The unanswered proposals by their number, which is also the order of their deadlines.
    proposals: BTreeMap<u64, Proposal>,
    reads: PendingReads,
    watchers: Watchers,
    /// The requests about leases that wait for the leader, in the same order.
    forwarded: BTreeMap<u64, ForwardedRequest>,
    /// Only at a leader that has applied an entry of its term.
    countdown: Option<Countdown>,
    /// The position of the snapshot that the state started from; reported in the first step.
    restored: Option<u64>,
    snapshots: Snapshots<KvState, L::Message>,
    auto_compaction: AutoCompaction,
    admin: Administration,
}

impl<L: ReplicatedLog> KvReplica<L> {
    /// Returns the replicated log.
    #[must_use]
    pub fn log(&self) -> &L {
        &self.log
    }

    /// Returns the state machine.
    #[must_use]
    pub fn state(&self) -> &KvState {
        &self.state
    }

    /// Returns the last index of the log that the state machine contains.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.applied.index
    }

    fn next_request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId { node: self.config.id, life: self.log.life(), seq: self.requests }
    }

    /// Returns true if this incarnation of this replica has numbered the request.
    fn is_own(&self, id: RequestId) -> bool {
        id.node == self.config.id && id.life == self.log.life()
    }

    fn has_bug(&self, bug: Bug) -> bool {
        self.config.bugs.contains(&bug)
    }

    fn is_leader(&self) -> bool {
        self.log.is_leader()
    }

    fn reply(&self, client: ClientId, result: Result<KvResponse, Error>, out: &mut Vec<KvOutput<L>>) {
        self.reply_at(self.state.revision(), client, result, out);
    }

    fn reply_at(&self, revision: i64, client: ClientId, result: Result<KvResponse, Error>, out: &mut Vec<KvOutput<L>>) {
        let member_id = self.member().unwrap_or(MemberId(0));
        let header = KvHeader {
            cluster_id: self.state.cluster_id(),
            member: self.config.id,
            member_id,
            revision,
            term: self.log.term(),
        };
        let reply: KvReply = result.map(|response| ResponseWithHeader { header, response });
        out.push(KvOutput::Reply { client, reply });
    }

    fn on_request(&mut self, now: Time, client: ClientId, request: KvRequest, out: &mut Vec<KvOutput<L>>) {
        if let Err(error) = self.begin(now, client, request, out) {
            self.reply(client, Err(error), out);
        }
    }

    /// Starts a request.
    ///
    /// # Errors
    /// The request is invalid, or no leader is known.
    fn begin(
        &mut self,
        now: Time,
        client: ClientId,
        request: KvRequest,
        out: &mut Vec<KvOutput<L>>,
    ) -> Result<(), Error> {
        let operation = match request {
            KvRequest::Range(range) => return self.begin_range(now, client, range, out),

            KvRequest::Txn(request) => {
                txn::validate(&request)?;

                // A transaction without writes needs only a read index, and no entry in the log.
                if request.is_read_only() {
                    return self.start_read(now, Requester::Client(client), ReadRequest::Query(Query::txn(request)));
                }
                Operation::Txn(request)
            }

            KvRequest::Put(put) => {
                txn::validate_put(&put)?;
                Operation::Put(put)
            }

            KvRequest::DeleteRange(delete) => {
                txn::validate_span(&delete.span)?;
                Operation::DeleteRange(delete)
            }

            KvRequest::Compact { revision } => Operation::Compact { revision },
            KvRequest::LeaseGrant { id, ttl } => self.grant(id, ttl)?,
            KvRequest::LeaseRevoke { id } => Operation::LeaseRevoke { id },

            // Only the leader knows the remaining time of a lease.
            KvRequest::LeaseKeepAlive { id } => {
                return self.ask_leader(now, client, LeaseRequest::KeepAlive { id }, out);
            }
            KvRequest::LeaseTimeToLive { id, keys } => {
                return self.ask_leader(now, client, LeaseRequest::TimeToLive { id, keys }, out);
            }

            KvRequest::Leases => {
                return self.start_read(now, Requester::Client(client), ReadRequest::Query(Query::Leases));
            }
            KvRequest::Admin(request) => return self.begin_admin(now, client, request, out),

            // Watches and the status are served from the local state, even without a leader.
            KvRequest::Watch(request) => {
                self.watchers.request(self.state.store(), client, request);
                self.serve_watches(out);
                return Ok(());
            }
            KvRequest::Status => {
                self.reply(client, Ok(KvResponse::Status(self.status())), out);
                return Ok(());
            }
        };

        self.check_quota(&operation)?;
        if self.state.small_work(&operation).is_none() {
            self.queue_survey(now, client, operation);
            return Ok(());
        }
        self.propose(now, client, operation)
    }

    /// Starts a linearizable read, or answers a serializable one at once from the local state.
    fn begin_range(
        &mut self,
        now: Time,
        client: ClientId,
        range: KvRangeRequest,
        out: &mut Vec<KvOutput<L>>,
    ) -> Result<(), Error> {
        txn::validate_span(&range.span)?;
        match range.consistency {
            Consistency::Linearizable => {
                self.start_read(now, Requester::Client(client), ReadRequest::Query(Query::Range(range)))
            }
            Consistency::Serializable => {
                self.query(now, client, Query::Range(range), out);
                Ok(())
            }
        }
    }

    /// Proposes a change. Its client is answered when the change is applied, is known to be lost, or times out.
    fn propose(&mut self, now: Time, client: ClientId, operation: Operation) -> Result<(), Error> {
        self.propose_surveyed(now, client, operation, &[])
    }

    fn propose_surveyed(
        &mut self,
        now: Time,
        client: ClientId,
        operation: Operation,
        surveys: &[Survey],
    ) -> Result<(), Error> {
        let id = self.next_request();
        let command = Command { id, operation };
        let mut data = command.encode();
        if data.len() > MAX_REQUEST_BYTES {
            return Err(Error::RequestTooLarge);
        }
        if !surveys.is_empty() {
            data = Some(encode(&(&command, surveys))).filter(|both| both.len() <= MAX_REQUEST_BYTES).unwrap_or(data);
        }

        let term = self.log.propose(data).map_err(|_| Error::NoLeader)?;
        let deadline = now + self.config.timeouts.request;
        let txn = if let Operation::Txn(request) = command.operation { Some(Box::new(request)) } else { None };
        self.proposals.insert(id.seq, Proposal { client, term, txn, deadline });
        Ok(())
    }

    /// Proposes a change for which no client waits. Without a leader nothing happens.
    fn propose_own(&mut self, operation: Operation) {
        let command = Command { id: self.next_request(), operation };
        let _ = self.log.propose(command.encode());
    }

    /// Requests a read index from the consensus, and queues the read.
    fn start_read(&mut self, now: Time, requester: Requester, request: ReadRequest) -> Result<(), Error> {
        let id = self.log.read().map_err(|_| Error::NoLeader)?;
        self.reads.add(id, requester, request, now + self.config.timeouts.request);
        Ok(())
    }

    fn on_message(&mut self, now: Time, from: NodeId, message: KvMessage<L::Message>, out: &mut Vec<KvOutput<L>>) {
        match message {
            KvMessage::Log(message) => self.on_log_message(now, from, message, out),

            KvMessage::Transfer(message) => {
                let effect = self.snapshots.receive(now, from, message);
                self.transfer(now, effect, out);
            }

            KvMessage::Arriving => {
                self.log.hears(now, from);
                self.snapshots.hears(now, from);
            }

            KvMessage::LeaseRequest { id, request } => {
                // A renewal waits for a read index, so a deposed leader grants none. If this replica does not lead, the
                // request is dropped, and the sender's deadline ends it.
                if self.is_leader()
                    && self.start_read(now, Requester::Peer(from, id), ReadRequest::Lease(request)).is_err()
                {
                    tracing::debug!(%from, "cannot answer a request for a lease's time: no leader is known");
                }
            }

            KvMessage::LeaseResponse { id, response } => self.on_lease_response(now, id, response, out),
        }
    }

    /// Performs the effects of the consensus, and answers the reads that are ready.
    fn perform(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        // The buffer is taken out, since performing an effect borrows the whole replica.
        let mut effects = std::mem::take(&mut self.effects);
        self.log.drain(&mut effects);

        for effect in effects.drain(..) {
            match effect {
                LogEffect::Send { to, message } => out.push(KvOutput::Send { to, message: KvMessage::Log(message) }),
                LogEffect::Persist(records) => out.push(KvOutput::Persist(records)),
                LogEffect::Rewrite(records) => {
                    out.extend(self.snapshots.report().map(KvOutput::Event));
                    out.push(KvOutput::Rewrite(self.snapshots.checkpoint(records)));
                }
                LogEffect::Event(event) => out.push(KvOutput::Event(event)),
                LogEffect::Apply(entry) => self.on_committed(now, entry, out),
                LogEffect::Restore(snapshot) => self.restore(snapshot.last, out),
                LogEffect::ReadReady { id, index } => self.reads.ready(id, index),
                LogEffect::MembersChanged { id, result } => self.on_members_changed(id, result, out),
                LogEffect::LeaderChanged => self.on_leader_change(now, out),
            }
        }
        self.effects = effects;

        // A read is linearizable once the state has reached its read index (Ongaro's thesis, section 6.4).
        while let Some(read) = self.reads.take_ready(self.applied.index) {
            self.answer(now, read, out);
        }
    }

    fn serve_watches(&mut self, out: &mut Vec<KvOutput<L>>) {
        for (client, response) in self.watchers.responses(self.state.store()) {
            self.reply(client, Ok(KvResponse::Watch(response)), out);
        }
    }

    /// Answers the proposals of all terms before `term` with `error`.
    fn fail_proposals_before(&mut self, term: Term, error: Error, out: &mut Vec<KvOutput<L>>) {
        let mut lost = Vec::new();
        self.proposals.retain(|_, proposal| {
            let pending = proposal.term >= term;
            if !pending {
                lost.push(proposal.client);
            }
            pending
        });

        for client in lost {
            self.reply(client, Err(error), out);
        }
    }

    fn on_leader_change(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        self.admin.leaders_seen += u64::from(self.log.leader().is_some());
        self.admin.next_publication = now;
        self.stop_countdown(now);

        // The answer of a leader that has handed over may still be on its way.
        self.admin.give_up_changes(now + self.config.timeouts.log.heartbeat);

        // A read that has its index stays valid under any leader. The others would wait for theirs in vain.
        for read in self.reads.take_unready() {
            self.fail_read(&read, Error::LeaderChanged, out);
        }

        // The old leader may have renewed the lease already, so the outcome is unknown.
        for forwarded in std::mem::take(&mut self.forwarded).into_values() {
            self.reply(forwarded.client, Err(Error::Timeout), out);
        }
    }

    fn fail_read(&self, read: &PendingRead, error: Error, out: &mut Vec<KvOutput<L>>) {
        // Another replica detects the leader change itself, and its own deadline ends the request.
        if let Requester::Client(client) = read.requester {
            self.reply(client, Err(error), out);
        }
    }

    /// Answers a read whose read index has been applied.
    fn answer(&mut self, now: Time, read: PendingRead, out: &mut Vec<KvOutput<L>>) {
        match (read.request, read.requester) {
            (ReadRequest::Lease(request), requester) => self.serve_lease(now, requester, request, out),
            (_, Requester::Peer(..)) => unreachable!("a peer asks only about leases"),
            (ReadRequest::Query(query), Requester::Client(client)) => self.query(now, client, query, out),
            (ReadRequest::Members, Requester::Client(client)) => {
                self.reply(client, Ok(self.member_list(self.roster())), out);
            }
            (ReadRequest::Alarms, Requester::Client(client)) => {
                self.reply(client, Ok(KvResponse::Admin(AdminResponse::Alarms(self.state.alarms()))), out);
            }
        }
    }

    /// Does the next piece of each kind of large work.
    fn continue_work(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        self.continue_applying(now, out);
        self.continue_queries(now, out);

        self.watchers.resume();
        self.serve_watches(out);
    }

    fn has_work(&self) -> bool {
        let store = self.state.store();
        store.is_purging()
            || store.is_deleting()
            || self.watchers.is_busy()
            || !self.backlog.is_empty()
            || !self.large_queries.is_empty()
            || self.countdown.as_ref().is_some_and(Countdown::is_taking_over)
    }

    fn tick(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        self.log.tick(now);
        self.continue_work(now, out);
        self.time_out_requests(now, out);
        self.expire_leases(now, out);
        self.compact_history(now);

        let effect = self.snapshots.tick(now);
        self.transfer(now, effect, out);
    }

    /// Fails the requests whose deadline has passed. All have the same timeout, so the oldest expire first.
    fn time_out_requests(&mut self, now: Time, out: &mut Vec<KvOutput<L>>) {
        while let Some((&seq, proposal)) = self.proposals.first_key_value()
            && proposal.deadline <= now
        {
            let client = proposal.client;
            self.proposals.remove(&seq);
            self.reply(client, Err(Error::Timeout), out);
        }

        while let Some(read) = self.reads.take_expired(now) {
            self.fail_read(&read, Error::Timeout, out);
        }

        while let Some((&seq, forwarded)) = self.forwarded.first_key_value()
            && forwarded.deadline <= now
        {
            let client = forwarded.client;
            self.forwarded.remove(&seq);
            self.reply(client, Err(Error::Timeout), out);
        }
    }
}

impl<L: ReplicatedLog> replica::Replica for KvReplica<L> {
    type Config = KvConfig;
    type Record = L::Record;
    type Message = KvMessage<L::Message>;
    type Request = KvRequest;
    type Reply = KvReply;

    const HAS_CHANGING_MEMBERS: bool = true;

    fn has_changed_members(records: &[L::Record]) -> bool {
        L::has_changed_members(records)
    }

    fn take_addresses(&mut self) -> Vec<(NodeId, Vec<String>)> {
        self.new_addresses()
    }

    fn take_garbage(&mut self) -> Vec<Garbage> {
        std::mem::take(&mut self.garbage)
    }

    fn retirement(&self) -> Option<String> {
        self.retirement_reason()
    }

    fn arriving() -> Option<Self::Message> {
        Some(KvMessage::Arriving)
    }

    fn message_name(&self, message: &Self::Message) -> String {
        match message {
            KvMessage::Log(message) => L::message_name(message),
            other => variant_name(other),
        }
    }

    fn recover(config: KvConfig, now: Time, Recovered { records, pieces, .. }: Recovered<L::Record>) -> Self {
        let log_config = config.log();
        let admin = Administration::new(log_config.founders());

        let log = L::recover(log_config, now, records);
        let snapshot = log.snapshot();
        let snapshots = Snapshots::recover(config.piece_bytes, snapshot.map(|it| (it.last.index, &it.data)), pieces);

        // The state starts from the snapshot. The log hands out the later entries again once they are known to be
        // committed.
        let mut replica = KvReplica {
            watchers: Watchers::new(config.batches(), config.bugs.clone()),
            state: KvState::default().with_batches(config.batches()),
            config,
            backlog: Backlog::default(),
            large_queries: VecDeque::new(),
            garbage: Vec::new(),
            effects: Vec::new(),
            growth: LogGrowth::default(),
            applied: snapshot.map_or_else(Position::default, |snapshot| snapshot.last),
            restored: snapshot.map(|snapshot| snapshot.last.index),
            log,
            requests: 0,
            calls: 0,
            answers: 0,
            proposals: BTreeMap::new(),
            reads: PendingReads::default(),
            forwarded: BTreeMap::new(),
            countdown: None,
            snapshots,
            auto_compaction: AutoCompaction::default(),
            admin,
        };

        if replica.restored.is_some() {
            replica.load_snapshot();
        }
        replica
    }

    fn may_overtake(reply: &KvReply) -> bool {
        match reply.as_ref().map(|reply| &reply.response) {
            // These replies promise nothing about the disk.
            Ok(KvResponse::Status(_)) | Err(Error::NoLeader | Error::Timeout) => true,

            // These show applied entries only, which some logs apply only when they are durable.
            Ok(KvResponse::Range(_) | KvResponse::Put(_) | KvResponse::DeleteRange(_) | KvResponse::Txn(_)) => {
                L::APPLIES_DURABLE
            }
            _ => false,
        }
    }

    fn keep_alive(&self) -> Vec<(NodeId, Self::Message)> {
        self.log.keep_alive().into_iter().map(|(to, message)| (to, KvMessage::Log(message))).collect()
    }

    fn step(&mut self, now: Time, input: Input<Self>, out: &mut Vec<KvOutput<L>>) {
        self.garbage.clear();
        self.backlog.renew_allowance(self.config.batches());

        let first_output = out.len();
        self.calls += usize::from(audit::is_call(&input));

        if let Some(position) = self.restored.take() {
            out.push(KvOutput::Event(ReplicaEvent::Restored { position }));
            out.extend(self.snapshots.report().map(KvOutput::Event));
        }

        match input {
            Input::Tick => self.tick(now, out),
            Input::Message { from, message } => self.on_message(now, from, message, out),
            Input::Request { client, request } => self.on_request(now, client, request, out),
            Input::Persisted(n) => self.log.persisted(n),
        }

        self.publish_profile(now);
        self.perform(now, out);
        self.retire_if_removed(now);

        // A compaction has effects of its own: the log is rewritten.
        let wants_snapshot = self.settle_admin(now, out);
        if (wants_snapshot && self.take_snapshot(now)) || self.compact(now) {
            self.perform(now, out);
        }

        self.answers += out[first_output..].iter().filter(|output| audit::is_answer(output)).count();
    }

    fn wake(&self) -> Time {
        let deadlines = [
            self.proposals.first_key_value().map(|(_, proposal)| proposal.deadline),
            self.reads.deadline(),
            self.snapshots.wake(),
            self.admin.wake(),
            // Each tick does a piece of the large work, so the next one is due at once.
            self.has_work().then_some(Time::ZERO),
            self.forwarded.first_key_value().map(|(_, forwarded)| forwarded.deadline),
            self.countdown.as_ref().filter(|_| self.is_leader()).and_then(Countdown::next),
        ];
        deadlines.into_iter().flatten().fold(self.log.wake(), Time::min)
    }

    fn persistent_state(&self) -> PersistentState {
        self.log.persistent_state()
    }

    fn audit(cluster: &[&Self]) -> Audit {
        L::audit(&cluster.iter().map(|replica| &replica.log).collect::<Vec<_>>())?;
        cluster.iter().try_for_each(|replica| replica.audit_alone())
    }

    fn audit_step(&self, outputs: &[KvOutput<L>], _: &[&Self]) -> Audit {
        self.audit_outputs(outputs)
    }

    fn audit_at_rest(cluster: &[&Self]) -> Audit {
        cluster.iter().try_for_each(|replica| replica.audit_idleness(cluster))
    }

    fn check(&self) -> Result<(), String> {
        self.log.check()?;
        if self.applied.index > self.log.commit() {
            return Err(format!(
                "{}: applied {}, but only {} is committed",
                self.config.id,
                self.applied.index,
                self.log.commit()
            ));
        }

        Ok(())
    }
}
