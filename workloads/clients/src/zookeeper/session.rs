//! A session over any [transport](super::transport): its requests, its end, and its way from server to server.

use std::time::Duration;

use super::api::{
    CreateMode, MultiPart, RESUME_PAUSE, Resumed, RoamingApi, SUPER_USER, Stat, WatchKind, WatchReach, ZnodeApi,
    ZooKeeperApi, create_directory,
};
use super::connection::{ConnectionState, NoReply};
use super::outcome::{ErrorCode, ZooKeeperError};
use super::transport::{Answer, AttendedLink, ConnectError, Handshake, Link, Request, SessionConfig, Transport};
use super::wire::{ANY_VERSION, SessionTicket};
use crate::coordinator::Watching;
use crate::{ClientSession, Effect, wait_limit};

/// A znode without data, which is written to bring a server up to date.
const BARRIER: &str = "/grudge/barrier";

/// A client that is connected to at most one server at a time.
pub struct Session<L: Link> {
    transport: L::Transport,
    config: SessionConfig,
    mobility: Mobility,
    /// The index of the server that it last went to.
    server: usize,
    link: Option<L>,
    ticket: Option<SessionTicket>,
    last_zxid_seen: i64,
    /// The end of the current operation.
    deadline: Duration,
}

/// What a client outlives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mobility {
    /// Nothing: it ends with its connection.
    Fixed,
    /// The loss of its connection, after which it can [resume](ZooKeeperApi::resume) its session.
    Resumable,
    /// Everything, since it can always [reconnect](RoamingApi::reconnect).
    Roaming,
}

impl<L: Link> Session<L> {
    /// Begins a session with the client's own server.
    pub async fn open(transport: L::Transport, config: SessionConfig) -> Result<Session<L>, ConnectError> {
        let mobility = if L::IS_ATTENDED { Mobility::Fixed } else { Mobility::Roaming };
        let server = config.home;
        let deadline = transport.now() + config.timeout;
        let mut session =
            Session { transport, config, mobility, server, link: None, ticket: None, last_zxid_seen: 0, deadline };

        match session.connect(server, deadline).await {
            Ok(()) => Ok(session),
            // Only the workloads that roam tell the ways apart in which a server turns a client away.
            Err(ConnectError::Closed | ConnectError::Malformed) if L::IS_ATTENDED => Err(ConnectError::Refused),
            Err(error) => Err(error),
        }
    }

    /// Starts the time of a new operation.
    pub fn begin_operation(&mut self) {
        self.deadline = self.transport.now() + self.config.timeout;
    }

    /// Returns true if another operation can be performed.
    pub fn is_alive(&self) -> bool {
        match self.mobility {
            Mobility::Fixed => self.link.as_ref().is_some_and(|link| !link.is_lost()),
            Mobility::Resumable => self.link.is_some(),
            Mobility::Roaming => true,
        }
    }

    /// Closes the session, so that its ephemeral znodes go at once. If that fails, it expires.
    pub(super) async fn end(&mut self) {
        let _ = self.ask(Effect::None, Request::CloseSession).await;
        self.link = None;
    }

    /// Leaves the present server without a word, and presents the session to another.
    async fn connect(&mut self, server: usize, deadline: Duration) -> Result<(), ConnectError> {
        self.link = None;
        let handshake =
            Handshake { last_zxid_seen: self.last_zxid_seen, ttl: self.config.ttl, ticket: self.ticket.as_ref() };
        let opened = L::open(&self.transport, server, handshake, deadline).await;

        // Without a ticket, the next attempt asks for a new session.
        if matches!(opened, Err(ConnectError::Expired)) {
            self.ticket = None;
        }

        let (link, ticket) = opened?;
        self.link = Some(link);
        self.ticket = Some(ticket);
        self.server = server;
        Ok(())
    }

    /// Makes one request, and waits for its answer until the operation's time is up.
    async fn ask(&mut self, effect: Effect, request: Request<'_>) -> Result<Answer, ZooKeeperError> {
        // The link is put back only if the request cannot be sent later. So it is closed if this future is dropped.
        let mut link = self.link.take().ok_or(ZooKeeperError::NotSent)?;

        let answer = match link.ask(request, self.deadline).await {
            Ok(reply) => {
                // Every reply, an error included, shows the state of the server as of its zxid.
                self.last_zxid_seen = self.last_zxid_seen.max(reply.zxid);
                reply.result.map_err(|code| ZooKeeperError::Code(effect, code))
            }
            Err(NoReply::Unsent) => Err(ZooKeeperError::NotSent),
            Err(NoReply::Lost) => Err(ZooKeeperError::ConnectionLost(effect)),
            Err(NoReply::Malformed) => Err(ZooKeeperError::BadReply(effect)),
            Err(NoReply::Late) => Err(ZooKeeperError::Timeout(effect)),
        };

        let keeps_link = match &answer {
            Ok(_) => true,
            // A lost link sends nothing, and still has the events that `resume` reports.
            Err(error) if error.is_disconnection() => self.mobility == Mobility::Resumable,
            Err(error) => !error.ends_client(),
        };
        if keeps_link {
            self.link = Some(link);
        }
        answer
    }

    /// Closes the connection after an answer that does not fit its request.
    fn bad_reply(&mut self, effect: Effect) -> ZooKeeperError {
        self.link = None;
        ZooKeeperError::BadReply(effect)
    }

    async fn get_data(&mut self, path: &str, watch: Watching) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        match self.ask(Effect::None, Request::GetData { path, watch }).await? {
            Answer::Data(data, stat) => Ok((data, stat)),
            _ => Err(self.bad_reply(Effect::None)),
        }
    }

    fn granted_ttl(&self) -> Duration {
        self.ticket.as_ref().map_or(Duration::ZERO, |ticket| ticket.ttl)
    }
}

impl<L: Link> ClientSession for Session<L> {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        self.transport.sleep_until(self.transport.now() + time).await;
    }

    fn answered_by(&self) -> Option<String> {
        (self.mobility != Mobility::Fixed).then(|| self.config.servers[self.server].clone())
    }
}

impl<L: Link> ZnodeApi for Session<L> {
    async fn create(
        &mut self,
        effect: Effect,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<(String, Stat), ZooKeeperError> {
        match self.ask(effect, Request::Create { path, data, mode }).await? {
            Answer::Created(created, stat) if is_plausible(&created, path, mode) => Ok((created, stat)),
            _ => Err(self.bad_reply(effect)),
        }
    }

    async fn set_data(&mut self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, ZooKeeperError> {
        let version = version.unwrap_or(ANY_VERSION);
        match self.ask(Effect::Write, Request::SetData { path, data, version }).await? {
            Answer::Stat(stat) => Ok(stat),
            _ => Err(self.bad_reply(Effect::Write)),
        }
    }

    async fn data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        self.get_data(path, Watching::No).await
    }
}

/// Checks the path of a created znode. A client finds its sequential znode again only by that.
fn is_plausible(created: &str, requested: &str, mode: CreateMode) -> bool {
    match mode {
        CreateMode::Persistent | CreateMode::Ephemeral => !created.is_empty(),
        CreateMode::PersistentSequential | CreateMode::EphemeralSequential => created.starts_with(requested),
    }
}

impl<L: AttendedLink> ZooKeeperApi for Session<L> {
    async fn multi(&mut self, parts: &[MultiPart]) -> Result<Option<i64>, ZooKeeperError> {
        match self.ask(Effect::Write, Request::Multi(parts)).await? {
            Answer::Multi(result) => result.map_err(|code| ZooKeeperError::Code(Effect::Write, code)),
            _ => Err(self.bad_reply(Effect::Write)),
        }
    }

    async fn create_swept(&mut self, path: &str, ttl: Option<Duration>) -> Result<(), ZooKeeperError> {
        self.ask(Effect::Write, Request::CreateSwept { path, ttl }).await.map(drop)
    }

    async fn add_watch(&mut self, path: &str, reach: WatchReach) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, Request::AddWatch { path, reach }).await.map(drop)
    }

    async fn reconfigure(&mut self, members: &str, version: i64) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, Request::Authenticate { credential: SUPER_USER }).await?;
        self.ask(Effect::Write, Request::Reconfig { members, version }).await.map(drop)
    }

    async fn delete(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.ask(Effect::Write, Request::Delete { path }).await.map(drop)
    }

    async fn children(&mut self, path: &str, watch: Watching) -> Result<Vec<String>, ZooKeeperError> {
        match self.ask(Effect::None, Request::GetChildren { path, watch }).await? {
            Answer::Children(names) => Ok(names),
            _ => Err(self.bad_reply(Effect::None)),
        }
    }

    async fn sync(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, Request::Sync { path }).await.map(drop)
    }

    async fn sync_with_quorum(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        if L::Transport::SYNC_PASSES_QUORUM {
            return self.sync(path).await;
        }

        // A quorum has to accept a write. No history records this one, so it counts as having no effect.
        let touch = Request::SetData { path: BARRIER, data: b"", version: ANY_VERSION };
        match self.ask(Effect::None, touch).await {
            Err(error) if error.is_no_node() => create_directory(self, BARRIER).await?,
            result => return result.map(drop),
        }
        self.ask(Effect::None, touch).await.map(drop)
    }

    async fn watch_data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        self.get_data(path, Watching::Yes).await
    }

    async fn watch_node(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, Request::WatchNode { path }).await.map(drop)
    }

    async fn set_watches(&mut self, zxid: i64, kind: WatchKind, paths: &[String]) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, Request::SetWatches { zxid, kind, paths }).await.map(drop)
    }

    async fn event(&mut self, max_wait: Duration) -> Result<Option<String>, ZooKeeperError> {
        let operation_start = self.deadline - self.config.timeout;
        let end = operation_start + wait_limit(max_wait, self.config.timeout);
        self.link.as_mut().ok_or(ZooKeeperError::NotSent)?.event(end).await
    }

    fn earlier_events(&mut self) -> Vec<String> {
        let Some(link) = &self.link else { return Vec::new() };
        link.with_state(ConnectionState::take_earlier_events)
    }

    fn session_timeout(&mut self) -> Duration {
        self.granted_ttl()
    }

    fn abandon(&mut self) {
        self.link = None;
    }

    fn keep_session(&mut self) -> i64 {
        self.mobility = Mobility::Resumable;
        if let Some(link) = &mut self.link {
            link.keep_client();
        }
        self.ticket.as_ref().map_or(0, |ticket| ticket.session)
    }

    async fn resume(&mut self) -> Result<Resumed, ZooKeeperError> {
        let events = self.link.take().ok_or(ZooKeeperError::NotSent)?.with_state(ConnectionState::take_all_events);
        let mut server = self.server;

        while self.transport.now() < self.deadline {
            server = (server + 1) % self.config.servers.len();

            // A server that is paused must not use up the time of the others.
            let limit = self.deadline.min(self.transport.now() + self.config.timeout / 4);
            match self.connect(server, limit).await {
                Ok(()) => {
                    self.keep_session();
                    return Ok(Resumed { zxid: self.last_zxid_seen, events });
                }
                Err(ConnectError::Expired) => {
                    return Err(ZooKeeperError::Code(Effect::None, ErrorCode::SESSION_EXPIRED));
                }
                Err(_) => self.sleep(RESUME_PAUSE).await,
            }
        }
        Err(ZooKeeperError::Timeout(Effect::None))
    }
}

impl<L: Link> RoamingApi for Session<L> {
    async fn reconnect(&mut self, steps: usize) -> Result<String, &'static str> {
        self.server = (self.server + steps) % self.config.servers.len();
        self.connect(self.server, self.deadline).await.map_err(ConnectError::token)?;
        Ok(self.config.servers[self.server].clone())
    }

    fn last_zxid_seen(&self) -> i64 {
        self.last_zxid_seen
    }

    async fn open_another(&self, timeout: Duration) -> Result<Session<L>, &'static str> {
        let config = SessionConfig { ttl: timeout, ..self.config.clone() };
        let mut other = Session { transport: self.transport.clone(), config, link: None, ticket: None, ..*self };
        other.connect(self.server, self.deadline).await.map_err(ConnectError::token)?;
        Ok(other)
    }

    fn share_deadline(&mut self, other: &Session<L>) {
        self.deadline = other.deadline;
    }

    fn session_timeout(&self) -> Duration {
        self.granted_ttl()
    }

    fn now(&self) -> Duration {
        self.transport.now()
    }

    async fn close_session(&mut self) -> Result<(), ZooKeeperError> {
        self.ask(Effect::Write, Request::CloseSession).await.map(drop)
    }
}
