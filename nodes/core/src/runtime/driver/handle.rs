//! The interface for clients of a replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{mpsc, oneshot};

use crate::replica::{ClientId, Replica};
use crate::runtime::limits::WAITING_REPLIES;

/// The replica has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the replica has stopped")]
pub struct Stopped;

/// Opens sessions with a replica. Clones share the same replica.
#[derive(Debug)]
pub struct Handle<R: Replica> {
    requests: mpsc::Sender<FromClient<R>>,
    gone: mpsc::UnboundedSender<ClientId>,
    last: Arc<AtomicU64>,
}

impl<R: Replica> Clone for Handle<R> {
    fn clone(&self) -> Self {
        Handle { requests: self.requests.clone(), gone: self.gone.clone(), last: Arc::clone(&self.last) }
    }
}

/// A client's session. Its two directions can be used separately.
#[derive(Debug)]
pub struct ClientSession<R: Replica> {
    /// The client's number.
    pub client: ClientId,
    /// The sender of requests.
    pub requests: Requests<R>,
    /// The receiver of replies. Dropping it ends the session.
    pub replies: Replies<R>,
}

/// The sender of a client's requests.
#[derive(Debug)]
pub struct Requests<R: Replica> {
    client: ClientId,
    sender: mpsc::Sender<FromClient<R>>,
}

/// The receiver of a client's replies.
#[derive(Debug)]
pub struct Replies<R: Replica> {
    receiver: mpsc::Receiver<R::Reply>,
    _departure: Departure,
}

/// Tells the core on drop that a client has left, unless it was emptied.
#[derive(Debug)]
struct Departure(Option<(ClientId, mpsc::UnboundedSender<ClientId>)>);

#[derive(Debug)]
pub(super) enum ClientMessage<Request, Reply> {
    Connect {
        client: ClientId,
        replies: mpsc::Sender<Reply>,
    },
    Request {
        client: ClientId,
        request: Request,
    },
    /// The only request of a client, which costs less than a session.
    Ask {
        client: ClientId,
        request: Request,
        reply: oneshot::Sender<Reply>,
    },
}

pub(super) type FromClient<R> = ClientMessage<<R as Replica>::Request, <R as Replica>::Reply>;

/// The receiving ends of the core.
pub(super) struct ClientInbox<R: Replica> {
    pub(super) requests: mpsc::Receiver<FromClient<R>>,
    pub(super) gone: mpsc::UnboundedReceiver<ClientId>,
}

pub(super) fn channel<R: Replica>(capacity: usize) -> (Handle<R>, ClientInbox<R>) {
    let (requests_in, requests) = mpsc::channel(capacity);
    let (gone_in, gone) = mpsc::unbounded_channel();
    (Handle { requests: requests_in, gone: gone_in, last: Arc::default() }, ClientInbox { requests, gone })
}

impl<R: Replica> Handle<R> {
    /// Opens a session. Waits while the replica is overloaded.
    ///
    /// # Errors
    /// [`Stopped`].
    pub async fn connect(&self) -> Result<ClientSession<R>, Stopped> {
        let (client, _departure) = self.new_client();
        let (replies, receiver) = mpsc::channel(WAITING_REPLIES);
        self.requests.send(ClientMessage::Connect { client, replies }).await.map_err(|_| Stopped)?;
        Ok(ClientSession {
            client,
            requests: Requests { client, sender: self.requests.clone() },
            replies: Replies { receiver, _departure },
        })
    }

    /// Sends a single request and returns its reply.
    ///
    /// # Errors
    /// [`Stopped`], also if the replica stops before it replies.
    pub async fn ask(&self, request: R::Request) -> Result<R::Reply, Stopped> {
        let (client, mut departure) = self.new_client();
        let (reply, replied) = oneshot::channel();
        self.requests.send(ClientMessage::Ask { client, request, reply }).await.map_err(|_| Stopped)?;
        let reply = replied.await.map_err(|_| Stopped);

        // The core forgets this client when it replies, so only a cancelled call has to tell it.
        departure.0.take();
        reply
    }

    /// Gives the handle the type of another replica with the same requests and replies, so that a front end for several
    /// replicas is compiled once.
    pub fn retyped<S: Replica<Request = R::Request, Reply = R::Reply>>(self) -> Handle<S> {
        Handle { requests: self.requests, gone: self.gone, last: self.last }
    }

    fn new_client(&self) -> (ClientId, Departure) {
        let client = ClientId(self.last.fetch_add(1, Ordering::Relaxed) + 1);
        (client, Departure(Some((client, self.gone.clone()))))
    }
}

impl<R: Replica> Requests<R> {
    /// Sends a request. Requests of one session reach the replica in order. Waits while the replica is overloaded.
    ///
    /// # Errors
    /// [`Stopped`].
    pub async fn send(&self, request: R::Request) -> Result<(), Stopped> {
        self.sender.send(ClientMessage::Request { client: self.client, request }).await.map_err(|_| Stopped)
    }
}

impl<R: Replica> Replies<R> {
    /// Receives the next reply. `None` if the replica has stopped, or has closed the session because too many replies
    /// waited.
    pub async fn next(&mut self) -> Option<R::Reply> {
        self.receiver.recv().await
    }
}

impl Drop for Departure {
    fn drop(&mut self) {
        if let Some((client, gone)) = &self.0 {
            // A stopped replica has no receiver.
            let _ = gone.send(*client);
        }
    }
}
