//! The input and output of a simulated client: connections, the time, and the operations that it shall perform.
//!
//! A client is sequential async code, but there is no runtime. The owner of a [`SimClient`] hands it arrivals and the time,
//! and carries out its [`ClientAction`]s. All tasks of the client are polled then, in a fixed order, so that the order of
//! wake-ups has no influence.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use grudge_linux::mutex;
use grudge_nodes::replica::{Replica, Time};
use grudge_workloads::operation::{Invocation, Outcome};

/// A client's main task, or one in its background.
pub(super) type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A connection of a client, numbered in the order in which it opened them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionId(pub(super) usize);

/// A client's own node, and the names of all nodes.
#[derive(Clone, Debug)]
pub(super) struct ClientNodes {
    pub(super) home: usize,
    pub(super) names: Arc<[String]>,
}

/// An arrival on a connection.
#[derive(Clone, Debug)]
pub(super) enum Received<T> {
    /// A message of the node.
    Reply(T),
    /// The node is down: it has received nothing.
    Refused,
    /// The connection is gone.
    Closed,
    /// Nothing before the deadline.
    Late,
}

/// An action of a client in the simulated world.
#[derive(Clone, Debug)]
pub(super) enum ClientAction<T> {
    /// Connects to a node, by its index.
    Open(ConnectionId, usize),
    /// Closes a connection.
    Close(ConnectionId),
    /// Sends a request.
    Send(ConnectionId, T),
}

/// The end of an operation.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Completed {
    pub(super) outcome: Outcome,
    /// Set if the node was reached.
    pub(super) reached: bool,
    /// The node that got the call, if that may be another than the client's own.
    pub(super) node: Option<String>,
}

struct SimConnection<R: Replica> {
    inbox: VecDeque<R::Reply>,
    /// Its end, which is received after everything before.
    end: Option<Received<R::Reply>>,
}

struct ClientIoState<R: Replica> {
    nodes: ClientNodes,
    now: Time,
    /// The earliest time for which a task waits.
    wake: Time,
    connections: Vec<SimConnection<R>>,
    actions: Vec<ClientAction<R::Request>>,
    call: Option<Invocation>,
    completed: Option<Completed>,
    /// The connection whose end is the end of the client.
    main_connection: Option<ConnectionId>,
    alive: bool,
    spawned: Vec<Task>,
}

/// The input and output that the tasks of one client share.
pub(super) struct ClientIo<R: Replica>(Arc<Mutex<ClientIoState<R>>>);

impl<R: Replica> Clone for ClientIo<R> {
    fn clone(&self) -> Self {
        ClientIo(Arc::clone(&self.0))
    }
}

impl<R: Replica> ClientIo<R> {
    fn state(&self) -> MutexGuard<'_, ClientIoState<R>> {
        mutex::lock(&self.0)
    }

    /// Time since the start of the world.
    pub(super) fn now(&self) -> Time {
        self.state().now
    }

    /// The client's own node, and all others.
    pub(super) fn nodes(&self) -> ClientNodes {
        self.state().nodes.clone()
    }

    /// Opens a connection to the client's own node. If the node is down, the connection says so later.
    pub(super) fn open(&self) -> ConnectionId {
        let home = self.state().nodes.home;
        self.open_to(home)
    }

    /// Opens a connection to a node, by its index.
    pub(super) fn open_to(&self, node: usize) -> ConnectionId {
        let mut state = self.state();
        let connection = ConnectionId(state.connections.len());
        state.connections.push(SimConnection { inbox: VecDeque::new(), end: None });
        state.actions.push(ClientAction::Open(connection, node));
        connection
    }

    /// Closes a connection.
    pub(super) fn close(&self, connection: ConnectionId) {
        let mut state = self.state();
        state.connections[connection.0].end = Some(Received::Closed);
        state.actions.push(ClientAction::Close(connection));
    }

    /// Makes the end of this connection the end of the client.
    pub(super) fn end_with(&self, connection: ConnectionId) {
        self.state().main_connection = Some(connection);
    }

    /// Sends.
    pub(super) fn send(&self, connection: ConnectionId, request: R::Request) {
        self.state().actions.push(ClientAction::Send(connection, request));
    }

    /// Returns true if the client has not received the end of the connection.
    pub(super) fn is_open(&self, connection: ConnectionId) -> bool {
        self.state().connections[connection.0].end.is_none()
    }

    /// Ends the client after the present operation.
    pub(super) fn end(&self) {
        self.state().alive = false;
    }

    /// Returns true if the client can perform another operation.
    pub(super) fn alive(&self) -> bool {
        self.state().alive
    }

    /// Runs a task in the background until the client is dropped.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.state().spawned.push(Box::pin(task));
    }

    /// Waits for the next arrival on a connection, or returns [`Received::Late`] at that time.
    pub(super) async fn receive(&self, connection: ConnectionId, deadline: Time) -> Received<R::Reply> {
        let received = self.until(deadline, |state| {
            let connection = &mut state.connections[connection.0];
            connection.inbox.pop_front().map(Received::Reply).or_else(|| connection.end.clone())
        });
        received.await.unwrap_or(Received::Late)
    }

    /// Waits until the condition returns something, which is called whenever something happens to this client; none if
    /// the deadline passes first.
    pub(super) async fn wait<T>(&self, deadline: Time, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
        poll_fn(|_| match condition() {
            Some(value) => Poll::Ready(Some(value)),
            None => self.pause(deadline),
        })
        .await
    }

    /// Waits until that time.
    pub(super) async fn sleep_until(&self, time: Time) {
        self.wait(time, || None::<()>).await;
    }

    async fn until<T>(
        &self,
        deadline: Time,
        mut condition: impl FnMut(&mut ClientIoState<R>) -> Option<T>,
    ) -> Option<T> {
        self.wait(deadline, || condition(&mut self.state())).await
    }

    fn pause<T>(&self, deadline: Time) -> Poll<Option<T>> {
        let mut state = self.state();
        if state.now >= deadline {
            return Poll::Ready(None);
        }
        state.wake = state.wake.min(deadline);
        Poll::Pending
    }

    /// Waits for the next operation.
    pub(super) async fn next_operation(&self) -> Invocation {
        poll_fn(|_| self.state().call.take().map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Ends the present operation.
    pub(super) fn complete(&self, completed: Completed) {
        self.state().completed = Some(completed);
    }
}

/// A client of one node, from its first operation until it is dropped.
pub(super) struct SimClient<R: Replica> {
    io: ClientIo<R>,
    /// The main task first.
    tasks: Vec<Task>,
}

impl<R: Replica> SimClient<R> {
    /// A client at this node with this main task.
    pub(super) fn new(nodes: ClientNodes, main: impl FnOnce(ClientIo<R>) -> Task) -> SimClient<R> {
        let io = ClientIo(Arc::new(Mutex::new(ClientIoState {
            nodes,
            now: Time::ZERO,
            wake: Time::MAX,
            connections: Vec::new(),
            actions: Vec::new(),
            call: None,
            completed: None,
            main_connection: None,
            alive: true,
            spawned: Vec::new(),
        })));

        let tasks = vec![main(io.clone())];
        SimClient { io, tasks }
    }

    /// Starts an operation. The client must be alive and idle.
    pub(super) fn start(&mut self, now: Time, invocation: Invocation) {
        self.io.state().call = Some(invocation);
        self.poll(now);
    }

    /// Hands over an arrival on a connection.
    pub(super) fn receive(&mut self, now: Time, connection: ConnectionId, received: Received<R::Reply>) {
        {
            let mut state = self.io.state();
            let connection = &mut state.connections[connection.0];
            match received {
                Received::Reply(reply) => connection.inbox.push_back(reply),
                end => connection.end = Some(end),
            }
        }

        self.poll(now);
    }

    /// Continues all tasks at this time.
    pub(super) fn poll(&mut self, now: Time) {
        {
            let mut state = self.io.state();
            state.now = now;
            state.wake = Time::MAX;
        }

        let mut context = Context::from_waker(Waker::noop());
        // The main task last: it sees the input that the others have read.
        for i in (0..self.tasks.len()).rev() {
            if self.tasks[i].as_mut().poll(&mut context).is_ready() {
                self.tasks[i] = Box::pin(std::future::pending());
            }
        }

        loop {
            let spawned = std::mem::take(&mut self.io.state().spawned);
            if spawned.is_empty() {
                break;
            }

            for mut task in spawned {
                if task.as_mut().poll(&mut context).is_pending() {
                    self.tasks.push(task);
                }
            }
        }
    }

    /// The time at which it must be polled next.
    pub(super) fn wake(&self) -> Time {
        self.io.state().wake
    }

    /// Its new actions, in order.
    pub(super) fn take_actions(&mut self) -> Vec<ClientAction<R::Request>> {
        std::mem::take(&mut self.io.state().actions)
    }

    /// The end of its operation.
    pub(super) fn take_completed(&mut self) -> Option<Completed> {
        self.io.state().completed.take()
    }

    /// Returns true if it can perform another operation.
    pub(super) fn alive(&self) -> bool {
        let state = self.io.state();
        state.alive && state.main_connection.is_none_or(|connection| state.connections[connection.0].end.is_none())
    }
}
