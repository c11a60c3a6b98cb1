//! The requests of workloads as etcd's messages, over any [`Transport`].

use std::time::Duration;

use grudge_checkers_apis::etcd::{Answer, Notice, Request};
use grudge_etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use grudge_etcd_api::etcdserverpb::watch_request::RequestUnion;
use grudge_etcd_api::etcdserverpb::{
    CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest,
    MemberSetVotersRequest, PutRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest, WatchCreateRequest,
    WatchProgressRequest, WatchResponse, request_op,
};
use grudge_etcd_api::mvccpb;

use super::api::{Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Span, Transaction, WatchUpdate};
use super::text::Text;
use super::transport::{Call, Response, Transport};
use super::{effect_of, from_wire, to_wire};
use crate::{Effect, Reads, RequestError, transcript};

impl<T: Transport> EtcdApi for T {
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

        let Response::Range(response) = ask(self, Effect::None, Call::Range(request)).await? else {
            return Err(self.bad_reply(Effect::None));
        };
        transcript::answer(Text(&response));
        Ok((response.kvs.into_iter().map(key_value).collect(), revision(response.header)))
    }

    async fn compact(&mut self, revision: i64) -> Result<(), RequestError> {
        write(self, Call::Compact(CompactionRequest { revision, physical: T::COMPACTS_PHYSICALLY })).await.map(drop)
    }

    async fn watch(&mut self, span: Span<'_>, start_revision: i64) -> Result<(), RequestError> {
        let (key, range_end) = span.bounds();
        let create =
            WatchCreateRequest { key: key.into(), range_end: range_end.into(), start_revision, ..Default::default() };

        if self.is_open() {
            transcript::request(Text(&create));
        }
        self.open_stream(vec![RequestUnion::CreateRequest(create)]).await
    }

    fn request_progress(&mut self) {
        // It is not sent if earlier ones still wait, which are enough, or if the stream is gone, which `watched` tells.
        let _ = self.send_on_stream(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    }

    async fn watched(&mut self, max_wait: Duration) -> Result<Option<WatchUpdate>, RequestError> {
        while let Some(response) = self.receive_on_stream(max_wait).await? {
            transcript::event(Text(&response));

            return Ok(Some(match response {
                // A compacted watch is canceled as well, so this case has to come first.
                WatchResponse { compact_revision: 1.., .. } => WatchUpdate::Compacted,
                WatchResponse { canceled: true, .. } => {
                    self.hang_up();
                    return Err(RequestError::ConnectionLost(Effect::None));
                }
                WatchResponse { created: true, .. } => continue,

                // A response without events is a progress notification.
                WatchResponse { events, header, .. } if events.is_empty() => {
                    WatchUpdate::Progress(revision(header).unwrap_or(0))
                }
                WatchResponse { events, .. } => {
                    WatchUpdate::Events(events.into_iter().filter_map(|event| event.kv).map(key_value).collect())
                }
            }));
        }
        Ok(None)
    }

    async fn put(&mut self, put: Put) -> Result<Option<i64>, RequestError> {
        write(self, Call::Put(put_request(put))).await
    }

    async fn transact(
        &mut self,
        conditions: impl IntoIterator<Item = Condition> + Send,
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let request = TxnRequest {
            compare: conditions.into_iter().map(compare).collect(),
            success: changes.into_iter().map(step).collect(),
            failure: Vec::new(),
        };

        let Response::Txn(response) = ask(self, Effect::Write, Call::Txn(request)).await? else {
            return Err(self.bad_reply(Effect::Write));
        };
        transcript::answer(format_args!("succeeded={} {}", response.succeeded, Text(&response.header)));
        Ok(Transaction { succeeded: response.succeeded, revision: revision(response.header) })
    }

    async fn grant_lease(&mut self, seconds: i64) -> Result<LeaseGranted, RequestError> {
        let call = Call::LeaseGrant(LeaseGrantRequest { ttl: seconds, id: 0 });
        let Response::Lease(_, granted) = ask(self, Effect::None, call).await? else {
            return Err(self.bad_reply(Effect::None));
        };
        transcript::answer(format_args!("ID={} TTL={}", granted.id, granted.ttl));
        Ok(granted)
    }

    async fn renew_lease(&mut self, id: i64) -> Result<i64, RequestError> {
        let call = Call::LeaseKeepAlive(LeaseKeepAliveRequest { id });
        let Response::Lease(_, renewed) = ask(self, Effect::Write, call).await? else {
            return Err(self.bad_reply(Effect::Write));
        };
        transcript::answer(format_args!("TTL={}", renewed.ttl));
        Ok(renewed.ttl)
    }

    async fn revoke_lease(&mut self, id: i64) -> Result<Option<i64>, RequestError> {
        write(self, Call::LeaseRevoke(LeaseRevokeRequest { id })).await
    }

    fn keep_alive(&mut self, lease: LeaseGranted) {
        self.renew_in_background(lease);
    }

    async fn members_version(&mut self) -> Result<u64, RequestError> {
        let Response::MembersVersion(version) = ask(self, Effect::None, Call::MemberList).await? else {
            return Err(self.bad_reply(Effect::None));
        };
        transcript::answer(format_args!("version={version}"));
        Ok(version)
    }

    async fn set_voters(&mut self, nodes: Vec<u64>, version: u64) -> Result<(), RequestError> {
        let request = MemberSetVotersRequest { nodes, version: Some(version) };
        ask(self, Effect::Write, Call::MemberSetVoters(request)).await?;
        transcript::answer("OK");
        Ok(())
    }

    async fn call(&mut self, request: &Request) -> Result<Answer, RequestError> {
        transcript::request(Text(request));

        let effect = effect_of(request);
        let answer = match request {
            Request::Queue(request) => self.use_queue(effect, request).await?,
            // etcd leaves the headers of most of these empty.
            Request::Admin(request) => from_wire::with_header(None, self.administer(effect, request).await?),
            _ => {
                let call = to_wire::call(request).ok_or_else(|| RequestError::Rejected("unsupported".to_owned()))?;
                let response = self.unary(effect, call).await?;
                from_wire::answer(response).ok_or_else(|| self.bad_reply(effect))?
            }
        };

        transcript::answer(Text(&answer));
        Ok(answer)
    }

    async fn send_to_stream(&mut self, request: &Request) -> Result<(), RequestError> {
        let messages = to_wire::streamed(request);
        if !messages.is_empty() {
            transcript::request(Text(request));
        }

        if matches!(request, Request::WatchOpen(_)) {
            return self.open_stream(messages).await;
        }
        messages.into_iter().try_for_each(|message| self.send_on_stream(message))
    }

    async fn next_notice(&mut self, max_wait: Duration) -> Result<Option<Notice>, RequestError> {
        let Some(response) = self.receive_on_stream(max_wait).await? else { return Ok(None) };
        transcript::event(Text(&response));
        Ok(Some(from_wire::notice(response)))
    }

    fn ttl(&self) -> Duration {
        self.lease_ttl()
    }

    fn abandon(&mut self) {
        self.hang_up();
    }
}

/// Makes a call, and notes it in the transcript if it is sent.
fn ask<T: Transport>(
    transport: &mut T,
    effect: Effect,
    call: Call,
) -> impl Future<Output = Result<Response, RequestError>> + Send {
    if transport.is_open() {
        transcript::request(Text(&call));
    }
    transport.unary(effect, call)
}

/// Makes a call of whose response only the header counts. Returns the revision.
async fn write<T: Transport>(transport: &mut T, call: Call) -> Result<Option<i64>, RequestError> {
    let header = match ask(transport, Effect::Write, call).await? {
        Response::Put(response) => response.header,
        Response::Done(header) => header,
        _ => return Err(transport.bad_reply(Effect::Write)),
    };
    transcript::answer(Text(&header));
    Ok(revision(header))
}

fn key_value(mvccpb::KeyValue { key, value, create_revision, mod_revision, .. }: mvccpb::KeyValue) -> KeyValue {
    KeyValue { key: key.into(), value: value.into(), create_revision, mod_revision }
}

fn put_request(Put { key, value, lease }: Put) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), lease, ..PutRequest::default() }
}

fn step(change: Change) -> RequestOp {
    let request = match change {
        Change::Put(put) => request_op::Request::RequestPut(put_request(put)),
        Change::Delete(key) => {
            request_op::Request::RequestDeleteRange(DeleteRangeRequest { key: key.into(), ..Default::default() })
        }
    };
    RequestOp { request: Some(request) }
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
