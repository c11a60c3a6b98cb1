//! The Watch service. Each gRPC stream is one session with the replica.

use std::time::Duration;

use futures::{StreamExt, stream};
use grudge_nodes_core::runtime::driver::{ClientSession, Stopped};
use grudge_nodes_core::runtime::tasks;
use grudge_nodes_raft::kv::KvReplica;
use grudge_nodes_raft::kv::api::{KvReply, KvRequest, KvResponse, MAX_REQUEST_BYTES, StreamRequest, StreamResponse};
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
use crate::api::etcdserverpb::{WatchRequest, WatchResponse};
use crate::api::mvccpb::Event;
use crate::convert;
use crate::error::{status, stopped};
use crate::service::{EtcdService, FEW_ITEMS, convert_beside, mismatch};

/// The interval of the notifications that `progress_notify` asks for, as in etcd.
const NOTIFY_INTERVAL: Duration = Duration::from_secs(600);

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
                    request.and_then(|request| request.request_union).map(convert::stream_request)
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

/// Converts a response into messages, without their header.
fn messages(response: StreamResponse) -> Vec<WatchResponse> {
    let may_be_split = matches!(response, StreamResponse::Events { fragment: true, .. });
    let Some(whole) = convert::watch_response(response) else { return Vec::new() };
    if !may_be_split {
        return vec![whole];
    }

    let parts = split(whole.events);
    let count = parts.len();

    // All fragments but the last are marked, so that the client knows when to join them.
    parts
        .into_iter()
        .zip(1..)
        .map(|(events, nth)| WatchResponse { events, fragment: nth < count, ..convert::of_watch(whole.watch_id) })
        .collect()
}

/// Splits events into parts of at most the size of a request, or of a single event.
fn split(events: Vec<Event>) -> Vec<Vec<Event>> {
    let mut parts: Vec<Vec<Event>> = Vec::new();
    let mut bytes = 0;
    for event in events {
        bytes += event.encoded_len();

        match parts.last_mut() {
            Some(part) if bytes <= MAX_REQUEST_BYTES => part.push(event),
            _ => {
                bytes = event.encoded_len();
                parts.push(vec![event]);
            }
        }
    }

    parts
}

#[cfg(test)]
mod tests {
    use grudge_nodes_raft::kv::api::{KvEvent, KvPair};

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
