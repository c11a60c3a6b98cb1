//! The Election service. The leader is the first in a [queue](super::queue), and the value of its key is its
//! proclamation.

use bytes::Bytes;
use grudge_nodes_core::runtime::tasks;
use grudge_nodes_raft::kv::api::{Consistency, KvPutRequest, KvRangeRequest, KvRequest, KvResponse, Operand, TxnOp};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

use super::queue::{Changes, Turn, deletion, first_waiter, guarded, waiters};
use crate::api::v3electionpb::{self as wire, LeaderKey, LeaderResponse, election_server};
use crate::convert::key_value;
use crate::service::{EtcdService, GrpcResult, mismatch};

type Observation = Result<LeaderResponse, Status>;

impl EtcdService {
    /// Reads the leader. The response has no pair if there is none.
    async fn read_leader(&self, read: KvRangeRequest) -> Observation {
        match self.ask(KvRequest::Range(read)).await? {
            (header, KvResponse::Range(mut range)) => {
                Ok(LeaderResponse { header: Some(header), kv: range.kvs.pop().map(key_value) })
            }
            (_, other) => Err(mismatch(&other)),
        }
    }

    /// Reports the leader, and then each new leader and each proclamation.
    async fn report_leaders(&self, name: Bytes, reports: &mpsc::Sender<Observation>) -> Result<(), Status> {
        let mut last = None;
        let mut report = async |leader: LeaderResponse| {
            if leader.kv.is_some() && leader.kv != last {
                last.clone_from(&leader.kv);
                let _ = reports.send(Ok(leader)).await;
            }
        };

        // After a compaction has ended the watch, it begins again at the present leader.
        loop {
            let leader = self.read_leader(first_waiter(&name)).await?;
            let revision = leader.header.map_or(0, |header| header.revision);
            report(leader).await;

            let mut changes = Changes::of(self, [waiters(&name)], revision + 1).await?;
            'watch: while let events @ [_, ..] = &changes.next().await?[..] {
                for same_revision in events.chunk_by(|one, other| one.kv.mod_revision == other.kv.mod_revision) {
                    let revision = same_revision[0].kv.mod_revision;
                    let read =
                        KvRangeRequest { revision, consistency: Consistency::Serializable, ..first_waiter(&name) };

                    match self.read_leader(read).await {
                        Err(error) if error.code() == Code::OutOfRange => break 'watch,
                        leader => report(leader?).await,
                    }
                }
            }
        }
    }
}

fn required(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    leader.ok_or_else(|| Status::unknown("\"leader\" field must be provided"))
}

#[tonic::async_trait]
impl election_server::Election for EtcdService {
    async fn campaign(&self, call: Request<wire::CampaignRequest>) -> GrpcResult<wire::CampaignResponse> {
        let wire::CampaignRequest { name, lease, value } = call.into_inner();
        let Turn { header, pair } = self.take_turn(name.clone(), lease, value).await?;

        let leader = LeaderKey { name, key: pair.key, rev: pair.create_revision, lease: pair.lease };
        Ok(Response::new(wire::CampaignResponse { header: Some(header), leader: Some(leader) }))
    }

    async fn proclaim(&self, call: Request<wire::ProclaimRequest>) -> GrpcResult<wire::ProclaimResponse> {
        let wire::ProclaimRequest { leader, value } = call.into_inner();
        let LeaderKey { key, rev, .. } = required(leader)?;
        let not_leader = || Status::unknown("election: not leader");

        // A key that does not exist has the create revision 0.
        if rev <= 0 {
            return Err(not_leader());
        }

        let _permit = self.admit(key.len() + value.len()).await;
        let put = TxnOp::Put(KvPutRequest { ignore_lease: true, ..KvPutRequest::new(key.clone(), value) });
        match self.ask(KvRequest::Txn(guarded(key, Operand::Create(rev), put))).await? {
            (header, KvResponse::Txn(txn)) if txn.succeeded => {
                Ok(Response::new(wire::ProclaimResponse { header: Some(header) }))
            }
            _ => Err(not_leader()),
        }
    }

    async fn leader(&self, call: Request<wire::LeaderRequest>) -> GrpcResult<LeaderResponse> {
        let leader = self.read_leader(first_waiter(&call.get_ref().name)).await?;
        if leader.kv.is_some() { Ok(Response::new(leader)) } else { Err(Status::unknown("election: no leader")) }
    }

    type ObserveStream = ReceiverStream<Observation>;

    async fn observe(&self, call: Request<wire::LeaderRequest>) -> GrpcResult<Self::ObserveStream> {
        let service = self.clone();
        let (reports, stream) = mpsc::channel(1);

        tasks::spawn(async move {
            tokio::select! {
                Err(error) = service.report_leaders(call.into_inner().name, &reports) => {
                    let _ = reports.send(Err(error)).await;
                }
                () = reports.closed() => {}
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn resign(&self, call: Request<wire::ResignRequest>) -> GrpcResult<wire::ResignResponse> {
        let LeaderKey { key, rev, .. } = required(call.into_inner().leader)?;
        let delete = TxnOp::DeleteRange(deletion(key.clone()));

        let (header, _) = self.ask(KvRequest::Txn(guarded(key, Operand::Create(rev), delete))).await?;
        Ok(Response::new(wire::ResignResponse { header: Some(header) }))
    }
}
