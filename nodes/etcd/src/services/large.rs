//! The responses of the KV and Watch services. A large one is encoded while it is sent: to encode it as a whole would stop the
//! replica meanwhile, and keep a copy of all its values for a client that does not read.
//!
//! In protobuf the fields of a message may come in any order. So the items of a list are sent first, then the rest.

use std::convert::Infallible;
use std::iter::{from_fn, once};
use std::mem::take;

use bytes::{Bytes, BytesMut};
use futures::{Stream, StreamExt, stream};
use grudge_nodes_core::runtime::tasks;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response};
use http_body_util::StreamBody;
use hyper::body::Frame;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use tonic::Status;
use tonic::body::Body;

use crate::api::etcdserverpb::WatchResponse;
use crate::api::etcdserverpb::response_op::Response as AnyResponse;
use crate::api::mvccpb::KeyValue;

/// The size of a response that counts as large, and of its chunks. Larger values are not copied.
const CHUNK: usize = 16 << 10;
/// The number of chunks that are encoded on the replica's thread, and in each later batch.
const FIRST_CHUNKS: usize = 8;
const CHUNKS_PER_BATCH: usize = 32;

/// The length of gRPC's prefix of a message: a flag for compression, and the length.
pub(crate) const PREFIX_BYTES: usize = 5;

/// The bytes of a message, which are encoded when they are taken.
pub(super) type Chunks = Box<dyn Iterator<Item = Bytes> + Send>;

/// Returns the response that has this message.
pub(super) fn respond(message: AnyResponse) -> Result<Response<Body>, Status> {
    let length = match &message {
        AnyResponse::ResponseRange(it) => it.encoded_len(),
        AnyResponse::ResponsePut(it) => it.encoded_len(),
        AnyResponse::ResponseDeleteRange(it) => it.encoded_len(),
        AnyResponse::ResponseTxn(it) => it.encoded_len(),
    };

    match message {
        AnyResponse::ResponseRange(it) if length <= CHUNK => Ok(respond_whole(&it)),
        AnyResponse::ResponseDeleteRange(it) if length <= CHUNK => Ok(respond_whole(&it)),
        AnyResponse::ResponseTxn(it) if length <= CHUNK => Ok(respond_whole(&it)),
        large => Ok(response_of(paced(Box::new(chunks(once(prefix(length)?).chain(parts(large))))))),
    }
}

/// Returns the response that has this message, encoded as a whole.
pub(super) fn respond_whole(message: &impl Message) -> Response<Body> {
    response_of(stream::iter([prefixed(message)]))
}

fn prefix(length: usize) -> Result<Bytes, Status> {
    let too_large = |_| Status::resource_exhausted("the response is larger than 2 GiB: ask for less at a time");
    Ok([&[0][..], &i32::try_from(length).map_err(too_large)?.to_be_bytes()].concat().into())
}

/// Encodes a message of a stream of watches lazily, with its prefix.
pub(super) fn watch_chunks(mut message: WatchResponse) -> Result<Chunks, Status> {
    let length = message.encoded_len();
    if length <= CHUNK {
        return Ok(Box::new(once(prefixed(&message))));
    }

    let events = take(&mut message.events).into_iter().flat_map(|mut event| {
        let start = field(11, event.encoded_len());
        let both = pairs(2, Vec::from_iter(event.kv.take())).chain(pairs(3, Vec::from_iter(event.prev_kv.take())));
        [start, whole(&event)].into_iter().chain(both)
    });
    Ok(Box::new(chunks([prefix(length)?, whole(&message)].into_iter().chain(events))))
}

/// Encodes a message with its prefix.
fn prefixed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX_BYTES + length);
    bytes.push(0);
    bytes.extend((length as u32).to_be_bytes());

    message.encode(&mut bytes).expect("a vector grows");
    bytes.into()
}

/// Returns a response with these bytes, and the status of success after them.
fn response_of(bytes: impl Stream<Item = Bytes> + Send + 'static) -> Response<Body> {
    let ok = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    response_with(bytes.map(Frame::data).chain(stream::iter([Frame::trailers(ok)])))
}

/// Returns a response with these frames.
pub(super) fn response_with(frames: impl Stream<Item = Frame<Bytes>> + Send + 'static) -> Response<Body> {
    let mut response = Response::new(Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>))));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Takes the first chunks of a message at once, and the rest on another thread, which also frees the message.
pub(super) fn paced(mut chunks: Chunks) -> impl Stream<Item = Bytes> {
    let first = Vec::from_iter(chunks.by_ref().take(FIRST_CHUNKS));
    let rest = Unsent((first.len() == FIRST_CHUNKS).then_some(chunks));

    let batches = stream::unfold(rest, async |mut rest: Unsent| {
        let mut chunks = rest.0.take()?;
        let next_batch = move || {
            let batch = Vec::from_iter(chunks.by_ref().take(CHUNKS_PER_BATCH));
            let rest = Unsent((batch.len() == CHUNKS_PER_BATCH).then_some(chunks));
            (stream::iter(batch), rest)
        };
        tokio::task::spawn_blocking(next_batch).await.ok()
    });
    stream::iter(first).chain(batches.flatten())
}

/// The rest of a large message. If its client leaves, it is freed on another thread.
struct Unsent(Option<Chunks>);

impl Drop for Unsent {
    fn drop(&mut self) {
        if let Some(chunks) = self.0.take() {
            tasks::discard(Box::new(chunks));
        }
    }
}

/// Joins small parts into chunks. A part that is larger than a chunk passes through without a copy.
fn chunks(parts: impl Iterator<Item = Bytes>) -> impl Iterator<Item = Bytes> {
    let mut parts = parts.peekable();
    from_fn(move || {
        let mut chunk = BytesMut::new();
        while let Some(part) = parts.next_if(|part| chunk.len() + part.len() <= CHUNK) {
            chunk.extend_from_slice(&part);
        }
        if chunk.is_empty() { parts.next() } else { Some(chunk.freeze()) }
    })
}

/// Encodes a message lazily, in parts. The numbers are those of the fields in `etcd.proto`.
fn parts(message: AnyResponse) -> Chunks {
    match message {
        AnyResponse::ResponseRange(mut it) => Box::new(pairs(2, take(&mut it.kvs)).chain([whole(&it)])),
        AnyResponse::ResponseDeleteRange(mut it) => Box::new(pairs(3, take(&mut it.prev_kvs)).chain([whole(&it)])),
        AnyResponse::ResponsePut(it) => Box::new(once(whole(&it))),
        AnyResponse::ResponseTxn(mut it) => {
            let nested = take(&mut it.responses).into_iter().filter_map(|op| op.response).map(|response| {
                // Each response lies in a field of a `ResponseOp`, so two field headers precede it.
                let inner = match &response {
                    AnyResponse::ResponseRange(it) => field(1, it.encoded_len()),
                    AnyResponse::ResponsePut(it) => field(2, it.encoded_len()),
                    AnyResponse::ResponseDeleteRange(it) => field(3, it.encoded_len()),
                    AnyResponse::ResponseTxn(it) => field(4, it.encoded_len()),
                };
                [field(3, response.encoded_len()), inner].into_iter().chain(parts(response))
            });

            // The lengths take as long as the lists are, and are computed now and not while the response is sent.
            Box::new(Vec::from_iter(nested).into_iter().flatten().chain([whole(&it)]))
        }
    }
}

/// Encodes pairs as the repeated field `number`. Each value is a part of its own, which shares the store's memory.
fn pairs(number: u32, pairs: Vec<KeyValue>) -> impl Iterator<Item = Bytes> {
    pairs.into_iter().flat_map(move |mut pair| {
        let start = field(number, pair.encoded_len());
        let value = take(&mut pair.value);

        // Protobuf leaves out a field that is empty.
        let value_start = if value.is_empty() { Bytes::new() } else { field(5, value.len()) };
        [start, whole(&pair), value_start, value]
    })
}

/// Encodes the key and the length with which a field begins.
fn field(number: u32, length: usize) -> Bytes {
    let mut bytes = BytesMut::new();
    encode_key(number, WireType::LengthDelimited, &mut bytes);
    encode_varint(length as u64, &mut bytes);
    bytes.freeze()
}

fn whole(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::etcdserverpb::{DeleteRangeResponse, PutResponse, RangeResponse, ResponseOp, TxnResponse};

    #[test]
    fn the_chunks_are_the_message_and_share_its_large_values() {
        let kvs =
            [0, 9, 3 * CHUNK].map(|size| KeyValue { value: vec![7; size].into(), lease: 4, ..KeyValue::default() });
        let txn = |all: Vec<_>| TxnResponse {
            header: None,
            succeeded: true,
            responses: all.into_iter().map(|it| ResponseOp { response: Some(it) }).collect(),
        };

        let range = AnyResponse::ResponseRange(RangeResponse { header: None, kvs: kvs.to_vec(), more: true, count: 5 });
        let message = txn(vec![
            AnyResponse::ResponsePut(PutResponse::default()),
            AnyResponse::ResponseDeleteRange(DeleteRangeResponse { header: None, deleted: 3, prev_kvs: kvs.to_vec() }),
            AnyResponse::ResponseTxn(txn(vec![range])),
        ]);

        let chunks = Vec::from_iter(chunks(parts(AnyResponse::ResponseTxn(message.clone()))));
        assert_eq!(chunks.iter().filter(|chunk| chunk.as_ptr() == kvs[2].value.as_ptr()).count(), 2);
        assert_eq!(chunks.concat().len(), message.encoded_len());
        assert_eq!(TxnResponse::decode(&chunks.concat()[..]), Ok(message));
    }
}
