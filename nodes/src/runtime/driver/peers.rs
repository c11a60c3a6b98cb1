//! Connections to peers over TCP: one outgoing connection to each. Frames stay in order, and are lost while there is no
//! connection.
//!
//! A cut link does not reset its connections: the kernel would retry with growing delays, and stay silent for seconds
//! after the link has healed. So a connection whose data is not acknowledged within [`ACK_TIMEOUT`] is closed. A new
//! attempt to connect begins every [`RETRY_INTERVAL`], in parallel with earlier ones, since the first packet of an
//! attempt may be lost as well.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use nix::sys::socket::{setsockopt, sockopt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::frame::{self, Handshake, bad};
use super::{DriverOptions, PeerSecret};
use crate::replica::{NodeId, Replica};
use crate::runtime::limits::PEER_QUEUE;
use crate::runtime::tasks::{self, spawn_in};

/// Time without an acknowledgement after which a connection is closed.
const ACK_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between the starts of two attempts to connect.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of one attempt to connect; longer than any realistic round trip.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time that a message waits for a connection. Older ones are dropped, as the protocol has sent newer ones
/// since.
const MAX_MESSAGE_AGE: Duration = Duration::from_millis(200);
/// Approximate size of a write to a connection in bytes.
const WRITE_SIZE: usize = 64 << 10;
/// Maximum time until the handshake of a new connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of connections beyond one for each peer; further ones wait.
const MAX_EXTRA_CONNECTIONS: usize = 64;
/// The number of peers for which there is room if members change.
const MAX_CHANGING_MEMBERS: usize = 64;
/// A peer whose address was learnt may have left for good. If nothing has been sent to it for so long, attempts to
/// connect pause until the next message.
const MAX_IDLE_TIME: Duration = Duration::from_secs(10);

/// The network tasks, which end when this is dropped.
#[derive(Debug)]
pub(super) struct PeerTasks {
    tasks: JoinSet<Infallible>,
}

impl PeerTasks {
    /// Ends the tasks and frees the port.
    pub(super) async fn close(&mut self) {
        self.tasks.shutdown().await;
    }
}

/// The queues to the peers. Their tasks end when this is dropped.
#[derive(Debug)]
pub(super) struct PeerQueues<M> {
    queues: BTreeMap<NodeId, PeerQueue<M>>,
    /// The handshake, but for its receiver.
    hello: Handshake,
    secret: Option<PeerSecret>,
}

#[derive(Debug)]
struct PeerQueue<M> {
    sender: mpsc::Sender<(Instant, M)>,
    task: AbortHandle,
}

impl<M> Drop for PeerQueue<M> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl<M: Serialize + Send + 'static> PeerQueues<M> {
    /// Connects to a peer that is new or has moved.
    pub(super) fn learn(&mut self, to: NodeId, addresses: Vec<String>) {
        self.open(to, addresses, MAX_IDLE_TIME);
    }

    fn open(&mut self, to: NodeId, addresses: Vec<String>, max_idle_time: Duration) {
        if to == self.hello.from {
            return;
        }

        let (sender, queue) = mpsc::channel(PEER_QUEUE);
        let hello = Handshake { to, ..self.hello.clone() };
        let task = tasks::spawn(send_to_peer(hello, self.secret.clone(), addresses, max_idle_time, queue));
        self.queues.insert(to, PeerQueue { sender, task: task.abort_handle() });
    }

    /// Queues a message, or drops it if the queue is full.
    pub(super) fn send(&self, to: NodeId, message: M) {
        match self.queues.get(&to) {
            Some(queue) => {
                if queue.sender.try_send((Instant::now(), message)).is_err() {
                    tracing::debug!(peer = %to, "queue full, message dropped");
                }
            }
            None => tracing::error!(peer = %to, "no address for a message to this peer: add one with --peer"),
        }
    }

    /// Returns true if all queues are empty.
    pub(super) fn is_drained(&self) -> bool {
        self.queues.values().all(|queue| queue.sender.capacity() == queue.sender.max_capacity())
    }
}

/// Starts the listener and the connections to all peers.
pub(super) fn start<R: Replica>(
    options: DriverOptions,
    messages: mpsc::Sender<(NodeId, R::Message)>,
) -> (PeerTasks, PeerQueues<R::Message>) {
    let boot = RandomState::new().hash_one(0);
    let hello = Handshake::new(options.cluster.clone(), options.id, options.id, boot);
    let mut queues = PeerQueues { queues: BTreeMap::new(), hello, secret: options.secret.clone() };
    for (to, address) in &options.peers {
        queues.open(*to, vec![address.to_string()], Duration::MAX);
    }

    let known = (!R::HAS_CHANGING_MEMBERS).then(|| queues.queues.keys().copied().collect());
    let state = Arc::new(PeerListener {
        cluster: options.cluster,
        id: options.id,
        known,
        secret: options.secret,
        connections_by_peer: Mutex::default(),
    });

    let mut tasks = JoinSet::new();
    spawn_in(&mut tasks, accept_peers(state, options.listener, messages, R::hang_up));
    (PeerTasks { tasks }, queues)
}

/// Sends all messages for one peer, with a new connection whenever one is lost. Never returns.
async fn send_to_peer<M: Serialize>(
    hello: Handshake,
    secret: Option<PeerSecret>,
    addresses: Vec<String>,
    max_idle_time: Duration,
    mut queue: mpsc::Receiver<(Instant, M)>,
) -> Infallible {
    // The turns go on after a lost connection, since another node may listen at an address that is out of date.
    let mut addresses = addresses.into_iter().cycle();

    loop {
        let connected = tokio::select! {
            stream = connect(&mut addresses) => Some(stream),
            () = expire(&mut queue, max_idle_time) => None,
        };

        let Some(mut stream) = connected else {
            // This message is lost, as any may be.
            queue.recv().await;
            continue;
        };

        let address = stream.peer_addr().ok();
        tracing::debug!(peer = %hello.to, ?address, "connected");
        let error = match greet(&mut stream, &hello, secret.as_ref()).await {
            Ok(()) => write_frames(stream, &mut queue).await,
            Err(error) => error,
        };

        tracing::debug!(peer = %hello.to, ?address, %error, "connection lost");
        sleep(RETRY_INTERVAL / 2).await;
    }
}

/// Drops the messages that have waited too long for a connection, until none has come for `max_idle_time`.
async fn expire<M>(queue: &mut mpsc::Receiver<(Instant, M)>, max_idle_time: Duration) {
    let mut idle_time = Duration::ZERO;
    while idle_time < max_idle_time {
        // The messages that are queued now will be too old after the sleep.
        let old = queue.len();
        idle_time = if old == 0 { idle_time + MAX_MESSAGE_AGE } else { Duration::ZERO };

        sleep(MAX_MESSAGE_AGE).await;
        (0..old).for_each(|_| drop(queue.try_recv()));
    }
}

/// Sends the handshake, and proves that this node knows the secret.
async fn greet(stream: &mut TcpStream, hello: &Handshake, secret: Option<&PeerSecret>) -> io::Result<()> {
    tune(stream)?;
    let mut bytes = Vec::new();
    append(&mut bytes, hello);
    stream.write_all(&bytes).await?;

    let Some(secret) = secret else { return Ok(()) };
    timeout(CONNECT_TIMEOUT, secret.prove(stream, hello)).await?
}

/// Tries one `host:port` after the other until a connection is made. A name is resolved anew for each attempt.
async fn connect(addresses: &mut impl Iterator<Item = String>) -> TcpStream {
    let mut attempts = FuturesUnordered::new();
    let mut begin = interval(RETRY_INTERVAL);

    // Otherwise a process that was stopped would start all missed attempts at once.
    begin.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        tokio::select! {
            _ = begin.tick() => attempts.extend(addresses.next().map(|it| timeout(CONNECT_TIMEOUT, TcpStream::connect(it)))),
            Some(attempt) = attempts.next() => {
                if let Ok(Ok(stream)) = attempt {
                    return stream;
                }
            }
        }
    }
}

/// Writes queued messages until the connection fails, and returns the error.
async fn write_frames<M: Serialize>(stream: TcpStream, queue: &mut mpsc::Receiver<(Instant, M)>) -> io::Error {
    let connected = Instant::now();
    let (mut answers, mut stream) = stream.into_split();
    let mut bytes = Vec::new();
    let mut nothing = [0; 1];

    loop {
        if let Err(error) = stream.write_all(&bytes).await {
            return error;
        }

        bytes.clear();
        tokio::select! {
            // A peer sends nothing on this connection, so it is closed when it becomes readable.
            read = answers.read(&mut nothing) => {
                return read.err().unwrap_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "closed by the peer"));
            }
            Some(first) = queue.recv() => {
                let mut next = Some(first);
                while let Some((since, message)) = next {
                    if connected.duration_since(since) < MAX_MESSAGE_AGE {
                        append(&mut bytes, &message);
                    }
                    next = if bytes.len() < WRITE_SIZE { queue.try_recv().ok() } else { None };
                }
            }
        }
    }
}

fn append<T: Serialize>(bytes: &mut Vec<u8>, value: &T) {
    if let Err(error) = frame::put(bytes, value) {
        tracing::error!(error, "cannot encode a message");
    }
}

/// Sends small frames at once, and lets the kernel close a connection whose data is not acknowledged.
fn tune(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let ack_timeout = u32::try_from(ACK_TIMEOUT.as_millis()).expect("a short time");
    setsockopt(stream, sockopt::TcpUserTimeout, &ack_timeout).map_err(io::Error::from)
}

/// The state of the listener.
struct PeerListener {
    cluster: String,
    id: NodeId,
    /// The peers that may connect; all, if members change.
    known: Option<Vec<NodeId>>,
    secret: Option<PeerSecret>,
    /// Each peer's latest life and the task of its connection. A new connection ends the previous one.
    connections_by_peer: Mutex<BTreeMap<NodeId, PeerConnection>>,
}

/// An incoming connection whose handshake was accepted.
struct PeerConnection {
    /// The incarnation of the peer, from its handshake.
    boot: u64,
    task: AbortHandle,
}

/// Accepts the connections of all peers. Never returns.
async fn accept_peers<M>(
    state: Arc<PeerListener>,
    listener: TcpListener,
    messages: mpsc::Sender<(NodeId, M)>,
    hang_up: fn() -> Option<M>,
) -> Infallible
where
    M: DeserializeOwned + Send + 'static,
{
    let max_connections = state.known.as_ref().map_or(MAX_CHANGING_MEMBERS, Vec::len) + MAX_EXTRA_CONNECTIONS;
    let mut connections = JoinSet::new();

    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < max_connections => match accepted {
                Ok((stream, address)) => {
                    let state = Arc::clone(&state);
                    let messages = messages.clone();
                    let (abort_handle_in, abort_handle) = tokio::sync::oneshot::channel();
                    let handle = spawn_in(&mut connections, async move {
                        let Ok(abort_handle) = abort_handle.await else { return };
                        match read_frames(&state, stream, abort_handle, messages, hang_up).await {
                            Ok(()) => {}
                            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                                tracing::warn!(%address, %error, "connection from a peer dropped");
                            }
                            Err(error) => tracing::debug!(%address, %error, "connection from a peer lost"),
                        }
                    });
                    // The task is waiting for this handle.
                    let _ = abort_handle_in.send(handle);
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection from a peer; trying again");
                    sleep(RETRY_INTERVAL).await;
                }
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Checks the handshake of a connection, and passes its messages on to the core until it ends.
async fn read_frames<M: DeserializeOwned>(
    state: &PeerListener,
    mut stream: TcpStream,
    abort_handle: AbortHandle,
    messages: mpsc::Sender<(NodeId, M)>,
    hang_up: fn() -> Option<M>,
) -> io::Result<()> {
    let hello = timeout(HANDSHAKE_TIMEOUT, Handshake::read(&mut stream)).await;
    let Some(hello) = hello.map_err(|_| bad("it sent no handshake in time".to_owned()))?? else { return Ok(()) };
    hello.check(&state.cluster, state.id).map_err(bad)?;
    if state.known.as_ref().is_some_and(|known| !known.contains(&hello.from)) {
        return Err(bad(format!("node {} is not a member: add its address with --peer", hello.from)));
    }

    if let Some(secret) = &state.secret
        && !matches!(timeout(HANDSHAKE_TIMEOUT, secret.verify(&mut stream, &hello)).await, Ok(Ok(())))
    {
        return Err(bad("it does not know the secret: give all members the same --peer-secret-file".to_owned()));
    }

    // Only a peer that has passed all checks may replace its earlier connection.
    let before = {
        let mut connections = state.connections_by_peer.lock().unwrap_or_else(PoisonError::into_inner);
        connections.retain(|id, connection| *id == hello.from || !connection.task.is_finished());
        connections.insert(hello.from, PeerConnection { boot: hello.boot, task: abort_handle })
    };

    match before {
        Some(PeerConnection { boot, task: older }) => {
            older.abort();
            tracing::debug!(peer = %hello.from, restarted = boot != hello.boot, "peer reconnected");
        }
        None => tracing::debug!(peer = %hello.from, "peer connected"),
    }

    let mut stream = BufReader::with_capacity(WRITE_SIZE, stream);
    while let Some(message) = frame::get(&mut stream).await? {
        if messages.send((hello.from, message)).await.is_err() {
            return Ok(());
        }
    }

    // Only an orderly end counts. A connection that its sender has given up during a partition is reset instead.
    if let Some(message) = hang_up() {
        // The core may have stopped.
        let _ = messages.send((hello.from, message)).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn peers_are_reached_after_an_own_pause() {
        // The address is used only by this test, so no other process takes the port.
        let probe = TcpListener::bind("127.83.17.1:0").await.expect("a free port");
        let address = probe.local_addr().expect("it is bound");
        drop(probe);

        let connecting = tokio::spawn(async move { connect(&mut std::iter::repeat(address.to_string())).await });
        sleep(RETRY_INTERVAL).await;

        // One thread runs all tasks of this test, so this blocks all of them, as SIGSTOP would.
        std::thread::sleep(4 * CONNECT_TIMEOUT);

        // Time to catch up while the peer is still away.
        sleep(RETRY_INTERVAL).await;
        let _listener = TcpListener::bind(address).await.expect("the port is free again");
        timeout(Duration::from_secs(30), connecting).await.expect("it is reached").expect("no panic");
    }
}
