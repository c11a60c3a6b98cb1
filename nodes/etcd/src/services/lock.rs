//! The Lock service.

use bytes::Bytes;
use grudge_nodes_raft::kv::api::KvRequest;
use tonic::{Request, Response};

use super::queue::{Turn, deletion};
use crate::api::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse, lock_server};
use crate::service::{EtcdService, GrpcResult};

#[tonic::async_trait]
impl lock_server::Lock for EtcdService {
    async fn lock(&self, call: Request<LockRequest>) -> GrpcResult<LockResponse> {
        let LockRequest { name, lease } = call.into_inner();
        let Turn { header, pair } = self.take_turn(name, lease, Bytes::new()).await?;
        Ok(Response::new(LockResponse { header: Some(header), key: pair.key }))
    }

    async fn unlock(&self, call: Request<UnlockRequest>) -> GrpcResult<UnlockResponse> {
        let (header, _) = self.ask(KvRequest::DeleteRange(deletion(call.into_inner().key))).await?;
        Ok(Response::new(UnlockResponse { header: Some(header) }))
    }
}
