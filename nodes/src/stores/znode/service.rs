//! One server of the ZooKeeper service: connections, sessions and watches on top of the broadcast.
//!
//! # Guarantees
//!
//! - The requests of a connection are answered in order, and a read sees the writes before it.
//! - A watch event is sent before any reply that shows the change, including the reply to the writer.
//! - The server that received a write answers it, with its zxid, when it has applied it.
//! - A `sync` is answered when a quorum has confirmed, after the request, that the leader still led, and all that was
//!   committed before is applied here. (Apache's leader answers without a quorum.) So a read after it is linearizable;
//!   a plain read is not.
//! - Without an established leader all connections are closed, and only [read-only mode](super::read_only) opens any.
//!
//! # Tickets
//!
//! A request that needs the leader gets a *ticket*, a number that returns with the transaction (see [`RequestOrigin`])
//! or with the [`LeaderReply`]. Tickets are dropped with their connection, so that a late answer reaches no other
//! client.
//!
//! # Not supported
//!
//! Quotas and local sessions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::access::{Caller, Permission, Scheme};
use super::connection::{ConnectionPhase, PendingRequest, ZkConnection};
use super::error::ErrorCode;
use super::leader::{LeaderAction, LeaderReply, LeaderRequest, LeaderState, RequestingServer, Writer};
use super::op::{ClientOp, ClientOrigin, Connect, LocalOp, OpResult, Reconfig, WriteOp, ZkReply, ZkRequest};
use super::reconfig;
use super::replica::ZkConfig;
use super::session::{Password, SessionId};
use super::txn::{Replay, RequestOrigin, SessionTxn, TreeChange, ZkState};
use super::watch::Watches;
use crate::protocols::zab::{self, FollowerLink, Zab};
use crate::replica::ReplicaEvent;
use crate::replica::bugs::Bug;
use crate::replica::encoding::encode;
use crate::replica::{ClientId, Time};
use crate::storage::log_growth::LogGrowth;
use crate::storage::snapshot::SnapshotState;

/// The size of a log that is replaced, however few transactions it has; more if the state is large.
const LARGE_LOG: usize = 16 << 20;

/// An effect for [`ZkReplica`](super::ZkReplica) to perform.
#[derive(Debug)]
pub(crate) enum ServiceEffect {
    Reply { client: ClientId, reply: ZkReply },
    Propose(Bytes),
    Reconfigure(Box<Writer>, Reconfig),
    ReportStatus(ClientId),
    Barrier(u64),
    SendToLeader(Bytes),
    SendToFollower(FollowerLink, Bytes),
}

/// The role of a server in the broadcast.
#[derive(Debug)]
pub(super) enum ServerRole {
    Looking { since: Time },
    Following,
    Leading(Box<LeaderState>),
}

/// The service of one server.
#[derive(Debug)]
pub(crate) struct ZkService {
    pub(super) config: ZkConfig,
    /// The wall-clock time of this start, which tells it from the earlier ones of this server.
    incarnation: u64,
    /// The wall-clock time at time zero of the replica, by the latest reading, in milliseconds since 1970.
    wall_ms: i64,
    rng: ChaCha8Rng,
    pub(super) state: ZkState,
    /// Set while the state is only a preview for read-only mode.
    pub(super) is_preview: bool,
    /// The listing of the members with which the ensemble was founded, if it is published.
    pub(super) founders: Option<Bytes>,
    /// Set while the ensemble has only one member.
    pub(super) is_alone: bool,
    pub(super) role: ServerRole,
    pub(super) connections: BTreeMap<ClientId, ZkConnection>,
    /// The connection of each session that is open on this server.
    attached: BTreeMap<SessionId, ClientId>,
    pub(super) watches: Watches,
    /// The connection that waits for each ticket.
    pub(super) tickets: BTreeMap<u64, ClientId>,
    next_ticket: u64,
    next_session: i64,
    next_barrier: u64,
    /// Sessions with a sign of life since the last report to the leader.
    active_sessions: BTreeSet<SessionId>,
    /// Time of the next report.
    report_at: Time,
    /// The number of transactions until the next snapshot.
    until_snapshot: u32,
    growth: LogGrowth,
    /// The state in the middle of the last transaction; only with the seeded bug `zab-multi-zxid`.
    half_applied: Option<ZkState>,
    /// A broken invariant.
    defect: Option<String>,
}

impl ZkService {
    /// Creates a server with an empty state.
    pub(crate) fn new(config: ZkConfig, now: Time) -> ZkService {
        let started_ms = config.wall_ms.wrapping_add(now.as_millis() as i64);
        let mut rng = ChaCha8Rng::seed_from_u64(config.seed ^ (started_ms as u64));
        let until_snapshot = draw_snapshot(&config, &mut rng);

        // As in ZooKeeper: the number of the server, 40 bits of clock, 16 bits of counter.
        let server = (config.zab.id.0 << 56) as i64;
        let next_session = server | ((started_ms << 16) & 0x00ff_ffff_ffff_ffff);

        ZkService {
            incarnation: started_ms as u64,
            wall_ms: config.wall_ms,
            rng,
            state: ZkState::default(),
            is_preview: false,
            founders: None,
            is_alone: false,
            role: ServerRole::Looking { since: now },
            connections: BTreeMap::new(),
            attached: BTreeMap::new(),
            watches: Watches::default(),
            tickets: BTreeMap::new(),
            next_ticket: 1,
            next_session,
            next_barrier: 1,
            active_sessions: BTreeSet::new(),
            report_at: Time::MAX,
            until_snapshot,
            growth: LogGrowth::default(),
            half_applied: None,
            defect: None,
            config,
        }
    }

    /// Returns the latest time for the next tick.
    pub(crate) fn wake(&self) -> Time {
        match &self.role {
            ServerRole::Looking { .. } => Time::MAX,
            ServerRole::Following => self.report_at,
            ServerRole::Leading(leader) => leader.wake(&self.state).unwrap_or(Time::MAX),
        }
    }

    /// Checks the invariants.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.defect.clone().map_or(Ok(()), Err)
    }

    /// Records a defect if this session has ended and still owns nodes.
    fn check_owner(&mut self, owner: SessionId) {
        let orphans = !self.state.sessions.contains_key(&owner) && self.state.tree.ephemerals(owner).next().is_some();
        if orphans && !self.config.zab.bugs.contains(&Bug::ZabEphemeralReplay) {
            self.defect = Some(format!("ephemeral nodes outlive their session {owner}"));
        }
    }

    /// Expires sessions and sweeps nodes at the leader, and reports active sessions at a follower.
    pub(crate) fn tick(&mut self, now: Time, out: &mut Vec<ServiceEffect>) {
        let clock = self.clock(now);
        match &mut self.role {
            ServerRole::Looking { .. } => {}

            // Only the leader expires sessions, so it has to hear of the clients of its followers.
            ServerRole::Following if now >= self.report_at => {
                self.report_at = Time::MAX;
                let sessions = std::mem::take(&mut self.active_sessions).into_iter().collect();
                out.push(ServiceEffect::SendToLeader(encode(&LeaderRequest::Touch(sessions))));
            }
            ServerRole::Following => {}

            ServerRole::Leading(leader) => {
                let mut actions = Vec::new();
                leader.expire(now, clock, &mut actions);
                leader.sweep(now, clock, &self.state, &self.config, &mut actions);
                self.perform(now, actions, out);
            }
        }
    }

    /// Adopts a new role in the broadcast, and closes all connections.
    pub(crate) fn change_role(&mut self, now: Time, status: zab::ZabStatus, out: &mut Vec<ServiceEffect>) {
        // The fate of their pending requests is unknown now. The clients reconnect, and resume their sessions.
        let clients: Vec<ClientId> = self.connections.keys().copied().collect();
        for client in clients {
            self.close(client, out);
        }

        self.end_preview();
        self.active_sessions.clear();
        self.report_at = Time::MAX;

        // Barrier tokens are never used twice, so that a late confirmation answers no sync of a later leadership.
        if let ServerRole::Leading(leader) = &self.role {
            self.next_barrier = leader.next_barrier();
        }

        self.role = match status {
            zab::ZabStatus::Looking => ServerRole::Looking { since: now },
            zab::ZabStatus::Following { .. } => ServerRole::Following,
            zab::ZabStatus::Leading { .. } => {
                let leader = LeaderState::new(now, self.config.tick, self.next_barrier, &self.state);
                ServerRole::Leading(Box::new(leader))
            }
        };
    }

    /// Handles a request of a client.
    pub(crate) fn request(&mut self, now: Time, client: ClientId, request: ZkRequest, out: &mut Vec<ServiceEffect>) {
        match request {
            ZkRequest::Status => out.push(ServiceEffect::ReportStatus(client)),
            ZkRequest::Details(topic) => {
                let reply = ZkReply::Details(Box::new(self.details(topic)));
                out.push(ServiceEffect::Reply { client, reply });
            }
            ZkRequest::Disconnected => self.forget(client),
            ZkRequest::Connect(connect) => self.connect(now, client, &connect, ClientOrigin::default(), out),
            ZkRequest::ConnectFrom(connect, origin) => self.connect(now, client, &connect, *origin, out),
            ZkRequest::Op { xid, op } => self.op(now, client, xid, op, out),
        }
    }

    /// Returns the change that a request asks for; or, if it is refused, the transaction that tells its client so.
    pub(crate) fn plan_change(
        &self,
        now: Time,
        zab: &Zab,
        writer: Writer,
        request: &Reconfig,
    ) -> Result<zab::Change, Bytes> {
        let members = reconfig::plan(request, &writer.caller, zab, &self.state.tree, &self.config.options);
        let payload = |write| writer.txn(self.clock(now), write).encode();

        match members {
            Ok(members) => Ok(zab::Change { payload: payload(WriteOp::Reconfigured(members.clone())), members }),
            Err(error) => Err(payload(WriteOp::Failed(error))),
        }
    }

    /// Handles a message of a follower to this leader.
    pub(crate) fn receive_from_follower(
        &mut self,
        now: Time,
        link: FollowerLink,
        app: &[u8],
        out: &mut Vec<ServiceEffect>,
    ) {
        match postcard::from_bytes(app) {
            Ok(request) => self.handle_leader_request(now, RequestingServer::Follower(link), request, out),
            Err(error) => {
                tracing::warn!(from = %link.follower, %error, "dropped a request of a follower that cannot be decoded")
            }
        }
    }

    /// Handles a message of the leader to this follower.
    pub(crate) fn receive_from_leader(&mut self, now: Time, app: &[u8], out: &mut Vec<ServiceEffect>) {
        match postcard::from_bytes(app) {
            Ok(reply) => self.handle_leader_reply(now, reply, out),
            Err(error) => tracing::warn!(%error, "dropped a message of the leader that cannot be decoded"),
        }
    }

    /// Answers the sync of a barrier that a quorum has confirmed.
    pub(crate) fn barrier_confirmed(&mut self, now: Time, token: u64, out: &mut Vec<ServiceEffect>) {
        if let ServerRole::Leading(leader) = &mut self.role {
            let mut actions = Vec::new();
            leader.barrier_confirmed(token, &mut actions);
            self.perform(now, actions, out);
        }
    }

    /// Replaces the state by a snapshot, received from another server or read from the own log.
    pub(crate) fn restore(&mut self, zxid: i64, state: Option<&ZkState>) {
        let Some(state) = state else {
            self.defect = Some(format!("the snapshot of {zxid:#x} is incomplete"));
            return;
        };

        self.end_preview();
        self.state = ZkState { zxid, ..state.clone() };
        self.growth = LogGrowth::after(state.size());
        state.tree.owners().for_each(|owner| self.check_owner(owner));
        self.until_snapshot = draw_snapshot(&self.config, &mut self.rng);
    }

    /// Applies a committed transaction.
    pub(crate) fn deliver(
        &mut self,
        now: Time,
        zxid: i64,
        payload: &[u8],
        replayed: bool,
        out: &mut Vec<ServiceEffect>,
    ) {
        self.end_preview();
        self.until_snapshot = self.until_snapshot.saturating_sub(1);
        self.growth.add(payload);

        // The first step of a change of members is of no concern to clients.
        if payload.is_empty() {
            self.state.zxid = zxid;
            return;
        }

        let txn = match SessionTxn::decode(payload) {
            Ok(txn) => txn,
            Err(error) => {
                self.defect = Some(format!("the transaction {zxid:#x} cannot be read: {error}"));
                return;
            }
        };

        // Two seeded bugs act here: one skips the cleanup of a replayed session, the other keeps half of a multi for
        // the next snapshot.
        let replay_bug = self.config.zab.bugs.contains(&Bug::ZabEphemeralReplay);
        let replay = if replayed && replay_bug { Replay::KeepsEphemerals } else { Replay::Normal };
        let half_applied = self.is_split_by_snapshot(&txn).then(|| self.state.apply_half_of_multi(zxid, &txn));
        let applied = self.state.apply(zxid, &txn, replay);
        self.half_applied = half_applied.filter(|_| matches!(applied.result, Ok(OpResult::Multi(_))));

        // Watch events go out before any reply that shows the change, including the reply to the writer.
        applied.changes.iter().for_each(|change| self.fire_watches(change, out));

        self.check_owner(txn.session);
        self.track(now, &txn);

        // Only the incarnation that received the write answers it: tickets start anew after a restart.
        if let Some(RequestOrigin { node, life, ticket }) = txn.origin
            && (node, life) == (self.config.zab.id, self.incarnation)
        {
            self.complete_write(now, ticket, &txn.write, zxid, applied.result, out);
        }

        // The connection closes after the reply, so that a client that ends its session learns the result.
        if txn.write == WriteOp::CloseSession
            && let Some(client) = self.attached.get(&txn.session).copied()
        {
            self.close(client, out);
        }
    }

    fn fire_watches(&mut self, change: &TreeChange, out: &mut Vec<ServiceEffect>) {
        let may_see = |client: ClientId, path: &str| {
            // A parent that the same transaction has deleted is judged by its child.
            let of_parent = self.state.tree.list_of(path).filter(|_| path != change.path);
            self.connections[&client].caller.may(Permission::Read, of_parent.unwrap_or(&change.acl))
        };

        for (client, kind, path) in self.watches.fire(change, may_see) {
            out.push(ServiceEffect::Reply { client, reply: ZkReply::Event { kind, path } });
        }
    }

    /// Returns the report of the state after the transaction with this zxid, if one is due.
    pub(crate) fn state_if_due(&self, zxid: u64) -> Option<ReplicaEvent> {
        ReplicaEvent::state_if_due(zxid, self.state.size(), || self.state.digest())
    }

    /// Returns the state for a snapshot, if one is due. Called when all committed transactions are delivered.
    pub(crate) fn snapshot(&mut self) -> Option<ZkState> {
        if self.until_snapshot > 0 && !self.growth.exceeds(LARGE_LOG) {
            return None;
        }

        self.until_snapshot = draw_snapshot(&self.config, &mut self.rng);
        self.growth = LogGrowth::after(self.state.size());
        Some(self.half_applied.take().unwrap_or_else(|| self.state.clone()))
    }

    /// Returns true if a snapshot is due in the middle of this transaction: the seeded bug `zab-multi-zxid`.
    fn is_split_by_snapshot(&self, txn: &SessionTxn) -> bool {
        self.until_snapshot == 0
            && matches!(txn.write, WriteOp::Multi(_))
            && self.config.zab.bugs.contains(&Bug::ZabMultiZxid)
    }

    /// Returns the replicated state.
    pub(crate) fn state(&self) -> &ZkState {
        &self.state
    }

    /// At the leader, notes the effect of a transaction on the timeouts of sessions and on sweeps.
    fn track(&mut self, now: Time, txn: &SessionTxn) {
        let ServerRole::Leading(leader) = &mut self.role else { return };
        match &txn.write {
            WriteOp::OpenSession { .. } | WriteOp::SetTimeout(_) => {
                if let Some(session) = self.state.sessions.get(&txn.session) {
                    leader.session_opened(now, txn.session, session.timeout());
                }
            }
            WriteOp::CloseSession => leader.session_ended(txn.session),
            WriteOp::Sweep { path, .. } => leader.swept(path),
            WriteOp::Node(_) | WriteOp::Multi(_) | WriteOp::Reconfigured(_) | WriteOp::Failed(_) => {}
        }
    }

    /// Handles the first request of a connection, which asks the leader to open or resume a session.
    fn connect(
        &mut self,
        now: Time,
        client: ClientId,
        connect: &Connect,
        origin: ClientOrigin,
        out: &mut Vec<ServiceEffect>,
    ) {
        let serving = match self.role {
            ServerRole::Looking { .. } => origin.accepts_read_only && self.is_read_only(now),
            ServerRole::Following => true,
            ServerRole::Leading(_) => self.config.options.leader_serves || self.is_alone,
        };

        // A server that is behind the client would show it an older state.
        let stale_connect = self.config.zab.bugs.contains(&Bug::ZabStaleConnect);
        let behind = connect.last_zxid_seen > self.state.zxid && !stale_connect;
        if !serving || behind || self.connections.contains_key(&client) {
            return self.close(client, out);
        }

        let mut caller = Caller::default();
        caller.address = origin.address;
        caller.is_super = self.config.options.skips_acl;
        if origin.subject.is_some_and(|subject| caller.identify(Scheme::X509, subject).is_err()) {
            return self.close(client, out);
        }

        self.connections.insert(client, ZkConnection::new(caller));
        if let ServerRole::Looking { .. } = self.role {
            return self.open_read_only(client, connect, out);
        }

        let (session, password) = connect.resume.unwrap_or_else(|| self.draw_session());
        let timeout_ms = self.config.session_timeout(connect.timeout_ms);
        let writer = self.writer(client, session);
        let ticket = writer.origin.ticket;

        // Only the leader can tell whether a session is alive, since this server may not have applied its end. A new
        // session is a write, so that all servers learn of it.
        let request = match connect.resume {
            Some(_) => LeaderRequest::Resume { writer, password, timeout_ms },
            None => LeaderRequest::Write(writer, WriteOp::OpenSession { password, timeout_ms }),
        };

        if let Some(connection) = self.connections.get_mut(&client) {
            connection.phase = ConnectionPhase::Opening { ticket, session };
        }

        // Zab-stale-connect: resumes the session from the local state, without waiting for the leader.
        if stale_connect && connect.resume.is_some() && self.state.sessions.contains_key(&session) {
            self.granted(now, ticket, out);
        }
        self.send_to_leader(now, request, out);
    }

    /// Returns the number and the password of a new session.
    pub(super) fn draw_session(&mut self) -> (SessionId, Password) {
        let session = SessionId(self.next_session);
        self.next_session = self.next_session.wrapping_add(1);

        let mut password: Password = [0; 16];
        self.rng.fill_bytes(&mut password);
        (session, password)
    }

    /// Accepts an operation of a client.
    fn op(&mut self, now: Time, client: ClientId, xid: i32, op: ClientOp, out: &mut Vec<ServiceEffect>) {
        let Some(connection) = self.connections.get_mut(&client) else {
            return self.close(client, out);
        };
        connection.held.push_back((xid, op));

        // Any request counts as a sign of life, not only a ping.
        if let ConnectionPhase::Open(session) = connection.phase {
            self.touch_session(now, session);
        }
        self.forward_held(now, client, out);
    }

    /// Forwards or queues the held requests of a client, up to the next sync.
    fn forward_held(&mut self, now: Time, client: ClientId, out: &mut Vec<ServiceEffect>) {
        while let Some(connection) = self.connections.get_mut(&client)
            && let Some(session) = connection.forwarding_session()
            && let Some((xid, op)) = connection.held.pop_front()
        {
            let (pending, request) = self.prepare(client, session, xid, op);
            if let Some(connection) = self.connections.get_mut(&client) {
                // The request is queued first, because a server that leads may answer it as soon as it is sent.
                connection.queue.push_back(pending);
            }

            match request {
                Some(request) => self.send_to_leader(now, request, out),
                None => self.drain(client, out),
            }
        }
    }

    /// Returns the entry of an operation in its connection's queue, and its request to the leader if it needs one.
    fn prepare(
        &mut self,
        client: ClientId,
        session: SessionId,
        xid: i32,
        op: ClientOp,
    ) -> (PendingRequest, Option<LeaderRequest>) {
        let is_read_only = matches!(self.role, ServerRole::Looking { .. });
        let refused = |error| (PendingRequest::Local { xid, op: LocalOp::Refused(error) }, None);

        match op {
            ClientOp::Local(LocalOp::Unknown) => {
                // ZooKeeper rejects unknown operations before a processor sets the zxid of the answer.
                (PendingRequest::Last(ZkReply::Answer { xid, zxid: -1, result: Err(ErrorCode::Unimplemented) }), None)
            }
            ClientOp::Local(op) => (PendingRequest::Local { xid, op }, None),

            ClientOp::Authenticate(step) => {
                let connection = self.connections.get_mut(&client).expect("the request was taken from it");
                let result = connection.authenticate(step, &self.config.options, || self.rng.random());
                let pending = if result.is_ok() { PendingRequest::Done } else { PendingRequest::Last };
                (pending(ZkReply::Answer { xid, zxid: 0, result }), None)
            }

            ClientOp::Write(WriteOp::CloseSession) if is_read_only => {
                (PendingRequest::Last(ZkReply::Answer { xid, zxid: self.state.zxid, result: Ok(OpResult::Done) }), None)
            }
            _ if is_read_only => refused(ErrorCode::NotReadOnly),

            ClientOp::Write(write) if !self.config.options.allows_ttl && write.has_ttl() => {
                refused(ErrorCode::Unimplemented)
            }
            ClientOp::Write(write) => {
                let writer = self.writer(client, session);
                (PendingRequest::Write { ticket: writer.origin.ticket, xid }, Some(LeaderRequest::Write(writer, write)))
            }

            ClientOp::Reconfig(request) => {
                let writer = self.writer(client, session);
                let pending = PendingRequest::Reconfig { ticket: writer.origin.ticket, xid };
                (pending, Some(LeaderRequest::Reconfig(writer, request)))
            }

            ClientOp::Sync { path } => {
                let ticket = self.ticket(client);
                (PendingRequest::Sync { ticket, xid, path }, Some(LeaderRequest::Sync { ticket }))
            }
        }
    }

    /// Renews the timeout of a session at the leader: its client is alive.
    fn touch_session(&mut self, now: Time, session: SessionId) {
        match &mut self.role {
            ServerRole::Looking { .. } => {}
            ServerRole::Following => {
                // Reports are batched. Half a tick is well within the shortest timeout, which is two ticks.
                self.active_sessions.insert(session);
                self.report_at = self.report_at.min(now + self.config.tick / 2);
            }
            ServerRole::Leading(leader) => leader.touch(now, session),
        }
    }

    fn send_to_leader(&mut self, now: Time, request: LeaderRequest, out: &mut Vec<ServiceEffect>) {
        match self.role {
            ServerRole::Looking { .. } => {}
            ServerRole::Following => out.push(ServiceEffect::SendToLeader(encode(&request))),
            ServerRole::Leading(_) => self.handle_leader_request(now, RequestingServer::Leader, request, out),
        }
    }

    /// Handles a request to the leader, if this server leads.
    fn handle_leader_request(
        &mut self,
        now: Time,
        server: RequestingServer,
        request: LeaderRequest,
        out: &mut Vec<ServiceEffect>,
    ) {
        let clock = self.clock(now);
        if let ServerRole::Leading(leader) = &mut self.role {
            let mut actions = Vec::new();
            leader.handle(now, clock, &self.state, server, request, &mut actions);
            self.perform(now, actions, out);
        }
    }

    /// Performs the actions of the leader.
    fn perform(&mut self, now: Time, actions: Vec<LeaderAction>, out: &mut Vec<ServiceEffect>) {
        for action in actions {
            match action {
                LeaderAction::Propose(txn) => out.push(ServiceEffect::Propose(txn.encode())),
                LeaderAction::Reconfigure(writer, request) => {
                    out.push(ServiceEffect::Reconfigure(Box::new(writer), request))
                }
                LeaderAction::Barrier(token) => out.push(ServiceEffect::Barrier(token)),
                LeaderAction::Reply(RequestingServer::Leader, reply) => self.handle_leader_reply(now, reply, out),
                LeaderAction::Reply(RequestingServer::Follower(link), reply) => {
                    out.push(ServiceEffect::SendToFollower(link, encode(&reply)))
                }
            }
        }
    }

    fn handle_leader_reply(&mut self, now: Time, reply: LeaderReply, out: &mut Vec<ServiceEffect>) {
        match reply {
            LeaderReply::Granted { ticket } => self.granted(now, ticket, out),

            LeaderReply::Refused { ticket } => self.refused(ticket, out),

            LeaderReply::SessionMoved { session, client } => {
                // The notice may be late, and the session back here on a newer connection.
                if self.attached.get(&session) == Some(&client) {
                    self.close(client, out);
                }
            }
        }
    }

    /// Completes a sync or the resumption of a session that the leader has granted.
    fn granted(&mut self, now: Time, ticket: u64, out: &mut Vec<ServiceEffect>) {
        let Some(client) = self.tickets.remove(&ticket) else { return };
        let Some(connection) = self.connections.get_mut(&client) else { return };

        // A ticket in the queue belongs to a sync. The reply arrives in order with the commits, so all that was
        // committed before the sync is applied here.
        if let Some(pending) = connection.find(ticket) {
            if let PendingRequest::Sync { xid, path, .. } = pending {
                *pending = PendingRequest::Synced { xid: *xid, path: std::mem::take(path) };
            }
            self.drain(client, out);
            self.forward_held(now, client, out);
        } else if matches!(connection.phase, ConnectionPhase::Opening { ticket: opening, .. } if opening == ticket) {
            self.open(now, client, out);
        }
    }

    /// Closes a connection that the leader has refused: its session does not exist, or was resumed elsewhere.
    fn refused(&mut self, ticket: u64, out: &mut Vec<ServiceEffect>) {
        let Some(client) = self.tickets.remove(&ticket) else { return };

        // A client that tried to resume learns that its session is gone. One that has moved is only disconnected.
        if let Some(ZkConnection { phase: ConnectionPhase::Opening { .. }, .. }) = self.connections.get(&client) {
            out.push(ServiceEffect::Reply { client, reply: ZkReply::Expired });
        }
        self.close(client, out);
    }

    /// Completes a write that this server received, after it was applied.
    fn complete_write(
        &mut self,
        now: Time,
        ticket: u64,
        write: &WriteOp,
        zxid: i64,
        result: Result<OpResult, ErrorCode>,
        out: &mut Vec<ServiceEffect>,
    ) {
        let Some(client) = self.tickets.remove(&ticket) else { return };

        // These writes stand for the connect request, and are not in the queue.
        if let WriteOp::OpenSession { .. } | WriteOp::SetTimeout(_) = write {
            return match result {
                Ok(_) => self.open(now, client, out),
                Err(_) => self.close(client, out),
            };
        }

        if let Some(pending) = self.connections.get_mut(&client).and_then(|connection| connection.find(ticket))
            && let PendingRequest::Write { xid, .. } | PendingRequest::Reconfig { xid, .. } = pending
        {
            *pending = PendingRequest::Done(ZkReply::Answer { xid: *xid, zxid, result });
            self.drain(client, out);
            self.forward_held(now, client, out);
        }
    }

    /// Opens the session on this connection, and closes its former one.
    fn open(&mut self, now: Time, client: ClientId, out: &mut Vec<ServiceEffect>) {
        let Some(connection) = self.connections.get_mut(&client) else { return };
        let ConnectionPhase::Opening { session, .. } = connection.phase else { return };

        // The session may have ended since the leader granted it.
        let Some(stored) = self.state.sessions.get(&session) else {
            out.push(ServiceEffect::Reply { client, reply: ZkReply::Expired });
            return self.close(client, out);
        };

        let reply = ZkReply::Connected { session, password: stored.password, timeout_ms: stored.timeout_ms };
        connection.phase = ConnectionPhase::Open(session);

        // A session has one connection at a time.
        if let Some(old) = self.attached.insert(session, client) {
            self.close(old, out);
        }

        out.push(ServiceEffect::Reply { client, reply });
        self.touch_session(now, session);
        self.forward_held(now, client, out);
    }

    /// Answers the requests of a client that can be answered now.
    fn drain(&mut self, client: ClientId, out: &mut Vec<ServiceEffect>) {
        while let Some(connection) = self.connections.get_mut(&client)
            && let ConnectionPhase::Open(session) = connection.phase
            && let Some(pending) = connection.pop_ready()
        {
            let reply = match pending {
                PendingRequest::Done(reply) => reply,
                PendingRequest::Last(reply) => {
                    out.push(ServiceEffect::Reply { client, reply });
                    return self.close(client, out);
                }
                PendingRequest::Synced { xid, path } => {
                    ZkReply::Answer { xid, zxid: self.state.zxid, result: Ok(OpResult::Path(path)) }
                }

                // A read runs only now, in its turn, so that it sees the client's earlier writes.
                PendingRequest::Local { xid, op } => self.answer(client, session, xid, op, out),
                PendingRequest::Write { .. } | PendingRequest::Reconfig { .. } | PendingRequest::Sync { .. } => return,
            };
            out.push(ServiceEffect::Reply { client, reply });
        }
    }

    /// Closes a connection.
    pub(super) fn close(&mut self, client: ClientId, out: &mut Vec<ServiceEffect>) {
        self.forget(client);
        out.push(ServiceEffect::Reply { client, reply: ZkReply::Close });
    }

    /// Drops a connection with its watches and tickets. Its session lives on until it expires.
    fn forget(&mut self, client: ClientId) {
        self.watches.forget(client);
        let Some(connection) = self.connections.remove(&client) else { return };

        for ticket in connection.tickets() {
            self.tickets.remove(&ticket);
        }

        if let ConnectionPhase::Open(session) = connection.phase
            && self.attached.get(&session) == Some(&client)
        {
            self.attached.remove(&session);
        }
    }

    /// Issues a ticket for a request of this client.
    fn ticket(&mut self, client: ClientId) -> u64 {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.tickets.insert(ticket, client);
        ticket
    }

    /// Issues a ticket for a write of this client.
    fn writer(&mut self, client: ClientId, session: SessionId) -> Writer {
        let origin = RequestOrigin { node: self.config.zab.id, life: self.incarnation, ticket: self.ticket(client) };
        Writer { origin, client, session, caller: self.connections[&client].caller.clone() }
    }

    /// Follows the machine's wall clock, by which all servers have to agree on the age of a node.
    pub(crate) fn read_wall_clock(&mut self, now: Time, wall: Time) {
        let millis = |time: Time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        self.wall_ms = millis(wall) - millis(now);
    }

    /// Returns the wall-clock time of this server, in milliseconds since 1970.
    fn clock(&self, now: Time) -> i64 {
        self.wall_ms.saturating_add(i64::try_from(now.as_millis()).unwrap_or(i64::MAX))
    }
}

/// Draws the number of transactions until the next snapshot, so that the servers do not all write theirs at once.
fn draw_snapshot(config: &ZkConfig, rng: &mut ChaCha8Rng) -> u32 {
    rng.random_range(config.snap_count / 2 + 1..=config.snap_count.max(1))
}
