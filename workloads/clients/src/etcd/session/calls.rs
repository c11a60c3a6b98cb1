//! The requests of `etcd-api` over gRPC.

use std::time::Duration;

use grudge_checkers_invariants::etcd::{Answer, KvReply, KvRequest, LeaseState, Notice, Reply, Request};
use grudge_etcd_api::etcdserverpb::watch_client::WatchClient;
use grudge_etcd_api::etcdserverpb::watch_request::RequestUnion;
use grudge_etcd_api::etcdserverpb::{self as wire, ResponseHeader};
use tokio::sync::mpsc;
use tokio::time::timeout_at;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status};

use super::{Session, WatchStream, from_wire, to_wire};
use crate::etcd::effect_of;
use crate::etcd::text::Text;
use crate::{Effect, RequestError, transcript};

/// The requests of a stream that may wait for the connection.
const STREAM_QUEUE: usize = 16;

impl Session {
    /// Makes a request that has one answer.
    pub(super) async fn unary(&mut self, request: &Request) -> Result<Answer, RequestError> {
        transcript::request(format_args!("{} {}", request.name(), request.to_value()));

        let effect = effect_of(request);
        let answer = match request {
            Request::Kv(request) => self.about_keys(effect, request).await?,
            Request::Queue(request) => self.about_queues(effect, request).await?,
            Request::Admin(request) => self.administer(effect, request).await?,
            Request::Compact(compaction) => {
                let mut kv = self.kv()?;
                let request = wire::CompactionRequest { revision: compaction.revision, physical: compaction.physical };
                answer(self.request(effect, kv.compact(request)).await?.header, Reply::Done)
            }
            _ => self.about_leases(effect, request).await?,
        };

        transcript::answer(answer.to_value());
        Ok(answer)
    }

    async fn about_keys(&mut self, effect: Effect, request: &KvRequest) -> Result<Answer, RequestError> {
        let mut kv = self.kv()?;
        Ok(match request {
            KvRequest::Range(range) => {
                let response = self.request(effect, kv.range(to_wire::range(range))).await?;
                answer(response.header, Reply::Kv(from_wire::range(response)))
            }
            KvRequest::Put(put) => {
                let response = self.request(effect, kv.put(to_wire::put(put))).await?;
                answer(response.header, Reply::Kv(KvReply::Put(response.prev_kv.map(from_wire::pair))))
            }
            KvRequest::DeleteRange(delete) => {
                let response = self.request(effect, kv.delete_range(to_wire::delete_range(delete))).await?;
                answer(response.header, Reply::Kv(from_wire::delete_range(response)))
            }
            KvRequest::Txn(txn) => {
                let response = self.request(effect, kv.txn(to_wire::txn(txn))).await?;
                answer(response.header, Reply::Kv(from_wire::txn(response)))
            }
        })
    }

    async fn about_leases(&mut self, effect: Effect, request: &Request) -> Result<Answer, RequestError> {
        let mut client = self.lease()?;
        let granted = |lease, ttl| Reply::Lease(LeaseState { lease, ttl, ..LeaseState::default() });

        Ok(match *request {
            Request::LeaseGrant(grant) => {
                let request = wire::LeaseGrantRequest { id: grant.lease, ttl: grant.ttl };
                let response = self.request(effect, client.lease_grant(request)).await?;
                answer(response.header, granted(response.id, response.ttl))
            }
            Request::LeaseRevoke(id) => {
                let response = self.request(effect, client.lease_revoke(wire::LeaseRevokeRequest { id })).await?;
                answer(response.header, Reply::Done)
            }
            Request::LeaseKeepAlive(id) => {
                let renewal = async move {
                    let requests = tokio_stream::once(wire::LeaseKeepAliveRequest { id });
                    let response = client.lease_keep_alive(requests).await?.into_inner().message().await?;
                    response.map(Response::new).ok_or_else(|| Status::unknown("the answer is missing"))
                };

                let response = self.request(effect, renewal).await?;
                answer(response.header, granted(response.id, response.ttl))
            }
            Request::LeaseTimeToLive(query) => {
                let request = wire::LeaseTimeToLiveRequest { id: query.lease, keys: query.keys };
                let response = self.request(effect, client.lease_time_to_live(request)).await?;
                answer(response.header, from_wire::time_to_live(response))
            }
            Request::LeaseList => {
                let response = self.request(effect, client.lease_leases(wire::LeaseLeasesRequest {})).await?;
                answer(response.header, Reply::Leases(response.leases.iter().map(|lease| lease.id).collect()))
            }
            _ => return Err(RequestError::Rejected("unsupported".to_owned())),
        })
    }

    /// Sends a request on the stream of watches, or opens a new one with it.
    pub(super) async fn streamed(&mut self, request: &Request) -> Result<(), RequestError> {
        let mut messages: Vec<RequestUnion> = request.new_watches().iter().map(to_wire::watch).collect();
        match *request {
            Request::WatchCancel(watch_id) => {
                messages.push(RequestUnion::CancelRequest(wire::WatchCancelRequest { watch_id }));
            }
            Request::WatchProgress => messages.push(RequestUnion::ProgressRequest(wire::WatchProgressRequest {})),
            _ => {}
        }

        if !messages.is_empty() {
            transcript::request(format_args!("{} {}", request.name(), request.to_value()));
        }
        if matches!(request, Request::WatchOpen(_)) {
            return self.open_stream(messages).await;
        }

        let stream = self.channel()?.watch.as_ref().ok_or(RequestError::NotSent)?;
        messages
            .into_iter()
            .try_for_each(|message| stream.requests.try_send(message).map_err(|_| RequestError::NotSent))
    }

    /// etcd sends the head of its response only with the first message, so the first requests go with the call.
    async fn open_stream(&mut self, first: Vec<RequestUnion>) -> Result<(), RequestError> {
        let channel = self.channel()?;
        let mut client = WatchClient::with_origin(channel.link.clone(), channel.origin.clone());

        let (requests, later) = mpsc::channel(STREAM_QUEUE);
        let stream = tokio_stream::iter(first).chain(ReceiverStream::new(later)).map(to_wire::on_stream);
        let responses = self.request(Effect::None, client.watch(stream)).await?;
        transcript::answer("(the stream is open)");

        // This drops the former stream, which cancels its watches.
        self.channel()?.watch = Some(WatchStream { requests, responses });
        Ok(())
    }

    /// Waits for the next response on the stream of watches.
    pub(super) async fn received(&mut self, max_wait: Duration) -> Result<Option<Notice>, RequestError> {
        let end = self.end_of_wait(max_wait);
        let stream = self.channel()?.watch.as_mut().ok_or(RequestError::NotSent)?;

        match timeout_at(end, stream.responses.message()).await {
            Err(_) => Ok(None),
            Ok(Ok(Some(response))) => {
                transcript::event(Text(&response));
                Ok(Some(from_wire::notice(response)))
            }
            Ok(_) => self.checked(Err(RequestError::ConnectionLost(Effect::None))),
        }
    }
}

pub(super) fn answer(header: Option<ResponseHeader>, reply: Reply) -> Answer {
    let header = header.unwrap_or_default();
    Answer { revision: header.revision, term: header.raft_term, reply }
}
