//! Sessions over sockets: one HTTP/2 connection, and the generated clients on it.

use std::future::Future;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{sleep, timeout};
use tonic::{Response, Status};

use super::api::{Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Transaction, directory_range, last_name};
use super::link::EtcdConnection;
use super::outcome::request_error;
use super::proto::etcdserverpb::cluster_client::ClusterClient;
use super::proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use super::proto::etcdserverpb::kv_client::KvClient;
use super::proto::etcdserverpb::lease_client::LeaseClient;
use super::proto::etcdserverpb::maintenance_client::MaintenanceClient;
use super::proto::etcdserverpb::request_op::Request;
use super::proto::etcdserverpb::{
    Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest, RequestOp, ResponseHeader, TxnRequest,
};
use super::role;
use crate::client::error::RequestError;
use crate::client::session::{self, Connection};
use crate::client::tasks::Tasks;
use crate::client::{Effect, Reads, Role, Target};

/// A session with one server.
pub(crate) type Session = session::Session<EtcdChannel>;

/// A connection with its tasks.
pub(crate) struct EtcdChannel {
    link: EtcdConnection,
    origin: http::Uri,
    tasks: Tasks,
}

#[async_trait]
impl Connection for EtcdChannel {
    type Error = RequestError;

    async fn open(target: &Target) -> Result<EtcdChannel, String> {
        let tasks = Tasks::default();
        let origin = format!("http://{}", target.address).parse().map_err(|_| "bad-address".to_owned())?;
        let link = EtcdConnection::open(target, &tasks.spawner()).await?;
        Ok(EtcdChannel { link, origin, tasks })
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
        self.channel().map(|on| KvClient::with_origin(on.link.clone(), on.origin.clone()))
    }

    fn lease(&mut self) -> Result<LeaseClient<EtcdConnection>, RequestError> {
        self.channel().map(|on| LeaseClient::with_origin(on.link.clone(), on.origin.clone()))
    }

    pub(super) fn cluster(&mut self) -> Result<ClusterClient<EtcdConnection>, RequestError> {
        self.channel().map(|on| ClusterClient::with_origin(on.link.clone(), on.origin.clone()))
    }

    pub(super) fn maintenance(&mut self) -> Result<MaintenanceClient<EtcdConnection>, RequestError> {
        self.channel().map(|on| MaintenanceClient::with_origin(on.link.clone(), on.origin.clone()))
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
        let answer = async { request.await.map(Response::into_inner).map_err(|status| request_error(effect, status)) };
        self.answer(effect, answer).await
    }
}

impl EtcdApi for Session {
    async fn get(&mut self, key: &str, reads: Reads) -> Result<Option<KeyValue>, RequestError> {
        let key = key.as_bytes().to_vec();
        let request = RangeRequest { key, serializable: reads == Reads::Local, ..RangeRequest::default() };
        let mut kv = self.kv()?;
        let response = self.request(Effect::None, kv.range(request)).await?;
        let pair = response.kvs.into_iter().next();
        Ok(pair.map(|pair| KeyValue { value: pair.value, mod_revision: pair.mod_revision }))
    }

    async fn list(&mut self, directory: &str, reads: Reads) -> Result<(Vec<String>, Option<i64>), RequestError> {
        let (key, end) = directory_range(directory);
        let request = RangeRequest {
            key: key.into_bytes(),
            range_end: end.into_bytes(),
            keys_only: true,
            serializable: reads == Reads::Local,
            ..RangeRequest::default()
        };
        let mut kv = self.kv()?;
        let response = self.request(Effect::None, kv.range(request)).await?;
        let names = response.kvs.iter().map(|pair| last_name(&pair.key));
        Ok((names.collect(), revision(response.header)))
    }

    async fn put(&mut self, put: Put) -> Result<Option<i64>, RequestError> {
        let mut kv = self.kv()?;
        let response = self.request(Effect::Write, kv.put(put_request(put))).await?;
        Ok(revision(response.header))
    }

    async fn transact(
        &mut self,
        condition: Option<Condition>,
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let change = |change| {
            let request = match change {
                Change::Put(put) => Request::RequestPut(put_request(put)),
                Change::Delete(key) => {
                    Request::RequestDeleteRange(DeleteRangeRequest { key: key.into_bytes(), ..Default::default() })
                }
            };
            RequestOp { request: Some(request) }
        };
        let request = TxnRequest {
            compare: condition.into_iter().map(compare).collect(),
            success: changes.into_iter().map(change).collect(),
            failure: Vec::new(),
        };
        let mut kv = self.kv()?;
        let response = self.request(Effect::Write, kv.txn(request)).await?;
        Ok(Transaction { succeeded: response.succeeded, revision: revision(response.header) })
    }

    async fn grant_lease(&mut self, seconds: i64) -> Result<LeaseGranted, RequestError> {
        let mut client = self.lease()?;
        let request = LeaseGrantRequest { ttl: seconds, id: 0 };
        let granted = self.request(Effect::None, client.lease_grant(request)).await?;
        Ok(LeaseGranted { id: granted.id, ttl: granted.ttl })
    }

    async fn renew_lease(&mut self, id: i64) -> Result<i64, RequestError> {
        let mut client = self.lease()?;
        self.request(Effect::Write, async move { renew(&mut client, id).await.map(Response::new) }).await
    }

    async fn revoke_lease(&mut self, id: i64) -> Result<Option<i64>, RequestError> {
        let mut client = self.lease()?;
        let response = self.request(Effect::Write, client.lease_revoke(LeaseRevokeRequest { id })).await?;
        Ok(revision(response.header))
    }

    fn keep_alive(&mut self, lease: LeaseGranted) {
        let (Ok(mut client), Ok(channel)) = (self.lease(), self.channel()) else { return };
        let interval = lease.renewal_interval();
        channel.tasks.spawner().spawn(async move {
            // After a renewal without an answer comes the next one. These renewals are no operations of the history.
            loop {
                sleep(interval).await;
                if let Ok(Ok(..=0)) = timeout(interval, renew(&mut client, lease.id)).await {
                    return;
                }
            }
        });
    }

    fn ttl(&self) -> Duration {
        self.target().ttl
    }

    fn abandon(&mut self) {
        self.end();
    }
}

/// Renews a lease once; returns the seconds that it has.
async fn renew(client: &mut LeaseClient<EtcdConnection>, id: i64) -> Result<i64, Status> {
    let requests = tokio_stream::once(LeaseKeepAliveRequest { id });
    let answer = client.lease_keep_alive(requests).await?.into_inner().message().await?;
    answer.map(|answer| answer.ttl).ok_or_else(|| Status::unknown("the answer is missing"))
}

fn put_request(Put { key, value, lease }: Put) -> PutRequest {
    PutRequest { key: key.into_bytes(), value, lease, ..PutRequest::default() }
}

fn compare(condition: Condition) -> Compare {
    let (key, target, union) = match condition {
        Condition::Value(key, value) => (key, CompareTarget::Value, TargetUnion::Value(value)),
        Condition::Created(key, revision) => (key, CompareTarget::Create, TargetUnion::CreateRevision(revision)),
    };
    Compare {
        result: CompareResult::Equal.into(),
        target: target.into(),
        key: key.into_bytes(),
        target_union: Some(union),
        ..Compare::default()
    }
}

/// The revision in the header, which is that of a write's own effect.
fn revision(header: Option<ResponseHeader>) -> Option<i64> {
    header.map(|header| header.revision)
}
