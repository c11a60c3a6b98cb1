//! The way of a client's request through a server: to the leader if it needs one, and back to its connection in order.
//!
//! # Tickets
//!
//! A request that needs the leader gets a *ticket*, a number that returns with the transaction (see [`RequestOrigin`])
//! or with the [`LeaderReply`]. Tickets are dropped with their connection, so that a late answer reaches no other
//! client.

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::encoding::encode;
use grudge_nodes_core::replica::{ClientId, Time};
use rand::{Rng, RngExt};

use super::access::{Caller, Scheme};
use super::connection::{ConnectionPhase, PendingRequest, ZkConnection};
use super::error::ErrorCode;
use super::leader::{LeaderAction, LeaderReply, LeaderRequest, RequestingServer, Writer};
use super::op::{ClientOp, ClientOrigin, Connect, LocalOp, OpResult, WriteOp, ZkReply};
use super::service::{ServerRole, ServiceEffect, ZkService};
use super::session::{Password, SessionId};
use super::txn::RequestOrigin;

impl ZkService {
    /// Handles the first request of a connection, which asks the leader to open or resume a session.
    pub(super) fn connect(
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

        self.connections
            .insert(client, ZkConnection { finishes_reads: origin.finishes_reads, ..ZkConnection::new(caller) });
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
    pub(super) fn op(&mut self, now: Time, client: ClientId, xid: i32, op: ClientOp, out: &mut Vec<ServiceEffect>) {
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
    pub(super) fn handle_leader_request(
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
    pub(super) fn perform(&mut self, now: Time, actions: Vec<LeaderAction>, out: &mut Vec<ServiceEffect>) {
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

    pub(super) fn handle_leader_reply(&mut self, now: Time, reply: LeaderReply, out: &mut Vec<ServiceEffect>) {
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
    pub(super) fn complete_write(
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
    pub(super) fn forget(&mut self, client: ClientId) {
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
}
