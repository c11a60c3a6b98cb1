//! Sessions over sockets: one HTTP/2 connection, and the generated clients on it.

mod admin;
mod queues;

use std::error::Error as _;
use std::future::Future;
use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers_apis::etcd::{AdminRequest, Answer, QueueRequest, Reply};
use grudge_etcd_api::etcdserverpb::cluster_client::ClusterClient;
use grudge_etcd_api::etcdserverpb::kv_client::KvClient;
use grudge_etcd_api::etcdserverpb::lease_client::LeaseClient;
use grudge_etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use grudge_etcd_api::etcdserverpb::watch_client::WatchClient;
use grudge_etcd_api::etcdserverpb::watch_request::RequestUnion;
use grudge_etcd_api::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, MemberListRequest, WatchRequest, WatchResponse,
};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout, timeout_at};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::api::LeaseGranted;
use super::link::EtcdConnection;
use super::outcome::request_error;
use super::role;
use super::transport::{Call, Response, Transport};
use crate::error::RequestError;
use crate::operations::RealSession as _;
use crate::session::{self, Connection};
use crate::tasks::Tasks;
use crate::{Effect, Role, Target, transcript};

/// The requests of a stream that may wait for the connection.
const STREAM_QUEUE: usize = 16;

/// A session with one server.
pub(crate) type Session = session::Session<EtcdChannel>;

/// A connection with its tasks.
pub(crate) struct EtcdChannel {
    link: EtcdConnection,
    origin: http::Uri,
    watch: Option<WatchStream>,
    tasks: Tasks,
}

/// Both directions of the stream with the session's watch.
struct WatchStream {
    requests: mpsc::Sender<RequestUnion>,
    responses: Streaming<WatchResponse>,
}

#[async_trait]
impl Connection for EtcdChannel {
    type Error = RequestError;

    async fn open(target: &Target) -> Result<EtcdChannel, String> {
        let tasks = Tasks::default();
        let origin = format!("http://{}", target.address).parse().map_err(|_| "bad-address".to_owned())?;
        let link = EtcdConnection::open(target, &tasks.spawner()).await?;
        Ok(EtcdChannel { link, origin, watch: None, tasks })
    }

    fn is_healthy(&self) -> bool {
        !self.link.is_closed()
    }

    async fn role(target: &Target) -> Result<Role, String> {
        role::ask(target).await
    }
}

impl Session {
    pub(super) fn cluster(&mut self) -> Result<ClusterClient<EtcdConnection>, RequestError> {
        self.channel().map(|channel| ClusterClient::with_origin(channel.link.clone(), channel.origin.clone()))
    }

    pub(super) fn maintenance(&mut self) -> Result<MaintenanceClient<EtcdConnection>, RequestError> {
        self.channel().map(|channel| MaintenanceClient::with_origin(channel.link.clone(), channel.origin.clone()))
    }

    fn channel(&mut self) -> Result<&mut EtcdChannel, RequestError> {
        self.connection().ok_or(RequestError::NotSent)
    }

    fn stream(&mut self) -> Result<&mut WatchStream, RequestError> {
        self.channel()?.watch.as_mut().ok_or(RequestError::NotSent)
    }

    /// Makes one request and waits for its answer.
    pub(super) async fn request<T>(
        &mut self,
        effect: Effect,
        request: impl Future<Output = Result<tonic::Response<T>, Status>> + Send,
    ) -> Result<T, RequestError> {
        let answer = async {
            let response = request.await.inspect_err(note_error);
            response.map(tonic::Response::into_inner).map_err(|status| request_error(effect, status))
        };
        self.answer(effect, answer).await
    }
}

impl Transport for Session {
    const COMPACTS_PHYSICALLY: bool = true;

    fn is_open(&self) -> bool {
        self.alive()
    }

    async fn unary(&mut self, effect: Effect, call: Call) -> Result<Response, RequestError> {
        let channel = self.channel()?;
        let response = dispatch(channel.link.clone(), channel.origin.clone(), call);
        self.request(effect, response).await
    }

    async fn administer(&mut self, effect: Effect, request: &AdminRequest) -> Result<Reply, RequestError> {
        admin::call(self, effect, request).await
    }

    async fn use_queue(&mut self, effect: Effect, request: &QueueRequest) -> Result<Answer, RequestError> {
        self.about_queues(effect, request).await
    }

    async fn open_stream(&mut self, first: Vec<RequestUnion>) -> Result<(), RequestError> {
        let channel = self.channel()?;
        let mut client = WatchClient::with_origin(channel.link.clone(), channel.origin.clone());

        // etcd sends the head of its response only with the first message, so the first requests go with the call.
        let (requests, later) = mpsc::channel(STREAM_QUEUE);
        let stream = tokio_stream::iter(first).chain(ReceiverStream::new(later)).map(watch_request);
        let responses = self.request(Effect::None, client.watch(stream)).await?;
        transcript::answer("(the stream is open)");

        // This drops the former stream, which cancels its watches.
        self.channel()?.watch = Some(WatchStream { requests, responses });
        Ok(())
    }

    fn send_on_stream(&mut self, request: RequestUnion) -> Result<(), RequestError> {
        self.stream()?.requests.try_send(request).map_err(|_| RequestError::NotSent)
    }

    async fn receive_on_stream(&mut self, max_wait: Duration) -> Result<Option<WatchResponse>, RequestError> {
        let end = self.end_of_wait(max_wait);
        let received = timeout_at(end, self.stream()?.responses.message()).await;

        match received {
            Ok(Ok(Some(response))) => Ok(Some(response)),
            Ok(_) => self.checked(Err(RequestError::ConnectionLost(Effect::None))),
            Err(_) => Ok(None),
        }
    }

    fn renew_in_background(&mut self, lease: LeaseGranted) {
        let Ok(channel) = self.channel() else { return };
        let mut client = LeaseClient::with_origin(channel.link.clone(), channel.origin.clone());
        let interval = lease.renewal_interval();

        channel.tasks.spawner().spawn(async move {
            // After a renewal without an answer comes the next one. These renewals are no operations of the history.
            loop {
                sleep(interval).await;
                let renewed = timeout(interval, renew(&mut client, LeaseKeepAliveRequest { id: lease.id })).await;

                // A time to live of 0 means that the lease has expired or was revoked.
                if let Ok(Ok(LeaseKeepAliveResponse { ttl: ..=0, .. })) = renewed {
                    return;
                }
            }
        });
    }

    fn lease_ttl(&self) -> Duration {
        self.target().ttl
    }

    fn hang_up(&mut self) {
        self.end();
    }
}

/// Makes a call with the generated client of its service.
async fn dispatch(link: EtcdConnection, origin: http::Uri, call: Call) -> Result<tonic::Response<Response>, Status> {
    Ok(match call {
        Call::Range(it) => KvClient::with_origin(link, origin).range(it).await?.map(Response::Range),
        Call::Put(it) => KvClient::with_origin(link, origin).put(it).await?.map(Response::Put),
        Call::DeleteRange(it) => KvClient::with_origin(link, origin).delete_range(it).await?.map(Response::DeleteRange),
        Call::Txn(it) => KvClient::with_origin(link, origin).txn(it).await?.map(Response::Txn),
        Call::Compact(it) => KvClient::with_origin(link, origin).compact(it).await?.map(|it| Response::Done(it.header)),

        Call::LeaseGrant(it) => {
            let granted = LeaseClient::with_origin(link, origin).lease_grant(it).await?;
            granted.map(|it| Response::Lease(it.header, LeaseGranted { id: it.id, ttl: it.ttl }))
        }
        Call::LeaseRevoke(it) => {
            LeaseClient::with_origin(link, origin).lease_revoke(it).await?.map(|it| Response::Done(it.header))
        }
        Call::LeaseKeepAlive(it) => {
            let renewed = renew(&mut LeaseClient::with_origin(link, origin), it).await?;
            tonic::Response::new(Response::Lease(renewed.header, LeaseGranted { id: renewed.id, ttl: renewed.ttl }))
        }
        Call::LeaseTimeToLive(it) => {
            LeaseClient::with_origin(link, origin).lease_time_to_live(it).await?.map(Response::LeaseTimeToLive)
        }
        Call::LeaseLeases => {
            LeaseClient::with_origin(link, origin).lease_leases(LeaseLeasesRequest {}).await?.map(Response::LeaseLeases)
        }

        Call::MemberList => {
            let list = ClusterClient::with_origin(link, origin).member_list(MemberListRequest::default()).await?;
            list.map(|it| Response::MembersVersion(it.version))
        }
        Call::MemberSetVoters(it) => {
            let list = ClusterClient::with_origin(link, origin).member_set_voters(it).await?;
            list.map(|it| Response::MembersVersion(it.version))
        }
    })
}

/// Renews a lease once, on a stream of its own.
async fn renew(
    client: &mut LeaseClient<EtcdConnection>,
    request: LeaseKeepAliveRequest,
) -> Result<LeaseKeepAliveResponse, Status> {
    let response = client.lease_keep_alive(tokio_stream::once(request)).await?.into_inner().message().await?;
    response.ok_or_else(|| Status::unknown("the answer is missing"))
}

fn watch_request(request: RequestUnion) -> WatchRequest {
    WatchRequest { request_union: Some(request) }
}

/// Notes a status as an answer, unless an error of the connection has caused it.
fn note_error(status: &Status) {
    if status.source().is_none() {
        transcript::answer(format_args!("error {:?}: {}", status.code(), status.message()));
    }
}
