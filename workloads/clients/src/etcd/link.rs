//! One HTTP/2 connection as a gRPC transport that knows what it did not send.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::body::Incoming;
use hyper::client::conn::http2::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tonic::body::Body;
use tower_service::Service;

use crate::Target;
use crate::tasks::Spawner;

/// A connection. Its copies share it.
#[derive(Clone)]
pub(super) struct EtcdConnection(SendRequest<Body>);

/// Reason why a request has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LinkError {
    /// The connection did not take the request: nothing was sent.
    #[error("not sent: {0}")]
    Unsent(String),
    /// The connection broke after it had taken the request.
    #[error("connection lost: {0}")]
    Lost(String),
}

impl EtcdConnection {
    /// Connects; the connection's tasks are spawned with `spawner`.
    pub(super) async fn open(target: &Target, spawner: &Spawner) -> Result<EtcdConnection, String> {
        let stream = target.access.connect(target.address, Some("h2")).await?;
        let (sender, connection) = handshake(spawner.clone(), TokioIo::new(stream)).await.map_err(|_| "no-http2")?;
        spawner.spawn(async move {
            // Each request on the connection gets the error as well.
            let _ = connection.await;
        });
        Ok(EtcdConnection(sender))
    }

    /// True if the connection has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }
}

impl Service<http::Request<Body>> for EtcdConnection {
    type Response = http::Response<Incoming>;
    type Error = LinkError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    /// Reports that the connection is always ready. A generated client would turn an error here into an unknown status,
    /// while one from `call` says whether the request was sent.
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), LinkError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let answer = self.0.try_send_request(request);
        Box::pin(async move {
            // Hyper hands back a request that it has not begun to write.
            answer.await.map_err(|mut error| match error.take_message() {
                Some(_) => LinkError::Unsent(error.into_error().to_string()),
                None => LinkError::Lost(error.into_error().to_string()),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use grudge_etcd_api::etcdserverpb::PutRequest;
    use grudge_etcd_api::etcdserverpb::kv_client::KvClient;
    use tokio::net::TcpListener;

    use super::*;
    use crate::Effect;
    use crate::error::RequestError;
    use crate::etcd::outcome::request_error;
    use crate::tasks::Tasks;

    #[tokio::test]
    async fn a_write_that_the_connection_did_not_take_was_not_sent() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("loopback has a free port");
        let address = listener.local_addr().expect("a bound socket has an address");
        let tasks = Tasks::default();
        let link = EtcdConnection::open(&Target::new("n1", address, std::time::Duration::MAX), &tasks.spawner())
            .await
            .expect("somebody listens");

        drop(listener.accept().await);
        while !link.is_closed() {
            tokio::task::yield_now().await;
        }

        let origin = format!("http://{address}").parse().expect("an address is an origin");
        let status = KvClient::with_origin(link, origin).put(PutRequest::default()).await.expect_err("nobody is there");
        assert_eq!(request_error(Effect::Write, status), RequestError::NotSent);
    }
}
