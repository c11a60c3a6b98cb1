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

use futures::{FutureExt, StreamExt, stream};
use http::{HeaderMap, Request, Response};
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
pub(super) async fn call(service: Arc<EtcdService>, call: Request<Body>) -> Response<Body> {
    if call.headers().get(REQUIRE_LEADER).is_none_or(|value| value != "true") {
        return route(service, call).await;
    }

    // Few calls take this way, so it must not make the futures of all others larger.
    while_led(service, call).boxed().await.unwrap_or_else(Status::into_http)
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

async fn route(service: Arc<EtcdService>, call: Request<Body>) -> Response<Body> {
    // The path of a gRPC call is `/SERVICE/METHOD`.
    let uri = call.uri().clone();
    let (name, method) = uri.path().trim_start_matches('/').split_once('/').unwrap_or_default();

    let response = match name {
        kv_server::SERVICE_NAME => {
            return service.call_kv(method, call.into_body()).await.unwrap_or_else(Status::into_http);
        }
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
