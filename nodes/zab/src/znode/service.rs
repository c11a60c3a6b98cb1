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
//! # Not supported
//!
//! Quotas and local sessions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::replica::{ClientId, Time};
use grudge_nodes_core::storage::log_growth::LogGrowth;
use grudge_nodes_core::storage::snapshot::SnapshotState;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::access::Permission;
use super::connection::ZkConnection;
use super::leader::{LeaderRequest, LeaderState, RequestingServer, Writer};
use super::op::{ClientOp, ClientOrigin, LocalOp, OpResult, ReadOp, Reconfig, WriteOp, ZkReply, ZkRequest};
use super::reconfig;
use super::replica::ZkConfig;
use super::session::SessionId;
use super::txn::{Replay, RequestOrigin, SessionTxn, TreeChange, ZkState};
use super::watch::Watches;
use crate::zab::{self, FollowerLink, Zab};

/// The size of a log that is replaced, however few transactions it has; more if the state is large.
const LARGE_LOG: usize = 16 << 20;
/// The most nodes that one step deletes at the end of a session.
pub(super) const EPHEMERALS_PER_STEP: usize = 500;

/// The end of a session that is applied in pieces.
#[derive(Debug)]
struct EndingSession {
    zxid: i64,
    txn: SessionTxn,
}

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
    pub(super) incarnation: u64,
    /// The wall-clock time at time zero of the replica, by the latest reading, in milliseconds since 1970.
    wall_ms: i64,
    pub(super) rng: ChaCha8Rng,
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
    pub(super) attached: BTreeMap<SessionId, ClientId>,
    pub(super) watches: Watches,
    /// The connection that waits for each ticket.
    pub(super) tickets: BTreeMap<u64, ClientId>,
    pub(super) next_ticket: u64,
    pub(super) next_session: i64,
    next_barrier: u64,
    /// Sessions with a sign of life since the last report to the leader.
    pub(super) active_sessions: BTreeSet<SessionId>,
    /// Time of the next report.
    pub(super) report_at: Time,
    /// The number of transactions until the next snapshot.
    until_snapshot: u32,
    growth: LogGrowth,
    /// The state in the middle of the last transaction; only with the seeded bug `zab-multi-zxid`.
    half_applied: Option<ZkState>,
    ending: Option<EndingSession>,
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
            ending: None,
            defect: None,
            config,
        }
    }

    /// Returns the latest time for the next tick.
    pub(crate) fn wake(&self) -> Time {
        match &self.role {
            _ if self.is_ending_session() => Time::ZERO,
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
        if self.is_ending_session() {
            return self.continue_ending(now, out);
        }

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

        if txn.write == WriteOp::CloseSession && self.owns_many(txn.session) {
            self.ending = Some(EndingSession { zxid, txn });
        } else {
            self.apply(now, zxid, &txn, replayed, out);
        }
    }

    fn owns_many(&self, session: SessionId) -> bool {
        self.state.tree.ephemerals(session).nth(EPHEMERALS_PER_STEP).is_some()
    }

    /// Returns true while the end of a session is applied in pieces. Meanwhile, only requests that
    /// [it does not affect](ZkService::is_affected_by_ending) may reach the service.
    pub(crate) fn is_ending_session(&self) -> bool {
        self.ending.is_some()
    }

    /// Returns true if a session is ending, unless the request has the same answer before and after that.
    pub(crate) fn is_affected_by_ending(&self, request: &ZkRequest) -> bool {
        let Some(EndingSession { zxid, txn }) = &self.ending else { return false };
        let nodes = &self.state.tree.nodes;

        match request {
            ZkRequest::Status | ZkRequest::Op { op: ClientOp::Local(LocalOp::Ping), .. } => false,

            ZkRequest::Op {
                op:
                    ClientOp::Local(LocalOp::Read(
                        ReadOp::Exists { path, .. }
                        | ReadOp::GetData { path, .. }
                        | ReadOp::GetChildren { path, .. }
                        | ReadOp::GetAcl { path },
                    )),
                ..
            } => nodes.get(path).is_none_or(|node| {
                let has_lost_children = node.pzxid == *zxid;
                has_lost_children || node.lifetime.owner() == Some(txn.session) || nodes.owns_below(txn.session, path)
            }),

            _ => true,
        }
    }

    /// Deletes the next nodes of the session that is ending.
    pub(crate) fn continue_ending(&mut self, now: Time, out: &mut Vec<ServiceEffect>) {
        let Some(EndingSession { zxid, txn }) = self.ending.take() else { return };
        if !self.owns_many(txn.session) {
            return self.apply(now, zxid, &txn, false, out);
        }

        for change in self.state.delete_ephemerals(zxid, txn.session, EPHEMERALS_PER_STEP) {
            self.fire_watches(&change, out);
        }
        self.ending = Some(EndingSession { zxid, txn });
    }

    fn apply(&mut self, now: Time, zxid: i64, txn: &SessionTxn, replayed: bool, out: &mut Vec<ServiceEffect>) {
        // Two seeded bugs act here: one skips the cleanup of a replayed session, the other keeps half of a multi for
        // the next snapshot.
        let replay_bug = self.config.zab.bugs.contains(&Bug::ZabEphemeralReplay);
        let replay = if replayed && replay_bug { Replay::KeepsEphemerals } else { Replay::Normal };
        let half_applied = self.is_split_by_snapshot(txn).then(|| self.state.apply_half_of_multi(zxid, txn));
        let applied = self.state.apply(zxid, txn, replay);
        self.half_applied = half_applied.filter(|_| matches!(applied.result, Ok(OpResult::Multi(_))));

        // Watch events go out before any reply that shows the change, including the reply to the writer.
        applied.changes.iter().for_each(|change| self.fire_watches(change, out));

        self.check_owner(txn.session);
        self.track(now, txn);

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

    /// Follows the machine's wall clock, by which all servers have to agree on the age of a node.
    pub(crate) fn read_wall_clock(&mut self, now: Time, wall: Time) {
        let millis = |time: Time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        self.wall_ms = millis(wall) - millis(now);
    }

    /// Returns the wall-clock time of this server, in milliseconds since 1970.
    pub(super) fn clock(&self, now: Time) -> i64 {
        self.wall_ms.saturating_add(i64::try_from(now.as_millis()).unwrap_or(i64::MAX))
    }
}

/// Draws the number of transactions until the next snapshot, so that the servers do not all write theirs at once.
fn draw_snapshot(config: &ZkConfig, rng: &mut ChaCha8Rng) -> u32 {
    rng.random_range(config.snap_count / 2 + 1..=config.snap_count.max(1))
}
