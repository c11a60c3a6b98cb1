//! Health checks over the network. A service has no sockets, so it lists its checks and the process makes them.

mod mysql;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::header::HOST;
use http::{Request, StatusCode, Uri};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use nix::errno::Errno;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

pub use self::mysql::MysqlCheck;
use super::{HttpReplica, HttpRequest};
use crate::runtime::driver::Handle;
use crate::runtime::tasks;

/// The bounds of the interval at which the service is asked for its checks.
const MIN_POLL: Duration = Duration::from_millis(200);
const MAX_POLL: Duration = Duration::from_secs(2);
/// A check whose timeout is noticed later than this is made once more.
const MAX_LATENESS: Duration = Duration::from_millis(20);

/// A health check that is made again and again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Probe {
    /// An `http://` URL that must answer, or `HOST:PORT` that must accept a connection.
    pub target: String,
    /// What is asked of a URL.
    pub http: HttpCheck,
    /// What is asked of `HOST:PORT`, if it is a server of MySQL.
    pub mysql: Option<MysqlCheck>,
    /// The pause between the end of one check and the next.
    pub interval: Duration,
    /// The time after which a check without an answer has failed.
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
pub struct HttpCheck {
    /// The method of the request, such as `GET`.
    pub method: String,
    /// The values of each header. `Host` replaces the URL's.
    pub headers: BTreeMap<String, Vec<String>>,
    /// The body of the request; empty for none.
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

impl Probe {
    /// Returns true if both ask the same of the same target, and as often.
    fn is_same_check(&self, other: &Probe) -> bool {
        *self == Probe { healthy: self.healthy, ..other.clone() }
    }
}

/// A task that makes one check and waits out its interval. It ends when this is dropped.
struct RunningCheck {
    probe: Arc<Probe>,
    task: JoinHandle<()>,
}

impl RunningCheck {
    fn start(handle: &Handle<HttpReplica>, sockets: &Arc<Semaphore>, probe: Probe) -> RunningCheck {
        let probe = Arc::new(probe);
        let task = tasks::spawn(check(handle.clone(), Arc::clone(sockets), Arc::clone(&probe)));
        RunningCheck { probe, task }
    }
}

impl Drop for RunningCheck {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Makes the checks of a service until it stops, at most `max_sockets` at once. Further ones wait for their turn.
pub(super) async fn run(handle: Handle<HttpReplica>, max_sockets: usize) {
    let sockets = Arc::new(Semaphore::new(max_sockets));
    let mut running: BTreeMap<String, RunningCheck> = BTreeMap::new();

    loop {
        let asked = Instant::now();
        let Ok(response) = handle.ask(HttpRequest::new("GET", "/grudge/probes", "")).await else { return };

        // An overloaded service answers with an error, and its checks stay as they are.
        if let Ok(probes) = postcard::from_bytes::<Vec<Probe>>(&response.body) {
            let mut previous = std::mem::take(&mut running);
            for probe in probes {
                let name = probe.on_success.clone();
                let going_on =
                    previous.remove(&name).filter(|it| !it.task.is_finished() && it.probe.is_same_check(&probe));
                running.insert(name, going_on.unwrap_or_else(|| RunningCheck::start(&handle, &sockets, probe)));
            }
        }

        // A long list is fetched more seldom, so that it takes only a small share of the node's time.
        sleep((asked.elapsed() * 10).clamp(MIN_POLL, MAX_POLL)).await;
    }
}

/// Makes a check once, and waits for the end of its interval.
async fn check(handle: Handle<HttpReplica>, sockets: Arc<Semaphore>, probe: Arc<Probe>) {
    let socket = sockets.acquire().await;
    let result = reach_in_time(&probe).await;
    drop(socket);

    if let Err(error) = &result
        && is_own_failure(error)
    {
        tracing::warn!(target = probe.target, %error, "this node cannot make a health check, so the health stays");
    } else if probe.healthy != Some(result.is_ok()) {
        let error = result.as_ref().err().map(|error| format!("{error:#}"));
        tracing::info!(target = probe.target, error, "the result of a health check has changed");
        let path = if result.is_ok() { &probe.on_success } else { &probe.on_failure };

        // A report that is lost is repeated after the next check.
        let _ = handle.ask(HttpRequest::new("PUT", path, "")).await;
    }

    sleep(probe.interval).await;
}

/// Returns true if a check has failed for want of something at this machine, which says nothing about its target.
fn is_own_failure(error: &anyhow::Error) -> bool {
    let mut codes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()?.raw_os_error());
    codes.any(|code| matches!(Errno::from_raw(code), Errno::EMFILE | Errno::ENFILE | Errno::ENOBUFS | Errno::ENOMEM))
}

async fn reach_in_time(probe: &Probe) -> Result<()> {
    let started = Instant::now();
    let mut result = timeout(probe.timeout, reach(probe)).await;

    // If this node was paused, the target has not had its time.
    if result.is_err() && started.elapsed().saturating_sub(probe.timeout) > MAX_LATENESS {
        result = timeout(probe.timeout, reach(probe)).await;
    }
    result?
}

/// Queries the target if it is a database, requests it if it is a URL, and otherwise connects to it.
async fn reach(probe: &Probe) -> Result<()> {
    let Probe { target, http: check, .. } = probe;
    if let Some(mysql) = &probe.mysql {
        return mysql.run(target).await;
    }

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
