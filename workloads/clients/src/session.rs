//! A session over sockets: one connection, dropped at the first doubt, and the time limit of each operation.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::error::RequestError;
use super::operations::{ClientSession, RealSession, wait_limit};
use super::{Effect, Role, Target};
use crate::operation::Outcome;

/// The most bytes of a refusal that are kept.
const MAX_REFUSAL_BYTES: usize = 1_000;

/// The connection of a protocol with one node.
#[async_trait]
pub(crate) trait Connection: Send + Sync + Sized + 'static {
    /// The reason why a request got no answer.
    type Error: Into<Outcome> + Send;

    /// Connects to that node, and to no other. The caller limits the time.
    async fn open(target: &Target) -> Result<Self, String>;

    /// True if the connection certainly works and has sent everything.
    fn is_healthy(&self) -> bool;

    /// Returns the address of its server, if that may be another than the client's own node.
    fn server(&self) -> Option<SocketAddr> {
        None
    }

    /// Asks a node for its role.
    async fn role(target: &Target) -> Result<Role, String>;
}

/// A connection as long as it is healthy, with a deadline for each operation.
pub(crate) struct Session<C> {
    connection: Option<C>,
    target: Target,
    deadline: Instant,
    /// The server of the current operation, which is still known when the connection has ended.
    server: Option<SocketAddr>,
    /// The words with which the server has refused the current operation.
    refusal: Option<String>,
}

impl<C: Connection> ClientSession for Session<C> {
    type Error = C::Error;

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }

    fn answered_by(&self) -> Option<String> {
        self.target.node_at(self.server?).map(str::to_owned)
    }

    fn refused_with(&self) -> Option<String> {
        self.refusal.clone()
    }
}

#[async_trait]
impl<C: Connection> RealSession for Session<C> {
    async fn open(target: &Target) -> Result<Session<C>, String> {
        let opened = timeout(target.timeout, C::open(target)).await;
        let connection = opened.map_err(|_| "connect-timeout")??;

        let deadline = Instant::now() + target.timeout;
        Ok(Session { connection: Some(connection), target: target.clone(), deadline, server: None, refusal: None })
    }

    fn begin(&mut self) {
        self.deadline = Instant::now() + self.target.timeout;
        self.server = self.connection.as_ref().and_then(C::server);
        self.refusal = None;
    }

    fn alive(&self) -> bool {
        self.connection.as_ref().is_some_and(C::is_healthy)
    }

    async fn close(&mut self) {
        self.end();
    }

    async fn role(target: &Target) -> Result<Role, String> {
        C::role(target).await
    }
}

impl<C: Connection> Session<C> {
    /// Returns the node and its timeouts.
    pub(super) fn target(&self) -> &Target {
        &self.target
    }

    /// Notes that the current operation goes to this server.
    pub(super) fn turn_to(&mut self, server: SocketAddr) {
        self.server = Some(server);
    }

    /// Notes the body of an answer that refuses the current operation, in one line.
    pub(super) fn note_refusal(&mut self, body: &[u8]) {
        let text = String::from_utf8_lossy(&body[..body.len().min(MAX_REFUSAL_BYTES)]);
        let words: Vec<&str> = text.split_whitespace().collect();
        let mark = if body.len() > MAX_REFUSAL_BYTES { "…" } else { "" };
        self.refusal = (!words.is_empty()).then(|| words.join(" ") + mark);
    }

    /// Returns the deadline of the current operation.
    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns true if the current operation has used up half of its time.
    pub(super) fn is_past_half_time(&self) -> bool {
        Instant::now() + self.target.timeout / 2 > self.deadline
    }

    /// Returns the time at which a wait of at most `max_wait` ends in the current operation.
    pub(super) fn end_of_wait(&self, max_wait: Duration) -> Instant {
        let operation_start = self.deadline - self.target.timeout;
        operation_start + wait_limit(max_wait, self.target.timeout)
    }

    /// Returns the connection, or drops it and returns none if it is no longer healthy.
    pub(super) fn connection(&mut self) -> Option<&mut C> {
        if !self.alive() {
            self.connection = None;
        }
        self.connection.as_mut()
    }

    /// Drops the connection and everything that was still to be sent on it.
    pub(super) fn end(&mut self) {
        self.connection = None;
    }
}

impl<C: Connection<Error = RequestError>> Session<C> {
    /// Waits for the answer to a request until the operation's time is up.
    pub(super) async fn answer<T>(
        &mut self,
        effect: Effect,
        answer: impl Future<Output = Result<T, RequestError>> + Send,
    ) -> Result<T, RequestError> {
        let answered = timeout_at(self.deadline, answer).await;
        self.checked(answered.unwrap_or(Err(RequestError::Timeout(effect))))
    }

    /// Ends the session after an error that leaves open whether everything was sent.
    pub(super) fn checked<T>(&mut self, answered: Result<T, RequestError>) -> Result<T, RequestError> {
        if answered.as_ref().is_err_and(RequestError::ends_client) {
            self.end();
        }
        answered
    }
}
