//! The operations of a workload over the API of a protocol, and clients made of both.
//!
//! An operation is written once, for any session with the API. Real sessions speak over sockets; the simulator has
//! sessions of its own.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::{Client, ClientOption, ClientOptions, Connect, Role, Target, transcript};
use crate::operation::{Invocation, Outcome};

/// Duration of a critical section: long enough for a fault to hit a client in it.
const CRITICAL_SECTION: Duration = Duration::from_millis(100);

/// A session of any kind with one server. It makes each request at most once, and ends when it no longer knows what was
/// sent.
pub trait ClientSession: Send + Sync + 'static {
    /// The reason why a request got no answer, which decides the outcome of its operation.
    type Error: Into<Outcome> + Send;

    /// Waits for that long, in real or simulated time.
    fn sleep(&mut self, time: Duration) -> impl Future<Output = ()> + Send;

    /// Returns the node that got the last request, if that may be another than the client's own.
    fn answered_by(&self) -> Option<String> {
        None
    }

    /// Returns the words with which a node has refused the last call, if its error does not have them.
    fn refused_with(&self) -> Option<String> {
        None
    }
}

/// The operations of a workload, with what one client remembers between them.
#[async_trait]
pub trait Operations<S: ClientSession>: Send + Sync {
    /// Takes the choices of the test, before the first operation.
    fn configure(&mut self, _options: ClientOptions) {}

    /// True if the operations act on this choice.
    fn honours(&self, _option: ClientOption) -> bool {
        false
    }

    /// Performs an operation.
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, S::Error>;

    /// Releases everything that the server keeps for this client.
    async fn close(&mut self, _session: &mut S) {}
}

/// Runs the critical section of a client that relies on its lock and checks it neither before nor afterwards.
pub(crate) async fn critical_section<S: ClientSession>(session: &mut S, token: i64) -> Outcome {
    session.sleep(CRITICAL_SECTION).await;
    Outcome::ok(token, None)
}

/// Returns the time since the start of an operation at which a wait ends. A third of the timeout is kept for cleaning
/// up.
#[must_use]
pub fn wait_limit(max_wait: Duration, timeout: Duration) -> Duration {
    max_wait.min(timeout - timeout / 3)
}

/// A session over sockets.
#[async_trait]
pub(crate) trait RealSession: ClientSession + Sized {
    /// Connects to that node, and to no other.
    async fn open(target: &Target) -> Result<Self, String>;

    /// Starts the time of a new operation.
    fn begin(&mut self);

    /// True if another operation can be performed.
    fn alive(&self) -> bool;

    /// Ends the session in the way that the protocol provides.
    async fn close(&mut self);

    /// Asks a node for its role.
    async fn role(target: &Target) -> Result<Role, String>;
}

/// Makes clients, each with a session and operations of its own.
pub(crate) struct Clients<S>(Box<dyn Fn() -> Box<dyn Operations<S>> + Send + Sync>);

impl<S: RealSession> Clients<S> {
    /// Creates clients with the operations that `make` returns.
    pub(crate) fn new(make: impl Fn() -> Box<dyn Operations<S>> + Send + Sync + 'static) -> Clients<S> {
        Clients(Box::new(make))
    }

    /// Creates the clients of a workload, or returns none if `operations` has none for it.
    pub(crate) fn of(
        workload: &str,
        operations: impl Fn(&str) -> Option<Box<dyn Operations<S>>> + Send + Sync + 'static,
    ) -> Option<Arc<dyn Connect>> {
        operations(workload)?;

        let workload = workload.to_owned();
        let make = move || operations(&workload).expect("a workload is supported always or never");
        Some(Arc::new(Clients::new(make)))
    }
}

#[async_trait]
impl<S: RealSession> Connect for Clients<S> {
    async fn connect(&self, target: &Target) -> Result<Box<dyn Client>, String> {
        let session = S::open(target).await?;

        // The requests that open a session are of interest only if they fail.
        transcript::clear();

        let mut operations = (self.0)();
        operations.configure(target.options);
        Ok(Box::new(SessionClient { session, operations }))
    }

    async fn role(&self, target: &Target) -> Result<Role, String> {
        S::role(target).await
    }

    fn honours(&self, option: ClientOption) -> bool {
        (self.0)().honours(option)
    }
}

struct SessionClient<S> {
    session: S,
    operations: Box<dyn Operations<S>>,
}

#[async_trait]
impl<S: RealSession> Client for SessionClient<S> {
    async fn invoke(&mut self, invocation: &Invocation) -> Outcome {
        self.session.begin();
        self.operations.perform(&mut self.session, invocation).await.unwrap_or_else(Into::into)
    }

    fn alive(&self) -> bool {
        self.session.alive()
    }

    fn answered_by(&self) -> Option<String> {
        self.session.answered_by()
    }

    fn refused_with(&self) -> Option<String> {
        self.session.refused_with()
    }

    async fn close(&mut self) {
        self.session.begin();

        // The operations release what they hold first, since that needs the session.
        self.operations.close(&mut self.session).await;

        // That may have used up the time, and a session that is not closed keeps its locks until it expires.
        self.session.begin();
        self.session.close().await;
    }
}
