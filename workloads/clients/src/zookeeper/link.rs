//! One connection with a session on it.
//!
//! A server answers requests in the order in which it gets them. Between the answers come those to pings, by which the
//! session is kept alive, and the events of watches.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, interval};

use super::wire::{self, Malformed, SessionTicket, op, xid};
use crate::Target;
use crate::tasks::Spawner;

/// The number of pings in a session's time to live.
const PINGS_PER_TTL: u32 = 3;
/// The limit of queued events, far above the number of a client's watches. More end the connection.
const MAX_EVENTS: usize = 256;

/// The token for a session that cannot be resumed.
pub(super) const SESSION_EXPIRED: &str = "session-expired";

/// A connection. It ends when this and its tasks are dropped.
pub(super) struct ZooKeeperConnection {
    requests: mpsc::UnboundedSender<PendingRequest>,
    /// The paths of the events of watches.
    events: mpsc::Receiver<String>,
    events_taken: u64,
    pub(super) ticket: SessionTicket,
}

/// A request, and the place for its answer.
struct PendingRequest {
    op: i32,
    body: BytesMut,
    answer: oneshot::Sender<Result<Reply, NoReply>>,
}

/// An answer without its header.
#[derive(Debug)]
pub(super) struct Reply {
    /// The code of the server's error; 0 if there is none.
    pub(super) error: i32,
    pub(super) body: Bytes,
    /// The last zxid that the server had applied.
    pub(super) zxid: i64,
    /// The number of events that have arrived before it.
    pub(super) events_before: u64,
}

/// Reason why a request has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NoReply {
    /// The connection ended before the request was sent.
    Unsent,
    /// The connection ended.
    Lost,
    /// The server sent something that is not a valid answer.
    Malformed,
}

impl ZooKeeperConnection {
    /// Connects, and begins a session or resumes one with the last zxid that it has seen. The connection's tasks are
    /// spawned with `spawner`.
    ///
    /// # Errors
    /// A short token.
    pub(super) async fn open(
        target: &Target,
        resumed: Option<(&SessionTicket, i64)>,
        spawner: &Spawner,
    ) -> Result<ZooKeeperConnection, String> {
        // A server that refuses this client closes the connection without an answer.
        let refused = |_: std::io::Error| "refused".to_owned();
        let mut stream = target.access.connect(target.address, None).await.map_err(|_| "refused")?;

        let ttl_ms = i32::try_from(target.ttl.as_millis()).unwrap_or(i32::MAX);
        let (ticket, zxid) = resumed.unzip();
        wire::send(&mut stream, &wire::connect(zxid.unwrap_or(0), ttl_ms, ticket)).await.map_err(refused)?;

        let response = wire::receive(&mut stream).await.map_err(refused)?;
        let ticket = match wire::connected(response) {
            Ok(Some(ticket)) => ticket,
            Ok(None) => return Err(SESSION_EXPIRED.to_owned()),
            Err(Malformed) => return Err("refused".to_owned()),
        };

        let (reader, writer) = tokio::io::split(stream);
        let (frames, incoming) = mpsc::channel(1);
        let (requests, queued) = mpsc::unbounded_channel();
        let (event_sender, events) = mpsc::channel(MAX_EVENTS);

        // Reading has a task of its own, since `select!` would cancel it in the middle of a frame.
        spawner.spawn(read_frames(reader, frames));
        let task = ConnectionTask { writer, events: event_sender, received_events: 0, in_flight: VecDeque::new() };
        spawner.spawn(task.serve(incoming, queued, ticket.ttl));

        Ok(ZooKeeperConnection { requests, events, events_taken: 0, ticket })
    }

    /// True if the connection has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    /// Queues one request at once. The returned future waits for its answer.
    pub(super) fn ask(&self, op: i32, body: BytesMut) -> impl Future<Output = Result<Reply, NoReply>> + Send + use<> {
        let (answer, answered) = oneshot::channel();
        let sent = self.requests.send(PendingRequest { op, body, answer });
        async move {
            sent.map_err(|_| NoReply::Unsent)?;
            answered.await.unwrap_or(Err(NoReply::Lost))
        }
    }

    /// Waits for the path of the next event; none if the connection has ended.
    pub(super) async fn event(&mut self) -> Option<String> {
        self.events.recv().await.inspect(|_| self.events_taken += 1)
    }

    /// Takes what is left of the connection's first `count` events.
    pub(super) fn first_events(&mut self, count: u64) -> Vec<String> {
        let events = (self.events_taken..count).map_while(|_| self.events.try_recv().ok()).collect();
        self.events_taken = self.events_taken.max(count);
        events
    }
}

/// Forwards the server's frames, no faster than they are taken.
async fn read_frames(mut reader: impl AsyncRead + Unpin, frames: mpsc::Sender<std::io::Result<Bytes>>) {
    loop {
        let frame = wire::receive(&mut reader).await;
        let ended = frame.is_err();
        if frames.send(frame).await.is_err() || ended {
            return;
        }
    }
}

/// The task that sends requests and pings, and matches answers to requests.
struct ConnectionTask<W> {
    writer: W,
    events: mpsc::Sender<String>,
    received_events: u64,
    /// Requests without an answer, in the order in which they were sent.
    in_flight: VecDeque<InFlight>,
}

/// A request that was sent and has no answer yet.
struct InFlight {
    xid: i32,
    answer: oneshot::Sender<Result<Reply, NoReply>>,
}

impl<W: AsyncWrite + Unpin> ConnectionTask<W> {
    /// Serves until the connection ends or is in doubt.
    async fn serve(
        mut self,
        mut incoming: mpsc::Receiver<std::io::Result<Bytes>>,
        mut queued: mpsc::UnboundedReceiver<PendingRequest>,
        ttl: Duration,
    ) {
        let mut last_xid = 0_i32;
        let mut pings = interval(ttl / PINGS_PER_TTL);
        let mut last_heard = Instant::now();

        loop {
            tokio::select! {
                // Frames come first, so that a connection that has ended is noticed before more is sent on it.
                biased;

                frame = incoming.recv() => {
                    last_heard = Instant::now();
                    let delivered = match frame {
                        Some(Ok(frame)) => self.deliver(frame),
                        Some(Err(error)) if error.kind() == std::io::ErrorKind::InvalidData => Err(Malformed),
                        Some(Err(_)) | None => break,
                    };

                    // Answers come in order, so a malformed frame stands in place of the oldest request's answer.
                    if delivered.is_err() {
                        if let Some(oldest) = self.in_flight.pop_front() {
                            let _ = oldest.answer.send(Err(NoReply::Malformed));
                        }
                        break;
                    }
                }

                request = queued.recv() => {
                    let Some(PendingRequest { op, body, answer }) = request else { break };

                    // Negative xids are reserved, so the count starts again at 1.
                    last_xid = last_xid.checked_add(1).unwrap_or(1);

                    // A write that fails may still have reached the server, so the request counts as sent before it.
                    self.in_flight.push_back(InFlight { xid: last_xid, answer });
                    if wire::send(&mut self.writer, &wire::request(last_xid, op, &body)).await.is_err() {
                        break;
                    }
                }

                _ = pings.tick() => {
                    // A server that is silent for so long has given the session up, or soon will.
                    if last_heard.elapsed() > ttl * (PINGS_PER_TTL - 1) / PINGS_PER_TTL {
                        break;
                    }

                    if wire::send(&mut self.writer, &wire::request(xid::PING, op::PING, &[])).await.is_err() {
                        break;
                    }
                }
            }
        }

        // Queued requests were certainly not sent. Those in flight are dropped, which their callers see as a loss.
        queued.close();
        while let Ok(PendingRequest { answer, .. }) = queued.try_recv() {
            let _ = answer.send(Err(NoReply::Unsent));
        }
    }

    /// Delivers a frame to the request that it answers.
    fn deliver(&mut self, mut frame: Bytes) -> Result<(), Malformed> {
        let head = wire::head(&mut frame)?;
        match (head.xid, self.in_flight.front()) {
            (xid::PING, _) => {}

            (xid::EVENT, _) => {
                self.events.try_send(wire::event(frame)?).map_err(|_| Malformed)?;
                self.received_events += 1;
            }

            // Only the oldest request can be answered next.
            (answered, Some(oldest)) if answered == oldest.xid => {
                let request = self.in_flight.pop_front().ok_or(Malformed)?;
                let reply =
                    Reply { error: head.error, body: frame, zxid: head.zxid, events_before: self.received_events };

                // A request that has timed out needs no answer.
                let _ = request.answer.send(Ok(reply));
            }

            _ => return Err(Malformed),
        }

        Ok(())
    }
}
