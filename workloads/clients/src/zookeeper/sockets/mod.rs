//! The [transport](super::transport) over sockets.

mod attended;
mod codec;
mod plain;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
pub(super) use attended::AttendedSocket;
pub(super) use plain::PlainSocket;
use tokio::time::{Instant, sleep_until};

use super::role;
use super::session::Session;
use super::transport::{ConnectError, Link, SessionConfig, Transport};
use crate::operations::RealSession;
use crate::{Access, Peer, Role, Target};

/// The real network and the real time.
#[derive(Clone)]
pub(super) struct Network {
    addresses: Arc<[SocketAddr]>,
    access: Arc<Access>,
    /// The moment from which its times count.
    origin: Instant,
}

impl Transport for Network {
    /// Apache's leader answers a `sync` alone, even if it was cut off and replaced and does not know it yet.
    const SYNC_PASSES_QUORUM: bool = false;

    fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    async fn sleep_until(&self, time: Duration) {
        sleep_until(self.origin + time).await;
    }
}

#[async_trait]
impl<L: Link<Transport = Network>> RealSession for Session<L> {
    async fn open(target: &Target) -> Result<Session<L>, String> {
        open(target).await.map_err(|error| error.token().to_owned())
    }

    fn begin(&mut self) {
        self.begin_operation();
    }

    fn alive(&self) -> bool {
        self.is_alive()
    }

    async fn close(&mut self) {
        self.end().await;
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role::ask(target).await
    }
}

/// Begins a session with the target's node.
pub(super) async fn open<L: Link<Transport = Network>>(target: &Target) -> Result<Session<L>, ConnectError> {
    let peers = servers(target);
    let addresses = peers.iter().map(|peer| peer.address).collect();
    let servers = peers.into_iter().map(|peer| peer.node).collect();

    let network = Network { addresses, access: Arc::clone(&target.access), origin: Instant::now() };
    Session::open(network, SessionConfig { servers, home: 0, timeout: target.timeout, ttl: target.ttl }).await
}

/// Returns the circle of all servers, beginning with the client's own.
pub(super) fn servers(target: &Target) -> Vec<Peer> {
    let home = Peer { node: target.node.clone(), address: target.address };
    let mut servers = target.cluster.to_vec();

    // A target need not list its own node.
    match servers.iter().position(|server| *server == home) {
        Some(position) => servers.rotate_left(position),
        None => servers.insert(0, home),
    }
    servers
}
