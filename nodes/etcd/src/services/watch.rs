//! The Watch service. Each gRPC stream is one session with the replica.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use grudge_nodes_core::runtime::driver::{ClientSession, Stopped};
use grudge_nodes_core::runtime::tasks;
use grudge_nodes_raft::kv::KvReplica;
use grudge_nodes_raft::kv::api::{
    KeySpan, KvEvent, KvReply, KvRequest, KvResponse, MAX_REQUEST_BYTES, StreamRequest, StreamResponse, WatchOptions,
    WatchSpec,
};
use hyper::body::Frame;
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codec::Codec;
use tonic::{Status, Streaming};
use tonic_prost::ProstCodec;

use super::large::{Chunks, paced, response_with, watch_chunks};
use crate::api::etcdserverpb::watch_create_request::FilterType;
use crate::api::etcdserverpb::watch_request::RequestUnion;
use crate::api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use crate::api::mvccpb::{Event, event::EventType};
use crate::convert::key_value;
use crate::error::{status, stopped};
use crate::service::{EtcdService, FEW_ITEMS, convert_beside, mismatch};

/// The interval of the notifications that `progress_notify` asks for, as in etcd.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(600);
/// The id in a response that concerns no single watch.
const NO_WATCH: i64 = -1;

type Outgoing = Result<Chunks, Status>;

impl EtcdService {
    /// Opens a stream. Its responses are encoded while they are sent, since one revision can have any size.
    pub(super) async fn call_watch(&self, body: Body) -> Result<http::Response<Body>, Status> {
        let decoder = ProstCodec::<WatchResponse, WatchRequest>::default().decoder();
        let requests = Streaming::new_request(decoder, body, None, None);

        let service = self.clone();
        let mut session = self.handle.connect().await.map_err(stopped)?;

        // The queue holds one message, so a client that does not read holds back the acknowledgements, and with them
        // the replica's events.
        let (responses, stream) = mpsc::channel(1);
        tasks::spawn(async move {
            let relayed = service.relay(requests, &mut session, &responses).await;

            // The replica or the client may be gone already.
            let _ = session.requests.send(KvRequest::Watch(StreamRequest::Close)).await;
            if let Err(status) = relayed {
                let _ = responses.send(Err(status)).await;
            }
        });

        let frames = |message: Outgoing| match message {
            Ok(chunks) => paced(chunks).map(Frame::data).boxed(),
            Err(status) => stream::iter([Frame::trailers(super::trailers(&status))]).boxed(),
        };
        Ok(response_with(ReceiverStream::new(stream).flat_map(frames)))
    }

    /// Passes requests and responses on until the client has gone. It may close its own direction earlier.
    async fn relay(
        &self,
        mut requests: Streaming<WatchRequest>,
        session: &mut ClientSession<KvReplica>,
        responses: &mpsc::Sender<Outgoing>,
    ) -> Result<(), Status> {
        let mut notify = interval_at(Instant::now() + NOTIFY_INTERVAL, NOTIFY_INTERVAL);
        let mut receiving = true;
        loop {
            let request = tokio::select! {
                () = responses.closed() => return Ok(()),
                _ = notify.tick() => Some(StreamRequest::Notify),
                request = requests.message(), if receiving => {
                    let request = request?;
                    receiving = request.is_some();
                    request.and_then(stream_request)
                }
                reply = session.replies.next() => {
                    let reply = reply.ok_or(Stopped).map_err(stopped)?;
                    self.pass_on(reply, responses).await?
                }
            };

            if let Some(request) = request {
                session.requests.send(KvRequest::Watch(request)).await.map_err(stopped)?;
            }
        }
    }

    /// Waits until the client takes a response. Returns the acknowledgement that the replica expects for it.
    async fn pass_on(
        &self,
        reply: KvReply,
        responses: &mpsc::Sender<Outgoing>,
    ) -> Result<Option<StreamRequest>, Status> {
        let reply = reply.map_err(status)?;
        let KvResponse::Watch(response) = reply.response else { return Err(mismatch(&reply.response)) };
        let acknowledgement = matches!(response, StreamResponse::Events { .. }).then_some(StreamRequest::Acknowledge);

        let header = Some(self.header(reply.header));
        let is_large = matches!(&response, StreamResponse::Events { events, .. } if events.len() > FEW_ITEMS);
        let encode =
            move || messages(response).into_iter().map(|it| watch_chunks(WatchResponse { header, ..it })).collect();

        for message in convert_beside::<Vec<Chunks>>(is_large, encode).await? {
            responses.send(Ok(message)).await.map_err(|_| Status::cancelled("the client has gone"))?;
        }
        Ok(acknowledgement)
    }
}

fn stream_request(request: WatchRequest) -> Option<StreamRequest> {
    Some(match request.request_union? {
        RequestUnion::CreateRequest(create) => StreamRequest::Create(spec(create)),
        RequestUnion::CancelRequest(cancel) => StreamRequest::Cancel(cancel.watch_id),
        RequestUnion::ProgressRequest(_) => StreamRequest::Progress,
    })
}

fn spec(request: WatchCreateRequest) -> WatchSpec {
    let WatchCreateRequest { key, range_end, start_revision, progress_notify, filters, prev_kv, watch_id, fragment } =
        request;
    let no_put = filters.contains(&FilterType::Noput.into());
    let no_delete = filters.contains(&FilterType::Nodelete.into());

    // As in etcd, an empty key stands for the smallest one.
    let key = if key.is_empty() { Bytes::from_static(&[0]) } else { key };
    let options = WatchOptions { no_put, no_delete, prev_kv, progress_notify, fragment };
    WatchSpec { id: watch_id, span: KeySpan::from_wire(key, range_end), start_revision, options }
}

/// Converts a response into messages, without their header.
fn messages(response: StreamResponse) -> Vec<WatchResponse> {
    let of = |watch_id| WatchResponse { watch_id, ..WatchResponse::default() };

    vec![match response {
        StreamResponse::Created(id) => WatchResponse { created: true, ..of(id) },

        // etcd reports a refusal as a watch that is created and canceled at once.
        StreamResponse::Refused(reason) => {
            WatchResponse { created: true, canceled: true, cancel_reason: reason.to_owned(), ..of(NO_WATCH) }
        }
        StreamResponse::Canceled(id) => WatchResponse { canceled: true, ..of(id) },
        StreamResponse::Compacted { id, revision } => {
            WatchResponse { canceled: true, compact_revision: revision, ..of(id) }
        }
        StreamResponse::Progress(id) => of(id.unwrap_or(NO_WATCH)),
        StreamResponse::Events { id, events, fragment } => {
            let parts = split(events, if fragment { MAX_REQUEST_BYTES } else { usize::MAX });
            let count = parts.len();

            // All fragments but the last are marked, so that the client knows when to join them.
            return parts
                .into_iter()
                .zip(1..)
                .map(|(events, nth)| WatchResponse { events, fragment: nth < count, ..of(id) })
                .collect();
        }
    }]
}

/// Splits events into parts of at most that size, or of a single event. There is no empty part, which a client would
/// take for a progress notification.
fn split(events: Vec<KvEvent>, max_bytes: usize) -> Vec<Vec<Event>> {
    let mut parts: Vec<Vec<Event>> = Vec::new();
    let mut bytes = 0;
    for event in events {
        let kind = if event.is_deletion() { EventType::Delete } else { EventType::Put };
        let event = Event { r#type: kind.into(), kv: Some(key_value(event.kv)), prev_kv: event.prev_kv.map(key_value) };
        bytes += event.encoded_len();

        match parts.last_mut().filter(|_| bytes <= max_bytes) {
            Some(part) => part.push(event),
            None => {
                bytes = event.encoded_len();
                parts.push(vec![event]);
            }
        }
    }

    parts
}

#[cfg(test)]
mod tests {
    use grudge_nodes_raft::kv::api::KvPair;

    use super::*;

    /// Returns the number of events and the flag `fragment` of each message for `count` events of 600 kB.
    fn shapes(count: usize, fragment: bool) -> Vec<(usize, bool)> {
        let event = KvEvent { kv: KvPair { value: vec![0; 600_000].into(), ..KvPair::default() }, prev_kv: None };
        let messages = messages(StreamResponse::Events { id: 0, events: vec![event; count], fragment });
        messages.iter().map(|message| (message.events.len(), message.fragment)).collect()
    }

    #[test]
    fn a_large_response_is_split_only_on_request() {
        assert_eq!(shapes(5, true), [(2, true), (2, true), (1, false)]);
        assert_eq!(shapes(5, false), [(5, false)]);
    }

    #[test]
    fn no_events_make_no_message() {
        assert_eq!(shapes(0, false), []);
    }
}
