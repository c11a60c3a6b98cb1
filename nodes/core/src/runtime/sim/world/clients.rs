//! Connections, requests and replies of clients.

use super::super::activity::ActivityKind;
use super::super::client::{Arrival, ClientEnd, ConnectionEvent, LocalReply};
use super::super::trace::TraceLine;
use super::{ProcessInput, SimEvent, World};
use crate::replica::{ClientId, NodeId, Replica, Time};
use crate::runtime::limits::WAITING_REPLIES;

impl<R: Replica> World<R> {
    /// Connects a remote client to a node. It may send requests at once: requests and replies of one connection are
    /// neither lost nor reordered, only delayed. A connection that arrives while the node is down is
    /// [refused](ConnectionEvent::Refused).
    pub fn connect(&mut self, node: NodeId) -> ClientId {
        let client = self.clients.add_remote(self.seed, node, self.options.clients);
        self.schedule_at_node(client, SimEvent::Connect(client));
        client
    }

    /// Sends a request of a new local client, which arrives at once. The reply is in
    /// [`take_replies`](World::take_replies) as soon as it leaves the node. A node that is down never replies.
    pub fn request(&mut self, node: NodeId, request: R::Request) -> ClientId {
        let client = self.clients.add_local(node, self.node(node).incarnation);
        self.request_as(client, request);
        client
    }

    /// Sends a request on an existing connection. It is lost if the node has crashed since.
    pub fn request_as(&mut self, client: ClientId, request: R::Request) {
        let request = Box::new(request);
        match self.clients.get(client).map(|connection| &connection.client) {
            Some(ClientEnd::Local) => self.deliver_request(client, request),
            Some(ClientEnd::Remote(_)) => self.schedule_at_node(client, SimEvent::Request { client, request }),
            Some(ClientEnd::Disconnected | ClientEnd::Closed) | None => {}
        }
    }

    /// Disconnects a client. Its earlier requests still arrive, but their replies are dropped. The replica is not
    /// informed; if the protocol's front end would inform it, call [`request_as`](World::request_as) first.
    pub fn disconnect(&mut self, client: ClientId) {
        let Some(connection) = self.clients.get(client) else { return };
        match std::mem::replace(&mut connection.client, ClientEnd::Closed) {
            ClientEnd::Remote(mut path) => {
                let at = path.arrival_at_node(self.now);
                connection.client = ClientEnd::Disconnected;
                self.schedule(at, SimEvent::HangUp(client));
            }
            ClientEnd::Local | ClientEnd::Closed => self.clients.remove(client),
            gone @ ClientEnd::Disconnected => connection.client = gone,
        }
    }

    /// Makes a remote client stop reading: its replies wait at the node.
    pub fn stop_reading(&mut self, client: ClientId) {
        if let Some(connection) = self.clients.get(client) {
            connection.unread.get_or_insert_default();
        }
    }

    /// Lets a client read again, first the replies that have waited.
    pub fn resume_reading(&mut self, client: ClientId) {
        let Some(connection) = self.clients.get(client) else { return };
        let node = connection.node;
        for reply in connection.unread.take().unwrap_or_default() {
            self.send_reply(node, client, reply);
        }
    }

    /// Takes the events that have arrived at remote clients since the last call, in order.
    pub fn take_arrivals(&mut self) -> Vec<Arrival<R>> {
        std::mem::take(&mut self.arrivals)
    }

    /// Takes the replies to local clients since the last call, in the order in which they left.
    pub fn take_replies(&mut self) -> Vec<LocalReply<R>> {
        std::mem::take(&mut self.replies)
    }

    /// Returns the replies to local clients that have not been taken yet.
    #[must_use]
    pub fn replies(&self) -> &[LocalReply<R>] {
        &self.replies
    }

    fn schedule_at_node(&mut self, client: ClientId, what: SimEvent<R>) {
        if let Some(ClientEnd::Remote(path)) = self.clients.get(client).map(|connection| &mut connection.client) {
            let at = path.arrival_at_node(self.now);
            self.schedule(at, what);
        }
    }

    /// Handles a connection that arrives at its node. The operating system accepts it even if the process is stopped.
    pub(super) fn accept_connection(&mut self, client: ClientId) {
        let Some(connection) = self.clients.get(client) else { return };
        let node = connection.node;
        let at = self.index(node);
        let accepted = self.nodes[at].process.as_ref().map(|_| self.nodes[at].incarnation);
        let Some(connection) = self.clients.get(client) else { return };

        connection.incarnation = accepted;
        if accepted.is_some() {
            return;
        }

        match std::mem::replace(&mut connection.client, ClientEnd::Closed) {
            ClientEnd::Remote(mut path) => {
                let at = path.arrival_at_client(self.now);
                self.schedule_arrival(client, node, at, ConnectionEvent::Refused);
            }
            ClientEnd::Local | ClientEnd::Disconnected | ClientEnd::Closed => self.clients.remove(client),
        }
    }

    /// Passes a request on to its node, unless the node has restarted since the connection was accepted.
    pub(super) fn deliver_request(&mut self, client: ClientId, request: Box<R::Request>) {
        let Some(connection) = self.clients.get(client) else { return };
        let node = connection.node;
        let incarnation = connection.incarnation;
        let at = self.index(node);

        if incarnation == Some(self.nodes[at].incarnation) {
            self.deliver_input(at, ProcessInput::Request { client, request });
        }
    }

    /// Sends a reply. It is dropped if the client has disconnected.
    pub(super) fn send_reply(&mut self, node: NodeId, client: ClientId, reply: R::Reply) {
        self.trace.note(self.now, Some(node), || TraceLine::Reply { client, reply: reply.clone() });
        let now = self.now;
        let Some(connection) = self.clients.get(client) else { return };

        match (&mut connection.client, &mut connection.unread) {
            (ClientEnd::Local, _) => self.replies.push(LocalReply { at: now, client, node, reply }),
            (ClientEnd::Remote(path), None) => {
                let at = path.arrival_at_client(now);
                self.activity.note(now, node, || ActivityKind::Replied { delay: at - now });
                self.schedule_arrival(client, node, at, ConnectionEvent::Reply(reply));
            }
            (ClientEnd::Remote(_), Some(unread)) if unread.len() < WAITING_REPLIES => unread.push(reply),
            // As in the driver, a client with too many unread replies is disconnected.
            (ClientEnd::Remote(path), Some(_)) => {
                let at = path.arrival_at_client(now);
                connection.client = ClientEnd::Closed;
                connection.unread = None;
                self.schedule_arrival(client, node, at, ConnectionEvent::Closed);
            }
            (ClientEnd::Disconnected | ClientEnd::Closed, _) => {}
        }
    }

    /// Closes all connections of a node that crashed.
    pub(super) fn close_connections(&mut self, node: NodeId) {
        for (client, at) in self.clients.close_all(node, self.now) {
            self.schedule_arrival(client, node, at, ConnectionEvent::Closed);
        }
    }

    fn schedule_arrival(&mut self, client: ClientId, node: NodeId, at: Time, what: ConnectionEvent<R>) {
        self.schedule(at, SimEvent::Arrive(Box::new(Arrival { at, client, node, what })));
    }

    /// Passes an event on to a remote client, unless it has disconnected.
    pub(super) fn deliver_to_client(&mut self, arrival: Arrival<R>) {
        let Some(connection) = self.clients.get(arrival.client) else { return };
        if matches!(connection.client, ClientEnd::Disconnected) {
            return;
        }

        if matches!(arrival.what, ConnectionEvent::Refused | ConnectionEvent::Closed) {
            self.clients.remove(arrival.client);
        }
        self.arrivals.push(arrival);
    }
}
