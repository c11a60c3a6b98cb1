//! Two simulated connections that carry frames. These pass the replica's own decoder and encoder, so that a simulation
//! tests those, too.

use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use grudge_checkers::recipes::znodes::Slot;
use grudge_nodes::frontends::zookeeper::wire::{self, ReadOnlyField};
use grudge_nodes::replica::Time;
use grudge_nodes::stores::znode::{ClientOrigin, ZkReplica, ZkRequest};
use grudge_workloads::client::zookeeper::{FrameApi, ZooKeeperError};
use grudge_workloads::client::{ClientSession, Effect};

use crate::sim::replicas::client_io::{ClientIo, ConnectionId, Received};
use crate::sim::replicas::clients::{SimSession, TimeLimits};

/// The bytes of the length with which a frame begins.
const LENGTH_BYTES: usize = 4;

pub(super) struct FrameSession {
    io: ClientIo<ZkReplica>,
    limits: TimeLimits,
    deadline: Time,
    links: [Option<Link>; 2],
    /// The server of the last call, as an index.
    last_server: usize,
}

struct Link {
    server: usize,
    connection: ConnectionId,
    /// The form of its first frame, once that is sent.
    greeting: Option<ReadOnlyField>,
}

impl ClientSession for FrameSession {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        self.io.sleep_until(self.io.now() + time).await;
    }

    fn answered_by(&self) -> Option<String> {
        Some(self.io.nodes().names[self.last_server].clone())
    }
}

impl SimSession<ZkReplica> for FrameSession {
    /// Connects to nothing, since operations do that.
    async fn open(io: &ClientIo<ZkReplica>, limits: TimeLimits) -> Result<FrameSession, &'static str> {
        let last_server = io.nodes().home;
        Ok(FrameSession { io: io.clone(), limits, deadline: io.now(), links: [None, None], last_server })
    }

    fn begin(&mut self) {
        self.deadline = self.io.now() + self.limits.operation;
    }

    /// Returns true, since a client without connections can make new ones.
    fn alive(&self) -> bool {
        true
    }
}

impl FrameApi for FrameSession {
    async fn dial(&mut self, slot: Slot, server: usize) -> Result<(), ZooKeeperError> {
        let nodes = self.io.nodes();
        let server = (nodes.home + server) % nodes.names.len();

        self.last_server = server;
        self.links[slot as usize] = Some(Link { server, connection: self.io.open_to(server), greeting: None });
        Ok(())
    }

    async fn send(&mut self, slot: Slot, effect: Effect, frames: &[BytesMut]) -> Result<(), ZooKeeperError> {
        let link = self.links[slot as usize].as_mut().ok_or(ZooKeeperError::NotSent)?;
        self.last_server = link.server;
        if !self.io.is_open(link.connection) {
            return Err(ZooKeeperError::NotSent);
        }

        // A server closes the connection on which it cannot decode a frame.
        let closed = |_| ZooKeeperError::ConnectionLost(effect);
        for frame in frames {
            let request = if link.greeting.is_some() {
                let (xid, op) = wire::decode_request(frame).map_err(closed)?;
                ZkRequest::Op { xid, op }
            } else {
                let (connect, field) = wire::decode_connect(frame).map_err(closed)?;
                link.greeting = Some(field);
                let origin = ClientOrigin { address: Some(Ipv4Addr::LOCALHOST.into()), ..ClientOrigin::default() };
                ZkRequest::ConnectFrom(connect, Box::new(origin))
            };
            self.io.send(link.connection, request);
        }
        Ok(())
    }

    async fn receive(&mut self, slot: Slot, effect: Effect) -> Result<Bytes, ZooKeeperError> {
        let Some(Link { connection, greeting: Some(field), .. }) = self.links[slot as usize] else {
            return Err(ZooKeeperError::ConnectionLost(effect));
        };

        let frame = match self.io.receive(connection, self.deadline).await {
            Received::Reply(reply) => wire::encode_reply(&reply, field),
            Received::Closed => None,
            Received::Refused => return Err(ZooKeeperError::NotSent),
            Received::Late => return Err(ZooKeeperError::Timeout(effect)),
        };
        frame.map(|frame| Bytes::from(frame).slice(LENGTH_BYTES..)).ok_or(ZooKeeperError::ConnectionLost(effect))
    }

    fn hang_up(&mut self, slot: Slot) {
        if let Some(link) = self.links[slot as usize].take() {
            self.io.close(link.connection);
        }
    }
}
