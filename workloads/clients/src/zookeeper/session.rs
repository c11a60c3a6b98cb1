//! A session, and the requests that are made in it.

use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::api::{
    CreateMode, MultiPart, RESUME_PAUSE, Resumed, SUPER_USER, Stat, WatchKind, WatchReach, ZnodeApi, ZooKeeperApi,
    create_directory,
};
use super::link::{NoReply, SESSION_EXPIRED, ZooKeeperConnection};
use super::outcome::{ErrorCode, ZooKeeperError};
use super::role;
use super::text::{ReplyText, RequestText};
use super::wire::{self, ANY_VERSION, Malformed, SessionTicket, op};
use crate::coordinator::Watching;
use crate::session::{self, Connection};
use crate::tasks::Tasks;
use crate::{Effect, Role, Target, transcript};

/// A session with one server.
pub(crate) type Session = session::Session<ZooKeeperChannel>;

/// A connection with its tasks.
pub(crate) struct ZooKeeperChannel {
    link: ZooKeeperConnection,
    /// The number of events that arrived before the latest answer.
    events_before_answer: u64,
    address: SocketAddr,
    last_zxid_seen: i64,
    /// Set if the session outlives its connection.
    is_kept: bool,
    /// Dropping these aborts them, so that nothing more is sent.
    _tasks: Tasks,
}

impl ZooKeeperChannel {
    async fn connect(target: &Target, resumed: Option<(&SessionTicket, i64)>) -> Result<ZooKeeperChannel, String> {
        let tasks = Tasks::default();
        Ok(ZooKeeperChannel {
            link: ZooKeeperConnection::open(target, resumed, &tasks.spawner()).await?,
            events_before_answer: 0,
            address: target.address,
            last_zxid_seen: resumed.map_or(0, |(_, zxid)| zxid),
            is_kept: resumed.is_some(),
            _tasks: tasks,
        })
    }
}

#[async_trait]
impl Connection for ZooKeeperChannel {
    type Error = ZooKeeperError;

    async fn open(target: &Target) -> Result<ZooKeeperChannel, String> {
        ZooKeeperChannel::connect(target, None).await
    }

    fn is_healthy(&self) -> bool {
        self.is_kept || !self.link.is_closed()
    }

    fn server(&self) -> Option<SocketAddr> {
        self.is_kept.then_some(self.address)
    }

    /// Closes the session, so that its ephemeral nodes go at once.
    async fn close(self, time_limit: Duration) {
        let _ = timeout(time_limit, self.link.ask(op::CLOSE, BytesMut::new())).await;
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role::ask(target).await
    }
}

/// A znode without data, which is written to bring a server up to date.
const BARRIER: &str = "/grudge/barrier";

impl ZnodeApi for Session {
    async fn create(
        &mut self,
        effect: Effect,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<(String, Stat), ZooKeeperError> {
        // A client finds its sequential znode again only by the returned path, so that has to be plausible.
        let is_named = |created: &str| match mode {
            CreateMode::Persistent | CreateMode::Ephemeral => !created.is_empty(),
            CreateMode::PersistentSequential | CreateMode::EphemeralSequential => created.starts_with(path),
        };
        let body = self.ask(effect, op::CREATE_WITHOUT_STAT, wire::create(path, data, mode), Ok).await?;
        let zxid = self.unchecked().map_or(0, |channel| channel.last_zxid_seen);

        let created = wire::created(body, zxid).ok().filter(|(created, _)| is_named(created));
        created.ok_or(ZooKeeperError::BadReply(effect)).inspect_err(|_| self.end())
    }

    async fn set_data(&mut self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, ZooKeeperError> {
        let request = wire::set_data(path, data, version.unwrap_or(ANY_VERSION));
        self.ask(Effect::Write, op::SET_DATA, request, wire::stat).await
    }

    async fn data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        let (data, stat) =
            self.ask(Effect::None, op::GET_DATA, wire::read_request(path, Watching::No), wire::data).await?;
        Ok((data.to_vec(), stat))
    }
}

impl ZooKeeperApi for Session {
    async fn multi(&mut self, parts: &[MultiPart]) -> Result<Option<i64>, ZooKeeperError> {
        let result = self.ask(Effect::Write, op::MULTI, wire::multi(parts), wire::multi_result).await?;
        result.map_err(|code| ZooKeeperError::Code(Effect::Write, ErrorCode(code)))
    }

    async fn create_swept(&mut self, path: &str, ttl: Option<Duration>) -> Result<(), ZooKeeperError> {
        let (op, request) = match ttl {
            Some(ttl) => (op::CREATE_TTL, wire::create_with_ttl(path, ttl)),
            None => (op::CREATE_CONTAINER, wire::create_container(path)),
        };
        self.ask(Effect::Write, op, request, |_| Ok(())).await
    }

    async fn add_watch(&mut self, path: &str, reach: WatchReach) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, op::ADD_WATCH, wire::add_watch(path, reach), |_| Ok(())).await
    }

    async fn reconfigure(&mut self, members: &str, version: i64) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, op::AUTH, wire::authenticate(SUPER_USER), |_| Ok(())).await?;
        self.ask(Effect::Write, op::RECONFIG, wire::reconfig(members, version), |_| Ok(())).await
    }

    async fn delete(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.ask(Effect::Write, op::DELETE, wire::at_version(path, ANY_VERSION), |_| Ok(())).await
    }

    async fn children(&mut self, path: &str, watch: Watching) -> Result<Vec<String>, ZooKeeperError> {
        self.ask(Effect::None, op::GET_CHILDREN, wire::read_request(path, watch), wire::children).await
    }

    async fn sync(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, op::SYNC, wire::sync(path), |_| Ok(())).await
    }

    /// Writes, since a quorum has to accept that. `sync` is not enough: Apache's leader answers it alone, even if it
    /// was cut off and replaced and does not know it yet.
    async fn sync_with_quorum(&mut self, _: &str) -> Result<(), ZooKeeperError> {
        match self.touch_barrier().await {
            Err(error) if error.is_no_node() => {
                create_directory(self, BARRIER).await?;
                self.touch_barrier().await
            }
            result => result,
        }
    }

    async fn watch_data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        let (data, stat) =
            self.ask(Effect::None, op::GET_DATA, wire::read_request(path, Watching::Yes), wire::data).await?;
        Ok((data.to_vec(), stat))
    }

    async fn watch_node(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, op::EXISTS, wire::read_request(path, Watching::Yes), wire::stat).await.map(drop)
    }

    async fn set_watches(&mut self, zxid: i64, kind: WatchKind, paths: &[String]) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, op::SET_WATCHES, wire::set_watches(zxid, kind, paths), |_| Ok(())).await
    }

    async fn event(&mut self, max_wait: Duration) -> Result<Option<String>, ZooKeeperError> {
        let end = self.end_of_wait(max_wait);
        let channel = self.connection().ok_or(ZooKeeperError::NotSent)?;

        match timeout_at(end, channel.link.event()).await {
            Ok(Some(path)) => {
                transcript::event(format_args!("WatchedEvent path={path:?}"));
                Ok(Some(path))
            }
            Ok(None) => Err(ZooKeeperError::ConnectionLost(Effect::None)),
            Err(_) => Ok(None),
        }
    }

    fn earlier_events(&mut self) -> Vec<String> {
        self.unchecked().map(|channel| channel.link.first_events(channel.events_before_answer)).unwrap_or_default()
    }

    fn session_timeout(&mut self) -> Duration {
        self.unchecked().map(|channel| channel.link.ticket.ttl).unwrap_or_default()
    }

    fn abandon(&mut self) {
        self.end();
    }

    fn keep_session(&mut self) -> i64 {
        let Some(channel) = self.unchecked() else { return 0 };
        channel.is_kept = true;
        channel.link.ticket.session
    }

    async fn resume(&mut self) -> Result<Resumed, ZooKeeperError> {
        let old = self.unchecked().ok_or(ZooKeeperError::NotSent)?;
        let resumed = Resumed { zxid: old.last_zxid_seen, events: old.link.first_events(u64::MAX) };
        let ticket = old.link.ticket.clone();
        let address = old.address;

        let channel = self.find_server(address, &ticket, resumed.zxid).await.inspect_err(|_| self.end())?;
        self.replace(channel);
        Ok(resumed)
    }
}

impl Session {
    /// Presents a session to the servers after `last` in turn, until the operation's time is up.
    async fn find_server(
        &self,
        last: SocketAddr,
        ticket: &SessionTicket,
        zxid: i64,
    ) -> Result<ZooKeeperChannel, ZooKeeperError> {
        let target = self.target();
        let all = target.cluster.iter().map(|peer| peer.address);
        let later = all.clone().skip_while(|address| *address != last).skip(1);
        let in_turn: Vec<SocketAddr> = later.chain(all.take_while(|address| *address != last)).chain([last]).collect();

        for address in in_turn.into_iter().cycle().take_while(|_| Instant::now() < self.deadline()) {
            // A server that is paused must not use up the time of the others.
            let limit = self.deadline().min(Instant::now() + target.timeout / 4);
            let other = Target { address, ..target.clone() };

            match timeout_at(limit, ZooKeeperChannel::connect(&other, Some((ticket, zxid)))).await {
                Ok(Ok(channel)) => return Ok(channel),
                Ok(Err(token)) if token == SESSION_EXPIRED => {
                    return Err(ZooKeeperError::Code(Effect::None, ErrorCode::SESSION_EXPIRED));
                }
                _ => sleep(RESUME_PAUSE).await,
            }
        }
        Err(ZooKeeperError::Timeout(Effect::None))
    }

    /// Writes the barrier znode. No history records it, so the write counts as having no effect.
    async fn touch_barrier(&mut self) -> Result<(), ZooKeeperError> {
        self.ask(Effect::None, op::SET_DATA, wire::set_data(BARRIER, b"", ANY_VERSION), wire::stat).await.map(drop)
    }

    /// Makes one request, waits for its answer until the operation's time is up, and reads it.
    async fn ask<T>(
        &mut self,
        effect: Effect,
        op: i32,
        body: BytesMut,
        read: impl FnOnce(Bytes) -> Result<T, Malformed>,
    ) -> Result<T, ZooKeeperError> {
        let deadline = self.deadline();
        let channel = self.connection().ok_or(ZooKeeperError::NotSent)?;

        transcript::request(RequestText { op, body: &body });
        let reply = timeout_at(deadline, channel.link.ask(op, body)).await;
        if let Ok(Ok(reply)) = &reply {
            transcript::answer(ReplyText { op, error: reply.error, zxid: reply.zxid, body: &reply.body });
        }

        // Events and answers reach the client by different channels. This count restores their order.
        if let (Ok(Ok(reply)), Some(channel)) = (&reply, self.unchecked()) {
            channel.events_before_answer = reply.events_before;
            channel.last_zxid_seen = channel.last_zxid_seen.max(reply.zxid);
        }

        let answered = match reply {
            Ok(Ok(answer)) if answer.error != 0 => Err(ZooKeeperError::Code(effect, ErrorCode(answer.error))),
            Ok(Ok(answer)) => read(answer.body).map_err(|Malformed| ZooKeeperError::BadReply(effect)),
            Ok(Err(NoReply::Unsent)) => Err(ZooKeeperError::NotSent),
            Ok(Err(NoReply::Lost)) => Err(ZooKeeperError::ConnectionLost(effect)),
            Ok(Err(NoReply::Malformed)) => Err(ZooKeeperError::BadReply(effect)),
            Err(_) => Err(ZooKeeperError::Timeout(effect)),
        };

        let is_kept = self.unchecked().is_some_and(|channel| channel.is_kept);
        if answered.as_ref().is_err_and(|error| error.ends_client() && !(is_kept && error.is_disconnection())) {
            self.end();
        }
        answered
    }
}
