//! The etcd v3 API over gRPC, in front of a key-value replica.
//!
//! `etcdctl` and other clients get the same answers, error texts and codes as from etcd 3.4, for the services KV, Watch,
//! Lease, Cluster.MemberList and Maintenance.Status. Each call is one request to the replica, without retries. The id
//! of a member is the number of its replica, so the leader in `Status` is the number of a node.
//!
//! # Not supported
//!
//! Membership changes, users, alarms, and reads filtered by revision: such calls return `Unimplemented`. A watch stays
//! open without a leader, also if its client has asked to require one.

pub(crate) mod convert;
mod error;
mod large;
mod service;
mod watch;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpListener;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::driver::Handle;
use crate::kv::api::{KvReply, KvRequest, MAX_REQUEST_BYTES};
use crate::replica::{NodeId, Replica};
pub use error::status;
use service::EtcdService;

/// Messages and services of the API, generated from `proto/etcd.proto` by `make proto`.
#[allow(missing_docs, clippy::all, clippy::pedantic, rustdoc::all)]
pub mod api {
    include!("api/etcd.rs");
}

/// The maximal overhead of gRPC for a request, in bytes, as in etcd.
const OVERHEAD: usize = 512 << 10;
/// The interval of keep-alive pings, and the time limit for their answers.
const PING: Duration = Duration::from_secs(10);

/// The members of the cluster, as clients see them.
#[derive(Clone, Debug)]
pub struct Members {
    /// The name of the cluster. Its id is derived from it.
    pub cluster: String,
    /// The addresses of each member: for peers, and for clients.
    pub members: BTreeMap<NodeId, (SocketAddr, SocketAddr)>,
}

/// Serves clients on a listener until the process ends.
///
/// # Errors
/// If the listener fails.
pub async fn serve<R>(handle: Handle<R>, members: Members, listener: TcpListener) -> Result<(), tonic::transport::Error>
where
    R: Replica<Request = KvRequest, Reply = KvReply>,
{
    use api::etcdserverpb::{
        cluster_server::ClusterServer, kv_server::KvServer, lease_server::LeaseServer,
        maintenance_server::MaintenanceServer, watch_server::WatchServer,
    };
    let service = EtcdService::new(handle, members);
    Server::builder()
        .http2_keepalive_interval(Some(PING))
        .http2_keepalive_timeout(Some(PING))
        .layer(tower::util::MapResponseLayer::new(large::stream_body))
        .add_service(KvServer::new(service.clone()).max_decoding_message_size(MAX_REQUEST_BYTES + OVERHEAD))
        .add_service(WatchServer::new(service.clone()))
        .add_service(LeaseServer::new(service.clone()))
        .add_service(ClusterServer::new(service.clone()))
        .add_service(MaintenanceServer::new(service))
        .serve_with_incoming(TcpIncoming::from(listener).with_nodelay(Some(true)))
        .await
}
