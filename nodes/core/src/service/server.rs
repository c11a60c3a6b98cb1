//! HTTP/1.1 in front of a service.

use std::net::SocketAddr;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

use super::dns::DnsServer;
use super::sockets::SocketShares;
use super::{HttpReplica, HttpRequest, HttpResponse, probe};
use crate::runtime::driver::Handle;
use crate::runtime::{connections, tasks};

/// Maximum size of a request's body in bytes, which is Consul's for a value; a larger one gets 413.
const MAX_BODY_BYTES: usize = 512 << 10;

/// Serves clients until the process ends. DNS queries are taken on the same address as requests.
pub async fn serve(handle: Handle<HttpReplica>, listener: TcpListener, dns_port: Option<u16>) -> anyhow::Result<()> {
    let sockets = SocketShares::of_process();
    if let Some(port) = dns_port {
        let server = DnsServer::bind(SocketAddr::new(listener.local_addr()?.ip(), port)).await?;
        tasks::spawn(server.run(handle.clone(), sockets.dns));
    }

    tasks::spawn(probe::run(handle.clone(), sockets.probes));
    match connections::accept(listener, sockets.clients, |stream, _| connection(handle.clone(), stream)).await {}
}

async fn connection(handle: Handle<HttpReplica>, stream: TcpStream) {
    let service = service_fn(|request| async { to_wire(answer(&handle, request).await) });
    let connection = http1::Builder::new().title_case_headers(true).serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.await {
        tracing::debug!(%error, "a client's connection ended");
    }
}

async fn answer(handle: &Handle<HttpReplica>, request: Request<Incoming>) -> HttpResponse {
    let (head, body) = request.into_parts();
    let body = match Limited::new(body, MAX_BODY_BYTES).collect().await {
        Ok(body) => body.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => {
            return HttpResponse::text(
                413,
                format!("the body is too large: at most {MAX_BODY_BYTES} bytes are allowed"),
            );
        }
        Err(error) => return HttpResponse::bad_request(format!("cannot read the body: {error}")),
    };

    let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
    let mut request = HttpRequest::new(head.method.as_str(), target, body);

    // Only the probes of this process may report their results.
    if matches!(request.route().1[..], ["grudge", "probes", _, ..]) {
        return request.unknown();
    }

    // Headers whose value is not text are left out.
    let headers = head.headers.iter();
    request
        .headers
        .extend(headers.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned()))));

    handle.ask(request).await.unwrap_or_else(|stopped| HttpResponse::text(500, stopped.to_string()))
}

fn to_wire(response: HttpResponse) -> http::Result<Response<Full<Bytes>>> {
    // Bodies contain clients' text, which a browser must not take for a page.
    let mut head = Response::builder().status(response.status).header(X_CONTENT_TYPE_OPTIONS, "nosniff");
    for (name, value) in response.headers {
        head = head.header(name, value);
    }

    let mut wire = head.body(Full::new(response.body))?;
    wire.headers_mut().entry(CONTENT_TYPE).or_insert(HeaderValue::from_static("text/plain; charset=utf-8"));
    Ok(wire)
}
