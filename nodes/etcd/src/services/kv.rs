//! The KV service. Nearly all calls are its own, so it reads and writes gRPC's messages itself: that spares the buffers
//! that tonic allocates for each call, and lets a large response share the memory of the store.

use bytes::{Buf, Bytes, BytesMut};
use grudge_nodes_raft::kv::api::{AdminRequest, Error, KvRequest, KvResponse, MAX_REQUEST_BYTES, OpResponse};
use http::Response;
use http_body_util::BodyExt;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use tonic::Status;
use tonic::body::Body;

use super::large::{PREFIX_BYTES, respond, respond_whole};
use crate::api::etcdserverpb::response_op::Response::{ResponseDeleteRange, ResponseRange, ResponseTxn};
use crate::api::etcdserverpb::{self as wire, kv_server};
use crate::convert;
use crate::error::status;
use crate::service::{EtcdService, FEW_ITEMS, convert_beside, mismatch};

/// The largest message: a request, and the overhead that etcd allows for gRPC.
const MAX_MESSAGE_BYTES: usize = MAX_REQUEST_BYTES + (512 << 10);
/// The most conditions and operations of a transaction, with all nested ones. Two bytes of one become hundreds.
const MAX_TXN_PARTS: usize = 1 << 16;

impl EtcdService {
    pub(super) async fn call_kv(&self, method: &str, body: Body) -> Result<Response<Body>, Status> {
        let parse: fn(Bytes) -> Result<KvRequest, Status> = match method {
            "Range" => |message| Ok(KvRequest::Range(convert::range(decode(message)?))),
            "Put" => |message| Ok(KvRequest::Put(convert::put(decode(message)?))),
            "DeleteRange" => |message| Ok(KvRequest::DeleteRange(convert::delete_range(decode(message)?))),
            "Txn" => |message| {
                check_parts(&message)?;
                Ok(KvRequest::Txn(convert::txn(decode(message)?)?))
            },
            "Compact" => return Box::pin(self.compact(decode(read_message(body).await?)?)).await,
            _ => return Err(super::unknown_method(kv_server::SERVICE_NAME, method)),
        };

        let message = read_message(body).await?;
        let _permit = if method == "Range" { None } else { Some(self.admit(message.len()).await) };

        let (header, response) = self.ask(parse(message)?).await?;
        let pairs = match &response {
            KvResponse::Range(it) => it.kvs.len(),
            KvResponse::DeleteRange(it) => it.prev_kvs.len(),
            KvResponse::Txn(it) => it.responses.iter().map(count_pairs).sum(),
            _ => 0,
        };

        let encode = move || match response {
            KvResponse::Range(it) => respond(ResponseRange(convert::range_response(header, it))),
            KvResponse::Put(it) => Ok(respond_whole(&convert::put_response(header, it))),
            KvResponse::Txn(it) => respond(ResponseTxn(convert::txn_response(header, it))),
            KvResponse::DeleteRange(it) => respond(ResponseDeleteRange(convert::delete_range_response(header, it))),
            other => Err(mismatch(&other)),
        };
        convert_beside(pairs > FEW_ITEMS, encode).await
    }

    async fn compact(&self, request: wire::CompactionRequest) -> Result<Response<Body>, Status> {
        let (header, _) = self.ask(KvRequest::Compact { revision: request.revision }).await?;
        if request.physical {
            self.administer(AdminRequest::Purge).await?;
        }
        Ok(respond_whole(&wire::CompactionResponse { header: Some(header) }))
    }
}

fn count_pairs(response: &OpResponse) -> usize {
    match response {
        OpResponse::Range(it) => it.kvs.len(),
        OpResponse::Put(_) => 1,
        OpResponse::DeleteRange(it) => it.prev_kvs.len(),
        OpResponse::Txn(it) => it.responses.iter().map(count_pairs).sum(),
    }
}

/// Reads the one message of a call.
pub(super) async fn read_message(mut body: Body) -> Result<Bytes, Status> {
    // Most messages come in one frame, and need no copy.
    let mut first = Bytes::new();
    let mut joined = BytesMut::new();

    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        if first.is_empty() && joined.is_empty() {
            first = data;
        } else if !data.is_empty() {
            joined.extend_from_slice(&std::mem::take(&mut first));
            joined.extend_from_slice(&data);
        }

        let received: &[u8] = if joined.is_empty() { &first } else { &joined };
        if announced_length(received)?.is_some_and(|length| received.len() > PREFIX_BYTES + length) {
            return Err(Status::internal("grpc: the call has more than one message"));
        }
    }

    let mut received = if joined.is_empty() { first } else { joined.freeze() };
    if announced_length(&received)?.is_none_or(|length| received.len() < PREFIX_BYTES + length) {
        return Err(Status::internal("grpc: the call has ended before its message"));
    }

    received.advance(PREFIX_BYTES);
    Ok(received)
}

/// Returns the length in the prefix of a message, once that has come.
fn announced_length(received: &[u8]) -> Result<Option<usize>, Status> {
    let Some(&[is_compressed, ref length @ ..]) = received.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;

    if is_compressed != 0 {
        Err(Status::unimplemented("grpc: compressed messages are not supported"))
    } else if length > MAX_MESSAGE_BYTES {
        let text = format!("grpc: received message larger than max ({length} vs. {MAX_MESSAGE_BYTES})");
        Err(Status::resource_exhausted(text))
    } else {
        Ok(Some(length))
    }
}

/// Counts the parts of a transaction before it is decoded. What is malformed is left to the decoder.
fn check_parts(txn: &[u8]) -> Result<(), Status> {
    const CONDITION: u32 = 1;
    const NESTED: u32 = 4;

    if txn.len() <= 2 * MAX_TXN_PARTS {
        return Ok(());
    }

    let mut parts = 0;
    let mut waiting = vec![txn];
    while let Some(txn) = waiting.pop() {
        for (number, part) in nested_fields(txn) {
            parts += 1;
            if parts > MAX_TXN_PARTS {
                return Err(status(Error::TooManyOps));
            }

            if number != CONDITION {
                waiting.extend(nested_fields(part).filter(|(number, _)| *number == NESTED).map(|(_, txn)| txn));
            }
        }
    }
    Ok(())
}

/// Iterates over the fields of a message, each with its number, and with its bytes if it has a length.
fn nested_fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        let (number, kind) = decode_key(&mut message).ok()?;
        let length = match kind {
            WireType::LengthDelimited => usize::try_from(decode_varint(&mut message).ok()?).ok()?,
            WireType::Varint => decode_varint(&mut message).map(|_| 0).ok()?,
            WireType::ThirtyTwoBit => 4,
            WireType::SixtyFourBit => 8,
            WireType::StartGroup | WireType::EndGroup => 0,
        };
        Some((number, message.split_off(..length)?))
    })
}

pub(super) fn decode<T: Message + Default>(message: Bytes) -> Result<T, Status> {
    // Decoding from a slice copies the keys, which would otherwise keep the connection's whole buffer alive.
    T::decode(&message[..]).map_err(|error| Status::internal(format!("grpc: error unmarshalling request: {error}")))
}
