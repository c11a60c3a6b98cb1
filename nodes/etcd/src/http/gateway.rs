//! etcd's gateway for JSON. Each request becomes a gRPC call of this process, so it behaves as that does.
//!
//! Messages have protobuf's mapping to JSON, with the field names of the API. A stream is a sequence of objects, and
//! each response in it is a line `{"result": …}`.

use std::sync::{Arc, LazyLock};

use bytes::{Buf, Bytes, BytesMut};
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderName, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};
use serde_json::json;
use tokio::sync::{Semaphore, SemaphorePermit};
use tonic::body::Body;
use tonic::{Code, Status};

use super::transcode::{to_json, to_protobuf};
use super::{JSON, of_json, refusal, response};
use crate::service::{EtcdService, convert_beside};
use crate::services::{self, PREFIX_BYTES, refuse_auth};

/// The largest request. Base64 makes a value a third longer.
const MAX_REQUEST_BYTES: usize = 3 << 20;
/// The largest response, as protobuf. It is converted as a whole, and takes several times that in memory.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// The room for all large responses that are being converted or wait for their clients.
static ROOM: Semaphore = Semaphore::const_new(MAX_RESPONSE_BYTES);
/// A longer message is converted on another thread, so that the replica goes on meanwhile.
const MAX_INLINE_BYTES: usize = 64 << 10;
/// The prefix of a header that is metadata of the call.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// The paths after `/v3/`, each with its service and method.
const ROUTES: &[(&str, &str, &str)] = &[
    ("kv/range", "KV", "Range"),
    ("kv/put", "KV", "Put"),
    ("kv/deleterange", "KV", "DeleteRange"),
    ("kv/txn", "KV", "Txn"),
    ("kv/compaction", "KV", "Compact"),
    ("watch", "Watch", "Watch"),
    ("lease/grant", "Lease", "LeaseGrant"),
    ("lease/revoke", "Lease", "LeaseRevoke"),
    ("kv/lease/revoke", "Lease", "LeaseRevoke"),
    ("lease/keepalive", "Lease", "LeaseKeepAlive"),
    ("lease/timetolive", "Lease", "LeaseTimeToLive"),
    ("kv/lease/timetolive", "Lease", "LeaseTimeToLive"),
    ("lease/leases", "Lease", "LeaseLeases"),
    ("kv/lease/leases", "Lease", "LeaseLeases"),
    ("cluster/member/add", "Cluster", "MemberAdd"),
    ("cluster/member/remove", "Cluster", "MemberRemove"),
    ("cluster/member/update", "Cluster", "MemberUpdate"),
    ("cluster/member/list", "Cluster", "MemberList"),
    ("cluster/member/promote", "Cluster", "MemberPromote"),
    ("cluster/member/set-voters", "Cluster", "MemberSetVoters"),
    ("maintenance/alarm", "Maintenance", "Alarm"),
    ("maintenance/status", "Maintenance", "Status"),
    ("maintenance/defragment", "Maintenance", "Defragment"),
    ("maintenance/hash", "Maintenance", "Hash"),
    ("maintenance/hashkv", "Maintenance", "HashKV"),
    ("maintenance/snapshot", "Maintenance", "Snapshot"),
    ("maintenance/transfer-leadership", "Maintenance", "MoveLeader"),
    ("lock/lock", "Lock", "Lock"),
    ("lock/unlock", "Lock", "Unlock"),
    ("election/campaign", "Election", "Campaign"),
    ("election/proclaim", "Election", "Proclaim"),
    ("election/leader", "Election", "Leader"),
    ("election/observe", "Election", "Observe"),
    ("election/resign", "Election", "Resign"),
];

static API: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(grudge_etcd_api::DESCRIPTORS).expect("`make proto` has written it"));

fn method_at(path: &str) -> Option<MethodDescriptor> {
    let (_, service, method) = ROUTES.iter().find(|(route, ..)| *route == path)?;
    API.services().find(|it| it.name() == *service)?.methods().find(|it| it.name() == *method)
}

/// Answers a request whose path continues with `path` after `/v3/`.
pub(super) async fn respond(service: Arc<EtcdService>, path: &str, request: Request<Body>) -> Response<Body> {
    match method_at(path) {
        None if path == "auth/authenticate" => failure(&refuse_auth("Authenticate")),
        None if path.starts_with("auth/") => failure(&refuse_auth(path)),
        None => refusal(StatusCode::NOT_FOUND),
        Some(_) if request.method() != Method::POST => refusal(StatusCode::METHOD_NOT_ALLOWED),
        Some(method) => relay(service, &method, request).await.unwrap_or_else(|status| failure(&status)),
    }
}

async fn relay(
    service: Arc<EtcdService>,
    method: &MethodDescriptor,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let mut requests = JsonRequests { body, kind: method.input(), buffer: BytesMut::new() };

    // An empty body stands for a message without fields.
    let empty = (!method.is_client_streaming()).then(|| Bytes::from_static(&[0; PREFIX_BYTES]));
    let first = requests.next().await?.or(empty);
    let rest = stream::try_unfold(requests, async |mut requests| Ok(requests.next().await?.map(|it| (it, requests))));
    let rest = rest.take(if method.is_client_streaming() { usize::MAX } else { 0 });
    let frames = stream::iter(first.map(Ok::<_, Status>)).chain(rest).map(|message| message.map(Frame::data));

    let mut call = Request::new(Body::new(StreamBody::new(frames)));
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    *call.uri_mut() = path.parse().expect("the names of the API are a valid path");
    *call.headers_mut() = metadata(&head.headers);

    let (head, body) = services::call(service, call).await.into_parts();
    check(&head.headers)?;
    let mut responses =
        GrpcResponses { body, kind: method.output(), is_stream: method.is_server_streaming(), buffer: BytesMut::new() };

    match responses.is_stream {
        true => Ok(response(StatusCode::OK, JSON, "").map(|_| lines(responses))),
        false => Ok(response(StatusCode::OK, JSON, responses.next().await?.unwrap_or_default())),
    }
}

fn metadata(headers: &HeaderMap) -> HeaderMap {
    let renamed = |name: &HeaderName| name.as_str().strip_prefix(METADATA_PREFIX)?.parse::<HeaderName>().ok();
    headers.iter().filter_map(|(name, value)| Some((renamed(name)?, value.clone()))).collect()
}

/// Fails if headers or trailers have the status of an error.
fn check(headers: &HeaderMap) -> Result<(), Status> {
    Status::from_header_map(headers).filter(|status| status.code() != Code::Ok).map_or(Ok(()), Err)
}

/// Returns the body of a stream. An error is its last line.
fn lines(responses: GrpcResponses) -> Body {
    let lines = stream::unfold(Some(responses), async |responses| {
        let mut responses = responses?;
        match responses.next().await {
            Ok(message) => Some((message?, Some(responses))),
            Err(status) => {
                let http = http_status(status.code());
                let error = json!({
                    "grpc_code": status.code() as i32,
                    "http_code": http.as_u16(),
                    "message": status.message(),
                    "http_status": http.canonical_reason(),
                });
                Some((format!("{}\n", json!({ "error": error })).into(), None))
            }
        }
    });

    Body::new(StreamBody::new(lines.map(|line| Ok::<_, Status>(Frame::<Bytes>::data(line)))))
}

fn failure(status: &Status) -> Response<Body> {
    let error = json!({ "error": status.message(), "message": status.message(), "code": status.code() as i32 });
    of_json(http_status(status.code()), &error)
}

/// Returns the status of HTTP that etcd's gateway has for a code of gRPC.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::FailedPrecondition => StatusCode::PRECONDITION_FAILED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// The objects in the body of a request.
struct JsonRequests {
    body: Body,
    kind: MessageDescriptor,
    buffer: BytesMut,
}

impl JsonRequests {
    /// Returns the next object as a message of gRPC.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let mut scanner = ObjectScanner::default();
        let length = loop {
            if let Some(length) = scanner.end_in(&self.buffer) {
                break length;
            }
            if self.buffer.len() > MAX_REQUEST_BYTES {
                return Err(Status::resource_exhausted(format!("the request has more than {MAX_REQUEST_BYTES} bytes")));
            }

            match self.body.frame().await.transpose()? {
                Some(frame) => self.buffer.extend_from_slice(frame.data_ref().map_or(&[], |data| data)),
                None if self.buffer.trim_ascii().is_empty() => return Ok(None),
                None => break self.buffer.len(),
            }
        };

        let text = self.buffer.split_to(length);
        let kind = self.kind.clone();
        let parse = move || {
            let mut message = vec![0; PREFIX_BYTES];
            to_protobuf(&kind, &text, &mut message).map_err(|error| Status::invalid_argument(error.to_string()))?;

            let length = (message.len() - PREFIX_BYTES) as u32;
            message[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
            Ok(Some(message.into()))
        };
        convert_beside(length > MAX_INLINE_BYTES, parse).await
    }
}

/// Finds the end of a JSON object whose text arrives in parts, and looks at each byte once.
#[derive(Default)]
struct ObjectScanner {
    scanned: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl ObjectScanner {
    fn end_in(&mut self, text: &[u8]) -> Option<usize> {
        for byte in &text[self.scanned..] {
            self.scanned += 1;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'\\' => self.is_escaped = self.is_in_string,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => {}
                b'{' => self.depth += 1,
                b'}' if self.depth <= 1 => return Some(self.scanned),
                b'}' => self.depth -= 1,
                _ => {}
            }
        }
        None
    }
}

/// The messages in the body of a response of gRPC.
struct GrpcResponses {
    body: Body,
    kind: MessageDescriptor,
    is_stream: bool,
    buffer: BytesMut,
}

/// The text of a response, which keeps its room until it is sent.
struct Printed {
    text: Vec<u8>,
    _room: Option<SemaphorePermit<'static>>,
}

impl AsRef<[u8]> for Printed {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

impl GrpcResponses {
    /// Returns the next message as JSON; that of a stream as a line.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if !self.fill(PREFIX_BYTES).await? {
            return Ok(None);
        }

        let length = (&self.buffer[1..]).get_u32() as usize;
        let _room = reserve(length)?;
        if !self.fill(PREFIX_BYTES + length).await? {
            return Ok(None);
        }

        // The rest is copied, so that a large buffer is freed with its message.
        let rest = BytesMut::from(&self.buffer[PREFIX_BYTES + length..]);
        let message = std::mem::replace(&mut self.buffer, rest);
        let kind = self.kind.clone();
        let (start, end) = if self.is_stream { ("{\"result\":", "}\n") } else { ("", "") };

        let print = move || {
            // Base64 makes a value a third longer. A buffer that had to grow would take twice as much.
            let mut text = Vec::with_capacity(length / 2 * 3);
            text.extend(start.bytes());

            let printed = to_json(&kind, &message[PREFIX_BYTES..][..length], &mut text);
            printed.ok_or_else(|| Status::internal("the response has no form in JSON"))?;

            text.extend(end.bytes());
            Ok(Some(Bytes::from_owner(Printed { text, _room })))
        };
        convert_beside(length > MAX_INLINE_BYTES, print).await
    }

    /// Reads until the buffer has this length. Returns false if the body ends before.
    async fn fill(&mut self, length: usize) -> Result<bool, Status> {
        self.buffer.reserve(length.saturating_sub(self.buffer.len()));

        while self.buffer.len() < length {
            let Some(frame) = self.body.frame().await.transpose()? else { return Ok(false) };
            frame.trailers_ref().map_or(Ok(()), check)?;
            self.buffer.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
        }
        Ok(true)
    }
}

/// Takes room for a response. It does not wait, since clients that do not read may hold theirs for ever.
fn reserve(length: usize) -> Result<Option<SemaphorePermit<'static>>, Status> {
    if length > MAX_RESPONSE_BYTES {
        let text = format!("the response has more than {MAX_RESPONSE_BYTES} bytes: set a limit, or use gRPC");
        return Err(Status::resource_exhausted(text));
    }

    if length <= MAX_INLINE_BYTES {
        return Ok(None);
    }

    let no_room = |_| Status::unavailable("too many large responses wait for their clients: try again, or use gRPC");
    ROOM.try_acquire_many(length as u32).map(Some).map_err(no_room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_method_of_the_api_has_a_route() {
        let routed: Vec<MethodDescriptor> = ROUTES.iter().map(|(path, ..)| method_at(path).expect(path)).collect();
        for service in API.services() {
            service.methods().for_each(|method| assert!(routed.contains(&method), "{}", method.full_name()));
        }
    }

    #[test]
    fn an_object_ends_at_its_own_brace_however_it_is_split() {
        let text = br#" {"a": {"b": "}\"}\\"}} {"next": 1}"#;
        let mut scanner = ObjectScanner::default();
        assert_eq!((0..text.len()).find_map(|length| scanner.end_in(&text[..length])), Some(23));
    }
}
