//! A simulated connection with a task in the background, which keeps its session alive and receives its events.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_linux::mutex::lock;
use grudge_nodes::replica::Time;
use grudge_nodes::stores::znode::{ClientOp, LocalOp, OpResult, ZkReplica, ZkReply, ZkRequest};
use grudge_workloads::client::zookeeper::ZooKeeperError;
use grudge_workloads::client::zookeeper::transport::{
    Answer, AttendedLink, ConnectError, ConnectionState, Handshake, Link, NoReply, PING_XID, Reply, Request,
    SessionTicket,
};

use super::convert;
use super::transport::{Connection, PlainConnection};
use crate::sim::replicas::client_io::{ClientIo, ConnectionId, Received};

pub(super) struct AttendedConnection {
    connection: Connection,
    shared: Arc<Mutex<Shared>>,
}

/// What the client and the task share.
struct Shared {
    state: ConnectionState<OpResult>,
    /// The time of the last request or ping.
    sent: Time,
    keeps_client: bool,
}

impl Link for AttendedConnection {
    type Transport = ClientIo<ZkReplica>;

    const IS_ATTENDED: bool = true;

    async fn open(
        io: &ClientIo<ZkReplica>,
        server: usize,
        handshake: Handshake<'_>,
        deadline: Time,
    ) -> Result<(AttendedConnection, SessionTicket), ConnectError> {
        // A session goes by the timeout that a server has granted it.
        let ttl = handshake.ticket.map_or(handshake.ttl, |ticket| ticket.ttl);
        let limit = deadline.min(io.now() + max_silence(ttl));

        let (plain, ticket) = match PlainConnection::open(io, server, Handshake { ttl, ..handshake }, limit).await {
            Err(ConnectError::Late) if limit < deadline => return Err(ConnectError::Silent),
            opened => opened?,
        };

        let shared = Shared { state: ConnectionState::default(), sent: io.now(), keeps_client: false };
        let shared = Arc::new(Mutex::new(shared));
        io.spawn(attend(io.clone(), plain.connection.id, Arc::clone(&shared), ticket.ttl));
        Ok((AttendedConnection { connection: plain.connection, shared }, ticket))
    }

    async fn ask(&mut self, request: Request<'_>, deadline: Time) -> Result<Reply<Answer>, NoReply> {
        let Connection { io, id } = &self.connection;
        {
            let mut shared = lock(&self.shared);
            if shared.state.is_lost() {
                return Err(NoReply::Unsent);
            }

            shared.sent = io.now();
            io.send(*id, ZkRequest::Op { xid: shared.state.begin_request(), op: convert::request(request) });
        }

        let reply = io.wait(deadline, || lock(&self.shared).state.take_reply()).await;
        reply.unwrap_or(Err(NoReply::Late)).map(convert::reply)
    }

    fn is_lost(&self) -> bool {
        lock(&self.shared).state.is_lost()
    }
}

impl AttendedLink for AttendedConnection {
    type Body = OpResult;

    fn with_state<T>(&self, action: impl FnOnce(&mut ConnectionState<OpResult>) -> T) -> T {
        action(&mut lock(&self.shared).state)
    }

    async fn event(&mut self, deadline: Time) -> Result<Option<String>, ZooKeeperError> {
        self.connection.io.wait(deadline, || lock(&self.shared).state.take_event()).await.transpose()
    }

    fn keep_client(&mut self) {
        lock(&self.shared).keeps_client = true;
    }
}

/// Reads a connection until it is gone or was silent for too long, and pings when nothing was sent for a while.
async fn attend(io: ClientIo<ZkReplica>, connection: ConnectionId, shared: Arc<Mutex<Shared>>, ttl: Duration) {
    let silence = max_silence(ttl);
    let ping_interval = ttl * 3 / 20;
    let mut heard = io.now();
    let mut is_pinging = false;

    loop {
        // At most one ping is outstanding.
        let ping = if is_pinging { Time::MAX } else { lock(&shared).sent + ping_interval };
        let received = io.receive(connection, ping.min(heard + silence)).await;

        let now = io.now();
        let mut shared = lock(&shared);
        match received {
            Received::Reply(reply) => {
                heard = now;
                is_pinging &= !matches!(reply, ZkReply::Answer { xid: PING_XID, .. });
                convert::deliver(&mut shared.state, reply);
            }
            Received::Refused | Received::Closed => shared.state.lose(NoReply::Lost),
            Received::Late if now >= heard + silence => shared.state.lose(NoReply::Lost),
            Received::Late if !is_pinging && now >= shared.sent + ping_interval => {
                is_pinging = true;
                shared.sent = now;
                io.send(connection, ZkRequest::Op { xid: PING_XID, op: ClientOp::Local(LocalOp::Ping) });
            }
            Received::Late => {}
        }

        if shared.state.is_lost() {
            break;
        }
    }

    // An idle client is dropped at once, and not only at its next operation.
    if !lock(&shared).keeps_client {
        io.end();
    }
}

/// Returns the silence after which a connection is given up.
fn max_silence(ttl: Duration) -> Duration {
    ttl * 2 / 5
}
