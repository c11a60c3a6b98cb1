//! The etcd v3 API in front of a key-value replica.
//!
//! `etcdctl` and other clients get the same answers, error texts and codes as from etcd 3.4: over gRPC ([`services`]),
//! and as JSON over HTTP/1.1 on the same port ([`http`]). A write is one request to the replica, without retries.
//!
//! # Details
//!
//! - Host names in `--peer` are resolved again for each connection. `--advertise-client` defaults to `--client`, with
//!   `0.0.0.0` replaced by the host of the node's own `--peer`.
//! - A call with the metadata `hasleader` is refused without a leader, and a stream with it ends 1.5 s after the leader
//!   is lost.
//! - Lock and Election share their queues with `etcdctl lock`, `etcdctl elect` and the Go client. A waiter whose lease
//!   ends gets an error.
//! - `defrag` frees compacted revisions, and replaces the log by a snapshot.
//! - The JSON gateway is below `/v3/` and `/v3beta/`. The metrics are etcd's for roles, proposals and the store.
//! - The first leader chooses the cluster id. A node of an earlier release, and a cluster that such a release has
//!   founded, derive it from `--cluster`.
//! - The ids of the first members, the *founders*, are their node numbers; an added member gets a new id. It begins as
//!   a learner, so one that never starts cannot cost the cluster its majority. `MemberSetVoters` changes one voter at a
//!   time. A leader that is removed transfers its leadership first.
//! - A peer that has been down since before a founder's first start has not heard of its directory, and cannot refuse
//!   that founder after it has lost its disk.
//! - A backup has the keys, their history and the leases. `--restore` is ignored at later starts, and founders that
//!   begin with different files refuse each other. After a backup of `raft`, the terms and the indexes of the log go on
//!   from those of the old cluster.
//!
//! `make test-long` runs the tests of python-etcd3, and compares some 200 calls and 55 commands of `etcdctl` with
//! etcd's answers.
//!
//! # Not supported
//!
//! Users and roles, TLS, and the v2 API.

mod authority;
pub mod backup;
pub mod convert;
mod error;
mod http;
mod service;
mod services;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use error::status;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
pub use grudge_etcd_api as api;
use grudge_nodes_core::replica::{NodeId, Replica};
use grudge_nodes_core::runtime::connections;
use grudge_nodes_core::runtime::driver::Handle;
use grudge_nodes_raft::kv::api::{KvReply, KvRequest};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use service::EtcdService;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tonic::body::Body;

use self::authority::ClientStream;

/// The first bytes of a connection of HTTP/2 (RFC 9113, §3.4).
const HTTP2_START: [u8; 3] = *b"PRI";
/// The silence after which the kernel probes a client, and the interval of its probes. A ping of HTTP/2 would wait
/// behind a large response, and so make a client on a slow link look dead.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// A connection is closed if its client has cancelled more calls before they were read. While a node is paused, all
/// calls pass their deadlines, so the library's 20 would end the watches of an ordinary client.
const MAX_CANCELLED_CALLS: usize = 10_000;

/// The members of the cluster, as clients see them.
#[derive(Clone, Debug)]
pub struct Members {
    /// The name of the cluster. One without a random id has an id that is derived from it.
    pub cluster: String,
    /// The addresses for peers and for clients of those members of which the replica was not told any.
    pub members: BTreeMap<NodeId, (SocketAddr, SocketAddr)>,
}

/// Serves clients until the future is dropped, which ends their connections.
pub async fn serve<R>(handle: Handle<R>, members: Members, listener: TcpListener) -> Infallible
where
    R: Replica<Request = KvRequest, Reply = KvReply>,
{
    serve_calls(EtcdService::new(handle.retyped(), members), listener).await
}

async fn serve_calls(service: EtcdService, listener: TcpListener) -> Infallible {
    let service = Arc::new(service);
    let serve = |stream, from| {
        serve_connection(Arc::clone(&service), stream)
            .unwrap_or_else(move |error| tracing::debug!(%from, %error, "connection lost"))
    };
    connections::accept(listener, connections::limit(), serve).await
}

async fn serve_connection(service: Arc<EtcdService>, mut stream: TcpStream) -> Result<(), Box<dyn Error>> {
    let probes = TcpKeepalive::new().with_time(PROBE_INTERVAL).with_interval(PROBE_INTERVAL);
    SockRef::from(&stream).set_tcp_keepalive(&probes)?;

    let mut first = [0; HTTP2_START.len()];
    stream.read_exact(&mut first).await?;

    // hyper moves the future of a request several times, which costs more than one allocation.
    let route = service_fn(move |request| respond(Arc::clone(&service), request).map(Ok::<_, Infallible>));

    if first != HTTP2_START {
        let stream = TokioIo::new(ClientStream::http1(stream, &first));
        return Ok(http1::Builder::new().serve_connection(stream, route).await?);
    }

    let mut http = http2::Builder::new(TokioExecutor::new());

    // A client sends all its calls and watches over one connection, so their number is not limited.
    http.max_concurrent_streams(None).auto_date_header(false).max_pending_accept_reset_streams(MAX_CANCELLED_CALLS);
    Ok(http.serve_connection(TokioIo::new(ClientStream::http2(stream, &first)), route).await?)
}

fn respond(service: Arc<EtcdService>, request: Request<Incoming>) -> BoxFuture<'static, Response<Body>> {
    // The path of a call begins with the name of its service, which has a dot after its package.
    let is_call = request.uri().path().split('/').nth(1).is_some_and(|first| first.contains('.'));
    let request = request.map(Body::new);

    if is_call && request.version() == hyper::Version::HTTP_2 {
        services::call(service, request)
    } else {
        http::respond(service, request).boxed()
    }
}
