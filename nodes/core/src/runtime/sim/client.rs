//! Clients and their connections to nodes.

use std::collections::BTreeMap;

use rand_chacha::ChaCha8Rng;

use super::options::DurationRange;
use super::rng_streams::RngStream;
use crate::replica::{ClientId, NodeId, Replica, Time};

/// A reply to a local client, which has no network delay.
#[derive(Clone, Debug)]
pub struct LocalReply<R: Replica> {
    /// The virtual time at which the reply left the replica.
    pub at: Time,
    /// The client.
    pub client: ClientId,
    /// The node that replied.
    pub node: NodeId,
    /// The reply.
    pub reply: R::Reply,
}

/// An event that has arrived at a remote client.
#[derive(Clone, Debug)]
pub struct Arrival<R: Replica> {
    /// The virtual time at which it arrived.
    pub at: Time,
    /// The client's connection.
    pub client: ClientId,
    /// The node at its other end.
    pub node: NodeId,
    /// The event.
    pub what: ConnectionEvent<R>,
}

/// An event on a client's connection.
#[derive(Clone, Debug)]
pub enum ConnectionEvent<R: Replica> {
    /// A reply.
    Reply(R::Reply),
    /// The connection is closed because the node was down when it arrived. None of its requests was received.
    Refused,
    /// The connection is closed because the node crashed, or too many replies waited for the client. Requests without
    /// a reply may have been executed.
    Closed,
}

/// The connections of all clients.
#[derive(Debug)]
pub(super) struct ConnectionTable<R: Replica> {
    last: u64,
    connections: BTreeMap<ClientId, SimConnection<R>>,
}

#[derive(Debug)]
pub(super) struct SimConnection<R: Replica> {
    pub(super) node: NodeId,
    /// The incarnation of the node that accepted the connection; `None` until it arrives.
    pub(super) incarnation: Option<u64>,
    pub(super) client: ClientEnd,
    /// The replies that wait at the node, while the client does not read.
    pub(super) unread: Option<Vec<R::Reply>>,
}

/// The client's end.
#[derive(Debug)]
pub(super) enum ClientEnd {
    /// A local client: requests and replies have no delay.
    Local,
    /// A remote client: requests and replies are delayed and stay in order.
    Remote(Box<RemotePath>),
    /// The client has disconnected; its requests may still be in flight.
    Disconnected,
    /// The node has crashed or closed the connection; the client does not know it yet.
    Closed,
}

/// The network path of a remote client's connection.
#[derive(Debug)]
pub(super) struct RemotePath {
    rng: ChaCha8Rng,
    delay: DurationRange,
    /// The arrival time of the last request at the node.
    last_at_node: Time,
    /// The arrival time of the last reply at the client.
    last_at_client: Time,
}

impl RemotePath {
    pub(super) fn arrival_at_node(&mut self, now: Time) -> Time {
        // A request never overtakes an earlier one of its connection.
        self.last_at_node = self.last_at_node.max(now + self.delay.draw(&mut self.rng));
        self.last_at_node
    }

    pub(super) fn arrival_at_client(&mut self, now: Time) -> Time {
        self.last_at_client = self.last_at_client.max(now + self.delay.draw(&mut self.rng));
        self.last_at_client
    }
}

impl<R: Replica> ConnectionTable<R> {
    pub(super) fn new() -> Self {
        ConnectionTable { last: 0, connections: BTreeMap::new() }
    }

    /// Adds a local client of the given incarnation of a node.
    pub(super) fn add_local(&mut self, node: NodeId, incarnation: u64) -> ClientId {
        self.add(|_| SimConnection { node, incarnation: Some(incarnation), client: ClientEnd::Local, unread: None })
    }

    /// Adds a remote client, whose connection has not arrived yet.
    pub(super) fn add_remote(&mut self, seed: u64, node: NodeId, delay: DurationRange) -> ClientId {
        self.add(|client| {
            let rng = RngStream::Client(client).stream(seed);
            let path = RemotePath { rng, delay, last_at_node: Time::ZERO, last_at_client: Time::ZERO };
            SimConnection { node, incarnation: None, client: ClientEnd::Remote(Box::new(path)), unread: None }
        })
    }

    fn add(&mut self, connection: impl FnOnce(ClientId) -> SimConnection<R>) -> ClientId {
        self.last += 1;
        let client = ClientId(self.last);
        self.connections.insert(client, connection(client));
        client
    }

    pub(super) fn get(&mut self, client: ClientId) -> Option<&mut SimConnection<R>> {
        self.connections.get_mut(&client)
    }

    pub(super) fn reseed(&mut self, seed: u64) {
        for (client, connection) in &mut self.connections {
            if let ClientEnd::Remote(path) = &mut connection.client {
                path.rng = RngStream::Client(*client).stream(seed);
            }
        }
    }

    pub(super) fn remove(&mut self, client: ClientId) {
        self.connections.remove(&client);
    }

    /// Closes the connections of a node that crashed. Returns the remote clients, each with the time at which it will
    /// notice.
    pub(super) fn close_all(&mut self, node: NodeId, now: Time) -> Vec<(ClientId, Time)> {
        let mut closed = Vec::new();
        self.connections.retain(|&client, connection| {
            // A connection that is still on its way is refused or accepted when it arrives.
            if connection.node != node || connection.incarnation.is_none() {
                return true;
            }

            match &mut connection.client {
                ClientEnd::Remote(path) => {
                    closed.push((client, path.arrival_at_client(now)));
                    connection.client = ClientEnd::Closed;
                    true
                }
                ClientEnd::Closed => true,
                ClientEnd::Local | ClientEnd::Disconnected => false,
            }
        });
        closed
    }
}
