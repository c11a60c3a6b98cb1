//! `grudge serve`: a store as web pages. It only reads, and no script runs but that of reports.

mod compare;
mod defects;
mod files;
mod news;
mod page;
mod runs;
mod searches;
mod site;
mod suites;
mod trends;

use std::net::IpAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_SECURITY_POLICY, HOST, X_CONTENT_TYPE_OPTIONS};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use grudge_reports::html::layout::policy;
pub(crate) use site::Site;
use tokio::net::TcpListener;

/// Serves until the program ends.
pub(crate) async fn serve(site: Site, listener: TcpListener) -> std::io::Result<()> {
    let is_loopback = listener.local_addr()?.ip().is_loopback();
    let pages = Router::new()
        .route("/", get(runs::list))
        .route("/defects", get(defects::list))
        .route("/trends", get(trends::by_day))
        .route("/suites", get(suites::grids))
        .route("/searches", get(searches::list))
        .route("/compare", get(compare::side_by_side))
        .route("/files/{*path}", get(files::show))
        .route("/archive/{*path}", get(files::archive))
        .fallback(async || page::Refusal::missing("There is no such page."))
        .layer(from_fn_with_state(is_loopback, guard));

    axum::serve(listener, pages.with_state(Arc::new(site))).await
}

/// Refuses requests under a foreign name, and adds the security headers to all other responses.
async fn guard(State(loopback): State<bool>, request: Request, next: Next) -> Response {
    // On loopback, such a request comes from a web page whose domain was pointed here (DNS rebinding).
    let host = request.headers().get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let is_local = |host: &str| host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    if loopback && !host.is_some_and(|host| is_local(host.host())) {
        let reason = "On loopback, grudge serve answers only as localhost or by its address.";
        return (StatusCode::FORBIDDEN, reason).into_response();
    }

    let mut response = next.run(request).await;

    // Without `nosniff`, a browser may take a text file of a node for something that it executes.
    let headers = [(CONTENT_SECURITY_POLICY, policy()), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}
