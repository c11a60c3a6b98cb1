//! The ZooKeeper API of simulated replicas.
//!
//! A client is one session on one connection. When the connection breaks or is silent for too long, when the session
//! ends, or when an operation outlives its deadline, the client is dead, and its session expires. Only a session
//! that is kept outlives its connection.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_linux::mutex::lock;
use grudge_nodes::replica::Time;
use grudge_nodes::stores::znode::{
    self, Acl, Authentication, ChildrenAnswer, ClientOp, Connect, Create, CreateAnswer, LocalOp, MemberChange, NodeOp,
    OpResult, Password, ReadOp, Reconfig, SessionId, SetWatches, WriteOp, ZkReplica, ZkReply, ZkRequest,
};
use grudge_workloads::client::coordinator::Watching;
use grudge_workloads::client::zookeeper::{
    CreateMode, ErrorCode, MultiPart, RESUME_PAUSE, Resumed, SUPER_USER, Stat, WatchKind, WatchReach, ZnodeApi,
    ZooKeeperApi, ZooKeeperError,
};
use grudge_workloads::client::{ClientSession, Effect};
use grudge_workloads::operation::BAD_REPLY;

use crate::sim::replicas::client_io::{ClientIo, ConnectionId, Received};
use crate::sim::replicas::clients::{SimSession, TimeLimits};

/// The xid that ZooKeeper reserves for pings.
const PING_XID: i32 = -2;
/// The expected version that matches every version of a znode.
const ANY_VERSION: i32 = -1;

/// The tokens for a server that did not answer a `Connect`, and for one that no longer knows the session.
const TIMED_OUT: &str = "connect-timeout";
const EXPIRED: &str = "session-expired";

/// The arrivals on a connection, and the time of the last request.
#[derive(Default)]
struct Inbox {
    answers: BTreeMap<i32, Result<OpResult, znode::ErrorCode>>,
    /// The paths of watches that fired.
    fired: VecDeque<String>,
    /// The number of those that arrived before the last answer.
    before_answer: usize,
    sent: Time,
    /// Set while a ping awaits its answer.
    pinging: bool,
    last_zxid_seen: i64,
    /// Set when the connection is gone, and everything on it was read.
    is_lost: bool,
    /// Set if the session outlives the connection.
    is_kept: bool,
}

/// A session. A background task reads its connection and keeps it alive.
pub(super) struct ZooKeeperSession {
    io: ClientIo<ZkReplica>,
    /// The index of the present server.
    server: usize,
    connection: ConnectionId,
    ticket: (SessionId, Password),
    inbox: Arc<Mutex<Inbox>>,
    limits: TimeLimits,
    deadline: Time,
    xid: i32,
}

impl ClientSession for ZooKeeperSession {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        self.io.sleep_until(self.io.now() + time).await;
    }

    fn answered_by(&self) -> Option<String> {
        lock(&self.inbox).is_kept.then(|| self.io.nodes().names[self.server].clone())
    }
}

impl SimSession<ZkReplica> for ZooKeeperSession {
    async fn open(io: &ClientIo<ZkReplica>, limits: TimeLimits) -> Result<ZooKeeperSession, &'static str> {
        let deadline = io.now() + limits.operation;
        let connected = ZooKeeperSession::connect(io, limits, io.nodes().home, None, deadline).await;
        connected.map_err(|token| if token == TIMED_OUT && io.now() < deadline { "connection-lost" } else { token })
    }

    fn begin(&mut self) {
        self.deadline = self.io.now() + self.limits.operation;
    }

    fn alive(&self) -> bool {
        self.io.alive()
    }
}

impl ZooKeeperSession {
    /// Connects to a server, and begins a session or resumes one.
    async fn connect(
        io: &ClientIo<ZkReplica>,
        limits: TimeLimits,
        server: usize,
        resumed: Option<&ZooKeeperSession>,
        deadline: Time,
    ) -> Result<ZooKeeperSession, &'static str> {
        let connection = io.open_to(server);
        let timeout_ms = i32::try_from(limits.ttl.as_millis()).unwrap_or(i32::MAX);
        let last_zxid_seen = resumed.map_or(0, |old| lock(&old.inbox).last_zxid_seen);
        let resume = resumed.map(|old| old.ticket);
        io.send(connection, ZkRequest::Connect(Connect { last_zxid_seen, timeout_ms, resume }));

        let answer = match io.receive(connection, deadline.min(io.now() + max_silence(limits.ttl))).await {
            Received::Reply(ZkReply::Connected { session, password, timeout_ms }) => {
                Ok(((session, password), timeout_ms))
            }
            Received::Reply(ZkReply::Expired) => Err(EXPIRED),
            Received::Reply(ZkReply::Close) | Received::Refused | Received::Closed => Err("refused"),
            Received::Reply(_) => Err(BAD_REPLY),
            Received::Late => Err(TIMED_OUT),
        };
        let (ticket, granted) = answer.inspect_err(|_| io.close(connection))?;

        // The server may grant another session timeout than was requested.
        let limits = TimeLimits { ttl: Duration::from_millis(granted.into()), ..limits };
        let inbox = Inbox { sent: io.now(), last_zxid_seen, is_kept: resumed.is_some(), ..Inbox::default() };
        let inbox = Arc::new(Mutex::new(inbox));
        io.spawn(read(io.clone(), connection, Arc::clone(&inbox), limits.ttl));

        Ok(ZooKeeperSession { io: io.clone(), server, connection, ticket, inbox, limits, deadline, xid: 0 })
    }

    /// Presents the session to the next servers in turn, until the operation's time is up.
    async fn find_server(&self) -> Result<ZooKeeperSession, ZooKeeperError> {
        let servers = self.io.nodes().names.len();

        for server in (0..servers).cycle().skip(self.server + 1).take_while(|_| self.io.now() < self.deadline) {
            // A server that is paused must not use up the time of the others.
            let limit = self.deadline.min(self.io.now() + self.limits.operation / 4);
            match ZooKeeperSession::connect(&self.io, self.limits, server, Some(self), limit).await {
                Ok(session) => return Ok(ZooKeeperSession { deadline: self.deadline, ..session }),
                Err(EXPIRED) => return Err(ZooKeeperError::Code(Effect::None, ErrorCode::SESSION_EXPIRED)),
                Err(_) => self.io.sleep_until(self.io.now() + RESUME_PAUSE).await,
            }
        }
        Err(ZooKeeperError::Timeout(Effect::None))
    }

    /// Makes one request and waits for its answer.
    async fn request(&mut self, effect: Effect, op: ClientOp) -> Result<OpResult, ZooKeeperError> {
        if !self.io.alive() || lock(&self.inbox).is_lost {
            return Err(ZooKeeperError::NotSent);
        }

        self.xid += 1;
        let xid = self.xid;
        lock(&self.inbox).sent = self.io.now();
        self.io.send(self.connection, ZkRequest::Op { xid, op });

        let answered = self.io.wait(self.deadline, || {
            let mut inbox = lock(&self.inbox);
            match inbox.answers.remove(&xid) {
                Some(answer) => Some(answer.map_err(|error| code(effect, error))),
                None if inbox.is_lost => Some(Err(ZooKeeperError::ConnectionLost(effect))),
                None => None,
            }
        });

        let error = match answered.await {
            Some(Ok(answer)) => return Ok(answer),
            Some(Err(error)) => error,
            None => ZooKeeperError::Timeout(effect),
        };

        if error.ends_client() && !(lock(&self.inbox).is_kept && error.is_disconnection()) {
            self.io.end();
        }
        Err(error)
    }

    async fn read(&mut self, read: ReadOp) -> Result<OpResult, ZooKeeperError> {
        self.request(Effect::None, ClientOp::Local(LocalOp::Read(read))).await
    }
}

impl ZnodeApi for ZooKeeperSession {
    async fn create(
        &mut self,
        effect: Effect,
        path: &str,
        data: &[u8],
        mode: CreateMode,
    ) -> Result<(String, Stat), ZooKeeperError> {
        created(effect, self.request(effect, create(path, data, mode)).await?)
    }

    async fn set_data(&mut self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, ZooKeeperError> {
        changed(self.request(Effect::Write, set_data(path, data, version)).await?)
    }

    async fn data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        found(self.read(ReadOp::GetData { path: path.to_owned(), watch: false }).await?)
    }
}

impl ZooKeeperApi for ZooKeeperSession {
    async fn multi(&mut self, parts: &[MultiPart]) -> Result<Option<i64>, ZooKeeperError> {
        let all = parts.iter().cloned().map(|part| match part {
            MultiPart::Create(path) => create_op(&path, b"", CreateMode::Persistent),
            MultiPart::Check(path, version) => NodeOp::Check { path, version },
            MultiPart::SetData(path, data) => NodeOp::SetData { path, data: Some(data), version: ANY_VERSION },
        });

        match self.request(Effect::Write, ClientOp::Write(WriteOp::Multi(all.collect()))).await? {
            OpResult::Multi(answers) => Ok(answers.iter().find_map(|answer| match answer {
                OpResult::PathAndStat(_, stat) | OpResult::Stat(stat) => Some(stat.mzxid),
                _ => None,
            })),
            OpResult::MultiFailed(codes) => {
                let error = codes.into_iter().flatten().next();
                Err(error.map_or(ZooKeeperError::BadReply(Effect::Write), |error| code(Effect::Write, error)))
            }
            _ => Err(ZooKeeperError::BadReply(Effect::Write)),
        }
    }

    async fn create_swept(&mut self, path: &str, ttl: Option<Duration>) -> Result<(), ZooKeeperError> {
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        let mode = ttl_ms.map_or(znode::CreateMode::Container, znode::CreateMode::WithTtl);
        self.request(Effect::Write, ClientOp::Write(WriteOp::Node(open_node(path, b"", mode)))).await.map(drop)
    }

    async fn add_watch(&mut self, path: &str, reach: WatchReach) -> Result<(), ZooKeeperError> {
        let reach = match reach {
            WatchReach::Node => znode::WatchReach::Node,
            WatchReach::Subtree => znode::WatchReach::Subtree,
        };
        self.request(Effect::None, ClientOp::Local(LocalOp::AddWatch { path: path.to_owned(), reach })).await.map(drop)
    }

    async fn reconfigure(&mut self, members: &str, version: i64) -> Result<(), ZooKeeperError> {
        self.request(Effect::None, become_super_user()).await?;
        self.request(Effect::Write, reconfig(members, version)).await.map(drop)
    }

    async fn delete(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        let delete = NodeOp::Delete { path: path.to_owned(), version: ANY_VERSION };
        self.request(Effect::Write, ClientOp::Write(WriteOp::Node(delete))).await.map(drop)
    }

    async fn children(&mut self, path: &str, watch: Watching) -> Result<Vec<String>, ZooKeeperError> {
        let children =
            ReadOp::GetChildren { path: path.to_owned(), watch: watch == Watching::Yes, answer: ChildrenAnswer::Names };
        match self.read(children).await? {
            OpResult::Names(names) => Ok(names),
            _ => Err(ZooKeeperError::BadReply(Effect::None)),
        }
    }

    async fn sync(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.request(Effect::None, ClientOp::Sync { path: path.to_owned() }).await.map(drop)
    }

    /// Calls `sync`, which passes a quorum in these replicas.
    async fn sync_with_quorum(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.sync(path).await
    }

    async fn watch_data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        found(self.read(ReadOp::GetData { path: path.to_owned(), watch: true }).await?)
    }

    async fn watch_node(&mut self, path: &str) -> Result<(), ZooKeeperError> {
        self.read(ReadOp::Exists { path: path.to_owned(), watch: true }).await.map(drop)
    }

    async fn set_watches(
        &mut self,
        relative_zxid: i64,
        kind: WatchKind,
        paths: &[String],
    ) -> Result<(), ZooKeeperError> {
        let mut watches = SetWatches { relative_zxid, ..SetWatches::default() };
        let list = match kind {
            WatchKind::Data => &mut watches.data,
            WatchKind::Missing => &mut watches.exist,
            WatchKind::Children => &mut watches.child,
        };
        list.extend_from_slice(paths);

        self.request(Effect::None, ClientOp::Local(LocalOp::SetWatches(watches))).await.map(drop)
    }

    async fn event(&mut self, timeout: Duration) -> Result<Option<String>, ZooKeeperError> {
        let fired = self.io.wait(self.limits.end_of_wait(self.deadline, timeout), || {
            let mut inbox = lock(&self.inbox);
            inbox.before_answer = inbox.before_answer.saturating_sub(1);
            match inbox.fired.pop_front() {
                Some(path) => Some(Ok(path)),
                None if inbox.is_lost || !self.io.alive() => Some(Err(ZooKeeperError::ConnectionLost(Effect::None))),
                None => None,
            }
        });
        fired.await.transpose()
    }

    fn earlier_events(&mut self) -> Vec<String> {
        let Inbox { fired, before_answer, .. } = &mut *lock(&self.inbox);
        fired.drain(..std::mem::take(before_answer)).collect()
    }

    fn session_timeout(&mut self) -> Duration {
        self.limits.ttl
    }

    fn abandon(&mut self) {
        self.io.end();
    }

    fn keep_session(&mut self) -> i64 {
        lock(&self.inbox).is_kept = true;
        self.ticket.0.0
    }

    async fn resume(&mut self) -> Result<Resumed, ZooKeeperError> {
        if !self.io.alive() {
            return Err(ZooKeeperError::Timeout(Effect::None));
        }

        self.io.close(self.connection);
        let resumed = {
            let mut inbox = lock(&self.inbox);
            Resumed { zxid: inbox.last_zxid_seen, events: inbox.fired.drain(..).collect() }
        };

        *self = self.find_server().await.inspect_err(|_| self.io.end())?;
        Ok(resumed)
    }
}

/// Reads a connection until it is gone or was silent for too long, and pings when nothing was sent for a while.
async fn read(io: ClientIo<ZkReplica>, connection: ConnectionId, inbox: Arc<Mutex<Inbox>>, session_timeout: Duration) {
    let silence = max_silence(session_timeout);
    let ping_interval = session_timeout * 3 / 20;
    let mut heard = io.now();

    while io.alive() {
        // At most one ping is outstanding.
        let ping = match &*lock(&inbox) {
            Inbox { pinging: true, .. } => Time::MAX,
            inbox => inbox.sent + ping_interval,
        };

        let received = io.receive(connection, ping.min(heard + silence)).await;
        let now = io.now();
        let mut inbox = lock(&inbox);
        match received {
            Received::Reply(ZkReply::Close) | Received::Refused | Received::Closed => break,
            Received::Late if now >= heard + silence => break,
            Received::Late if !inbox.pinging && now >= inbox.sent + ping_interval => {
                inbox.pinging = true;
                inbox.sent = now;
                io.send(connection, ZkRequest::Op { xid: PING_XID, op: ClientOp::Local(LocalOp::Ping) });
            }
            Received::Late => {}
            Received::Reply(reply) => {
                heard = now;
                match reply {
                    ZkReply::Answer { xid: PING_XID, .. } => inbox.pinging = false,
                    ZkReply::Answer { xid, zxid, result } => {
                        inbox.last_zxid_seen = inbox.last_zxid_seen.max(zxid);
                        inbox.before_answer = inbox.fired.len();
                        inbox.answers.insert(xid, result);
                    }
                    ZkReply::Event { path, .. } => inbox.fired.push_back(path),
                    _ => {}
                }
            }
        }
    }

    let mut inbox = lock(&inbox);
    inbox.is_lost = true;
    if !inbox.is_kept {
        io.end();
    }
}

/// Returns the silence after which a connection is given up.
fn max_silence(session_timeout: Duration) -> Duration {
    session_timeout * 2 / 5
}

pub(super) fn code(effect: Effect, error: znode::ErrorCode) -> ZooKeeperError {
    ZooKeeperError::Code(effect, ErrorCode(error.code()))
}

pub(super) fn create(path: &str, data: &[u8], mode: CreateMode) -> ClientOp {
    ClientOp::Write(WriteOp::Node(create_op(path, data, mode)))
}

fn create_op(path: &str, data: &[u8], mode: CreateMode) -> NodeOp {
    let mode = match mode {
        CreateMode::Persistent => znode::CreateMode::Persistent,
        CreateMode::Ephemeral => znode::CreateMode::Ephemeral,
        CreateMode::PersistentSequential => znode::CreateMode::PersistentSequential,
        CreateMode::EphemeralSequential => znode::CreateMode::EphemeralSequential,
    };
    open_node(path, data, mode)
}

fn open_node(path: &str, data: &[u8], mode: znode::CreateMode) -> NodeOp {
    // This is ZooKeeper's open ACL, which gives all five permissions to everyone.
    let acl = vec![Acl { perms: 31, scheme: "world".to_owned(), id: "anyone".to_owned() }];
    let answer = CreateAnswer::PathAndStat;
    NodeOp::Create(Create { path: path.to_owned(), data: Some(data.to_vec()), acl, mode, answer })
}

pub(super) fn become_super_user() -> ClientOp {
    ClientOp::Authenticate(Authentication::Credential { scheme: "digest".to_owned(), credential: SUPER_USER.into() })
}

fn reconfig(members: &str, from_version: i64) -> ClientOp {
    ClientOp::Reconfig(Reconfig { change: MemberChange::Replace(members.to_owned()), from_version })
}

pub(super) fn set_data(path: &str, data: &[u8], version: Option<i32>) -> ClientOp {
    let path = path.to_owned();
    let data = Some(data.to_vec());
    ClientOp::Write(WriteOp::Node(NodeOp::SetData { path, data, version: version.unwrap_or(ANY_VERSION) }))
}

pub(super) fn created(effect: Effect, answer: OpResult) -> Result<(String, Stat), ZooKeeperError> {
    match answer {
        OpResult::PathAndStat(path, answer) => Ok((path, stat(&answer))),
        _ => Err(ZooKeeperError::BadReply(effect)),
    }
}

pub(super) fn changed(answer: OpResult) -> Result<Stat, ZooKeeperError> {
    match answer {
        OpResult::Stat(answer) => Ok(stat(&answer)),
        _ => Err(ZooKeeperError::BadReply(Effect::Write)),
    }
}

pub(super) fn found(answer: OpResult) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
    match answer {
        OpResult::Data(data, answer) => Ok((data.unwrap_or_default().into(), stat(&answer))),
        _ => Err(ZooKeeperError::BadReply(Effect::None)),
    }
}

fn stat(stat: &znode::Stat) -> Stat {
    Stat { czxid: stat.czxid, mzxid: stat.mzxid, version: stat.version }
}
