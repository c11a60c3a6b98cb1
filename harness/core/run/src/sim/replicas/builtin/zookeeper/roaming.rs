//! A simulated client that moves from server to server and keeps its ZooKeeper session.

use std::time::Duration;

use grudge_nodes::replica::Time;
use grudge_nodes::stores::znode::{
    ClientOp, Connect, LocalOp, OpResult, Password, ReadOp, SessionId, WriteOp, ZkReplica, ZkReply, ZkRequest,
};
use grudge_workloads::client::zookeeper::{CreateMode, RoamingApi, Stat, ZnodeApi, ZooKeeperError};
use grudge_workloads::client::{ClientSession, Effect};
use grudge_workloads::operation::BAD_REPLY;

use super::api::{changed, code, create, created, found, set_data};
use crate::sim::replicas::client_io::{ClientIo, ConnectionId, Received};
use crate::sim::replicas::clients::{SimSession, TimeLimits};

/// A ZooKeeper session that is connected to one server at a time.
pub(super) struct RoamingSession {
    io: ClientIo<ZkReplica>,
    limits: TimeLimits,
    deadline: Time,
    /// The index of the present server.
    server: usize,
    connection: Option<ConnectionId>,
    session: Option<(SessionId, Password)>,
    /// The timeout that the server has granted to the session.
    granted: Duration,
    last_zxid_seen: i64,
    xid: i32,
}

impl ClientSession for RoamingSession {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        self.io.sleep_until(self.io.now() + time).await;
    }

    fn answered_by(&self) -> Option<String> {
        Some(self.io.nodes().names[self.server].clone())
    }
}

impl SimSession<ZkReplica> for RoamingSession {
    async fn open(io: &ClientIo<ZkReplica>, limits: TimeLimits) -> Result<RoamingSession, &'static str> {
        let mut session = RoamingSession {
            io: io.clone(),
            limits,
            deadline: io.now() + limits.operation,
            server: io.nodes().home,
            connection: None,
            session: None,
            granted: Duration::ZERO,
            last_zxid_seen: 0,
            xid: 0,
        };
        session.connect().await.map(|()| session)
    }

    fn begin(&mut self) {
        self.deadline = self.io.now() + self.limits.operation;
    }

    /// Returns true, because without a connection it can still go to another server.
    fn alive(&self) -> bool {
        true
    }
}

impl Drop for RoamingSession {
    fn drop(&mut self) {
        self.disconnect();
    }
}

impl RoamingSession {
    fn disconnect(&mut self) {
        if let Some(connection) = self.connection.take() {
            self.io.close(connection);
        }
    }

    /// Connects to the present server. The error is a token for the reason.
    async fn connect(&mut self) -> Result<(), &'static str> {
        self.disconnect();
        let connection = self.io.open_to(self.server);
        self.connection = Some(connection);

        let timeout_ms = i32::try_from(self.limits.ttl.as_millis()).unwrap_or(i32::MAX);

        // With the last zxid that the client has seen, a server that is further behind can refuse the session.
        let hello = Connect { last_zxid_seen: self.last_zxid_seen, timeout_ms, resume: self.session };
        self.io.send(connection, ZkRequest::Connect(hello));

        let token = match self.io.receive(connection, self.deadline).await {
            Received::Reply(ZkReply::Connected { session, password, timeout_ms }) => {
                self.granted = Duration::from_millis(timeout_ms.into());
                self.session = Some((session, password));
                return Ok(());
            }
            Received::Reply(ZkReply::Expired) => {
                self.session = None;
                "session-expired"
            }
            Received::Refused => "refused",
            Received::Reply(ZkReply::Close) | Received::Closed => "not-received",
            Received::Reply(_) => BAD_REPLY,
            Received::Late => "connect-timeout",
        };

        self.disconnect();
        Err(token)
    }

    /// Makes one request and waits for its answer.
    async fn request(&mut self, effect: Effect, op: ClientOp) -> Result<OpResult, ZooKeeperError> {
        let connection = self.connection.ok_or(ZooKeeperError::NotSent)?;
        self.xid += 1;
        self.io.send(connection, ZkRequest::Op { xid: self.xid, op });

        let error = match self.io.receive(connection, self.deadline).await {
            Received::Reply(ZkReply::Answer { xid, zxid, result }) if xid == self.xid => {
                self.last_zxid_seen = self.last_zxid_seen.max(zxid);
                match result {
                    Ok(answer) => return Ok(answer),
                    Err(error) => code(effect, error),
                }
            }
            Received::Reply(ZkReply::Close) | Received::Refused | Received::Closed => {
                ZooKeeperError::ConnectionLost(effect)
            }
            Received::Reply(_) => ZooKeeperError::BadReply(effect),
            Received::Late => ZooKeeperError::Timeout(effect),
        };

        if error.ends_client() {
            self.disconnect();
        }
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
        created(effect, self.request(effect, create(path, data, mode)).await?)
    }

    async fn set_data(&mut self, path: &str, data: &[u8], version: Option<i32>) -> Result<Stat, ZooKeeperError> {
        changed(self.request(Effect::Write, set_data(path, data, version)).await?)
    }

    async fn data(&mut self, path: &str) -> Result<(Vec<u8>, Stat), ZooKeeperError> {
        let read = ReadOp::GetData { path: path.to_owned(), watch: false };
        found(self.request(Effect::None, ClientOp::Local(LocalOp::Read(read))).await?)
    }
}

impl RoamingApi for RoamingSession {
    async fn reconnect(&mut self, steps: usize) -> Result<String, &'static str> {
        let names = self.io.nodes().names;
        self.server = (self.server + steps) % names.len();
        self.connect().await.map(|()| names[self.server].clone())
    }

    fn last_zxid_seen(&self) -> i64 {
        self.last_zxid_seen
    }

    async fn open_another(&self, timeout: Duration) -> Result<RoamingSession, &'static str> {
        let limits = TimeLimits { ttl: timeout, ..self.limits };
        let mut other = RoamingSession { io: self.io.clone(), limits, connection: None, session: None, ..*self };
        other.connect().await.map(|()| other)
    }

    fn share_deadline(&mut self, other: &RoamingSession) {
        self.deadline = other.deadline;
    }

    fn session_timeout(&self) -> Duration {
        self.granted
    }

    fn now(&self) -> Duration {
        self.io.now()
    }

    async fn close_session(&mut self) -> Result<(), ZooKeeperError> {
        self.request(Effect::Write, ClientOp::Write(WriteOp::CloseSession)).await.map(drop)
    }
}
