//! The two connections of a client over real sockets.

use std::io::ErrorKind;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use grudge_checkers_apis::znodes::Slot;
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, timeout_at};

use super::FrameApi;
use crate::access::Stream;
use crate::operations::RealSession;
use crate::zookeeper::outcome::ZooKeeperError;
use crate::zookeeper::{role, sockets, wire};
use crate::{ClientSession, Effect, Peer, Role, Target};

pub(in crate::zookeeper) struct Sockets {
    target: Target,
    /// All servers, beginning with the client's own.
    servers: Vec<Peer>,
    links: [Option<Link>; 2],
    /// The server of the last call, as an index.
    last_server: usize,
    deadline: Instant,
}

struct Link {
    server: usize,
    stream: Stream,
}

impl ClientSession for Sockets {
    type Error = ZooKeeperError;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }

    fn answered_by(&self) -> Option<String> {
        Some(self.servers[self.last_server].node.clone())
    }
}

#[async_trait]
impl RealSession for Sockets {
    /// Connects to nothing, since operations do that.
    async fn open(target: &Target) -> Result<Sockets, String> {
        let servers = sockets::servers(target);
        Ok(Sockets { target: target.clone(), servers, links: [None, None], last_server: 0, deadline: Instant::now() })
    }

    fn begin(&mut self) {
        self.deadline = Instant::now() + self.target.timeout;
    }

    /// Returns true, since a client without connections can make new ones.
    fn alive(&self) -> bool {
        true
    }

    /// Leaves the sessions to expire, since the history has to have every request.
    async fn close(&mut self) {
        self.links = [None, None];
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role::ask(target).await
    }
}

impl FrameApi for Sockets {
    async fn dial(&mut self, slot: Slot, server: usize) -> Result<(), ZooKeeperError> {
        let server = server % self.servers.len();
        self.last_server = server;

        let connected = timeout_at(self.deadline, self.target.access.connect(self.servers[server].address, None)).await;
        let stream = connected.map_err(|_| ZooKeeperError::Timeout(Effect::None))?;
        self.links[slot as usize] = Some(Link { server, stream: stream.map_err(|_| ZooKeeperError::NotSent)? });
        Ok(())
    }

    async fn send(&mut self, slot: Slot, effect: Effect, frames: &[BytesMut]) -> Result<(), ZooKeeperError> {
        let Link { server, stream } = self.links[slot as usize].as_mut().ok_or(ZooKeeperError::NotSent)?;
        self.last_server = *server;

        // One write lets the server find all requests waiting.
        let mut bytes = BytesMut::new();
        frames.iter().for_each(|frame| wire::put_buffer(&mut bytes, frame));
        let write = async {
            stream.write_all(&bytes).await?;
            stream.flush().await
        };

        let written = timeout_at(self.deadline, write).await.map_err(|_| ZooKeeperError::Timeout(effect))?;
        written.map_err(|_| ZooKeeperError::ConnectionLost(effect))
    }

    async fn receive(&mut self, slot: Slot, effect: Effect) -> Result<Bytes, ZooKeeperError> {
        let link = self.links[slot as usize].as_mut().ok_or(ZooKeeperError::ConnectionLost(effect))?;
        match timeout_at(self.deadline, wire::receive(&mut link.stream)).await {
            Ok(Ok(frame)) => Ok(frame),
            Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => Err(ZooKeeperError::BadReply(effect)),
            Ok(Err(_)) => Err(ZooKeeperError::ConnectionLost(effect)),
            Err(_) => Err(ZooKeeperError::Timeout(effect)),
        }
    }

    fn hang_up(&mut self, slot: Slot) {
        self.links[slot as usize] = None;
    }
}
