//! Messages between replicas.

use bytes::Bytes;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::storage::snapshot::TransferMessage;
use serde::{Deserialize, Serialize};

use super::api::KvResponse;
use crate::raft::RaftMessage;

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KvMessage<M = RaftMessage> {
    /// A message of the replicated log.
    Log(M),
    /// A request to the leader about the time of a lease.
    LeaseRequest {
        /// The number of the request.
        id: RequestId,
        /// The request.
        request: LeaseRequest,
    },
    /// The response of the leader.
    LeaseResponse {
        /// The number of the request.
        id: RequestId,
        /// The response.
        response: LeaseResponse,
    },
    /// A part of the transfer of a snapshot.
    Transfer(TransferMessage),
    /// A large message of the sender is arriving. This one is made by the receiver.
    Arriving,
}

/// A request about the time of a lease, which only the leader tracks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseRequest {
    /// Renew it for its full time to live.
    KeepAlive {
        /// The lease.
        id: i64,
    },
    /// Read its remaining time.
    TimeToLive {
        /// The lease.
        id: i64,
        /// Return its keys, too.
        keys: bool,
    },
}

/// The response to a [`LeaseRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseResponse {
    /// The lease was renewed for its full time to live.
    KeptAlive {
        /// The lease.
        id: i64,
        /// Seconds to live; 0 if the lease does not exist.
        ttl: i64,
    },
    /// The remaining time.
    TimeToLive {
        /// The lease.
        id: i64,
        /// Remaining seconds, −1 if the lease does not exist.
        ttl: i64,
        /// Granted seconds to live.
        granted_ttl: i64,
        /// Its keys.
        keys: Vec<Bytes>,
    },
}

impl From<LeaseResponse> for KvResponse {
    fn from(response: LeaseResponse) -> Self {
        match response {
            LeaseResponse::KeptAlive { id, ttl } => KvResponse::LeaseKeepAlive { id, ttl },
            LeaseResponse::TimeToLive { id, ttl, granted_ttl, keys } => {
                KvResponse::LeaseTimeToLive { id, ttl, granted_ttl, keys }
            }
        }
    }
}
