//! A client that moves from server to server, and its registers: one znode each, `/grudge/session/<key>`.
//!
//! # Operations
//!
//! - `read`: `getData`, as the server that the client is connected to has it. A missing or empty znode is `null`; the
//!   `version` is the mzxid, none if there is no znode.
//! - `write`: `setData` at any version; the `version` is the mzxid.
//! - `hop` of n: the client leaves its server without a word, connects to the n-th after it (in the order of
//!   [`Target::cluster`], in a circle), and presents its session and the last zxid that it has seen anywhere. The
//!   result is the node's name, the `version` the zxid that was presented. A server that lags behind, or does not
//!   serve, refuses; then the client is connected to none, and all but a `hop` fails as `disconnected`.
//!
//! # Guarantees
//!
//! A client has one view of the data, however many servers it visits: ZooKeeper guarantees that it never sees an older
//! state after a newer one. The view outlives its session. When the session has expired, the next `hop` opens another
//! and presents the same zxid; so the client stays alive until an outcome is unknown. It sends each request once: there
//! is one request at a time on a connection, and the connection is closed when its answer does not come.
//!
//! It uses a plain socket, since a [`link`](super::link) neither changes servers nor presents a session.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use tokio::time::{Instant, sleep, timeout_at};

use super::api::{CreateMode, Directories, RoamingApi, Stat, ZnodeApi};
use super::outcome::{ErrorCode, ZooKeeperError};
use super::register::read;
use super::role;
use super::text::{ReplyText, RequestText};
use super::wire::{self, ANY_VERSION, Malformed, SessionTicket, op};
use crate::access::{Access, Stream};
use crate::coordinator::Watching;
use crate::operation::{BAD_REPLY, Invocation, Outcome};
use crate::operations::{ClientSession, Operations, RealSession};
use crate::{Effect, Peer, Role, Target, transcript};

const ROOT: &str = "/grudge/session";

/// The operations `read`, `write` and `hop`.
#[derive(Default)]
pub(super) struct RoamingOperations {
    directories: Directories,
}

#[async_trait]
impl<S: RoamingApi> Operations<S> for RoamingOperations {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        match (invocation.f, &invocation.key) {
            ("read", Some(key)) => read(session, &format!("{ROOT}/{key}")).await,

            ("write", Some(key)) => {
                let path = format!("{ROOT}/{key}");
                self.directories.ensure(session, &path).await?;
                let stat = session.set_data(&path, invocation.value.to_string().as_bytes(), None).await?;
                Ok(Outcome::ok(invocation.value.clone(), Some(stat.mzxid)))
            }

            ("hop", _) => {
                let steps = invocation.value.as_u64().and_then(|steps| usize::try_from(steps).ok());
                let Some(steps) = steps else { return Ok(Outcome::fail("bad-arguments")) };

                let zxid = session.last_zxid_seen();
                Ok(match session.reconnect(steps).await {
                    Ok(node) => Outcome::ok(node, Some(zxid)),
                    Err(token) => Outcome::fail(token),
                })
            }

            ("read" | "write", None) => Ok(Outcome::fail("no-key")),
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}

/// A session over one plain socket at a time.
pub(super) struct RoamingSession {
    peers: Vec<Peer>,
    /// The index in `peers` of the server that it last went to.
    current: usize,
    /// The timeout of each operation.
    timeout: Duration,
    ttl: Duration,
    deadline: Instant,
    access: Arc<Access>,
    stream: Option<Stream>,
    ticket: Option<SessionTicket>,
    last_zxid_seen: i64,
    xid: i32,
    opened: Instant,
}

impl ClientSession for RoamingSession {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }

    fn answered_by(&self) -> Option<String> {
        Some(self.peers[self.current].node.clone())
    }
}

#[async_trait]
impl RealSession for RoamingSession {
    async fn open(target: &Target) -> Result<RoamingSession, String> {
        let mut peers = target.cluster.to_vec();
        let home = Peer { node: target.node.clone(), address: target.address };
        let current = peers.iter().position(|peer| *peer == home).unwrap_or(peers.len());

        // A target need not list its own node.
        if current == peers.len() {
            peers.push(home);
        }

        let mut session = RoamingSession {
            peers,
            current,
            timeout: target.timeout,
            ttl: target.ttl,
            deadline: Instant::now() + target.timeout,
            access: Arc::clone(&target.access),
            stream: None,
            ticket: None,
            last_zxid_seen: 0,
            xid: 0,
            opened: Instant::now(),
        };
        session.connect().await.map(|()| session).map_err(str::to_owned)
    }

    fn begin(&mut self) {
        self.deadline = Instant::now() + self.timeout;
    }

    /// Returns true, since a client without a connection can still go to another server.
    fn alive(&self) -> bool {
        true
    }

    async fn close(&mut self) {
        // If the session cannot be closed now, it expires.
        let _ = self.ask(Effect::None, op::CLOSE, &BytesMut::new()).await;
        self.stream = None;
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role::ask(target).await
    }
}

impl RoamingSession {
    /// Connects to the current server, within the operation's deadline.
    async fn connect(&mut self) -> Result<(), &'static str> {
        let (stream, ticket) = match timeout_at(self.deadline, self.open_connection()).await {
            Ok(handshake) => handshake?,
            Err(_) => return Err("connect-timeout"),
        };

        // An expired session leaves no ticket, so the next attempt asks for a new session.
        self.ticket = ticket;
        if self.ticket.is_none() {
            return Err("session-expired");
        }
        self.stream = Some(stream);
        Ok(())
    }

    /// Opens a connection and presents the session. Returns no ticket if the session has expired.
    async fn open_connection(&self) -> Result<(Stream, Option<SessionTicket>), &'static str> {
        let mut stream = self.access.connect(self.peers[self.current].address, None).await.map_err(|_| "refused")?;

        // A server that has not reached this zxid must refuse the client, or its reads would go back in time.
        let ttl = i32::try_from(self.ttl.as_millis()).unwrap_or(i32::MAX);
        let request = wire::connect(self.last_zxid_seen, ttl, self.ticket.as_ref());

        // A server that refuses this client closes the connection without an answer.
        let handshake = async {
            wire::send(&mut stream, &request).await?;
            wire::receive(&mut stream).await
        };
        let response = handshake.await.map_err(|_| "not-received")?;
        let ticket = wire::connected(response).map_err(|Malformed| BAD_REPLY)?;
        Ok((stream, ticket))
    }

    /// Makes one request and waits for its answer.
    async fn ask(&mut self, effect: Effect, op: i32, body: &BytesMut) -> Result<Bytes, ZooKeeperError> {
        // The stream is put back only after an answer. Otherwise it is closed, also if this future is dropped.
        let mut stream = self.stream.take().ok_or(ZooKeeperError::NotSent)?;
        self.xid = self.xid.checked_add(1).unwrap_or(1);

        transcript::request(RequestText { op, body });
        let request = wire::request(self.xid, op, body);
        let (head, answer) = match timeout_at(self.deadline, exchange(&mut stream, self.xid, &request)).await {
            Ok(Ok(Ok(answer))) => answer,
            Ok(Ok(Err(Malformed))) => return Err(ZooKeeperError::BadReply(effect)),
            Ok(Err(_)) => return Err(ZooKeeperError::ConnectionLost(effect)),
            Err(_) => return Err(ZooKeeperError::Timeout(effect)),
        };

        transcript::answer(ReplyText { op, error: head.error, zxid: head.zxid, body: &answer });

        // Every answer, an error included, shows the state of the server as of its zxid.
        self.last_zxid_seen = self.last_zxid_seen.max(head.zxid);
        if head.error == 0 {
            self.stream = Some(stream);
            return Ok(answer);
        }

        let error = ZooKeeperError::Code(effect, ErrorCode(head.error));
        self.stream = (!error.ends_client()).then_some(stream);
        Err(error)
    }
}

impl ZnodeApi for RoamingSession {
    async fn create(
        &mut self,
        effect: Effect,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<(String, Stat), ZooKeeperError> {
        let answer = self.ask(effect, op::CREATE_WITHOUT_STAT, &wire::create(path, data, mode)).await?;
        wire::created(answer, self.last_zxid_seen).map_err(|Malformed| ZooKeeperError::BadReply(effect))
    }

    async fn set_data(&mut self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, ZooKeeperError> {
        let request = wire::set_data(path, data, version.unwrap_or(ANY_VERSION));
        let answer = self.ask(Effect::Write, op::SET_DATA, &request).await?;
        wire::stat(answer).map_err(|Malformed| ZooKeeperError::BadReply(Effect::Write))
    }

    async fn data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        let answer = self.ask(Effect::None, op::GET_DATA, &wire::read_request(path, Watching::No)).await?;
        let (data, stat) = wire::data(answer).map_err(|Malformed| ZooKeeperError::BadReply(Effect::None))?;
        Ok((data.to_vec(), stat))
    }
}

impl RoamingApi for RoamingSession {
    async fn reconnect(&mut self, steps: usize) -> Result<String, &'static str> {
        self.current = (self.current + steps) % self.peers.len();
        self.stream = None;
        self.connect().await.map(|()| self.peers[self.current].node.clone())
    }

    fn last_zxid_seen(&self) -> i64 {
        self.last_zxid_seen
    }

    async fn open_another(&self, timeout: Duration) -> Result<RoamingSession, &'static str> {
        let peers = self.peers.clone();
        let access = Arc::clone(&self.access);
        let mut other = RoamingSession { peers, access, ttl: timeout, stream: None, ticket: None, ..*self };
        other.connect().await.map(|()| other)
    }

    fn share_deadline(&mut self, other: &RoamingSession) {
        self.deadline = other.deadline;
    }

    fn session_timeout(&self) -> Duration {
        self.ticket.as_ref().map_or(Duration::ZERO, |ticket| ticket.ttl)
    }

    fn now(&self) -> Duration {
        self.opened.elapsed()
    }

    async fn close_session(&mut self) -> Result<(), ZooKeeperError> {
        self.ask(Effect::Write, op::CLOSE, &BytesMut::new()).await.map(drop)
    }
}

/// Sends a request and waits for the answer with its number.
async fn exchange(
    stream: &mut Stream,
    xid: i32,
    request: &[u8],
) -> std::io::Result<Result<(wire::ReplyHeader, Bytes), Malformed>> {
    wire::send(stream, request).await?;
    let mut answer = wire::receive(stream).await?;
    Ok(match wire::head(&mut answer) {
        Ok(head) if head.xid == xid => Ok((head, answer)),
        // Nothing else was asked, and no watch is set.
        Ok(_) | Err(Malformed) => Err(Malformed),
    })
}
