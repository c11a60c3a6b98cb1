//! What a [`Session`] needs of its way to the servers: sockets, or the simulator's connections.
//!
//! A transport moves messages and keeps the time. What they mean for a connection is decided by [`ConnectionState`],
//! which does no I/O, and what they mean for a client by [`Session`].

use std::sync::Arc;
use std::time::Duration;

use super::api::{CreateMode, MultiPart, Stat, WatchKind, WatchReach};
pub use super::connection::{ConnectionState, NoReply, Reply};
use super::outcome::{ErrorCode, ZooKeeperError};
pub use super::session::Session;
pub use super::wire::xid::PING as PING_XID;
pub use super::wire::{ALL_PERMISSIONS, ANY_VERSION, SessionTicket};
use crate::coordinator::Watching;
use crate::operation::BAD_REPLY;

/// The world of a client. Its times count from any moment before the client began.
pub trait Transport: Clone + Send + Sync + 'static {
    /// True if its servers are known to answer a `sync` only after a quorum has confirmed their leader.
    const SYNC_PASSES_QUORUM: bool;

    fn now(&self) -> Duration;

    fn sleep_until(&self, time: Duration) -> impl Future<Output = ()> + Send;
}

/// One connection, with one request at a time. It is closed when it is dropped, and nothing is sent afterwards.
pub trait Link: Send + Sync + Sized + 'static {
    type Transport: Transport;

    /// True for an [`AttendedLink`]. Any other is used only during a request, so it keeps no session alive.
    const IS_ATTENDED: bool = false;

    /// Connects to a server, by its index, and begins or resumes a session.
    fn open(
        transport: &Self::Transport,
        server: usize,
        handshake: Handshake<'_>,
        deadline: Duration,
    ) -> impl Future<Output = Result<(Self, SessionTicket), ConnectError>> + Send;

    /// Sends a request once, and waits for its reply.
    fn ask(
        &mut self,
        request: Request<'_>,
        deadline: Duration,
    ) -> impl Future<Output = Result<Reply<Answer>, NoReply>> + Send;

    /// Returns true if it is known to have ended.
    fn is_lost(&self) -> bool {
        false
    }
}

/// A connection with a task in the background, which pings the server, receives events, and gives up after a silence.
pub trait AttendedLink: Link {
    /// An answer in the form in which it arrives.
    type Body;

    fn with_state<T>(&self, action: impl FnOnce(&mut ConnectionState<Self::Body>) -> T) -> T;

    /// Waits until the state [has an event](ConnectionState::take_event). Returns none at the deadline.
    fn event(&mut self, deadline: Duration) -> impl Future<Output = Result<Option<String>, ZooKeeperError>> + Send;

    /// Notes that its client does not end with it.
    fn keep_client(&mut self);
}

/// The servers of a client, and its time limits.
#[derive(Clone)]
pub struct SessionConfig {
    /// The names of all servers, in the circle in which a client moves.
    pub servers: Arc<[String]>,
    /// The index of the client's own.
    pub home: usize,
    /// The time after which the outcome of an operation is unknown.
    pub timeout: Duration,
    /// The session timeout that the client asks for.
    pub ttl: Duration,
}

/// The first message of a connection.
#[derive(Clone, Copy)]
pub struct Handshake<'a> {
    /// A server that has not reached this zxid must refuse the client, or its reads would go back in time.
    pub last_zxid_seen: i64,
    /// The session timeout that the client asks for.
    pub ttl: Duration,
    /// The session to resume.
    pub ticket: Option<&'a SessionTicket>,
}

impl Handshake<'_> {
    pub fn ttl_ms(&self) -> i32 {
        i32::try_from(self.ttl.as_millis()).unwrap_or(i32::MAX)
    }
}

/// The reason why a server has not accepted a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectError {
    /// There is no connection.
    Refused,
    /// It has closed the connection without an answer, as it does if it lags behind or does not serve.
    Closed,
    Malformed,
    /// It no longer knows the session.
    Expired,
    /// The link has given it up before the deadline.
    Silent,
    /// The deadline has passed.
    Late,
}

impl ConnectError {
    /// Returns its name in histories.
    pub fn token(self) -> &'static str {
        match self {
            ConnectError::Refused => "refused",
            ConnectError::Closed => "not-received",
            ConnectError::Malformed => BAD_REPLY,
            ConnectError::Expired => "session-expired",
            ConnectError::Silent => "connection-lost",
            ConnectError::Late => "connect-timeout",
        }
    }
}

/// A request in a session. The methods of [`ZooKeeperApi`](super::ZooKeeperApi) describe them.
#[derive(Clone, Copy)]
pub enum Request<'a> {
    Create { path: &'a str, data: &'a [u8], mode: CreateMode },
    CreateSwept { path: &'a str, ttl: Option<Duration> },
    Delete { path: &'a str },
    SetData { path: &'a str, data: &'a [u8], version: i32 },
    Multi(&'a [MultiPart]),
    GetData { path: &'a str, watch: Watching },
    GetChildren { path: &'a str, watch: Watching },
    WatchNode { path: &'a str },
    Sync { path: &'a str },
    AddWatch { path: &'a str, reach: WatchReach },
    SetWatches { zxid: i64, kind: WatchKind, paths: &'a [String] },
    Authenticate { credential: &'a str },
    Reconfig { members: &'a str, version: i64 },
    CloseSession,
}

/// The part of a successful reply that workloads use.
pub enum Answer {
    Done,
    Created(String, Stat),
    Stat(Stat),
    Data(Vec<u8>, Stat),
    Children(Vec<String>),
    /// The zxid of a `multi` if the server tells it, or the error of the part that has failed.
    Multi(Result<Option<i64>, ErrorCode>),
}
