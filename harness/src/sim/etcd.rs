//! The etcd API of simulated key-value replicas.
//!
//! A client has one connection for its operations, of which it performs one at a time, and one for the renewals of its
//! lease. The lease of a dead client expires.

use std::time::Duration;

use bytes::Bytes;
use grudge_nodes::etcd::status;
use grudge_nodes::kv::KvReplica;
use grudge_nodes::kv::api::{
    Consistency, KeySpan, KvDeleteRequest, KvPutRequest, KvRangeRequest, KvRequest, KvResponse, KvTxnRequest, Operand,
    Projection, Relation, ResponseWithHeader, TxnCondition, TxnOp,
};
use grudge_nodes::replicated_log::ReplicatedLog;
use grudge_workloads::client::etcd::{
    Change, Condition, EtcdApi, KeyValue, LeaseGranted, Put, Transaction, directory_range, last_name, request_error,
};
use grudge_workloads::client::{Effect, Reads, RequestError};

use super::client_io::Received;
use super::session::RequestSession;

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

    /// The error for an answer to another request.
    fn bad_reply(&self, effect: Effect) -> RequestError {
        self.io.end();
        RequestError::Ambiguous(effect, "bad-reply".to_owned())
    }
}

impl<L: ReplicatedLog> EtcdApi for RequestSession<KvReplica<L>> {
    async fn get(&mut self, key: &str, reads: Reads) -> Result<Option<KeyValue>, RequestError> {
        let span = KeySpan::Key(Bytes::copy_from_slice(key.as_bytes()));
        let request = KvRangeRequest { consistency: consistency(reads), ..KvRangeRequest::new(span) };
        let answer = self.request(Effect::None, KvRequest::Range(request)).await?;
        let KvResponse::Range(range) = answer.response else { return Err(self.bad_reply(Effect::None)) };
        let pair = range.kvs.first();
        Ok(pair.map(|pair| KeyValue { value: pair.value.to_vec(), mod_revision: pair.mod_revision }))
    }

    async fn list(&mut self, directory: &str, reads: Reads) -> Result<(Vec<String>, Option<i64>), RequestError> {
        let (first, end) = directory_range(directory);
        let span = KeySpan::Range(Bytes::from(first), Bytes::from(end));
        let (consistency, projection) = (consistency(reads), Projection::KeysOnly);
        let request = KvRangeRequest { consistency, projection, ..KvRangeRequest::new(span) };
        let answer = self.request(Effect::None, KvRequest::Range(request)).await?;
        let KvResponse::Range(range) = answer.response else { return Err(self.bad_reply(Effect::None)) };
        let names = range.kvs.iter().map(|pair| last_name(&pair.key));
        Ok((names.collect(), Some(answer.header.revision)))
    }

    async fn put(&mut self, put: Put) -> Result<Option<i64>, RequestError> {
        let answer = self.request(Effect::Write, KvRequest::Put(put_request(put))).await?;
        Ok(Some(answer.header.revision))
    }

    async fn transact(
        &mut self,
        condition: Option<Condition>,
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let change = |change| match change {
            Change::Put(put) => TxnOp::Put(put_request(put)),
            Change::Delete(key) => {
                TxnOp::DeleteRange(KvDeleteRequest { span: KeySpan::Key(key.into()), prev_kv: false })
            }
        };
        let request = KvTxnRequest {
            compare: condition.into_iter().map(compare).collect(),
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
        let (io, id, interval) = (self.io.clone(), lease.id, lease.renewal_interval());
        self.io.spawn(async move {
            let mut connection = io.open();
            let mut renew = io.now() + interval;
            loop {
                io.sleep_until(renew).await;
                renew += interval;
                io.send(connection, KvRequest::LeaseKeepAlive { id });
                match io.receive(connection, renew).await {
                    Received::Reply(Ok(ResponseWithHeader {
                        response: KvResponse::LeaseKeepAlive { ttl: ..=0, .. },
                        ..
                    })) => return,
                    Received::Reply(_) => {}
                    Received::Refused | Received::Closed => return,
                    // A late response must not be taken for that to the next renewal.
                    Received::Late => connection = io.open(),
                }
            }
        });
    }

    fn ttl(&self) -> Duration {
        self.limits.ttl
    }

    fn abandon(&mut self) {
        self.io.end();
    }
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
    let (key, operand) = match condition {
        Condition::Value(key, value) => (key, Operand::Value(value.into())),
        Condition::Created(key, revision) => (key, Operand::Create(revision)),
    };
    TxnCondition { span: KeySpan::Key(key.into()), relation: Relation::Equal, operand }
}
