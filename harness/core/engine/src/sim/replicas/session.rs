//! Sessions of protocols in which each request has one response: etcd's, and those over HTTP.

use std::time::Duration;

use async_trait::async_trait;
use grudge_nodes::replica::{Replica, Time};
use grudge_nodes::service::{HttpReplica, HttpRequest};
use grudge_workloads::client::rest::{RestApi, RestResponse, headers_for};
use grudge_workloads::client::{ClientSession, Effect, RequestError};

use super::client_io::{ClientIo, ConnectionId, Received};
use super::clients::{SimSession, TimeLimits};

/// A session on one connection, which ends when it is no longer certain what was sent.
pub(super) struct RequestSession<R: Replica> {
    pub io: ClientIo<R>,
    connection: ConnectionId,
    pub limits: TimeLimits,
    pub deadline: Time,
    /// A second connection for responses that the server pushes.
    pub stream: Option<ConnectionId>,
}

impl<R: Replica> ClientSession for RequestSession<R> {
    type Error = RequestError;

    async fn sleep(&mut self, time: Duration) {
        self.io.sleep_until(self.io.now() + time).await;
    }
}

impl<R: Replica> SimSession<R> for RequestSession<R> {
    /// Does not wait: the first request fails if the node is down.
    async fn open(io: &ClientIo<R>, limits: TimeLimits) -> Result<Self, &'static str> {
        let connection = io.open();
        io.end_with(connection);
        Ok(RequestSession { io: io.clone(), connection, limits, deadline: Time::ZERO, stream: None })
    }

    fn begin(&mut self) {
        self.deadline = self.io.now() + self.limits.operation;
    }

    fn alive(&self) -> bool {
        self.io.alive() && self.io.is_open(self.connection)
    }
}

impl<R: Replica> RequestSession<R> {
    /// Makes one request and waits for its response. Without one, the session ends.
    pub async fn exchange(&mut self, effect: Effect, request: R::Request) -> Result<R::Reply, RequestError> {
        if !self.alive() {
            return Err(RequestError::NotSent);
        }

        self.io.send(self.connection, request);
        let error = match self.io.receive(self.connection, self.deadline).await {
            Received::Reply(reply) => return Ok(reply),
            Received::Refused => RequestError::Rejected("connection-refused".to_owned()),
            Received::Closed => RequestError::ConnectionLost(effect),
            Received::Late => RequestError::Timeout(effect),
        };

        self.io.end();
        Err(error)
    }
}

#[async_trait]
impl RestApi for RequestSession<HttpReplica> {
    async fn call(
        &mut self,
        effect: Effect,
        method: &str,
        target: &str,
        body: String,
    ) -> Result<RestResponse, RequestError> {
        let headers = headers_for(&body);
        let mut request = HttpRequest::new(method, target, body);
        request.headers.extend(headers.map(|(name, value)| (name.to_owned(), value.to_owned())));
        self.exchange(effect, request).await.map(|response| (response.status, response.body.into()))
    }
}
