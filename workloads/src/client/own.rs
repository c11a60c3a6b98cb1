//! Clients that a program brings, for a protocol of its own.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::timeout;

use super::error::token;
use super::protocol_info::ProtocolInfo;
use super::{Asks, Connect, Effect, Program, Role, Target, rest};
use crate::operation::{Invocation, Outcome};

/// Any error. The operator `?` makes one of other errors, and `.into()` of a text.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// One connection to one node, which performs one operation at a time.
pub trait Client: Send + Sized + 'static {
    /// The name by which a system's file chooses these clients, as its `protocol`.
    const PROTOCOL: &'static str;

    /// The workloads whose operations it can perform: those of this program, or built-in ones.
    const WORKLOADS: &'static [&'static str];

    /// The operations that change nothing. If one ends with an error or a timeout, it has simply failed.
    const READS: &'static [&'static str] = &["read"];

    /// Set if [`Client::role`] tells the leader, so that faults can aim at it.
    const TELLS_LEADER: bool = false;

    /// Connects to the node at `target.address`.
    fn connect(target: &Target) -> impl Future<Output = Result<Self, Error>> + Send;

    /// Performs an operation once. It must not retry a request that may have taken effect.
    ///
    /// After an error, or after the test's `--timeout`, the outcome is unknown and a new client takes over. So return
    /// [`Outcome::fail`] only if the operation certainly did not happen.
    fn invoke(&mut self, operation: &Invocation) -> impl Future<Output = Result<Outcome, Error>> + Send;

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

/// Waits for an answer, and turns an error or a timeout into a short token.
async fn within<T>(limit: Duration, answer: impl Future<Output = Result<T, Error>>) -> Result<T, String> {
    match timeout(limit, answer).await {
        Ok(answer) => answer.map_err(|error| token(&error.to_string())),
        Err(_) => Err("timeout".to_owned()),
    }
}

#[async_trait]
impl<C: Client> Connect for Clients<C> {
    async fn connect(&self, target: &Target) -> Result<Box<dyn super::Client>, String> {
        let client = within(target.timeout, C::connect(target)).await?;
        Ok(Box::new(TimedClient { client: Some(client), timeout: target.timeout }))
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        within(target.timeout, C::role(target)).await
    }
}

struct TimedClient<C> {
    /// None after an error, since a late answer could be taken for that of the next request.
    client: Option<C>,
    timeout: Duration,
}

#[async_trait]
impl<C: Client> super::Client for TimedClient<C> {
    async fn invoke(&mut self, invocation: &Invocation) -> Outcome {
        let Some(client) = &mut self.client else { return Outcome::fail("disconnected") };
        let effect = if C::READS.contains(&invocation.f) { Effect::None } else { Effect::Write };

        within(self.timeout, client.invoke(invocation)).await.unwrap_or_else(|token| {
            self.client = None;
            effect.unknown(token)
        })
    }

    fn alive(&self) -> bool {
        self.client.is_some()
    }

    async fn close(&mut self) {
        self.client = None;
    }
}
