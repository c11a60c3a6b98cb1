//! Carries the requests and replies of one session between its socket and the replica, and slows a client down that
//! sends faster than it is answered.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use futures::FutureExt;
use grudge_nodes_core::runtime::driver::{Replies, Requests};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::server::{ConnectionError, Input, Output, ServerContext, Stream, beside, read_body};
use super::traffic::{Entry, Outstanding, SessionRecord, lock};
use super::wire::{ReadOnlyField, decode_connect, decode_request, encode_reply};
use crate::znode::{ClientOp, ClientOrigin, LocalOp, NodeOp, ReadOp, WriteOp, ZkReplica, ZkReply, ZkRequest};

/// The [`weight`] of the unanswered requests at which no more are read from a connection.
const MAX_OUTSTANDING: u32 = 1_024;
/// The bytes of all unanswered requests beyond which each connection gets only one more.
const MAX_SERVER_BYTES: usize = 32 << 20;

/// The time that a client gets to close its end of a connection.
const LINGER: Duration = Duration::from_secs(1);

/// A request that waits for its answer.
struct Unanswered<'a> {
    operation: &'static str,
    since: Instant,
    _permit: SemaphorePermit<'a>,
    _outstanding: Outstanding<'a>,
}

/// Serves a connection that began with a connect request, until either side ends it.
pub(super) async fn serve(
    first: &[u8],
    Stream { mut input, mut output, subject }: Stream,
    entry: &Entry<'_>,
    shared: &ServerContext,
) -> Result<(), ConnectionError> {
    let (connect, field) = decode_connect(first)?;
    let address = Some(entry.record().from.ip());
    let origin =
        ClientOrigin { address, subject, accepts_read_only: field == ReadOnlyField::Set, finishes_reads: true };

    let mut replica_session = shared.handle.connect().await?;
    let requests = &replica_session.requests;
    requests.send(ZkRequest::ConnectFrom(connect, Box::new(origin))).await?;

    let room = Semaphore::new(MAX_OUTSTANDING as usize);
    // Answers come in the order of the requests, and each releases the permit of its own.
    let unanswered = Mutex::default();

    let end = tokio::select! {
        end = read(&mut input, requests, &room, &unanswered, entry, shared) => end,
        end = write(&mut output, &mut replica_session.replies, &unanswered, field, entry) => end,
    };

    requests.send(ZkRequest::Disconnected).await?;

    // A socket that is closed with unread requests is reset, which can destroy the last answers on their way.
    let linger = async {
        let _ = output.shutdown().await;
        tokio::io::copy(&mut input, &mut tokio::io::sink()).await
    };
    let _ = timeout(LINGER, linger).await;
    end
}

/// Forwards requests until the client disconnects.
async fn read<'a>(
    input: &mut Input,
    requests: &Requests<ZkReplica>,
    room: &'a Semaphore,
    unanswered: &Mutex<VecDeque<Unanswered<'a>>>,
    entry: &Entry<'_>,
    shared: &'a ServerContext,
) -> Result<(), ConnectionError> {
    loop {
        let length = input.read_i32().await?;
        let frame = read_body(input, length).await?;
        let (xid, op) = decode_request(&frame)?;
        entry.count(|counts| counts.received += 1);

        // At the server's limit a connection waits for its own answers, and not for those of others. So a client that
        // does not read cannot stop them.
        if is_at_limit(shared) {
            drop(room.acquire_many(MAX_OUTSTANDING).await);
        }

        // Waiting here stops the reading, so TCP slows the client down.
        let _permit = room.acquire_many(weight(&op, frame.len())).await.expect("it is never closed");
        let _outstanding = shared.traffic.begin(frame.len());
        entry.record().queued += 1;

        let request = Unanswered { operation: name(&op), since: Instant::now(), _permit, _outstanding };
        lock(unanswered).push_back(request);
        requests.send(ZkRequest::Op { xid, op }).await?;
    }
}

fn is_at_limit(ServerContext { traffic, options, .. }: &ServerContext) -> bool {
    traffic.outstanding.load(Ordering::Relaxed) >= options.outstanding_limit
        || traffic.outstanding_bytes.load(Ordering::Relaxed) >= MAX_SERVER_BYTES
}

/// Returns the share of [`MAX_OUTSTANDING`] that a request takes. It bounds the memory that waits for a client
/// that does not read: data is shared with the tree until it is replaced, but lists are copied.
fn weight(op: &ClientOp, bytes: usize) -> u32 {
    let answer = match op {
        ClientOp::Local(LocalOp::Read(ReadOp::GetData { .. })) => 16,
        ClientOp::Local(
            LocalOp::Read(ReadOp::GetChildren { .. } | ReadOp::GetAcl { .. } | ReadOp::GetEphemerals { .. })
            | LocalOp::MultiRead(_),
        ) => 256,
        _ => 1,
    };
    answer + (bytes / 2_048) as u32
}

/// Returns ZooKeeper's short name of an operation.
fn name(op: &ClientOp) -> &'static str {
    match op {
        ClientOp::Write(WriteOp::Node(NodeOp::Create(_))) => "CREA",
        ClientOp::Write(WriteOp::Node(NodeOp::Delete { .. })) => "DELE",
        ClientOp::Write(WriteOp::Node(NodeOp::SetData { .. })) => "SETD",
        ClientOp::Write(WriteOp::Node(NodeOp::SetAcl { .. })) => "SETA",
        ClientOp::Write(WriteOp::Multi(_)) => "MULT",
        ClientOp::Write(WriteOp::CloseSession) => "CLOS",
        ClientOp::Sync { .. } => "SYNC",
        ClientOp::Reconfig(_) => "RECO",
        ClientOp::Local(LocalOp::Ping) => "PING",
        ClientOp::Local(LocalOp::Read(ReadOp::Exists { .. })) => "EXIS",
        ClientOp::Local(LocalOp::Read(ReadOp::GetData { .. })) => "GETD",
        ClientOp::Local(LocalOp::Read(ReadOp::GetChildren { .. })) => "GETC",
        ClientOp::Local(LocalOp::Read(ReadOp::GetAcl { .. })) => "GETA",
        ClientOp::Local(LocalOp::MultiRead(_)) => "MLTR",
        ClientOp::Local(LocalOp::SetWatches(_)) => "SETW",
        ClientOp::Local(LocalOp::AddWatch { .. }) => "ADDW",
        _ => "NA",
    }
}

/// Writes replies until the server closes the connection. Replies that are ready leave in one write.
async fn write(
    output: &mut Output,
    replies: &mut Replies<ZkReplica>,
    unanswered: &Mutex<VecDeque<Unanswered<'_>>>,
    field: ReadOnlyField,
    entry: &Entry<'_>,
) -> Result<(), ConnectionError> {
    loop {
        // The buffer is flushed only when no further reply is ready.
        let next = match replies.next().now_or_never() {
            Some(reply) => reply,
            None => {
                output.flush().await?;
                replies.next().await
            }
        };

        match next {
            Some(ZkReply::Answer { xid, zxid, .. }) => {
                lock(unanswered).pop_front().into_iter().for_each(|request| note_answer(entry, &request, xid, zxid));
            }
            Some(
                ZkReply::Connected { session: id, timeout_ms, .. }
                | ZkReply::ConnectedReadOnly { session: id, timeout_ms, .. },
            ) => {
                let last_answer = SystemTime::now();
                let session =
                    SessionRecord { id, timeout_ms, last_operation: "SESS", last_xid: 0, last_zxid: 0, last_answer };
                entry.record().session = Some(session);
            }
            _ => {}
        }

        let frame = match next {
            Some(ZkReply::Answer { xid, zxid, result: Ok(result) }) if result.is_unfinished() => {
                beside(move || encode_reply(&ZkReply::Answer { xid, zxid, result: result.finish() }, field)).await?
            }
            _ => next.as_ref().and_then(|reply| encode_reply(reply, field)),
        };

        // There is no frame if the replica has stopped, or closes the connection.
        let Some(frame) = frame else { return Ok(output.shutdown().await?) };

        entry.count(|counts| counts.sent += 1);
        output.write_all(&frame).await?;
    }
}

fn note_answer(entry: &Entry<'_>, request: &Unanswered<'_>, xid: i32, zxid: i64) {
    let latency = request.since.elapsed();
    entry.count(|counts| counts.latency.add(latency));

    let mut record = entry.record();
    record.queued -= 1;
    if let Some(session) = &mut record.session {
        session.last_operation = request.operation;
        session.last_zxid = zxid;
        session.last_answer = SystemTime::now();

        // Negative numbers are reserved for pings and the like.
        session.last_xid = if xid >= 0 { xid } else { session.last_xid };
    }
}
