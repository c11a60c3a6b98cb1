//! The queue of keys behind etcd's locks and elections.
//!
//! Each waiter has the key `NAME/LEASE`, attached to its lease. The key with the lowest create revision has its turn,
//! and each other waits for the deletion of the key before it. etcd's Go client does the same by itself, so its
//! waiters and those of the services share a queue.

use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::runtime::driver::{ClientSession, Stopped};
use grudge_nodes_core::runtime::tasks;
use grudge_nodes_raft::kv::KvReplica;
use grudge_nodes_raft::kv::api::{
    KeySpan, KvDeleteRequest, KvEvent, KvPair, KvPutRequest, KvRangeRequest, KvRequest, KvResponse, KvTxnRequest,
    OpResponse, Operand, Relation, RevisionFilter, SortDirection, SortField, StreamRequest, StreamResponse,
    TxnCondition, TxnOp, WatchOptions, WatchSpec,
};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tonic::{Code, Status};

use crate::api::etcdserverpb::ResponseHeader;
use crate::error::{status, stopped};
use crate::service::{EtcdService, mismatch};

/// The seconds to live of the lease that a waiter without one gets, as in etcd.
const DEFAULT_TTL: i64 = 60;
/// The pause before a request is repeated that has failed for want of a leader.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The attempts to remove the key of a waiter that has left. After them it stays until its lease ends.
const CLEANUP_ATTEMPTS: usize = 50;

/// A waiter whose turn has come.
pub(super) struct Turn {
    pub header: ResponseHeader,
    pub pair: KvPair,
}

/// Returns the keys of the waiters for a name.
pub(super) fn waiters(name: &[u8]) -> KeySpan {
    KeySpan::Range([name, b"/"].concat().into(), [name, b"0"].concat().into())
}

/// Returns the read of the waiter that has its turn.
pub(super) fn first_waiter(name: &[u8]) -> KvRangeRequest {
    let all = KvRangeRequest::new(waiters(name));
    KvRangeRequest { limit: 1, order: SortDirection::Ascend, target: SortField::Create, ..all }
}

/// Returns the transaction that performs an operation if a key passes a comparison for equality.
pub(super) fn guarded(key: Bytes, operand: Operand, op: TxnOp) -> KvTxnRequest {
    let condition = TxnCondition { span: KeySpan::Key(key), relation: Relation::Equal, operand };
    KvTxnRequest { compare: vec![condition], success: vec![op], failure: Vec::new() }
}

pub(super) fn deletion(key: Bytes) -> KvDeleteRequest {
    KvDeleteRequest { span: KeySpan::Key(key), prev_kv: false }
}

impl EtcdService {
    /// Joins the queue of a name, and waits for the turn. A caller that gives up leaves the queue.
    pub(super) async fn take_turn(&self, name: Bytes, lease: i64, value: Bytes) -> Result<Turn, Status> {
        let service = self.clone();
        let (mut answer, answered) = oneshot::channel();

        // The work has a task of its own, since the call may be dropped at any moment.
        tasks::spawn(async move {
            let own = match service.enqueue(&name, lease, value).await {
                Ok(own) => own,
                Err(error) => {
                    let _ = answer.send(Err(error));
                    return;
                }
            };

            let result = tokio::select! {
                result = service.await_turn(&name, &own) => result,
                () = answer.closed() => Err(Status::cancelled("the client has gone")),
            };

            let has_turn = result.is_ok();
            if answer.send(result).is_err() || !has_turn {
                service.dequeue(own).await;
            }
        });

        answered.await.map_err(|_| stopped(Stopped))?
    }

    /// Puts the key of a waiter. If it has one already, it keeps its place.
    async fn enqueue(&self, name: &[u8], lease: i64, value: Bytes) -> Result<KvPair, Status> {
        let lease = if lease == 0 { self.grant_default_lease().await? } else { lease };
        let sign = if lease < 0 { "-" } else { "" };
        let key = Bytes::from([name, format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat());

        let _permit = self.admit(key.len() + value.len()).await;
        let read = TxnOp::Range(KvRangeRequest::new(KeySpan::Key(key.clone())));
        let put = TxnOp::Put(KvPutRequest { lease, ..KvPutRequest::new(key, value) });

        let (_, response) =
            self.ask(KvRequest::Txn(KvTxnRequest { success: vec![put, read], ..Default::default() })).await?;
        last_pair(&response).ok_or_else(|| mismatch(&response))
    }

    async fn grant_default_lease(&self) -> Result<i64, Status> {
        match self.ask(KvRequest::LeaseGrant { id: 0, ttl: DEFAULT_TTL }).await? {
            (_, KvResponse::LeaseGrant { id, .. }) => Ok(id),
            (_, other) => Err(mismatch(&other)),
        }
    }

    async fn await_turn(&self, name: &[u8], own: &KvPair) -> Result<Turn, Status> {
        let filter = RevisionFilter { max_create: own.create_revision - 1, ..RevisionFilter::default() };
        let predecessor = KvRangeRequest { filter, order: SortDirection::Descend, ..first_waiter(name) };

        // The waiter's own key is checked in the same read: its lease may have ended while it waited.
        let read = guarded(own.key.clone(), Operand::Create(own.create_revision), TxnOp::Range(predecessor));
        loop {
            let (header, response) = match self.ask(KvRequest::Txn(read.clone())).await {
                Err(error) if is_passing(&error) => {
                    sleep(RETRY_DELAY).await;
                    continue;
                }
                answer => answer?,
            };

            if matches!(&response, KvResponse::Txn(txn) if !txn.succeeded) {
                return Err(Status::unknown("mutex: session is expired"));
            }
            let Some(before) = last_pair(&response) else { return Ok(Turn { header, pair: own.clone() }) };

            let spans = [KeySpan::Key(before.key), KeySpan::Key(own.key.clone())];
            Changes::of(self, spans, header.revision + 1).await?.next().await?;
        }
    }

    /// Deletes the key of a waiter, unless a later call with the same lease has taken it over.
    async fn dequeue(&self, own: KvPair) {
        let delete = TxnOp::DeleteRange(deletion(own.key.clone()));
        let request = guarded(own.key, Operand::Mod(own.mod_revision), delete);

        for _ in 0..CLEANUP_ATTEMPTS {
            if !self.ask(KvRequest::Txn(request.clone())).await.is_err_and(|error| is_passing(&error)) {
                return;
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Returns true for an error that an election ends.
fn is_passing(error: &Status) -> bool {
    error.code() == Code::Unavailable && error.message() != stopped(Stopped).message()
}

/// Returns the pair that the last operation of a transaction has read.
fn last_pair(response: &KvResponse) -> Option<KvPair> {
    let KvResponse::Txn(txn) = response else { return None };
    let OpResponse::Range(range) = txn.responses.last()? else { return None };
    range.kvs.first().cloned()
}

/// A watch of the front end itself.
pub(super) struct Changes(Option<ClientSession<KvReplica>>);

impl Changes {
    /// Watches spans from a revision on.
    pub(super) async fn of(
        service: &EtcdService,
        spans: impl IntoIterator<Item = KeySpan>,
        start_revision: i64,
    ) -> Result<Changes, Status> {
        let mut changes = Changes(Some(service.handle.connect().await.map_err(stopped)?));
        for span in spans {
            let spec = WatchSpec { id: 0, span, start_revision, options: WatchOptions::default() };
            changes.session().requests.send(KvRequest::Watch(StreamRequest::Create(spec))).await.map_err(stopped)?;
        }
        Ok(changes)
    }

    fn session(&mut self) -> &mut ClientSession<KvReplica> {
        self.0.as_mut().expect("only the drop takes it")
    }

    /// Waits for the next events. There are none if a compaction has ended the watch.
    pub(super) async fn next(&mut self) -> Result<Vec<KvEvent>, Status> {
        let session = self.session();
        loop {
            let reply = session.replies.next().await.ok_or_else(|| stopped(Stopped))?;
            match reply.map_err(status)?.response {
                KvResponse::Watch(StreamResponse::Compacted { .. }) => return Ok(Vec::new()),
                KvResponse::Watch(StreamResponse::Events { events, .. }) => {
                    session.requests.send(KvRequest::Watch(StreamRequest::Acknowledge)).await.map_err(stopped)?;
                    if !events.is_empty() {
                        return Ok(events);
                    }
                }
                _ => {}
            }
        }
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        // At the end of the process there is no runtime, and nothing to close.
        if let Some((session, runtime)) = self.0.take().zip(tokio::runtime::Handle::try_current().ok()) {
            runtime.spawn(async move { session.requests.send(KvRequest::Watch(StreamRequest::Close)).await });
        }
    }
}
