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
use serde::Serialize;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::frame::{self, Handshake};
use super::identity::{IdentityFile, Refusal};
use super::listener::{MAX_CHANGING_MEMBERS, PeerListener};
use super::{DriverOptions, PeerSecret};
use crate::replica::{NodeId, Replica};
use crate::runtime::limits::PEER_QUEUE;
use crate::runtime::tasks::{self, spawn_in};

/// Time without an acknowledgement after which a connection is closed.
#[cfg(target_os = "linux")]
const ACK_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between the starts of two attempts to connect.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Time until the next attempt after a peer has refused this node.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);
/// Timeout of one attempt to connect; longer than any realistic round trip.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time that a message waits for a connection. Older ones are dropped, as the protocol has sent newer ones
/// since.
const MAX_MESSAGE_AGE: Duration = Duration::from_millis(200);
/// Approximate size of a read from a connection, and of a write to one.
pub(super) const BUFFER_BYTES: usize = 64 << 10;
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

/// The facts about this node that all its connections share.
#[derive(Debug)]
pub(super) struct LocalNode {
    /// The handshake, but for its receiver and the credentials.
    pub(super) hello: Handshake,
    pub(super) secret: Option<PeerSecret>,
    pub(super) identity: Option<Arc<IdentityFile>>,
    /// The addresses that peers have given in their handshakes. A node that is behind may know no other way to answer
    /// its leader.
    announced: Mutex<BTreeMap<NodeId, String>>,
    /// Takes the reason for which the node has to stop.
    refused: mpsc::Sender<String>,
}

impl LocalNode {
    pub(super) fn note_address(&self, peer: NodeId, address: String) {
        let mut announced = self.announced.lock().unwrap_or_else(PoisonError::into_inner);
        if announced.len() >= MAX_CHANGING_MEMBERS && !announced.contains_key(&peer) {
            announced.pop_first();
        }
        announced.insert(peer, address);
    }

    fn announced_by(&self, peer: NodeId) -> Option<String> {
        self.announced.lock().unwrap_or_else(PoisonError::into_inner).get(&peer).cloned()
    }

    fn on_refusal(&self, peer: NodeId, refusal: Refusal) {
        if let Some(reason) = self.identity.as_ref().and_then(|identity| identity.refused(peer, refusal)) {
            // One reason is enough.
            let _ = self.refused.try_send(reason);
        }
    }
}

/// The queues to the peers. Their tasks end when this is dropped.
#[derive(Debug)]
pub(super) struct PeerQueues<M> {
    queues: BTreeMap<NodeId, PeerQueue<M>>,
    local: Arc<LocalNode>,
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
        if to == self.local.hello.from {
            return;
        }

        let (sender, queue) = mpsc::channel(PEER_QUEUE);
        let task = tasks::spawn(send_to_peer(Arc::clone(&self.local), to, addresses, max_idle_time, queue));
        self.queues.insert(to, PeerQueue { sender, task: task.abort_handle() });
    }

    /// Queues a message, or drops it if the queue is full.
    pub(super) fn send(&mut self, to: NodeId, message: M) {
        if !self.queues.contains_key(&to) && self.local.announced_by(to).is_some() {
            self.learn(to, Vec::new());
        }

        match self.queues.get(&to) {
            Some(queue) => {
                if queue.sender.try_send((Instant::now(), message)).is_err() {
                    tracing::debug!(peer = %to, "queue full, message dropped");
                }
            }
            None => tracing::debug!(peer = %to, "no address is known, message dropped"),
        }
    }

    /// Returns the identity of a replica that can rejoin.
    pub(super) fn rejoining_identity(&self) -> Option<&IdentityFile> {
        self.local.identity.as_deref().filter(|identity| identity.can_rejoin)
    }

    /// Returns true if all queues are empty.
    pub(super) fn is_drained(&self) -> bool {
        self.queues.values().all(|queue| queue.sender.capacity() == queue.sender.max_capacity())
    }
}

/// Starts the listener and the connections to all peers. `refused` gets a sentence if the peers refuse this node.
pub(super) fn start<R: Replica>(
    options: DriverOptions,
    address: Option<String>,
    identity: Option<IdentityFile>,
    messages: mpsc::Sender<(NodeId, R::Message)>,
    refused: mpsc::Sender<String>,
) -> (PeerTasks, PeerQueues<R::Message>) {
    let boot = RandomState::new().hash_one(0);
    let local = Arc::new(LocalNode {
        hello: Handshake { address, ..Handshake::new(options.cluster, options.id, options.id, boot) },
        secret: options.secret,
        identity: identity.map(Arc::new),
        announced: Mutex::default(),
        refused,
    });

    let mut queues = PeerQueues { queues: BTreeMap::new(), local: Arc::clone(&local) };
    for (to, address) in &options.peers {
        queues.open(*to, vec![address.to_string()], Duration::MAX);
    }

    let listener = Arc::new(PeerListener {
        local,
        known: (!R::HAS_CHANGING_MEMBERS).then(|| queues.queues.keys().copied().collect()),
        messages,
        hang_up: R::hang_up,
        arriving: R::arriving,
        connections: Mutex::default(),
    });

    let mut tasks = JoinSet::new();
    spawn_in(&mut tasks, listener.accept(options.listener));
    (PeerTasks { tasks }, queues)
}

/// Sends all messages for one peer, with a new connection whenever one is lost. Never returns.
async fn send_to_peer<M: Serialize>(
    local: Arc<LocalNode>,
    to: NodeId,
    addresses: Vec<String>,
    max_idle_time: Duration,
    mut queue: mpsc::Receiver<(Instant, M)>,
) -> Infallible {
    // The turns go on after a lost connection, since another node may listen at an address that is out of date.
    let mut turn = 0;
    let mut addresses = std::iter::from_fn(|| {
        let announced = local.announced_by(to).filter(|address| !addresses.contains(address));
        let all: Vec<&String> = addresses.iter().chain(&announced).collect();

        let next = all.get(turn % all.len().max(1));
        turn += 1;
        next.map(|address| (*address).clone())
    });

    // The message that has ended a pause.
    let mut first = None;
    loop {
        let connected = tokio::select! {
            stream = connect(&mut addresses) => Some(stream),
            () = expire(&mut queue, max_idle_time) => None,
        };

        let Some(mut stream) = connected else {
            first = queue.recv().await;
            continue;
        };

        let address = stream.peer_addr().ok();
        tracing::debug!(peer = %to, ?address, "connected");
        let ended = match greet(&mut stream, &local, to).await {
            Ok(()) => write_frames(stream, first.take(), &mut queue).await,
            Err(error) => Err(error),
        };

        match ended {
            Ok(refusal) => {
                local.on_refusal(to, refusal);
                let rejoins = local.identity.as_ref().is_some_and(|identity| identity.can_rejoin);
                sleep(if rejoins { RETRY_INTERVAL } else { REFUSAL_PAUSE }).await;
            }
            Err(error) => {
                tracing::debug!(peer = %to, ?address, %error, "connection lost");
                sleep(RETRY_INTERVAL / 2).await;
            }
        }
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
        for _ in 0..old {
            let _ = queue.try_recv();
        }
    }
}

/// Sends the handshake, and proves that this node knows the secret.
async fn greet(stream: &mut TcpStream, local: &LocalNode, to: NodeId) -> io::Result<()> {
    let credentials = local.identity.as_ref().map(|identity| identity.credentials());
    let hello = Handshake { to, credentials, ..local.hello.clone() };

    tune(stream)?;
    let mut bytes = Vec::new();
    append(&mut bytes, &hello);
    stream.write_all(&bytes).await?;

    let Some(secret) = &local.secret else { return Ok(()) };
    timeout(CONNECT_TIMEOUT, secret.prove(stream, &hello)).await?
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

/// Writes `first` and the queued messages until the connection fails, or the peer refuses this node.
async fn write_frames<M: Serialize>(
    stream: TcpStream,
    mut first: Option<(Instant, M)>,
    queue: &mut mpsc::Receiver<(Instant, M)>,
) -> io::Result<Refusal> {
    let connected = Instant::now();
    let (mut answers, mut stream) = stream.into_split();
    let mut bytes = Vec::new();

    // A peer sends nothing on this connection but a refusal.
    let mut answer = std::pin::pin!(frame::get_short(&mut answers));
    loop {
        while let Some((since, message)) = first.take() {
            if connected.duration_since(since) < MAX_MESSAGE_AGE {
                append(&mut bytes, &message);
            }
            if bytes.len() < BUFFER_BYTES {
                first = queue.try_recv().ok();
            }
        }

        stream.write_all(&bytes).await?;
        bytes.clear();

        tokio::select! {
            refusal = &mut answer => {
                return refusal?.ok_or_else(|| io::Error::new(io::ErrorKind::UnexpectedEof, "closed by the peer"));
            }
            Some(message) = queue.recv() => first = Some(message),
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

    #[cfg(target_os = "linux")]
    {
        use nix::sys::socket::{setsockopt, sockopt};

        let ack_timeout = u32::try_from(ACK_TIMEOUT.as_millis()).expect("a short time");
        setsockopt(stream, sockopt::TcpUserTimeout, &ack_timeout)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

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
