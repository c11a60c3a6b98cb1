//! The duties of the leader beside the broadcast: it assigns sessions to connections, ends expired ones, sweeps
//! nodes whose time is over, and confirms that it still leads.
//!
//! [`LeaderState`] ends with the leadership. A new leader gives every session its full timeout and learns the owners of
//! sessions from the connections, all of which are made anew under it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::{ClientId, Time};
use serde::{Deserialize, Serialize};

use super::access::Caller;
use super::op::{Reconfig, WriteOp};
use super::replica::ZkConfig;
use super::session::{Password, SessionId, SessionTracker};
use super::txn::{RequestOrigin, SessionTxn, ZkState, is_due};
use crate::zab::FollowerLink;

/// The most nodes whose sweep is proposed and not applied yet.
const MAX_SWEEPS_IN_FLIGHT: usize = 10_000;

/// The client from which a write comes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Writer {
    pub(crate) origin: RequestOrigin,
    pub(crate) client: ClientId,
    pub(crate) session: SessionId,
    pub(crate) caller: Caller,
}

impl Writer {
    /// Returns the transaction of its write. That carries the leader's time, so that all servers store the same.
    pub(crate) fn txn(self, time_ms: i64, write: WriteOp) -> SessionTxn {
        let caller = matches!(write, WriteOp::Node(_) | WriteOp::Multi(_)).then_some(self.caller);
        SessionTxn { origin: Some(self.origin), session: self.session, time_ms, write, caller }
    }
}

/// A request of a server to its leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LeaderRequest {
    /// Broadcast a write.
    Write(Writer, WriteOp),
    /// Change the members.
    Reconfig(Writer, Reconfig),
    /// Reply when a quorum has confirmed the leadership.
    Sync { ticket: u64 },
    /// Resume a session over a connection of this server.
    Resume { writer: Writer, password: Password, timeout_ms: u32 },
    /// Renew the timeouts of these sessions: their clients are alive.
    Touch(Vec<SessionId>),
}

/// A message of the leader to a server. It arrives in order with committed transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LeaderReply {
    /// Granted: all that was committed at the time of the request has been sent to the server.
    Granted { ticket: u64 },
    /// Refused: the session does not exist, or was resumed over another connection.
    Refused { ticket: u64 },
    /// The session was resumed over another connection: close this one.
    SessionMoved { session: SessionId, client: ClientId },
}

/// A server with requests to the leader: its own, or a follower with its link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RequestingServer {
    Leader,
    Follower(FollowerLink),
}

/// An action for the server of the leader.
#[derive(Debug)]
pub(crate) enum LeaderAction {
    Propose(SessionTxn),
    Reconfigure(Writer, Reconfig),
    Barrier(u64),
    Reply(RequestingServer, LeaderReply),
}

/// The connection that a session is open on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SessionOwner {
    server: RequestingServer,
    client: ClientId,
}

/// A sync that waits for its barrier.
#[derive(Debug)]
struct PendingSync {
    server: RequestingServer,
    ticket: u64,
}

/// The state of a leader, beside that of the broadcast.
#[derive(Debug)]
pub(crate) struct LeaderState {
    tracker: SessionTracker,
    owners: BTreeMap<SessionId, SessionOwner>,
    /// Sessions whose end has been proposed: they cannot be resumed.
    ending: BTreeSet<SessionId>,
    /// The syncs that wait for a quorum, by the token of their barrier.
    barriers: BTreeMap<u64, PendingSync>,
    next_barrier: u64,
    next_sweep: Time,
    /// The nodes whose sweep has been proposed.
    sweeping: BTreeSet<String>,
}

impl LeaderState {
    /// Creates the state at the start of a leadership: every session has its full timeout.
    pub(crate) fn new(now: Time, tick: Duration, first_barrier: u64, state: &ZkState) -> LeaderState {
        let mut tracker = SessionTracker::new(tick);
        for (id, session) in &state.sessions {
            tracker.track(now, *id, session.timeout());
        }

        LeaderState {
            tracker,
            owners: BTreeMap::new(),
            ending: BTreeSet::new(),
            barriers: BTreeMap::new(),
            next_barrier: first_barrier,
            next_sweep: now,
            sweeping: BTreeSet::new(),
        }
    }

    /// Returns true if a session has a deadline, or its end has been proposed.
    pub(super) fn will_end(&self, session: SessionId) -> bool {
        self.tracker.has(session) || self.ending.contains(&session)
    }

    /// Returns the first barrier token that no leadership of this server has used.
    pub(crate) fn next_barrier(&self) -> u64 {
        self.next_barrier
    }

    /// Returns the earliest time at which a session may expire, or a node be swept.
    pub(crate) fn wake(&self, state: &ZkState) -> Option<Time> {
        let sweep = state.tree.nodes.sweepable().next().map(|_| self.next_sweep);
        self.tracker.next().into_iter().chain(sweep).min()
    }

    /// Handles the request of a server.
    pub(crate) fn handle(
        &mut self,
        now: Time,
        clock_ms: i64,
        state: &ZkState,
        server: RequestingServer,
        request: LeaderRequest,
        actions: &mut Vec<LeaderAction>,
    ) {
        match request {
            LeaderRequest::Write(writer, _) | LeaderRequest::Reconfig(writer, _)
                if !self.claim(now, server, &writer) =>
            {
                actions.push(LeaderAction::Reply(server, LeaderReply::Refused { ticket: writer.origin.ticket }));
            }

            LeaderRequest::Write(writer, write) => {
                if write == WriteOp::CloseSession {
                    self.ending.insert(writer.session);
                }
                actions.push(LeaderAction::Propose(writer.txn(clock_ms, write)));
            }

            LeaderRequest::Reconfig(writer, request) => actions.push(LeaderAction::Reconfigure(writer, request)),

            // This server may be deposed without knowing it, so a sync waits until a quorum has confirmed it.
            LeaderRequest::Sync { ticket } => {
                let token = self.next_barrier;
                self.next_barrier += 1;
                self.barriers.insert(token, PendingSync { server, ticket });
                actions.push(LeaderAction::Barrier(token));
            }

            LeaderRequest::Resume { writer, password, timeout_ms } => {
                let ticket = writer.origin.ticket;
                let owner = SessionOwner { server, client: writer.client };

                let action = if !self.resume(now, state, writer.session, &password, owner, actions) {
                    LeaderAction::Reply(server, LeaderReply::Refused { ticket })
                } else if state.sessions[&writer.session].timeout_ms == timeout_ms {
                    LeaderAction::Reply(server, LeaderReply::Granted { ticket })
                } else {
                    // The next leader has to know the new timeout, too.
                    LeaderAction::Propose(writer.txn(clock_ms, WriteOp::SetTimeout(timeout_ms)))
                };
                actions.push(action);
            }

            LeaderRequest::Touch(sessions) => sessions.into_iter().for_each(|session| self.tracker.touch(now, session)),
        }
    }

    /// Renews the timeout of a session.
    pub(crate) fn touch(&mut self, now: Time, session: SessionId) {
        self.tracker.touch(now, session);
    }

    /// Returns true if the session is open on the writer's connection. A write that was delayed on a former connection
    /// must not follow those of the new one, which would break the client's FIFO order.
    fn claim(&mut self, now: Time, server: RequestingServer, writer: &Writer) -> bool {
        self.tracker.touch(now, writer.session);
        let sender = SessionOwner { server, client: writer.client };
        *self.owners.entry(writer.session).or_insert(sender) == sender
    }

    /// Moves a session to a new connection. Returns false if the session is gone or the password is wrong.
    fn resume(
        &mut self,
        now: Time,
        state: &ZkState,
        session: SessionId,
        password: &Password,
        owner: SessionOwner,
        actions: &mut Vec<LeaderAction>,
    ) -> bool {
        let authentic = state.sessions.get(&session).is_some_and(|stored| stored.password == *password);
        if !authentic || self.ending.contains(&session) {
            return false;
        }

        self.tracker.touch(now, session);

        // The former connection may still be open, so its server is told to close it.
        if let Some(old) = self.owners.insert(session, owner)
            && old != owner
        {
            actions.push(LeaderAction::Reply(old.server, LeaderReply::SessionMoved { session, client: old.client }));
        }

        true
    }

    /// Proposes the end of the sessions that have expired.
    pub(crate) fn expire(&mut self, now: Time, clock_ms: i64, actions: &mut Vec<LeaderAction>) {
        for session in self.tracker.expire(now) {
            // The client may have asked for the end already.
            if self.ending.insert(session) {
                actions.push(own_proposal(session, clock_ms, WriteOp::CloseSession));
            }
        }
    }

    /// Proposes the deletion of the containers and the nodes with a time to live that are due, if it is time to look.
    pub(crate) fn sweep(
        &mut self,
        now: Time,
        clock_ms: i64,
        state: &ZkState,
        config: &ZkConfig,
        actions: &mut Vec<LeaderAction>,
    ) {
        if now < self.next_sweep {
            return;
        }
        self.next_sweep = now + config.options.sweep_interval;

        let includes_unused = config.zab.bugs.contains(&Bug::ZabContainerEarly);
        let due = (state.tree.nodes.sweepable())
            .take_while(|(due_after, _)| includes_unused || is_due(*due_after, clock_ms, false))
            .filter(|(due_after, _)| is_due(*due_after, clock_ms, includes_unused));

        for (_, path) in due.take(MAX_SWEEPS_IN_FLIGHT.saturating_sub(self.sweeping.len())) {
            if self.sweeping.insert(path.to_owned()) {
                let sweep = WriteOp::Sweep { path: path.to_owned(), includes_unused };
                actions.push(own_proposal(SessionId(0), clock_ms, sweep));
            }
        }
    }

    /// Notes that a sweep has been applied, with or without effect.
    pub(crate) fn swept(&mut self, path: &str) {
        self.sweeping.remove(path);
    }

    /// Answers a sync: a quorum has confirmed that this server led when the barrier was requested.
    pub(crate) fn barrier_confirmed(&mut self, token: u64, actions: &mut Vec<LeaderAction>) {
        if let Some(PendingSync { server, ticket }) = self.barriers.remove(&token) {
            actions.push(LeaderAction::Reply(server, LeaderReply::Granted { ticket }));
        }
    }

    /// Starts the timeout of a session that a transaction has opened, or given another timeout.
    pub(crate) fn session_opened(&mut self, now: Time, session: SessionId, timeout: Duration) {
        self.tracker.track(now, session, timeout);
    }

    /// Forgets a session that a transaction has ended.
    pub(crate) fn session_ended(&mut self, session: SessionId) {
        self.tracker.remove(session);
        self.owners.remove(&session);
        self.ending.remove(&session);
    }
}

/// Returns the proposal of a write that no client has asked for.
fn own_proposal(session: SessionId, time_ms: i64, write: WriteOp) -> LeaderAction {
    LeaderAction::Propose(SessionTxn { origin: None, session, time_ms, write, caller: None })
}
