//! The Maintenance service.

use std::io::{self, BufWriter, Write};
use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::Position;
use grudge_nodes_core::replica::roster::MemberId;
use grudge_nodes_raft::kv::KvState;
use grudge_nodes_raft::kv::api::{AdminRequest, AdminResponse, Alarm, AlarmKind, Error};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::task::spawn_blocking;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::api::etcdserverpb::alarm_request::AlarmAction;
use crate::api::etcdserverpb::{self as wire, AlarmType};
use crate::backup::Backup;
use crate::error::status;
use crate::service::{ETCD_VERSION, EtcdService, GrpcResult, mismatch};

/// The size of the parts in which a snapshot is sent.
const BLOB_BYTES: usize = 32 << 10;

type SnapshotPart = Result<wire::SnapshotResponse, Status>;

/// A copy of the replica's state. Work on it takes as long as the store is large, and so has a thread of its own.
struct StateCopy {
    header: wire::ResponseHeader,
    state: Box<KvState>,
    _permit: OwnedSemaphorePermit,
}

impl EtcdService {
    async fn copy_to_hash(&self) -> Result<StateCopy, Status> {
        self.copy_state(Arc::clone(&self.hashes).acquire_owned().await.expect("it is never closed")).await
    }

    async fn copy_state(&self, _permit: OwnedSemaphorePermit) -> Result<StateCopy, Status> {
        match self.administer(AdminRequest::State).await? {
            (header, AdminResponse::State(state)) => Ok(StateCopy { header, state, _permit }),
            (_, other) => Err(mismatch(&other)),
        }
    }
}

impl StateCopy {
    async fn hash(self, digest: impl FnOnce(&KvState) -> u64 + Send + 'static) -> Result<u32, Status> {
        let hash = move || {
            let copy = self;
            digest(&copy.state) as u32
        };
        spawn_blocking(hash).await.map_err(|_| Status::internal("etcdserver: the hash has failed"))
    }

    fn send_backup(self, position: Position, parts: mpsc::Sender<SnapshotPart>) -> io::Result<()> {
        let backup = Backup::of(&self.state, position);
        let sender = BlobSender { header: self.header, remaining: backup.size(), parts };
        backup.write(BufWriter::with_capacity(BLOB_BYTES, sender))
    }
}

/// Sends the bytes that are written to it as the messages of a snapshot.
struct BlobSender {
    header: wire::ResponseHeader,
    remaining: u64,
    parts: mpsc::Sender<SnapshotPart>,
}

impl Write for BlobSender {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let blob = Bytes::copy_from_slice(&bytes[..bytes.len().min(BLOB_BYTES)]);
        let length = blob.len();
        self.remaining = self.remaining.saturating_sub(length as u64);

        let part = wire::SnapshotResponse { header: Some(self.header), remaining_bytes: self.remaining, blob };
        self.parts.blocking_send(Ok(part)).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn alarm_type(kind: AlarmKind) -> AlarmType {
    match kind {
        AlarmKind::NoSpace => AlarmType::Nospace,
        AlarmKind::Corrupt => AlarmType::Corrupt,
    }
}

/// Describes an alarm as etcd does among the errors of a status.
fn alarm_text(alarm: &Alarm) -> String {
    let member = if alarm.member.0 == 0 { String::new() } else { format!("memberID:{} ", alarm.member.0) };
    format!("{member}alarm:{} ", alarm_type(alarm.kind).as_str_name())
}

#[tonic::async_trait]
impl wire::maintenance_server::Maintenance for EtcdService {
    async fn alarm(&self, call: Request<wire::AlarmRequest>) -> GrpcResult<wire::AlarmResponse> {
        let call = call.into_inner();
        let kind = [AlarmKind::NoSpace, AlarmKind::Corrupt].into_iter().find(|kind| alarm_type(*kind) == call.alarm());
        let alarm = kind.map(|kind| Alarm { kind, member: MemberId(call.member_id) });

        let request = match (call.action(), alarm) {
            (AlarmAction::Get, _) => AdminRequest::Alarms,
            (AlarmAction::Activate, Some(alarm)) => AdminRequest::Raise(alarm),
            (AlarmAction::Deactivate, Some(alarm)) => AdminRequest::Clear(alarm),
            (_, None) => {
                let (header, _) = self.replica_status().await?;
                return Ok(Response::new(wire::AlarmResponse { header: Some(header), alarms: Vec::new() }));
            }
        };

        let (header, response) = self.administer(request).await?;
        let AdminResponse::Alarms(alarms) = response else { return Err(mismatch(&response)) };

        let wanted = alarms.into_iter().filter(|alarm| kind.is_none_or(|kind| kind == alarm.kind));
        let member = |it: Alarm| wire::AlarmMember { member_id: it.member.0, alarm: alarm_type(it.kind).into() };
        Ok(Response::new(wire::AlarmResponse { header: Some(header), alarms: wanted.map(member).collect() }))
    }

    async fn status(&self, _: Request<wire::StatusRequest>) -> GrpcResult<wire::StatusResponse> {
        let (header, replica) = self.replica_status().await?;
        let no_leader = replica.leader.is_none().then(|| Error::NoLeader.to_string());

        let size = i64::try_from(replica.size).unwrap_or(i64::MAX);
        Ok(Response::new(wire::StatusResponse {
            header: Some(header),
            version: format!("{ETCD_VERSION}+grudge"),
            db_size: size,
            leader: replica.leader_id.map_or(0, |leader| leader.0),
            raft_index: replica.commit_index,
            raft_term: replica.term,
            raft_applied_index: replica.applied_index,
            errors: no_leader.into_iter().chain(replica.alarms.iter().map(alarm_text)).collect(),
            db_size_in_use: size,
            is_learner: replica.is_learner,
        }))
    }

    async fn defragment(&self, _: Request<wire::DefragmentRequest>) -> GrpcResult<wire::DefragmentResponse> {
        let (header, _) = self.administer(AdminRequest::Defragment).await?;
        Ok(Response::new(wire::DefragmentResponse { header: Some(header) }))
    }

    async fn hash(&self, _: Request<wire::HashRequest>) -> GrpcResult<wire::HashResponse> {
        let copy = self.copy_to_hash().await?;
        let header = Some(copy.header);
        Ok(Response::new(wire::HashResponse { header, hash: copy.hash(KvState::digest).await? }))
    }

    async fn hash_kv(&self, call: Request<wire::HashKvRequest>) -> GrpcResult<wire::HashKvResponse> {
        let copy = self.copy_to_hash().await?;
        let header = Some(copy.header);
        let compacted = copy.state.compacted();

        let revision = match call.get_ref().revision {
            ..=0 => copy.state.revision(),
            revision if revision > copy.state.revision() => return Err(status(Error::FutureRevision)),
            revision if revision < compacted => return Err(status(Error::Compacted)),
            revision => revision,
        };

        let hash = copy.hash(move |state| state.digest_of_keys(revision)).await?;
        let compact_revision = if compacted == 0 { -1 } else { compacted };
        Ok(Response::new(wire::HashKvResponse { header, hash, compact_revision }))
    }

    type SnapshotStream = ReceiverStream<SnapshotPart>;

    async fn snapshot(&self, _: Request<wire::SnapshotRequest>) -> GrpcResult<Self::SnapshotStream> {
        // A backup lasts as long as its client likes, so no further one waits for it.
        let too_many = |_| Status::resource_exhausted("etcdserver: too many snapshots are being sent");
        let copy = self.copy_state(Arc::clone(&self.backups).try_acquire_owned().map_err(too_many)?).await?;
        let (_, replica) = self.replica_status().await?;
        let position = Position { index: replica.applied_index, term: replica.term };
        let (parts, stream) = mpsc::channel(4);

        // It fails only if the client has gone.
        spawn_blocking(move || copy.send_backup(position, parts));
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn move_leader(&self, call: Request<wire::MoveLeaderRequest>) -> GrpcResult<wire::MoveLeaderResponse> {
        let (header, _) = self.administer(AdminRequest::MoveLeader(MemberId(call.get_ref().target_id))).await?;
        Ok(Response::new(wire::MoveLeaderResponse { header: Some(header) }))
    }
}
