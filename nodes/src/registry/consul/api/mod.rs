//! Consul's HTTP API, below `/v1`.

mod agent;
mod body;
mod catalog;
mod filter;
mod kv;
mod session;

use std::time::Duration;

pub(super) use self::agent::{member_health, probe};
use super::Consul;
use super::state::Topic;
use crate::replicated_log::ReplicatedLog;
use crate::request_id::RequestId;
use crate::service::{Handled, HttpRequest, HttpResponse, Io};

const DATACENTER: &str = "dc1";
/// The default and the longest wait of a blocking query.
const WAIT: (Duration, Duration) = (Duration::from_secs(300), Duration::from_secs(600));

/// A value, or the response that refuses the request.
type Refusable<T> = Result<T, HttpResponse>;

fn check_datacenter(name: Option<&str>) -> Refusable<()> {
    match name {
        None | Some("" | DATACENTER) => Ok(()),
        Some(_) => Err(HttpResponse::text(500, "No path to datacenter")),
    }
}

/// The part of the state that a read depends on.
fn topic(request: &HttpRequest) -> Topic {
    match &request.route().1[..] {
        [_, "kv", key @ ..] if request.param("recurse").or(request.param("keys")).is_some() => {
            Topic::Prefix(key.join("/"))
        }
        [_, "kv", key @ ..] => Topic::Key(key.join("/")),
        [_, "session", ..] => Topic::Sessions,
        _ => Topic::Catalog,
    }
}

impl Consul {
    pub(super) fn route(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        check_datacenter(request.param("dc"))?;
        let (method, path) = request.route();
        let command = match (method, &path[..]) {
            ("GET", [""]) => return Ok(Some(HttpResponse::ok("Consul Agent"))),
            ("GET", ["v1", "agent" | "status", ..]) => return self.agent_read(io, &path[1..], request).map(Some),
            ("GET", ["v1", "kv" | "session" | "catalog" | "health", ..]) => return self.query(io, id, request),
            ("PUT" | "DELETE", ["v1", "kv", key @ ..]) => {
                return self.write_keys(io, id, request, kv::write(method, key.join("/"), request)?);
            }
            ("PUT", ["v1", "txn"]) => return self.write_keys(io, id, request, kv::transaction(request)?),
            ("PUT", ["v1", "session", "renew", session]) => return self.renew(io, id, request, session),
            ("PUT", ["v1", "session", rest @ ..]) => session::write(io, rest, request)?,
            ("PUT", ["v1", "catalog", rest @ ..]) => catalog::write(rest, request)?,
            ("PUT", ["v1", "agent", rest @ ..]) => self.agent_write(io, rest, request)?,
            _ => return Err(request.unknown()),
        };
        self.raft.propose(id, &command).map(|()| None)
    }

    /// Begins a read. A blocking one waits at the node that the client has asked.
    fn query(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        if request.param("stale").and(request.param("consistent")).is_some() {
            return Err(HttpResponse::bad_request("?stale and ?consistent cannot be combined"));
        }
        let topic = topic(request);
        if id.node != io.me || request.parsed("index")? < Some(self.raft.state.index(&topic)) {
            return self.read(io, id, request);
        }
        let wait = request.param("wait").map(body::duration).transpose()?;
        let wait = wait.filter(|wait| !wait.is_zero()).unwrap_or(WAIT.0).min(WAIT.1);
        io.hold(id, wait);
        io.after(wait, id);
        self.watchers.add(id, vec![topic], request);
        Ok(None)
    }

    /// Answers a read from this node's state.
    pub(super) fn answer(&self, request: &HttpRequest) -> HttpResponse {
        let (state, topic) = (&self.raft.state, topic(request));
        let answer = match &topic {
            Topic::Key(key) => kv::read_key(&state.kv, key, request),
            Topic::Prefix(prefix) => kv::read_tree(&state.kv, prefix, request),
            Topic::Sessions => session::read(state, request),
            Topic::Catalog => catalog::read(&state.catalog, request).map(HttpResponse::json),
        };
        // Consul's Go client insists on the last header, which is not measured here.
        answer
            .unwrap_or_else(|refusal| refusal)
            .with("x-consul-index", state.index(&topic))
            .with("x-consul-knownleader", self.raft.log.leader().is_some())
            .with("x-consul-lastcontact", 0)
    }
}
