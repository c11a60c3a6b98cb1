//! What a client needs of its way to a member: gRPC over a socket, or the simulator's connections.
//!
//! Whatever implements [`Transport`] has the whole [`EtcdApi`](super::EtcdApi).

use std::time::Duration;

use grudge_checkers_apis::etcd::{AdminRequest, Answer, QueueRequest, Reply};
use grudge_etcd_api::etcdserverpb as wire;
use wire::watch_request::RequestUnion;

use super::api::LeaseGranted;
use crate::operation::BAD_REPLY;
use crate::{ClientSession, Effect, RequestError};

/// A call that has one response.
pub enum Call {
    Range(wire::RangeRequest),
    Put(wire::PutRequest),
    DeleteRange(wire::DeleteRangeRequest),
    Txn(wire::TxnRequest),
    Compact(wire::CompactionRequest),
    LeaseGrant(wire::LeaseGrantRequest),
    LeaseRevoke(wire::LeaseRevokeRequest),
    LeaseKeepAlive(wire::LeaseKeepAliveRequest),
    LeaseTimeToLive(wire::LeaseTimeToLiveRequest),
    LeaseLeases,
    MemberList,
    MemberSetVoters(wire::MemberSetVotersRequest),
}

/// The response to a [`Call`].
pub enum Response {
    Range(wire::RangeResponse),
    Put(wire::PutResponse),
    DeleteRange(wire::DeleteRangeResponse),
    Txn(wire::TxnResponse),
    /// That of a compaction or a revocation, which has only a header.
    Done(Option<wire::ResponseHeader>),
    /// That of a grant or a renewal.
    Lease(Option<wire::ResponseHeader>, LeaseGranted),
    LeaseTimeToLive(wire::LeaseTimeToLiveResponse),
    LeaseLeases(wire::LeaseLeasesResponse),
    MembersVersion(u64),
}

/// A connection with one member. It sends each request once, waits no longer than the operation may take, and ends
/// after an error that [ends a client](RequestError::ends_client).
pub trait Transport: ClientSession<Error = RequestError> {
    /// True if the workload `watch` waits until a compaction has freed the old revisions.
    const COMPACTS_PHYSICALLY: bool;

    /// Returns true if a request would be sent.
    fn is_open(&self) -> bool;

    /// Makes a call and waits for its response.
    fn unary(&mut self, effect: Effect, call: Call) -> impl Future<Output = Result<Response, RequestError>> + Send;

    /// Makes a request of `etcd-api` to the services Cluster and Maintenance.
    fn administer(
        &mut self,
        effect: Effect,
        request: &AdminRequest,
    ) -> impl Future<Output = Result<Reply, RequestError>> + Send;

    /// Makes a request of `etcd-api` to the services Lock and Election.
    fn use_queue(
        &mut self,
        effect: Effect,
        request: &QueueRequest,
    ) -> impl Future<Output = Result<Answer, RequestError>> + Send;

    /// Opens a stream of watches with its first requests, and cancels the watches of the former one.
    fn open_stream(&mut self, first: Vec<RequestUnion>) -> impl Future<Output = Result<(), RequestError>> + Send;

    /// Sends a request on that stream.
    fn send_on_stream(&mut self, request: RequestUnion) -> Result<(), RequestError>;

    /// Waits for the next response on that stream, as long as [`wait_limit`](crate::wait_limit) allows.
    fn receive_on_stream(
        &mut self,
        max_wait: Duration,
    ) -> impl Future<Output = Result<Option<wire::WatchResponse>, RequestError>> + Send;

    /// Renews a lease at its [interval](LeaseGranted::renewal_interval), until it or this connection ends.
    fn renew_in_background(&mut self, lease: LeaseGranted);

    /// Returns the time to live that leases of this client should have.
    fn lease_ttl(&self) -> Duration;

    /// Ends the connection and its renewals.
    fn hang_up(&mut self);

    /// Ends a client that has got the response to another call, and returns the error of its own.
    fn bad_reply(&mut self, effect: Effect) -> RequestError {
        self.hang_up();
        RequestError::Ambiguous(effect, BAD_REPLY.to_owned())
    }
}
