//! The front end's way to its replica, which all services share.

use std::sync::Arc;
use std::time::Duration;

use grudge_nodes_core::runtime::driver::Handle;
use grudge_nodes_raft::kv::KvReplica;
use grudge_nodes_raft::kv::api::{
    AdminRequest, AdminResponse, Error, KvHeader, KvRequest, KvResponse, KvStatus, ResponseWithHeader,
};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::sleep;
use tonic::{Response, Status};

use super::api::etcdserverpb as wire;
use super::error::{status, stopped};
use super::{Members, convert};

/// The version of etcd whose behaviour this is.
pub(super) const ETCD_VERSION: &str = "3.4.0";
/// The bytes of unanswered writes at which further ones wait. It bounds a write to the log, which heartbeats wait for.
const MAX_PENDING_WRITE_BYTES: usize = 4 << 20;
/// A response with more pairs or events is large.
pub(super) const FEW_ITEMS: usize = 4_096;
/// The most hashes that are made at once, and the most backups. Each has a thread, and keeps old values in memory.
const MAX_STATE_COPIES: usize = 8;
/// The interval at which a stream that requires a leader looks for one.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The stream ends after so many checks in a row have failed. An ordinary election is over sooner.
const LEADERLESS_CHECKS: usize = 3;

#[derive(Clone)]
pub(super) struct EtcdService {
    pub handle: Handle<KvReplica>,
    pub members: Arc<Members>,
    pub hashes: Arc<Semaphore>,
    pub backups: Arc<Semaphore>,
    cluster_id: u64,
    writes: Arc<Semaphore>,
}

pub(super) type GrpcResult<T> = Result<Response<T>, Status>;

impl EtcdService {
    pub(super) fn new(handle: Handle<KvReplica>, members: Members) -> Self {
        let cluster_id = u64::from(crc32fast::hash(members.cluster.as_bytes()));
        EtcdService {
            handle,
            members: Arc::new(members),
            hashes: Arc::new(Semaphore::new(MAX_STATE_COPIES)),
            backups: Arc::new(Semaphore::new(MAX_STATE_COPIES)),
            cluster_id,
            writes: Arc::new(Semaphore::new(MAX_PENDING_WRITE_BYTES)),
        }
    }

    /// Waits until the unanswered writes leave room for one of this size.
    pub(super) async fn admit(&self, bytes: usize) -> SemaphorePermit<'_> {
        // A write that is larger than the limit takes all permits; asking for more would wait forever.
        self.writes.acquire_many(bytes.min(MAX_PENDING_WRITE_BYTES) as u32).await.expect("it is never closed")
    }

    /// Sends one request to the replica, and converts its error or its header.
    pub(super) async fn ask(&self, request: KvRequest) -> Result<(wire::ResponseHeader, KvResponse), Status> {
        let reply = self.handle.ask(request).await.map_err(stopped)?;
        let ResponseWithHeader { header, response } = reply.map_err(status)?;
        Ok((self.header(header), response))
    }

    pub(super) async fn administer(
        &self,
        request: AdminRequest,
    ) -> Result<(wire::ResponseHeader, AdminResponse), Status> {
        match self.ask(KvRequest::Admin(request)).await? {
            (header, KvResponse::Admin(response)) => Ok((header, response)),
            (_, other) => Err(mismatch(&other)),
        }
    }

    pub(super) async fn replica_status(&self) -> Result<(wire::ResponseHeader, KvStatus), Status> {
        match self.ask(KvRequest::Status).await? {
            (header, KvResponse::Status(replica)) => Ok((header, replica)),
            (_, other) => Err(mismatch(&other)),
        }
    }

    /// Fails if the replica knows no leader.
    pub(super) async fn require_leader(&self) -> Result<(), Status> {
        let (_, replica) = self.replica_status().await?;
        if replica.leader.is_none() {
            return Err(status(Error::NoLeader));
        }
        Ok(())
    }

    /// Waits until the replica has been without a leader for a while, and returns that error.
    pub(super) async fn leader_lost(&self) -> Status {
        let mut failures = 0;
        loop {
            sleep(LEADER_CHECK_INTERVAL).await;
            match self.require_leader().await {
                Ok(()) => failures = 0,
                Err(error) if failures + 1 == LEADERLESS_CHECKS => return error,
                Err(_) => failures += 1,
            }
        }
    }

    pub(super) fn header(&self, header: KvHeader) -> wire::ResponseHeader {
        convert::header(header, self.cluster_id)
    }
}

/// Converts a message. A large one is converted on another thread, so that the replica goes on meanwhile.
pub(super) async fn convert_beside<T: Send + 'static>(
    is_large: bool,
    convert: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    if !is_large {
        return convert();
    }
    tokio::task::spawn_blocking(convert).await.map_err(|error| Status::internal(error.to_string()))?
}

/// Reports a response to another kind of request, which is a defect of this program.
pub(super) fn mismatch(response: &impl std::fmt::Debug) -> Status {
    tracing::error!(?response, "the response does not match the request");
    Status::internal("etcdserver: the response does not match the request")
}
