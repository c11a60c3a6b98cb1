//! Clients that a program brings, for a protocol of its own.

use std::marker::PhantomData;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use async_trait::async_trait;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::error::token;
use super::protocol_info::ProtocolInfo;
use super::{Asks, Connect, DEFAULT_READS, Effect, Program, Role, Target, rest};
use crate::operation::{Invocation, Outcome};

/// Any error. The operator `?` makes one of other errors, and `.into()` of a text.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// One connection to one node, which performs one operation at a time.
///
/// Each client has a thread of its own, so [`connect`](Client::connect) and [`invoke`](Client::invoke) may block.
pub trait Client: Sized + 'static {
    /// The name by which a system file chooses these clients, as its `protocol`.
    const PROTOCOL: &'static str;

    /// The workloads whose operations it can perform: those of this program, or built-in ones.
    const WORKLOADS: &'static [&'static str];

    /// The operations that change nothing, by default `read`. If one ends with an error or a timeout, it has simply
    /// failed. A run in which one of them never succeeds is `unknown`.
    const READS: &'static [&'static str] = DEFAULT_READS;

    /// Set if [`Client::role`] tells the leader, so that faults can aim at it.
    const TELLS_LEADER: bool = false;

    /// Connects to the node at `target.address`.
    fn connect(target: &Target) -> impl Future<Output = Result<Self, Error>>;

    /// Performs an operation once. It must not retry a request that may have taken effect.
    ///
    /// After an error, or after the test's `--timeout`, the outcome is unknown and a new client takes over. So return
    /// [`Outcome::fail`] only if the operation certainly did not happen.
    fn invoke(&mut self, operation: &Invocation) -> impl Future<Output = Result<Outcome, Error>>;

    /// Asks a node for its role. A test begins when all nodes have one; by default, when their port is open.
    fn role(target: &Target) -> impl Future<Output = Result<Role, Error>> + Send {
        async move { Ok(Asks::default().role(target).await?) }
    }
}

/// A client protocol of a program.
pub struct OwnProtocol(pub(super) ProtocolInfo);

impl OwnProtocol {
    /// Describes the protocol of these clients.
    #[must_use]
    pub fn of<C: Client>() -> OwnProtocol {
        OwnProtocol(ProtocolInfo {
            clients: |workload, _| C::WORKLOADS.contains(&workload).then(|| Arc::new(Clients::<C>(PhantomData)) as _),
            usual_workload: C::WORKLOADS.first().copied(),
            tells_leader: C::TELLS_LEADER,
            ..ProtocolInfo::named(C::PROTOCOL)
        })
    }

    /// Describes the protocol of replicas that take operations as they are. `clients` returns
    /// [`OwnProtocol::replica_clients`] for the workloads that they support.
    #[must_use]
    pub fn of_replica(name: &'static str, clients: fn(&str, Program) -> Option<Arc<dyn Connect>>) -> OwnProtocol {
        OwnProtocol(ProtocolInfo { clients, command_line: rest::operations::command_line, ..ProtocolInfo::named(name) })
    }

    /// Returns the clients of such replicas.
    #[must_use]
    pub fn replica_clients() -> Arc<dyn Connect> {
        rest::operations::clients()
    }
}

struct Clients<C>(PhantomData<fn() -> C>);

type Answer<T> = oneshot::Sender<Result<T, Error>>;

/// Waits for the answer of a client's thread, and turns an error or a timeout into a short token.
async fn within<T>(limit: Duration, answer: oneshot::Receiver<Result<T, Error>>) -> Result<T, String> {
    // The panic of a client must end the run as a failure of the test, and not pass for an outcome.
    let answer = timeout(limit, answer).await.map_err(|_| "timeout")?;

    // It was reported on its own thread, so the hook is not called again.
    let answer = answer.unwrap_or_else(|_| std::panic::resume_unwind(Box::new("the thread of a client has panicked")));
    answer.map_err(|error| token(&error.to_string()))
}

/// Connects a client and performs its operations, until nobody waits for an answer any more.
async fn serve<C: Client>(
    target: Target,
    mut connected: Answer<()>,
    mut calls: mpsc::UnboundedReceiver<(Invocation, Answer<Outcome>)>,
) {
    let mut client = tokio::select! {
        () = connected.closed() => return,
        client = C::connect(&target) => match client {
            Ok(client) => client,
            Err(error) => return drop(connected.send(Err(error))),
        },
    };
    drop(connected.send(Ok(())));

    while let Some((invocation, mut answer)) = calls.recv().await {
        tokio::select! {
            () = answer.closed() => return,
            outcome = client.invoke(&invocation) => drop(answer.send(outcome)),
        }
    }
}

#[async_trait]
impl<C: Client> Connect for Clients<C> {
    async fn connect(&self, target: &Target) -> Result<Box<dyn super::Client>, String> {
        let (connected, is_connected) = oneshot::channel();
        let (calls, inbox) = mpsc::unbounded_channel();
        let runtime = Handle::current();
        let own_target = target.clone();
        thread::spawn(move || {
            crate::users_code::run("client", || runtime.block_on(serve::<C>(own_target, connected, inbox)))
        });

        within(target.timeout, is_connected).await?;
        Ok(Box::new(ClientThread { calls: Some(calls), reads: C::READS, timeout: target.timeout }))
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        let role = timeout(target.timeout, C::role(target)).await.map_err(|_| "timeout")?;
        role.map_err(|error| token(&error.to_string()))
    }

    fn reads(&self) -> &'static [&'static str] {
        C::READS
    }
}

struct ClientThread {
    /// None after an error, since a late answer could be taken for that of the next request.
    calls: Option<mpsc::UnboundedSender<(Invocation, Answer<Outcome>)>>,
    reads: &'static [&'static str],
    timeout: Duration,
}

#[async_trait]
impl super::Client for ClientThread {
    async fn invoke(&mut self, invocation: &Invocation) -> Outcome {
        let Some(calls) = &self.calls else { return Outcome::fail("disconnected") };
        let effect = if self.reads.contains(&invocation.f) { Effect::None } else { Effect::Write };

        let (answer, answered) = oneshot::channel();
        drop(calls.send((invocation.clone(), answer)));
        within(self.timeout, answered).await.unwrap_or_else(|token| {
            self.calls = None;
            effect.unknown(token)
        })
    }

    fn alive(&self) -> bool {
        self.calls.is_some()
    }

    async fn close(&mut self) {
        self.calls = None;
    }
}
