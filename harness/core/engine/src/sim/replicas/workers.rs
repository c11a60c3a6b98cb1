//! The workers in simulated time: each has a client of its node, and a new one when the client has died.

use std::collections::BTreeMap;
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::Duration;

use grudge_nodes::replica::{ClientId, NodeId, Time};
use grudge_nodes::runtime::sim::{self, Arrival, World};
use grudge_workloads::generator::Worker;
use grudge_workloads::operation::{Invocation, Outcome};

use super::client_io::{ClientAction, ClientNodes, ConnectionId, Received, SimClient};
use super::clients::TimeLimits;
use super::protocol::{SimReplica, SimWorkload};
use crate::runner::core::Completion;

/// All workers.
pub(super) struct Workers<P: SimReplica> {
    workload: SimWorkload,
    nodes: Vec<NodeId>,
    names: Arc<[String]>,
    workers: Vec<SimWorker<P>>,
    /// The worker and the client's own number for each connection.
    owners: BTreeMap<ClientId, (usize, ConnectionId)>,
    completions: Vec<Completion>,
    /// The earliest `wake` of a worker.
    wake: Time,
}

struct SimWorker<P: SimReplica> {
    /// The index of its node.
    home: usize,
    limits: TimeLimits,
    client: Option<SimClient<P>>,
    /// The client's connections, in the order of their [`ConnectionId`].
    connections: Vec<ClientId>,
    /// Set while its client performs an operation.
    calling: bool,
    /// The time for which its client waits.
    wake: Time,
}

impl<P: SimReplica> Workers<P> {
    /// Creates workers, the i-th bound to node i modulo their number.
    pub(super) fn new(
        workload: SimWorkload,
        limits: TimeLimits,
        nodes: Vec<NodeId>,
        names: &[String],
        concurrency: usize,
    ) -> Workers<P> {
        let state = |i: usize| SimWorker {
            home: i % nodes.len(),
            limits,
            client: None,
            connections: Vec::new(),
            calling: false,
            wake: Time::MAX,
        };

        let workers = (0..concurrency).map(state).collect();
        Workers {
            workload,
            names: names.into(),
            workers,
            nodes,
            owners: BTreeMap::new(),
            completions: Vec::new(),
            wake: Time::MAX,
        }
    }

    /// Starts an operation.
    pub(super) fn start(&mut self, world: &mut World<P>, worker: Worker, invocation: Invocation) {
        let workload = self.workload;
        let state = &mut self.workers[worker.0];
        let limits = state.limits;
        let nodes = || ClientNodes { home: state.home, names: Arc::clone(&self.names) };
        let client = state.client.get_or_insert_with(|| SimClient::new(nodes(), |io| P::client(&workload, io, limits)));

        assert!(!state.calling, "a worker performs one operation at a time");
        state.calling = true;
        client.start(world.now(), invocation);
        self.settle(world, worker.0);
    }

    /// Drops the client of a free worker, and gives those after it another timeout.
    pub(super) fn reconnect(&mut self, world: &mut World<P>, worker: Worker, timeout: Duration) {
        self.workers[worker.0].limits.operation = timeout;
        self.drop_client(world, worker.0);
        self.update_wake(worker.0);
    }

    /// Passes an arrival on a connection to its client.
    pub(super) fn arrive(&mut self, world: &mut World<P>, arrival: Arrival<P>) {
        // A reply may still arrive on a connection that its client has closed.
        let Some(&(owner, connection_id)) = self.owners.get(&arrival.client) else { return };
        let received = match arrival.what {
            sim::ConnectionEvent::Reply(reply) => Received::Reply(reply),
            sim::ConnectionEvent::Refused => Received::Refused,
            sim::ConnectionEvent::Closed => Received::Closed,
        };

        if let Some(client) = &mut self.workers[owner].client {
            client.receive(world.now(), connection_id, received);
            self.settle(world, owner);
        }
    }

    /// Continues the clients for which it is time.
    pub(super) fn tick(&mut self, world: &mut World<P>) {
        let now = world.now();
        if now < self.wake {
            return;
        }

        for worker in 0..self.workers.len() {
            if let Some(client) = &mut self.workers[worker].client
                && client.wake() <= now
            {
                client.poll(now);
                self.settle(world, worker);
            }
        }
    }

    /// Returns the earliest time for which a client waits.
    pub(super) fn wake(&self) -> Time {
        self.wake
    }

    /// Takes the operations that have ended.
    pub(super) fn take_completions(&mut self) -> Vec<Completion> {
        take(&mut self.completions)
    }

    fn drop_client(&mut self, world: &mut World<P>, worker: usize) {
        let state = &mut self.workers[worker];
        state.client = None;

        for connection in take(&mut state.connections) {
            self.owners.remove(&connection);
            disconnect(world, connection);
        }
    }

    /// Performs the actions of a client, and drops one that has died.
    fn settle(&mut self, world: &mut World<P>, worker: usize) {
        let state = &mut self.workers[worker];
        let Some(client) = &mut state.client else { return };

        for action in client.take_actions() {
            match action {
                ClientAction::Open(connection_id, node) => {
                    let connection = world.connect(self.nodes[node]);
                    state.connections.push(connection);
                    self.owners.insert(connection, (worker, connection_id));
                }
                ClientAction::Send(connection_id, request) => {
                    world.request_as(state.connections[connection_id.0], request)
                }
                ClientAction::Close(connection_id) => {
                    let connection = state.connections[connection_id.0];
                    if self.owners.remove(&connection).is_some() {
                        disconnect(world, connection);
                    }
                }
            }
        }

        let ended = client.take_completed();
        // After an unknown outcome the process may not be used again: the next operation belongs to a new one, with a
        // new client.
        let unknown = ended.as_ref().is_some_and(|ended| matches!(ended.outcome, Outcome::Info { .. }));
        let alive = client.alive() && !unknown;

        if let Some(ended) = ended {
            state.calling = false;
            self.completions.push(Completion {
                exchanges: Vec::new(),
                worker: Worker(worker),
                outcome: ended.outcome,
                error_kind: None,
                has_connected: ended.reached,
                keeps_client: alive,
                reached: ended.reached,
                node: ended.node,
                said: None,
            });
        }

        // A dead client is kept until it has reported the outcome of its operation.
        if !alive && !state.calling {
            self.drop_client(world, worker);
        }

        self.update_wake(worker);
    }

    /// Keeps `self.wake` the minimum. All workers are searched only if the earliest one has moved later.
    fn update_wake(&mut self, worker: usize) {
        let state = &mut self.workers[worker];
        let before = replace(&mut state.wake, state.client.as_ref().map_or(Time::MAX, SimClient::wake));
        if state.wake <= self.wake {
            self.wake = state.wake;
        } else if before == self.wake {
            self.wake = self.workers.iter().map(|state| state.wake).min().unwrap_or(Time::MAX);
        }
    }
}

/// Ends a connection, unless it has ended before.
pub(super) fn disconnect<P: SimReplica>(world: &mut World<P>, connection: ClientId) {
    if let Some(goodbye) = P::goodbye() {
        world.request_as(connection, goodbye);
    }
    world.disconnect(connection);
}
