//! The way of etcd's messages to simulated key-value replicas. They pass the conversions of the real front end, so that
//! a simulation tests those, too, but are never encoded.
//!
//! A client has one connection for its operations, of which it performs one at a time, one for its watch, and one for
//! the renewals of its lease. The lease of a dead client expires.

use std::time::Duration;

use grudge_checkers::etcd::{self, Answer, QueueRequest, Reply};
use grudge_nodes::frontends::etcd::api::etcdserverpb as wire;
use grudge_nodes::frontends::etcd::{convert, status};
use grudge_nodes::replica::NodeId;
use grudge_nodes::replica::replicated_log::ReplicatedLog;
use grudge_nodes::replica::roster::MemberChange;
use grudge_nodes::stores::kv::KvReplica;
use grudge_nodes::stores::kv::api::{
    AdminRequest, AdminResponse, Consistency, KvRequest, KvResponse, ResponseWithHeader, StreamRequest, StreamResponse,
};
use grudge_workloads::client::etcd::transport::{Call, Response, Transport};
use grudge_workloads::client::etcd::{LeaseGranted, request_error};
use grudge_workloads::client::{Effect, RequestError};
use wire::watch_request::RequestUnion;

use super::admin;
use crate::sim::replicas::client_io::{ClientIo, Received};
use crate::sim::replicas::clients::SimSession;
use crate::sim::replicas::session::RequestSession;

/// No client looks at the id of its cluster.
const CLUSTER_ID: u64 = 0;

impl<L: ReplicatedLog> Transport for RequestSession<KvReplica<L>> {
    /// The further request that this takes would change the run of every seed. `etcd-api` draws both forms.
    const COMPACTS_PHYSICALLY: bool = false;

    fn is_open(&self) -> bool {
        self.alive()
    }

    async fn unary(&mut self, effect: Effect, call: Call) -> Result<Response, RequestError> {
        let purges = matches!(call, Call::Compact(compaction) if compaction.physical);
        let reply = self.request(effect, request(effect, call)?).await?;
        if purges {
            self.request(effect, KvRequest::Admin(AdminRequest::Purge)).await?;
        }

        response(reply).ok_or_else(|| self.bad_reply(effect))
    }

    async fn administer(&mut self, effect: Effect, request: &etcd::AdminRequest) -> Result<Reply, RequestError> {
        let reply = self.request(effect, KvRequest::Admin(admin::request(request))).await?;
        let KvResponse::Admin(response) = reply.response else { return Err(self.bad_reply(effect)) };
        admin::reply(request, response).map_err(|error| request_error(effect, status(error)))
    }

    /// Refuses, since only the front end has these services.
    async fn use_queue(&mut self, _: Effect, _: &QueueRequest) -> Result<Answer, RequestError> {
        Err(RequestError::Rejected("unsupported".to_owned()))
    }

    async fn open_stream(&mut self, first: Vec<RequestUnion>) -> Result<(), RequestError> {
        // A new connection keeps out events of the former stream.
        if let Some(former) = self.stream {
            self.io.send(former, KvRequest::Watch(StreamRequest::Close));
        }
        if let Some(former) = self.stream.replace(self.io.open()) {
            self.io.close(former);
        }

        first.into_iter().try_for_each(|request| self.send_on_stream(request))
    }

    fn send_on_stream(&mut self, request: RequestUnion) -> Result<(), RequestError> {
        let stream = self.stream.ok_or(RequestError::NotSent)?;
        self.io.send(stream, KvRequest::Watch(convert::stream_request(request)));
        Ok(())
    }

    async fn receive_on_stream(&mut self, max_wait: Duration) -> Result<Option<wire::WatchResponse>, RequestError> {
        let stream = self.stream.ok_or(RequestError::NotSent)?;
        let end = self.limits.end_of_wait(self.deadline, max_wait);

        loop {
            match self.io.receive(stream, end).await {
                Received::Reply(Ok(ResponseWithHeader { header, response: KvResponse::Watch(response) })) => {
                    // As the front end does, it lets the replica send more events.
                    if matches!(response, StreamResponse::Events { .. }) {
                        self.io.send(stream, KvRequest::Watch(StreamRequest::Acknowledge));
                    }

                    if let Some(message) = convert::watch_response(response) {
                        let header = Some(convert::header(header, CLUSTER_ID));
                        return Ok(Some(wire::WatchResponse { header, ..message }));
                    }
                }
                Received::Reply(_) => return Err(self.bad_reply(Effect::None)),
                Received::Refused | Received::Closed => {
                    self.io.end();
                    return Err(RequestError::ConnectionLost(Effect::None));
                }
                Received::Late => return Ok(None),
            }
        }
    }

    fn renew_in_background(&mut self, lease: LeaseGranted) {
        self.io.spawn(renew(self.io.clone(), lease));
    }

    fn lease_ttl(&self) -> Duration {
        self.limits.ttl
    }

    fn hang_up(&mut self) {
        self.io.end();
    }
}

impl<L: ReplicatedLog> RequestSession<KvReplica<L>> {
    /// Makes one request and waits for its answer.
    async fn request(&mut self, effect: Effect, request: KvRequest) -> Result<ResponseWithHeader, RequestError> {
        self.exchange(effect, request).await?.map_err(|error| request_error(effect, status(error)))
    }
}

/// Renews a lease until it or its connection ends.
async fn renew<L: ReplicatedLog>(io: ClientIo<KvReplica<L>>, lease: LeaseGranted) {
    let interval = lease.renewal_interval();
    let mut connection = io.open();
    let mut next = io.now() + interval;

    loop {
        io.sleep_until(next).await;
        next += interval;
        io.send(connection, KvRequest::LeaseKeepAlive { id: lease.id });

        match io.receive(connection, next).await {
            // A time to live of 0 means that the lease has expired or was revoked.
            Received::Reply(Ok(reply)) if matches!(reply.response, KvResponse::LeaseKeepAlive { ttl: ..=0, .. }) => {
                return;
            }
            Received::Reply(_) => {}
            Received::Refused | Received::Closed => return,
            // A late response must not be mistaken for the response to the next renewal.
            Received::Late => connection = io.open(),
        }
    }
}

fn request(effect: Effect, call: Call) -> Result<KvRequest, RequestError> {
    Ok(match call {
        Call::Range(it) => KvRequest::Range(convert::range(it)),
        Call::Put(it) => KvRequest::Put(convert::put(it)),
        Call::DeleteRange(it) => KvRequest::DeleteRange(convert::delete_range(it)),
        Call::Txn(it) => KvRequest::Txn(convert::txn(it).map_err(|status| request_error(effect, status))?),
        Call::Compact(it) => KvRequest::Compact { revision: it.revision },

        Call::LeaseGrant(it) => KvRequest::LeaseGrant { id: it.id, ttl: it.ttl },
        Call::LeaseRevoke(it) => KvRequest::LeaseRevoke { id: it.id },
        Call::LeaseKeepAlive(it) => KvRequest::LeaseKeepAlive { id: it.id },
        Call::LeaseTimeToLive(it) => KvRequest::LeaseTimeToLive { id: it.id, keys: it.keys },
        Call::LeaseLeases => KvRequest::Leases,

        Call::MemberList => KvRequest::Admin(AdminRequest::Members(Consistency::Serializable)),
        Call::MemberSetVoters(it) => {
            let nodes = it.nodes.into_iter().map(NodeId).collect();
            KvRequest::Admin(AdminRequest::Change(MemberChange::SetVoters { nodes, version: it.version }))
        }
    })
}

/// Converts the response to a call. Returns none if no call has such a one.
fn response(reply: ResponseWithHeader) -> Option<Response> {
    let header = convert::header(reply.header, CLUSTER_ID);

    Some(match reply.response {
        KvResponse::Range(it) => Response::Range(convert::range_response(header, it)),
        KvResponse::Put(it) => Response::Put(convert::put_response(header, it)),
        KvResponse::DeleteRange(it) => Response::DeleteRange(convert::delete_range_response(header, it)),
        KvResponse::Txn(it) => Response::Txn(convert::txn_response(header, it)),
        KvResponse::Compact | KvResponse::LeaseRevoke => Response::Done(Some(header)),

        KvResponse::LeaseGrant { id, ttl } | KvResponse::LeaseKeepAlive { id, ttl } => {
            Response::Lease(Some(header), LeaseGranted { id, ttl })
        }
        KvResponse::LeaseTimeToLive { id, ttl, granted_ttl, keys } => {
            let header = Some(header);
            Response::LeaseTimeToLive(wire::LeaseTimeToLiveResponse { header, id, ttl, granted_ttl, keys })
        }
        KvResponse::Leases(ids) => {
            let leases = ids.into_iter().map(|id| wire::LeaseStatus { id }).collect();
            Response::LeaseLeases(wire::LeaseLeasesResponse { header: Some(header), leases })
        }

        KvResponse::Admin(AdminResponse::Members(list)) => Response::MembersVersion(list.version),
        KvResponse::Admin(_) | KvResponse::Status(_) | KvResponse::Watch(_) => return None,
    })
}
