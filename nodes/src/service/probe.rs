//! Health checks over the network. A service has no sockets, so it lists its checks and the process makes them.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::header::HOST;
use http::{Request, StatusCode, Uri};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::{HttpReplica, HttpRequest};
use crate::runtime::driver::Handle;
use crate::runtime::tasks;

/// Interval at which the service is asked for its checks.
const POLL: Duration = Duration::from_millis(200);

/// A health check that is made again and again.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Probe {
    /// An `http://` URL that must answer, or `HOST:PORT` that must accept a connection.
    pub target: String,
    /// What is asked of a URL.
    pub http: HttpCheck,
    pub interval: Duration,
    pub timeout: Duration,
    /// The result that the service knows, if any; only another one is reported.
    pub healthy: Option<bool>,
    /// The path to which a success is reported, by `PUT`.
    pub on_success: String,
    /// The path to which a failure is reported, by `PUT`.
    pub on_failure: String,
}

/// The request of a health check by HTTP, and the response that it expects. The default is `GET`, and any 2xx.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct HttpCheck {
    pub method: String,
    /// The values of each header. `Host` replaces the URL's.
    pub headers: BTreeMap<String, Vec<String>>,
    pub body: String,
    /// The only status that is healthy. Without it, any 2xx is.
    pub status: Option<u16>,
}

impl Default for HttpCheck {
    fn default() -> HttpCheck {
        HttpCheck { method: "GET".to_owned(), headers: BTreeMap::new(), body: String::new(), status: None }
    }
}

impl HttpCheck {
    /// Builds the request for a URL. A service calls this, too, to refuse a check that could never be made.
    pub fn request(&self, url: &Uri) -> Result<Request<String>> {
        let authority = url.authority().context("the URL has no host")?;
        let path = url.path_and_query().map_or("/", |path| path.as_str());

        let mut head = Request::builder().method(self.method.as_str()).uri(path);
        for (name, values) in &self.headers {
            for value in values {
                head = head.header(name, value);
            }
        }

        let mut request = head.body(self.body.clone())?;
        request.headers_mut().entry(HOST).or_insert(authority.as_str().parse()?);
        Ok(request)
    }

    fn accepts(&self, status: StatusCode) -> bool {
        self.status.map_or(status.is_success(), |expected| status == expected)
    }
}

/// Makes the checks of a service until it stops.
pub(super) async fn run(handle: Handle<HttpReplica>) {
    let mut running: BTreeMap<String, JoinHandle<()>> = BTreeMap::new();
    while let Ok(response) = handle.ask(HttpRequest::new("GET", "/grudge/probes", "")).await {
        // A task makes one check and waits out its interval. Once it has finished, the probe is started again below.
        let mut previous = std::mem::take(&mut running);
        previous.retain(|_, task| !task.is_finished());

        // An overloaded service answers with an error.
        for probe in postcard::from_bytes::<Vec<Probe>>(&response.body).unwrap_or_default() {
            let name = probe.on_success.clone();
            let task = previous.remove(&name).unwrap_or_else(|| tasks::spawn(check(handle.clone(), probe)));
            running.insert(name, task);
        }

        // The tasks that are left belong to probes that the service no longer lists.
        previous.values().for_each(JoinHandle::abort);
        sleep(POLL).await;
    }
}

/// Makes a check once, and waits for the end of its interval.
async fn check(handle: Handle<HttpReplica>, probe: Probe) {
    let result = timeout(probe.timeout, reach(&probe.target, &probe.http)).await;
    let healthy = matches!(result, Ok(Ok(())));
    if probe.healthy != Some(healthy) {
        tracing::info!(target = probe.target, ?result, "the result of a health check has changed");
        let path = if healthy { &probe.on_success } else { &probe.on_failure };
        // A report that is lost is repeated after the next check.
        let _ = handle.ask(HttpRequest::new("PUT", path, "")).await;
    }

    sleep(probe.interval).await;
}

/// Requests the target if it is a URL, and otherwise connects to it.
async fn reach(target: &str, check: &HttpCheck) -> Result<()> {
    if !target.starts_with("http://") {
        return Ok(TcpStream::connect(target).await.map(drop)?);
    }

    let url: Uri = target.parse()?;
    let authority = url.authority().context("the URL has no host")?;
    let address = format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(80));
    let stream = TcpStream::connect(address).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;

    let request = check.request(&url)?;

    // The connection ends when the sender and the response are dropped.
    let status = async move { sender.send_request(request).await.map(|response| response.status()) };
    let (status, _) = tokio::join!(status, connection);
    let status = status?;
    ensure!(check.accepts(status), "the status is {status}");
    Ok(())
}
