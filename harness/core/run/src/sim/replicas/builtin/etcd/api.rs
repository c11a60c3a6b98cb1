//! The etcd API of simulated key-value replicas.
//!
//! A client has one connection for its operations, of which it performs one at a time, one for its watch, and one for
//! the renewals of its lease. The lease of a dead client expires.

use std::time::Duration;

use bytes::Bytes;
use grudge_checkers::etcd::{Answer, Notice, Request};
use grudge_nodes::frontends::etcd::status;
use grudge_nodes::replica::NodeId;
use grudge_nodes::replica::replicated_log::ReplicatedLog;
use grudge_nodes::replica::roster::MemberChange;
use grudge_nodes::stores::kv::KvReplica;
use grudge_nodes::stores::kv::api::{
    AdminRequest, AdminResponse, Consistency, KeySpan, KvDeleteRequest, KvPair, KvPutRequest, KvRangeRequest,
    KvRequest, KvResponse, KvTxnRequest, Operand, Projection, Relation, ResponseWithHeader, StreamRequest,
    StreamResponse, TxnCondition, TxnOp, WatchOptions, WatchSpec,
};
use grudge_workloads::client::etcd::{
    Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Span, Transaction, WatchUpdate, effect_of, request_error,
};
use grudge_workloads::client::{Effect, Reads, RequestError};
use grudge_workloads::operation::BAD_REPLY;

use super::{admin, answers, requests};
use crate::sim::replicas::client_io::Received;
use crate::sim::replicas::session::RequestSession;

/// A response on a stream, with the revision in its header.
struct Pushed {
    revision: i64,
    response: StreamResponse,
}

impl<L: ReplicatedLog> RequestSession<KvReplica<L>> {
    /// Makes one request and waits for its answer.
    async fn request(&mut self, effect: Effect, request: KvRequest) -> Result<ResponseWithHeader, RequestError> {
        let error = match self.exchange(effect, request).await? {
            Ok(answer) => return Ok(answer),
            Err(error) => request_error(effect, status(error)),
        };

        if error.ends_client() {
            self.io.end();
        }
        Err(error)
    }

    /// A client has one stream at a time, and a new connection keeps out events of the former one.
    fn open_stream(&mut self) {
        self.send_on_stream(StreamRequest::Close);
        if let Some(former) = self.stream.replace(self.io.open()) {
            self.io.close(former);
        }
    }

    /// Waits for the next response on the stream, and acknowledges one with events, as the front end does.
    async fn receive_on_stream(&mut self, timeout: Duration) -> Result<Option<Pushed>, RequestError> {
        let Some(stream) = self.stream else { return Ok(None) };
        let deadline = self.limits.end_of_wait(self.deadline, timeout);

        match self.io.receive(stream, deadline).await {
            Received::Reply(Ok(ResponseWithHeader { header, response: KvResponse::Watch(response) })) => {
                if matches!(response, StreamResponse::Events { .. }) {
                    self.send_on_stream(StreamRequest::Acknowledge);
                }
                Ok(Some(Pushed { revision: header.revision, response }))
            }
            Received::Reply(_) => Err(self.bad_reply(Effect::None)),
            Received::Refused | Received::Closed => {
                self.io.end();
                Err(RequestError::ConnectionLost(Effect::None))
            }
            Received::Late => Ok(None),
        }
    }

    fn send_on_stream(&self, request: StreamRequest) {
        if let Some(stream) = self.stream {
            self.io.send(stream, KvRequest::Watch(request));
        }
    }

    /// Returns the error for an answer to another request.
    fn bad_reply(&self, effect: Effect) -> RequestError {
        self.io.end();
        RequestError::Ambiguous(effect, BAD_REPLY.to_owned())
    }
}

impl<L: ReplicatedLog> EtcdApi for RequestSession<KvReplica<L>> {
    async fn range(&mut self, span: Span<'_>, reads: Reads) -> Result<(Vec<KeyValue>, Option<i64>), RequestError> {
        let projection = if matches!(span, Span::Key(_)) { Projection::Full } else { Projection::KeysOnly };
        let request =
            KvRangeRequest { consistency: consistency(reads), projection, ..KvRangeRequest::new(key_span(span)) };

        let answer = self.request(Effect::None, KvRequest::Range(request)).await?;
        let KvResponse::Range(range) = answer.response else { return Err(self.bad_reply(Effect::None)) };
        Ok((range.kvs.into_iter().map(key_value).collect(), Some(answer.header.revision)))
    }

    async fn compact(&mut self, revision: i64) -> Result<(), RequestError> {
        self.request(Effect::Write, KvRequest::Compact { revision }).await.map(drop)
    }

    async fn watch(&mut self, span: Span<'_>, start_revision: i64) -> Result<(), RequestError> {
        self.open_stream();
        self.send_on_stream(StreamRequest::Create(WatchSpec {
            id: 0,
            span: key_span(span),
            start_revision,
            options: WatchOptions::default(),
        }));
        Ok(())
    }

    fn request_progress(&mut self) {
        self.send_on_stream(StreamRequest::Progress);
    }

    async fn watched(&mut self, timeout: Duration) -> Result<Option<WatchUpdate>, RequestError> {
        while let Some(Pushed { revision, response }) = self.receive_on_stream(timeout).await? {
            match response {
                StreamResponse::Created(_) => {}
                StreamResponse::Events { events, .. } => {
                    if !events.is_empty() {
                        let pairs = events.into_iter().map(|event| key_value(event.kv)).collect();
                        return Ok(Some(WatchUpdate::Events(pairs)));
                    }
                }
                StreamResponse::Progress(_) => return Ok(Some(WatchUpdate::Progress(revision))),
                StreamResponse::Compacted { .. } => return Ok(Some(WatchUpdate::Compacted)),
                StreamResponse::Refused(_) | StreamResponse::Canceled(_) => return Err(self.bad_reply(Effect::None)),
            }
        }

        Ok(None)
    }

    async fn put(&mut self, put: Put) -> Result<Option<i64>, RequestError> {
        let answer = self.request(Effect::Write, KvRequest::Put(put_request(put))).await?;
        Ok(Some(answer.header.revision))
    }

    async fn transact(
        &mut self,
        conditions: impl IntoIterator<Item = Condition> + Send,
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let change = |change| match change {
            Change::Put(put) => TxnOp::Put(put_request(put)),
            Change::Delete(key) => {
                TxnOp::DeleteRange(KvDeleteRequest { span: KeySpan::Key(key.into()), prev_kv: false })
            }
        };

        let request = KvTxnRequest {
            compare: conditions.into_iter().map(compare).collect(),
            success: changes.into_iter().map(change).collect(),
            failure: Vec::new(),
        };

        let answer = self.request(Effect::Write, KvRequest::Txn(request)).await?;
        let KvResponse::Txn(txn) = answer.response else { return Err(self.bad_reply(Effect::Write)) };
        Ok(Transaction { succeeded: txn.succeeded, revision: Some(answer.header.revision) })
    }

    async fn grant_lease(&mut self, seconds: i64) -> Result<LeaseGranted, RequestError> {
        let answer = self.request(Effect::None, KvRequest::LeaseGrant { id: 0, ttl: seconds }).await?;
        let KvResponse::LeaseGrant { id, ttl } = answer.response else { return Err(self.bad_reply(Effect::None)) };
        Ok(LeaseGranted { id, ttl })
    }

    async fn renew_lease(&mut self, id: i64) -> Result<i64, RequestError> {
        let answer = self.request(Effect::Write, KvRequest::LeaseKeepAlive { id }).await?;
        let KvResponse::LeaseKeepAlive { ttl, .. } = answer.response else { return Err(self.bad_reply(Effect::Write)) };
        Ok(ttl)
    }

    async fn revoke_lease(&mut self, id: i64) -> Result<Option<i64>, RequestError> {
        let answer = self.request(Effect::Write, KvRequest::LeaseRevoke { id }).await?;
        Ok(Some(answer.header.revision))
    }

    fn keep_alive(&mut self, lease: LeaseGranted) {
        let io = self.io.clone();
        let id = lease.id;
        let interval = lease.renewal_interval();
        self.io.spawn(async move {
            let mut connection = io.open();
            let mut renew = io.now() + interval;
            loop {
                io.sleep_until(renew).await;
                renew += interval;
                io.send(connection, KvRequest::LeaseKeepAlive { id });

                match io.receive(connection, renew).await {
                    // A TTL that is not positive means that the lease is gone.
                    Received::Reply(Ok(ResponseWithHeader {
                        response: KvResponse::LeaseKeepAlive { ttl: ..=0, .. },
                        ..
                    })) => return,
                    Received::Reply(_) => {}
                    Received::Refused | Received::Closed => return,
                    // A late response must not be mistaken for the response to the next renewal.
                    Received::Late => connection = io.open(),
                }
            }
        });
    }

    async fn members_version(&mut self) -> Result<u64, RequestError> {
        let request = KvRequest::Admin(AdminRequest::Members(Consistency::Serializable));
        match self.request(Effect::None, request).await?.response {
            KvResponse::Admin(AdminResponse::Members(list)) => Ok(list.version),
            _ => Err(self.bad_reply(Effect::None)),
        }
    }

    async fn set_voters(&mut self, nodes: Vec<u64>, version: u64) -> Result<(), RequestError> {
        let change = MemberChange::SetVoters { nodes: nodes.into_iter().map(NodeId).collect(), version: Some(version) };
        self.request(Effect::Write, KvRequest::Admin(AdminRequest::Change(change))).await.map(drop)
    }

    async fn call(&mut self, request: &Request) -> Result<Answer, RequestError> {
        let effect = effect_of(request);
        let converted = requests::unary(request).ok_or_else(|| RequestError::Rejected("unsupported".to_owned()))?;

        let ResponseWithHeader { header, response } = self.request(effect, converted).await?;
        if matches!(request, Request::Compact(compaction) if compaction.physical) {
            self.request(effect, KvRequest::Admin(AdminRequest::Purge)).await?;
        }

        match (request, response) {
            (Request::Admin(request), KvResponse::Admin(response)) => {
                let reply = admin::reply(request, response).map_err(|error| request_error(effect, status(error)))?;
                Ok(Answer { revision: 0, term: 0, reply })
            }
            (_, response) => {
                answers::answer(ResponseWithHeader { header, response }).ok_or_else(|| self.bad_reply(effect))
            }
        }
    }

    async fn send_to_stream(&mut self, request: &Request) -> Result<(), RequestError> {
        if matches!(request, Request::WatchOpen(_)) {
            self.open_stream();
        }

        requests::streamed(request).into_iter().for_each(|request| self.send_on_stream(request));
        Ok(())
    }

    async fn next_notice(&mut self, max_wait: Duration) -> Result<Option<Notice>, RequestError> {
        while let Some(Pushed { revision, response }) = self.receive_on_stream(max_wait).await? {
            if let Some(notice) = answers::notice(revision, response) {
                return Ok(Some(notice));
            }
        }
        Ok(None)
    }

    fn ttl(&self) -> Duration {
        self.limits.ttl
    }

    fn abandon(&mut self) {
        self.io.end();
    }
}

fn key_span(span: Span<'_>) -> KeySpan {
    let (key, range_end) = span.bounds();
    KeySpan::from_wire(key.into(), range_end.into())
}

fn key_value(KvPair { key, value, create_revision, mod_revision, .. }: KvPair) -> KeyValue {
    KeyValue { key: key.into(), value: value.into(), create_revision, mod_revision }
}

fn consistency(reads: Reads) -> Consistency {
    match reads {
        Reads::Linearizable | Reads::Synced => Consistency::Linearizable,
        Reads::Local => Consistency::Serializable,
    }
}

fn put_request(Put { key, value, lease }: Put) -> KvPutRequest {
    KvPutRequest { lease, ..KvPutRequest::new(key, Bytes::from(value)) }
}

fn compare(condition: Condition) -> TxnCondition {
    // In etcd, a key exists if its create revision is not 0.
    let relation = if matches!(condition, Condition::Exists(_)) { Relation::NotEqual } else { Relation::Equal };
    let (key, operand) = match condition {
        Condition::Exists(key) => (key, Operand::Create(0)),
        Condition::Modified(key, revision) => (key, Operand::Mod(revision)),
        Condition::Value(key, value) => (key, Operand::Value(value.into())),
        Condition::Created(key, revision) => (key, Operand::Create(revision)),
    };
    TxnCondition { span: KeySpan::Key(key.into()), relation, operand }
}
