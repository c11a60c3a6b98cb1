//! Sessions over sockets: one HTTP/2 connection, and the generated clients on it.

mod admin;
mod calls;
mod from_wire;
mod queues;
mod to_wire;

use std::error::Error as _;
use std::future::Future;
use std::time::Duration;

use async_trait::async_trait;
use grudge_checkers_invariants::etcd::{self, Answer, Notice};
use grudge_etcd_api::etcdserverpb::cluster_client::ClusterClient;
use grudge_etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use grudge_etcd_api::etcdserverpb::kv_client::KvClient;
use grudge_etcd_api::etcdserverpb::lease_client::LeaseClient;
use grudge_etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use grudge_etcd_api::etcdserverpb::request_op::Request;
use grudge_etcd_api::etcdserverpb::watch_client::WatchClient;
use grudge_etcd_api::etcdserverpb::watch_request::RequestUnion;
use grudge_etcd_api::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    MemberListRequest, MemberSetVotersRequest, PutRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest,
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use grudge_etcd_api::mvccpb;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout, timeout_at};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};

use super::api::{Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Span, Transaction, WatchUpdate};
use super::link::EtcdConnection;
use super::outcome::request_error;
use super::role;
use super::text::Text;
use crate::error::RequestError;
use crate::session::{self, Connection};
use crate::tasks::Tasks;
use crate::{Effect, Reads, Role, Target, transcript};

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
    fn kv(&mut self) -> Result<KvClient<EtcdConnection>, RequestError> {
        self.channel().map(|channel| KvClient::with_origin(channel.link.clone(), channel.origin.clone()))
    }

    fn lease(&mut self) -> Result<LeaseClient<EtcdConnection>, RequestError> {
        self.channel().map(|channel| LeaseClient::with_origin(channel.link.clone(), channel.origin.clone()))
    }

    pub(super) fn cluster(&mut self) -> Result<ClusterClient<EtcdConnection>, RequestError> {
        self.channel().map(|channel| ClusterClient::with_origin(channel.link.clone(), channel.origin.clone()))
    }

    pub(super) fn maintenance(&mut self) -> Result<MaintenanceClient<EtcdConnection>, RequestError> {
        self.channel().map(|channel| MaintenanceClient::with_origin(channel.link.clone(), channel.origin.clone()))
    }

    fn channel(&mut self) -> Result<&mut EtcdChannel, RequestError> {
        self.connection().ok_or(RequestError::NotSent)
    }

    /// Makes one request and waits for its answer.
    pub(super) async fn request<T>(
        &mut self,
        effect: Effect,
        request: impl Future<Output = Result<Response<T>, Status>> + Send,
    ) -> Result<T, RequestError> {
        let answer = async {
            let response = request.await.inspect_err(note_error);
            response.map(Response::into_inner).map_err(|status| request_error(effect, status))
        };
        self.answer(effect, answer).await
    }
}

impl EtcdApi for Session {
    async fn range(&mut self, span: Span<'_>, reads: Reads) -> Result<(Vec<KeyValue>, Option<i64>), RequestError> {
        let (key, range_end) = span.bounds();
        let keys_only = !range_end.is_empty();

        // A read that etcd calls serializable is served by the member alone, without asking the leader.
        let serializable = reads == Reads::Local;
        let request = RangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            keys_only,
            serializable,
            ..RangeRequest::default()
        };

        let mut kv = self.kv()?;
        transcript::request(Text(&request));
        let response = self.request(Effect::None, kv.range(request)).await?;
        transcript::answer(Text(&response));

        Ok((response.kvs.into_iter().map(key_value).collect(), revision(response.header)))
    }

    async fn compact(&mut self, revision: i64) -> Result<(), RequestError> {
        let mut kv = self.kv()?;
        transcript::request(format_args!("Compact revision={revision} physical=true"));
        let response = self.request(Effect::Write, kv.compact(CompactionRequest { revision, physical: true })).await?;
        transcript::answer(Text(&response.header));
        Ok(())
    }

    async fn watch(&mut self, span: Span<'_>, start_revision: i64) -> Result<(), RequestError> {
        let (key, range_end) = span.bounds();
        let create =
            WatchCreateRequest { key: key.into(), range_end: range_end.into(), start_revision, ..Default::default() };
        let mut client =
            self.channel().map(|channel| WatchClient::with_origin(channel.link.clone(), channel.origin.clone()))?;
        transcript::request(Text(&create));

        // The stream of requests stays open after the first, for progress requests.
        let (requests, later_requests) = mpsc::channel(1);
        let stream = tokio_stream::once(RequestUnion::CreateRequest(create)).chain(ReceiverStream::new(later_requests));
        let stream = stream.map(|request| WatchRequest { request_union: Some(request) });

        let responses = self.request(Effect::None, client.watch(stream)).await?;
        transcript::answer("(the stream is open)");

        // This drops the previous stream, which cancels its watch.
        self.channel()?.watch = Some(WatchStream { requests, responses });
        Ok(())
    }

    fn request_progress(&mut self) {
        if let Ok(EtcdChannel { watch: Some(WatchStream { requests, .. }), .. }) = self.channel() {
            // If the last request is still waiting, that one is enough.
            let _ = requests.try_send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        }
    }

    async fn watched(&mut self, max_wait: Duration) -> Result<Option<WatchUpdate>, RequestError> {
        let end = self.end_of_wait(max_wait);
        let Some(WatchStream { responses, .. }) = &mut self.channel()?.watch else { return Ok(None) };
        let update = timeout_at(end, next_update(responses)).await.ok().transpose();
        self.checked(update)
    }

    async fn put(&mut self, put: Put) -> Result<Option<i64>, RequestError> {
        let mut kv = self.kv()?;
        let request = put_request(put);

        transcript::request(Text(&request));
        let response = self.request(Effect::Write, kv.put(request)).await?;
        transcript::answer(Text(&response.header));
        Ok(revision(response.header))
    }

    async fn transact(
        &mut self,
        conditions: impl IntoIterator<Item = Condition> + Send,
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let change = |change| {
            let request = match change {
                Change::Put(put) => Request::RequestPut(put_request(put)),
                Change::Delete(key) => {
                    Request::RequestDeleteRange(DeleteRangeRequest { key: key.into(), ..Default::default() })
                }
            };
            RequestOp { request: Some(request) }
        };

        let request = TxnRequest {
            compare: conditions.into_iter().map(compare).collect(),
            success: changes.into_iter().map(change).collect(),
            failure: Vec::new(),
        };

        let mut kv = self.kv()?;
        transcript::request(Text(&request));
        let response = self.request(Effect::Write, kv.txn(request)).await?;
        transcript::answer(format_args!("succeeded={} {}", response.succeeded, Text(&response.header)));

        Ok(Transaction { succeeded: response.succeeded, revision: revision(response.header) })
    }

    async fn grant_lease(&mut self, seconds: i64) -> Result<LeaseGranted, RequestError> {
        let mut client = self.lease()?;
        let request = LeaseGrantRequest { ttl: seconds, id: 0 };

        transcript::request(format_args!("LeaseGrant TTL={seconds}"));
        let granted = self.request(Effect::None, client.lease_grant(request)).await?;
        transcript::answer(format_args!("ID={} TTL={}", granted.id, granted.ttl));
        Ok(LeaseGranted { id: granted.id, ttl: granted.ttl })
    }

    async fn renew_lease(&mut self, id: i64) -> Result<i64, RequestError> {
        let mut client = self.lease()?;
        transcript::request(format_args!("LeaseKeepAlive ID={id}"));
        let ttl = self.request(Effect::Write, async move { renew(&mut client, id).await.map(Response::new) }).await?;
        transcript::answer(format_args!("TTL={ttl}"));
        Ok(ttl)
    }

    async fn revoke_lease(&mut self, id: i64) -> Result<Option<i64>, RequestError> {
        let mut client = self.lease()?;
        transcript::request(format_args!("LeaseRevoke ID={id}"));
        let response = self.request(Effect::Write, client.lease_revoke(LeaseRevokeRequest { id })).await?;
        transcript::answer(Text(&response.header));
        Ok(revision(response.header))
    }

    fn keep_alive(&mut self, lease: LeaseGranted) {
        let Ok(mut client) = self.lease() else { return };
        let Ok(channel) = self.channel() else { return };
        let interval = lease.renewal_interval();

        channel.tasks.spawner().spawn(async move {
            // After a renewal without an answer comes the next one. These renewals are no operations of the history.
            loop {
                sleep(interval).await;

                // A time to live of 0 means that the lease has expired or was revoked.
                if let Ok(Ok(..=0)) = timeout(interval, renew(&mut client, lease.id)).await {
                    return;
                }
            }
        });
    }

    async fn members_version(&mut self) -> Result<u64, RequestError> {
        let mut cluster = self.cluster()?;
        transcript::request("MemberList");
        let version = self.request(Effect::None, cluster.member_list(MemberListRequest::default())).await?.version;
        transcript::answer(format_args!("version={version}"));
        Ok(version)
    }

    async fn set_voters(&mut self, nodes: Vec<u64>, version: u64) -> Result<(), RequestError> {
        let mut cluster = self.cluster()?;
        transcript::request(format_args!("MemberSetVoters nodes={nodes:?} version={version}"));

        let request = MemberSetVotersRequest { nodes, version: Some(version) };
        self.request(Effect::Write, cluster.member_set_voters(request)).await?;
        transcript::answer("OK");
        Ok(())
    }

    async fn call(&mut self, request: &etcd::Request) -> Result<Answer, RequestError> {
        self.unary(request).await
    }

    async fn send_to_stream(&mut self, request: &etcd::Request) -> Result<(), RequestError> {
        self.streamed(request).await
    }

    async fn next_notice(&mut self, max_wait: Duration) -> Result<Option<Notice>, RequestError> {
        self.received(max_wait).await
    }

    fn ttl(&self) -> Duration {
        self.target().ttl
    }

    fn abandon(&mut self) {
        self.end();
    }
}

/// Notes a status as an answer, unless an error of the connection has caused it.
fn note_error(status: &Status) {
    if status.source().is_none() {
        transcript::answer(format_args!("error {:?}: {}", status.code(), status.message()));
    }
}

/// Renews a lease once; returns the seconds that it has.
async fn renew(client: &mut LeaseClient<EtcdConnection>, id: i64) -> Result<i64, Status> {
    let requests = tokio_stream::once(LeaseKeepAliveRequest { id });
    let answer = client.lease_keep_alive(requests).await?.into_inner().message().await?;
    answer.map(|answer| answer.ttl).ok_or_else(|| Status::unknown("the answer is missing"))
}

/// Waits for the next response of a watch that has something to report.
async fn next_update(responses: &mut Streaming<WatchResponse>) -> Result<WatchUpdate, RequestError> {
    while let Ok(Some(response)) = responses.message().await {
        transcript::event(Text(&response));

        return Ok(match response {
            // A compacted watch is canceled as well, so this case has to come first.
            WatchResponse { compact_revision: 1.., .. } => WatchUpdate::Compacted,
            WatchResponse { canceled: true, .. } => break,
            WatchResponse { created: true, .. } => continue,
            // A response without events is a progress notification.
            WatchResponse { events, header, .. } if events.is_empty() => {
                WatchUpdate::Progress(revision(header).unwrap_or(0))
            }
            WatchResponse { events, .. } => {
                WatchUpdate::Events(events.into_iter().filter_map(|event| event.kv).map(key_value).collect())
            }
        });
    }

    Err(RequestError::ConnectionLost(Effect::None))
}

fn key_value(mvccpb::KeyValue { key, value, create_revision, mod_revision, .. }: mvccpb::KeyValue) -> KeyValue {
    KeyValue { key: key.into(), value: value.into(), create_revision, mod_revision }
}

fn put_request(Put { key, value, lease }: Put) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() }
}

/// Converts a condition. A key that does not exist has the create revision 0.
fn compare(condition: Condition) -> Compare {
    let result = if matches!(condition, Condition::Exists(_)) { CompareResult::NotEqual } else { CompareResult::Equal };
    let (key, target, union) = match condition {
        Condition::Exists(key) => (key, CompareTarget::Create, TargetUnion::CreateRevision(0)),
        Condition::Modified(key, revision) => (key, CompareTarget::Mod, TargetUnion::ModRevision(revision)),
        Condition::Value(key, value) => (key, CompareTarget::Value, TargetUnion::Value(value.into())),
        Condition::Created(key, revision) => (key, CompareTarget::Create, TargetUnion::CreateRevision(revision)),
    };

    Compare {
        result: result.into(),
        target: target.into(),
        key: key.into(),
        target_union: Some(union),
        ..Compare::default()
    }
}

/// Returns the revision in a header. For a write, it is the revision of the write itself.
fn revision(header: Option<ResponseHeader>) -> Option<i64> {
    header.map(|header| header.revision)
}
