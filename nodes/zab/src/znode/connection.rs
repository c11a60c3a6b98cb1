//! A client connection: its requests are answered in the order in which they arrived.
//!
//! Writes are forwarded to the leader at once and wait here for their results. A read after a write waits for it, and
//! so sees its effect. Requests after a sync are not even forwarded before the sync is answered: otherwise a write
//! could be answered after the sync with a smaller zxid, and the client would underestimate the last zxid it has seen.
//! The same holds after a change of members, which takes two transactions.

use std::collections::VecDeque;

use super::access::Caller;
use super::op::{ClientOp, LocalOp, ZkReply};
use super::sasl::Challenge;
use super::session::SessionId;

/// The progress of a connection towards an open session.
#[derive(Debug)]
pub(crate) enum ConnectionPhase {
    /// No request yet.
    New,
    /// The leader has to open or resume the session.
    Opening { ticket: u64, session: SessionId },
    /// The session is open.
    Open(SessionId),
}

/// A request in the queue of a connection.
#[derive(Debug)]
pub(crate) enum PendingRequest {
    /// Forwarded to the leader; waits until it is applied here.
    Write { ticket: u64, xid: i32 },
    /// Waits until the new members decide alone.
    Reconfig { ticket: u64, xid: i32 },
    /// Waits until a quorum confirms the leader.
    Sync { ticket: u64, xid: i32, path: String },
    /// Confirmed by a quorum; answered in its turn.
    Synced { xid: i32, path: String },
    /// Answered from the local state in its turn.
    Local { xid: i32, op: LocalOp },
    /// Completed, with its reply.
    Done(ZkReply),
    /// Completed, with the reply after which the connection is closed.
    Last(ZkReply),
}

/// A client connection.
#[derive(Debug)]
pub(crate) struct ZkConnection {
    pub(crate) phase: ConnectionPhase,
    /// The requests that were forwarded or wait for their turn, oldest first.
    pub(crate) queue: VecDeque<PendingRequest>,
    /// Requests that arrived after a sync or before the session was open: not yet forwarded.
    pub(crate) held: VecDeque<(i32, ClientOp)>,
    pub(super) caller: Caller,
    /// See [`ClientOrigin::finishes_reads`](super::ClientOrigin::finishes_reads).
    pub(super) finishes_reads: bool,
    /// The challenge of SASL that the client has to answer next.
    pub(super) challenge: Option<Challenge>,
}

impl ZkConnection {
    pub(crate) fn new(caller: Caller) -> ZkConnection {
        ZkConnection {
            phase: ConnectionPhase::New,
            queue: VecDeque::new(),
            held: VecDeque::new(),
            caller,
            finishes_reads: false,
            challenge: None,
        }
    }

    /// Returns the tickets of its requests at the leader and in the log.
    pub(crate) fn tickets(&self) -> impl Iterator<Item = u64> {
        let opening = match &self.phase {
            ConnectionPhase::Opening { ticket, .. } => Some(*ticket),
            ConnectionPhase::New | ConnectionPhase::Open(_) => None,
        };
        opening.into_iter().chain(self.queue.iter().filter_map(PendingRequest::ticket))
    }

    /// Finds the request with this ticket.
    pub(crate) fn find(&mut self, ticket: u64) -> Option<&mut PendingRequest> {
        self.queue.iter_mut().find(|pending| pending.ticket() == Some(ticket))
    }

    /// Removes the first request if it can be answered now.
    pub(crate) fn pop_ready(&mut self) -> Option<PendingRequest> {
        if self.queue.front()?.ticket().is_some() { None } else { self.queue.pop_front() }
    }

    /// Returns the session, if it is open and the next request may be forwarded.
    pub(crate) fn forwarding_session(&self) -> Option<SessionId> {
        // Nothing is queued after a request that holds later ones back, so only the last can be one.
        let is_held = self.queue.back().is_some_and(PendingRequest::holds_back);
        match self.phase {
            ConnectionPhase::Open(session) if !is_held => Some(session),
            ConnectionPhase::New | ConnectionPhase::Opening { .. } | ConnectionPhase::Open(_) => None,
        }
    }
}

impl PendingRequest {
    fn ticket(&self) -> Option<u64> {
        match self {
            PendingRequest::Write { ticket, .. }
            | PendingRequest::Reconfig { ticket, .. }
            | PendingRequest::Sync { ticket, .. } => Some(*ticket),
            _ => None,
        }
    }

    fn holds_back(&self) -> bool {
        !matches!(self, PendingRequest::Write { .. } | PendingRequest::Local { .. } | PendingRequest::Done(_))
    }
}
