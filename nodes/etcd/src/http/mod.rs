//! The paths of the client port that are not gRPC: the version, the health, the metrics, and the gateway for JSON.

mod gateway;
mod metrics;
mod transcode;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_raft::kv::api::{AdminRequest, AdminResponse};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::body::Body;

use super::service::{ETCD_VERSION, EtcdService};

/// The time within which a healthy member gets a read confirmed, as in etcd.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

/// Answers a request.
pub(super) async fn respond(service: Arc<EtcdService>, request: Request<Body>) -> Response<Body> {
    let uri = request.uri().clone();
    if let Some(path) = ["/v3/", "/v3beta/"].iter().find_map(|prefix| uri.path().strip_prefix(prefix)) {
        return gateway::respond(service, path, request).await;
    }

    match uri.path() {
        "/version" | "/health" | "/metrics" if ![Method::GET, Method::HEAD].contains(request.method()) => {
            refusal(StatusCode::METHOD_NOT_ALLOWED)
        }
        "/version" => {
            let release = env!("CARGO_PKG_VERSION");
            of_json(
                StatusCode::OK,
                &json!({ "etcdserver": ETCD_VERSION, "etcdcluster": ETCD_VERSION, "grudge": release }),
            )
        }
        "/health" => health(&service).await,
        "/metrics" => match service.replica_status().await {
            Ok((header, status)) => response(StatusCode::OK, metrics::CONTENT_TYPE, metrics::render(header, &status)),
            Err(_) => refusal(StatusCode::SERVICE_UNAVAILABLE),
        },
        _ => refusal(StatusCode::NOT_FOUND),
    }
}

/// A member is healthy if a majority confirms a read, and no alarm is raised.
async fn health(service: &EtcdService) -> Response<Body> {
    let alarms = timeout(HEALTH_TIMEOUT, service.administer(AdminRequest::Alarms)).await;
    let is_healthy = matches!(alarms, Ok(Ok((_, AdminResponse::Alarms(alarms)))) if alarms.is_empty());

    let status = if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    of_json(status, &json!({ "health": is_healthy.to_string() }))
}

fn refusal(status: StatusCode) -> Response<Body> {
    response(status, TEXT, format!("{}\n", status.canonical_reason().unwrap_or_default()))
}

fn of_json(status: StatusCode, value: &Value) -> Response<Body> {
    response(status, JSON, value.to_string())
}

fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
