//! A socket with tasks in the background, which keep its session alive and receive the events of its watches.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, interval, timeout_at};

use super::codec::{self, Encoded};
use super::{Network, PlainSocket};
use crate::tasks::Tasks;
use crate::transcript;
use crate::zookeeper::outcome::ZooKeeperError;
use crate::zookeeper::transport::{
    Answer, AttendedLink, ConnectError, ConnectionState, Handshake, Link, NoReply, Reply, Request,
};
use crate::zookeeper::wire::{self, SessionTicket, op, xid};

/// The number of pings in a session's time to live.
const PINGS_PER_TTL: u32 = 3;

pub(in crate::zookeeper) struct AttendedSocket {
    shared: Arc<Shared>,
    requests: mpsc::UnboundedSender<Encoded>,
    origin: Instant,
    keeps_client: bool,
    /// Dropping these aborts them, so that nothing more is sent.
    _tasks: Tasks,
}

/// What the client and the tasks share.
#[derive(Default)]
struct Shared {
    state: Mutex<ConnectionState<Bytes>>,
    changed: Notify,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, ConnectionState<Bytes>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `take` finds something in the state. Returns none at the deadline.
    async fn wait<T>(&self, deadline: Instant, take: fn(&mut ConnectionState<Bytes>) -> Option<T>) -> Option<T> {
        loop {
            if let Some(found) = take(&mut self.state()) {
                return Some(found);
            }
            timeout_at(deadline, self.changed.notified()).await.ok()?;
        }
    }
}

impl Link for AttendedSocket {
    type Transport = Network;

    const IS_ATTENDED: bool = true;

    async fn open(
        network: &Network,
        server: usize,
        handshake: Handshake<'_>,
        deadline: Duration,
    ) -> Result<(AttendedSocket, SessionTicket), ConnectError> {
        let (socket, ticket) = PlainSocket::open(network, server, handshake, deadline).await?;
        let (reader, writer) = tokio::io::split(socket.stream);
        let (frames, incoming) = mpsc::channel(1);
        let (requests, queued) = mpsc::unbounded_channel();
        let shared = Arc::default();

        // Reading has a task of its own, since `select!` would cancel it in the middle of a frame.
        let tasks = Tasks::default();
        tasks.spawner().spawn(read_frames(reader, frames));
        tasks.spawner().spawn(serve(Arc::clone(&shared), writer, incoming, queued, ticket.ttl));

        Ok((AttendedSocket { shared, requests, origin: network.origin, keeps_client: false, _tasks: tasks }, ticket))
    }

    async fn ask(&mut self, request: Request<'_>, deadline: Duration) -> Result<Reply<Answer>, NoReply> {
        if self.is_lost() {
            return Err(NoReply::Unsent);
        }

        let encoded = codec::encode(request);
        let op = encoded.op;
        self.requests.send(encoded).map_err(|_| NoReply::Unsent)?;

        let reply = self.shared.wait(self.origin + deadline, ConnectionState::take_reply).await;
        codec::decode(op, reply.unwrap_or(Err(NoReply::Late))?)
    }

    fn is_lost(&self) -> bool {
        self.shared.state().is_lost()
    }
}

impl AttendedLink for AttendedSocket {
    type Body = Bytes;

    fn with_state<T>(&self, action: impl FnOnce(&mut ConnectionState<Bytes>) -> T) -> T {
        action(&mut self.shared.state())
    }

    async fn event(&mut self, deadline: Duration) -> Result<Option<String>, ZooKeeperError> {
        // A client that has ended reports nothing more.
        if self.is_lost() && !self.keeps_client {
            return Err(ZooKeeperError::NotSent);
        }

        let event = self.shared.wait(self.origin + deadline, ConnectionState::take_event).await.transpose()?;
        if let Some(path) = &event {
            transcript::event(format_args!("WatchedEvent path={path:?}"));
        }
        Ok(event)
    }

    fn keep_client(&mut self) {
        self.keeps_client = true;
    }
}

/// Forwards the server's frames, no faster than they are taken.
async fn read_frames(mut reader: impl AsyncRead + Unpin, frames: mpsc::Sender<io::Result<Bytes>>) {
    loop {
        let frame = wire::receive(&mut reader).await;
        let ended = frame.is_err();
        if frames.send(frame).await.is_err() || ended {
            return;
        }
    }
}

/// Sends requests and pings, and delivers frames, until the connection ends or is in doubt.
async fn serve(
    shared: Arc<Shared>,
    mut writer: impl AsyncWrite + Unpin,
    mut incoming: mpsc::Receiver<io::Result<Bytes>>,
    mut queued: mpsc::UnboundedReceiver<Encoded>,
    ttl: Duration,
) {
    let mut pings = interval(ttl / PINGS_PER_TTL);
    let mut last_heard = Instant::now();

    while !shared.state().is_lost() {
        let outgoing = tokio::select! {
            // Frames come first, so that a connection that has ended is noticed before more is sent on it.
            biased;

            frame = incoming.recv() => {
                last_heard = Instant::now();
                match frame {
                    Some(Ok(frame)) => codec::deliver(&mut shared.state(), frame),
                    Some(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                        shared.state().lose(NoReply::Malformed);
                    }
                    Some(Err(_)) | None => break,
                }
                shared.changed.notify_one();
                continue;
            }

            request = queued.recv() => {
                let Some(Encoded { op, body }) = request else { break };
                wire::request(shared.state().begin_request(), op, &body)
            }

            _ = pings.tick() => {
                // A server that is silent for so long has given the session up, or soon will.
                if last_heard.elapsed() > ttl * (PINGS_PER_TTL - 1) / PINGS_PER_TTL {
                    break;
                }
                wire::request(xid::PING, op::PING, &[])
            }
        };

        if wire::send(&mut writer, &outgoing).await.is_err() {
            break;
        }
    }

    shared.state().lose(NoReply::Lost);
    shared.changed.notify_one();
}
