//! The Lease service.

use std::pin::Pin;

use futures::Stream;
use grudge_nodes_core::runtime::tasks;
use grudge_nodes_raft::kv::api::{KvRequest, KvResponse};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::{Request, Response, Status, Streaming};

use super::kv::{decode, read_message};
use super::large::respond_whole;
use crate::api::etcdserverpb::{self as wire, lease_server::Lease};
use crate::service::{EtcdService, FEW_ITEMS, GrpcResult, convert_beside, mismatch};

/// Capacity of the queue of keep-alive answers to a client.
const KEEP_ALIVE_QUEUE: usize = 16;

impl EtcdService {
    /// Answers a call whose response is a list of any length, which tonic would encode on the replica's thread.
    pub(super) async fn call_lease_list(&self, method: &str, body: Body) -> Result<http::Response<Body>, Status> {
        let message = read_message(body).await?;
        if method == "LeaseLeases" {
            let response = self.lease_leases(Request::new(decode(message)?)).await?.into_inner();
            convert_beside(response.leases.len() > FEW_ITEMS, move || Ok(respond_whole(&response))).await
        } else {
            let response = self.lease_time_to_live(Request::new(decode(message)?)).await?.into_inner();
            convert_beside(response.keys.len() > FEW_ITEMS, move || Ok(respond_whole(&response))).await
        }
    }

    async fn keep_alive(&self, id: i64) -> Result<wire::LeaseKeepAliveResponse, Status> {
        match self.ask(KvRequest::LeaseKeepAlive { id }).await? {
            (header, KvResponse::LeaseKeepAlive { id, ttl }) => {
                Ok(wire::LeaseKeepAliveResponse { header: Some(header), id, ttl })
            }
            (_, other) => Err(mismatch(&other)),
        }
    }
}

#[tonic::async_trait]
impl Lease for EtcdService {
    async fn lease_grant(&self, call: Request<wire::LeaseGrantRequest>) -> GrpcResult<wire::LeaseGrantResponse> {
        let wire::LeaseGrantRequest { ttl, id } = call.into_inner();
        match self.ask(KvRequest::LeaseGrant { id, ttl }).await? {
            (header, KvResponse::LeaseGrant { id, ttl }) => {
                let header = Some(header);
                Ok(Response::new(wire::LeaseGrantResponse { header, id, ttl, error: String::new() }))
            }
            (_, other) => Err(mismatch(&other)),
        }
    }

    async fn lease_revoke(&self, call: Request<wire::LeaseRevokeRequest>) -> GrpcResult<wire::LeaseRevokeResponse> {
        match self.ask(KvRequest::LeaseRevoke { id: call.into_inner().id }).await? {
            (header, KvResponse::LeaseRevoke) => Ok(Response::new(wire::LeaseRevokeResponse { header: Some(header) })),
            (_, other) => Err(mismatch(&other)),
        }
    }

    type LeaseKeepAliveStream = Pin<Box<dyn Stream<Item = Result<wire::LeaseKeepAliveResponse, Status>> + Send>>;

    /// Renews leases in order. The first error ends the stream, as in etcd. A missing lease is not an error, but has a
    /// time to live of 0.
    async fn lease_keep_alive(
        &self,
        call: Request<Streaming<wire::LeaseKeepAliveRequest>>,
    ) -> GrpcResult<Self::LeaseKeepAliveStream> {
        let service = self.clone();
        let mut requests = call.into_inner();
        let (answers, stream) = mpsc::channel(KEEP_ALIVE_QUEUE);

        tasks::spawn(async move {
            while let Ok(Some(request)) = requests.message().await {
                let answer = service.keep_alive(request.id).await;
                let failed = answer.is_err();
                if answers.send(answer).await.is_err() || failed {
                    return;
                }
            }
        });

        Ok(Response::new(Box::pin(ReceiverStream::new(stream))))
    }

    async fn lease_time_to_live(
        &self,
        call: Request<wire::LeaseTimeToLiveRequest>,
    ) -> GrpcResult<wire::LeaseTimeToLiveResponse> {
        let wire::LeaseTimeToLiveRequest { id, keys } = call.into_inner();
        match self.ask(KvRequest::LeaseTimeToLive { id, keys }).await? {
            (header, KvResponse::LeaseTimeToLive { id, ttl, granted_ttl, keys }) => {
                let header = Some(header);
                Ok(Response::new(wire::LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys }))
            }
            (_, other) => Err(mismatch(&other)),
        }
    }

    async fn lease_leases(&self, _: Request<wire::LeaseLeasesRequest>) -> GrpcResult<wire::LeaseLeasesResponse> {
        match self.ask(KvRequest::Leases).await? {
            (header, KvResponse::Leases(ids)) => {
                let leases = ids.into_iter().map(|id| wire::LeaseStatus { id }).collect();
                Ok(Response::new(wire::LeaseLeasesResponse { header: Some(header), leases }))
            }
            (_, other) => Err(mismatch(&other)),
        }
    }
}
