//! The way of ZooKeeper's clients to simulated replicas, and a connection that is used only during a request.

use bytes::Bytes;
use grudge_nodes::replica::Time;
use grudge_nodes::stores::znode::{Connect, OpResult, Password, SessionId, ZkReplica, ZkReply, ZkRequest};
use grudge_workloads::client::zookeeper::transport::{
    Answer, ConnectError, ConnectionState, Handshake, Link, NoReply, Reply, Request, Session, SessionConfig,
    SessionTicket, Transport,
};

use super::convert;
use crate::sim::replicas::client_io::{ClientIo, ClientNodes, ConnectionId, Received};
use crate::sim::replicas::clients::{SimSession, TimeLimits};

impl Transport for ClientIo<ZkReplica> {
    const SYNC_PASSES_QUORUM: bool = true;

    fn now(&self) -> Time {
        ClientIo::now(self)
    }

    fn sleep_until(&self, time: Time) -> impl Future<Output = ()> + Send {
        ClientIo::sleep_until(self, time)
    }
}

impl<L: Link<Transport = ClientIo<ZkReplica>>> SimSession<ZkReplica> for Session<L> {
    async fn open(io: &ClientIo<ZkReplica>, limits: TimeLimits) -> Result<Session<L>, &'static str> {
        let ClientNodes { home, names } = io.nodes();
        let config = SessionConfig { servers: names, home, timeout: limits.operation, ttl: limits.ttl };
        Session::open(io.clone(), config).await.map_err(ConnectError::token)
    }

    fn begin(&mut self) {
        self.begin_operation();
    }

    fn alive(&self) -> bool {
        self.is_alive()
    }
}

/// A connection that is closed when it is dropped.
pub(super) struct Connection {
    pub(super) io: ClientIo<ZkReplica>,
    pub(super) id: ConnectionId,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.io.close(self.id);
    }
}

pub(super) struct PlainConnection {
    pub(super) connection: Connection,
    state: ConnectionState<OpResult>,
}

impl Link for PlainConnection {
    type Transport = ClientIo<ZkReplica>;

    async fn open(
        io: &ClientIo<ZkReplica>,
        server: usize,
        handshake: Handshake<'_>,
        deadline: Time,
    ) -> Result<(PlainConnection, SessionTicket), ConnectError> {
        let connection = Connection { io: io.clone(), id: io.open_to(server) };
        let resume = handshake.ticket.map(|ticket| {
            (SessionId(ticket.session), Password::try_from(&ticket.password[..]).expect("a replica has made it"))
        });
        let connect = Connect { last_zxid_seen: handshake.last_zxid_seen, timeout_ms: handshake.ttl_ms(), resume };
        io.send(connection.id, ZkRequest::Connect(connect));

        match io.receive(connection.id, deadline).await {
            Received::Reply(ZkReply::Connected { session, password, timeout_ms }) => {
                let ttl = Time::from_millis(timeout_ms.into());
                let ticket = SessionTicket { session: session.0, password: Bytes::copy_from_slice(&password), ttl };
                Ok((PlainConnection { connection, state: ConnectionState::default() }, ticket))
            }
            Received::Reply(ZkReply::Expired) => Err(ConnectError::Expired),
            Received::Reply(ZkReply::Close) | Received::Closed => Err(ConnectError::Closed),
            Received::Reply(_) => Err(ConnectError::Malformed),
            Received::Refused => Err(ConnectError::Refused),
            Received::Late => Err(ConnectError::Late),
        }
    }

    async fn ask(&mut self, request: Request<'_>, deadline: Time) -> Result<Reply<Answer>, NoReply> {
        let Connection { io, id } = &self.connection;
        io.send(*id, ZkRequest::Op { xid: self.state.begin_request(), op: convert::request(request) });

        match io.receive(*id, deadline).await {
            Received::Reply(reply) => convert::deliver(&mut self.state, reply),
            Received::Refused | Received::Closed => return Err(NoReply::Lost),
            Received::Late => return Err(NoReply::Late),
        }

        // It has neither pinged nor set a watch, so nothing but the reply can come.
        self.state.take_reply().unwrap_or(Err(NoReply::Malformed)).map(convert::reply)
    }
}
