//! The gRPC services, and the choice among them.

mod cluster;
mod election;
mod kv;
mod large;
mod lease;
mod lock;
mod maintenance;
mod queue;
mod watch;

use std::convert::Infallible;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryFutureExt, stream};
use http::{HeaderMap, Request, Response, Uri};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::{Code, Status};

pub(super) use self::large::PREFIX_BYTES;
use super::api::etcdserverpb::{cluster_server, kv_server, lease_server, maintenance_server, watch_server};
use super::api::v3electionpb::election_server;
use super::api::v3lockpb::lock_server;
use super::service::EtcdService;

/// The metadata with which a client prefers an error to a member without a leader.
const REQUIRE_LEADER: &str = "hasleader";
const AUTH_SERVICE: &str = "etcdserverpb.Auth";

/// Answers a call.
pub(super) fn call(service: Arc<EtcdService>, call: Request<Body>) -> BoxFuture<'static, Response<Body>> {
    if call.headers().get(REQUIRE_LEADER).is_some_and(|value| value == "true") {
        while_led(service, call).unwrap_or_else(Status::into_http).boxed()
    } else {
        route(service, call)
    }
}

/// Answers a call, but fails at once without a leader, and ends the call when the leader is lost.
async fn while_led(service: Arc<EtcdService>, call: Request<Body>) -> Result<Response<Body>, Status> {
    service.require_leader().await?;

    // A write that is under way may still take effect, so only streams end with the definite error "no leader".
    let response = route(Arc::clone(&service), call).await;
    let lost = async move { service.leader_lost().await }.boxed();

    Ok(response.map(|body| {
        if hyper::body::Body::is_end_stream(&body) {
            return body;
        }

        let frames = stream::unfold(Some((body, lost)), async |state| {
            let (mut body, mut lost) = state?;
            tokio::select! {
                biased;
                frame = body.frame() => Some((frame?, Some((body, lost)))),
                status = &mut lost => Some((Ok(Frame::trailers(trailers(&status))), None)),
            }
        });
        Body::new(StreamBody::new(frames.boxed()))
    }))
}

fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    status.add_header(&mut trailers).expect("our messages are valid in a header");
    trailers
}

/// Splits the path of a call, `/SERVICE/METHOD`.
fn service_and_method(uri: &Uri) -> (&str, &str) {
    uri.path().trim_start_matches('/').split_once('/').unwrap_or_default()
}

/// Nearly all calls are for the KV service, so they have a future of their own, which is much smaller.
fn route(service: Arc<EtcdService>, call: Request<Body>) -> BoxFuture<'static, Response<Body>> {
    if service_and_method(call.uri()).0 != kv_server::SERVICE_NAME {
        return route_other(service, call).boxed();
    }

    let (http::request::Parts { uri, .. }, body) = call.into_parts();
    Box::pin(async move { service.call_kv(service_and_method(&uri).1, body).await.unwrap_or_else(Status::into_http) })
}

async fn route_other(service: Arc<EtcdService>, call: Request<Body>) -> Response<Body> {
    let uri = call.uri().clone();
    let (name, method) = service_and_method(&uri);

    let response = match name {
        watch_server::SERVICE_NAME if method == "Watch" => {
            return service.call_watch(call.into_body()).await.unwrap_or_else(Status::into_http);
        }
        watch_server::SERVICE_NAME => return unknown_method(name, method).into_http(),
        lease_server::SERVICE_NAME if matches!(method, "LeaseLeases" | "LeaseTimeToLive") => {
            return service.call_lease_list(method, call.into_body()).await.unwrap_or_else(Status::into_http);
        }
        lease_server::SERVICE_NAME => lease_server::LeaseServer::from_arc(service).call(call),
        cluster_server::SERVICE_NAME => cluster_server::ClusterServer::from_arc(service).call(call),
        maintenance_server::SERVICE_NAME => maintenance_server::MaintenanceServer::from_arc(service).call(call),
        lock_server::SERVICE_NAME => lock_server::LockServer::from_arc(service).call(call),
        election_server::SERVICE_NAME => election_server::ElectionServer::from_arc(service).call(call),
        AUTH_SERVICE => return refuse_auth(method).into_http(),
        _ => return Status::unimplemented(format!("unknown service {name}")).into_http(),
    };

    let response = response.await.unwrap_or_else(|never: Infallible| match never {});
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() == Code::Unimplemented && status.message().is_empty() => {
            unknown_method(name, method).into_http()
        }
        _ => response,
    }
}

fn unknown_method(service: &str, method: &str) -> Status {
    Status::unimplemented(format!("unknown method {method} for service {service}"))
}

/// Returns the error for a call about users and roles.
pub(super) fn refuse_auth(method: &str) -> Status {
    // A client with a password goes on without one when it gets etcd's own text.
    match method {
        "Authenticate" => Status::failed_precondition("etcdserver: authentication is not enabled"),
        _ => Status::unimplemented("etcdserver: users and roles are not supported: every client may do everything"),
    }
}
