//! The connections that peers open to this node.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep, timeout};

use super::frame::{self, Handshake, bad};
use super::peers::{BUFFER_BYTES, LocalNode, RETRY_INTERVAL};
use crate::replica::NodeId;
use crate::runtime::limits::ARRIVING_INTERVAL;
use crate::runtime::tasks::spawn_in;

/// Maximum time until the handshake of a new connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of connections beyond one for each peer; further ones wait.
const MAX_EXTRA_CONNECTIONS: usize = 64;
/// The number of peers for which there is room if members change.
pub(super) const MAX_CHANGING_MEMBERS: usize = 64;

/// Receives the messages of all peers.
pub(super) struct PeerListener<M> {
    pub(super) local: Arc<LocalNode>,
    /// The peers that may connect; all, if members change.
    pub(super) known: Option<Vec<NodeId>>,
    pub(super) messages: mpsc::Sender<(NodeId, M)>,
    pub(super) hang_up: fn() -> Option<M>,
    pub(super) arriving: fn() -> Option<M>,
    /// The connection of each peer, which a new one replaces.
    pub(super) connections: Mutex<BTreeMap<Sender, PeerConnection>>,
}

/// A peer. A member that was removed and its successor may have the same number, and must not displace each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sender {
    node: NodeId,
    directory: Option<u64>,
}

/// An incoming connection whose handshake was accepted.
pub(super) struct PeerConnection {
    /// The incarnation of the peer, from its handshake.
    boot: u64,
    task: AbortHandle,
}

impl<M: DeserializeOwned + Send + 'static> PeerListener<M> {
    /// Accepts the connections of all peers. Never returns.
    pub(super) async fn accept(self: Arc<Self>, listener: TcpListener) -> Infallible {
        let max_connections = self.known.as_ref().map_or(MAX_CHANGING_MEMBERS, Vec::len) + MAX_EXTRA_CONNECTIONS;
        let mut connections = JoinSet::new();

        loop {
            let accepted = tokio::select! {
                accepted = listener.accept(), if connections.len() < max_connections => accepted,
                Some(_) = connections.join_next() => continue,
            };

            let (stream, address) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection from a peer; trying again");
                    sleep(RETRY_INTERVAL).await;
                    continue;
                }
            };

            let state = Arc::clone(&self);
            let (task_in, task) = oneshot::channel();
            let handle = spawn_in(&mut connections, async move {
                let Ok(task) = task.await else { return };
                match state.serve(stream, task).await {
                    Ok(()) => {}
                    Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                        tracing::warn!(%address, %error, "connection from a peer dropped");
                    }
                    Err(error) => tracing::debug!(%address, %error, "connection from a peer lost"),
                }
            });

            // The task is waiting for this handle.
            let _ = task_in.send(handle);
        }
    }

    async fn serve(&self, mut stream: TcpStream, task: AbortHandle) -> io::Result<()> {
        let hello = timeout(HANDSHAKE_TIMEOUT, Handshake::read(&mut stream)).await;
        let Some(hello) = hello.map_err(|_| bad("it sent no handshake in time".to_owned()))?? else { return Ok(()) };

        // Only a peer that has passed all checks may replace its earlier connection.
        self.check(&mut stream, &hello).await?;
        self.register(&hello, task);
        self.read_frames(stream, hello.from).await
    }

    async fn check(&self, stream: &mut TcpStream, hello: &Handshake) -> io::Result<()> {
        let peer = hello.from;
        hello.check(&self.local.hello.cluster, self.local.hello.from).map_err(bad)?;
        if self.known.as_ref().is_some_and(|known| !known.contains(&peer)) {
            return Err(bad(format!("node {peer} is not a member: add its address with --peer")));
        }

        if let Some(secret) = &self.local.secret
            && !matches!(timeout(HANDSHAKE_TIMEOUT, secret.verify(stream, hello)).await, Ok(Ok(())))
        {
            return Err(bad("it does not know the secret: give all members the same --peer-secret-file".to_owned()));
        }

        let Some(identity) = self.local.identity.clone() else { return Ok(()) };

        // Peers of 545e83f show no credentials if their replica is one that can rejoin.
        if identity.can_rejoin && hello.credentials.is_none() {
            return Ok(());
        }

        let can_rejoin = identity.can_rejoin;
        let shown = hello.credentials.clone().ok_or_else(|| bad(format!("node {peer} runs another protocol")))?;
        let Err(refusal) = spawn_blocking(move || identity.meet(peer, shown)).await? else { return Ok(()) };

        let mut answer = Vec::new();
        frame::put(&mut answer, &refusal).map_err(bad)?;
        stream.write_all(&answer).await?;

        // To close with unread bytes would reset the connection, and the answer could be lost.
        let _ = timeout(HANDSHAKE_TIMEOUT, tokio::io::copy(stream, &mut tokio::io::sink())).await;
        Err(bad(if can_rejoin {
            format!("node {peer} has lost its data directory, and has to rejoin")
        } else {
            format!("node {peer} {refusal}")
        }))
    }

    fn register(&self, hello: &Handshake, task: AbortHandle) {
        if let Some(address) = hello.address.clone().filter(|_| self.known.is_none()) {
            self.local.note_address(hello.from, address);
        }

        let sender = Sender { node: hello.from, directory: hello.credentials.as_ref().map(|shown| shown.directory) };
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|other, connection| *other == sender || !connection.task.is_finished());

        match connections.insert(sender, PeerConnection { boot: hello.boot, task }) {
            Some(PeerConnection { boot, task: older }) => {
                older.abort();
                tracing::debug!(peer = %hello.from, restarted = boot != hello.boot, "peer reconnected");
            }
            None => tracing::debug!(peer = %hello.from, "peer connected"),
        }
    }

    /// Passes the messages of a connection on to the core until it ends.
    async fn read_frames(&self, stream: TcpStream, from: NodeId) -> io::Result<()> {
        let mut stream = BufReader::with_capacity(BUFFER_BYTES, stream);

        loop {
            // The time from which on the core is told that this frame is still arriving.
            let mut next_notice = None;
            let on_part = || {
                let now = Instant::now();
                if now >= *next_notice.get_or_insert(now + ARRIVING_INTERVAL) {
                    next_notice = Some(now + ARRIVING_INTERVAL);

                    // A core whose queue is full has enough signs of life.
                    let _ = (self.arriving)().map(|notice| self.messages.try_send((from, notice)));
                }
            };

            let Some(message) = frame::get(&mut stream, on_part).await? else { break };
            if self.messages.send((from, message)).await.is_err() {
                return Ok(());
            }
        }

        // Only an orderly end counts. A connection that its sender has given up during a partition is reset instead.
        if let Some(message) = (self.hang_up)() {
            // The core may have stopped.
            let _ = self.messages.send((from, message)).await;
        }
        Ok(())
    }
}
