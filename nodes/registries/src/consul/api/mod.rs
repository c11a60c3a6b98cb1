//! Consul's HTTP API, below `/v1`.
//!
//! # Paths below `/v1`
//!
//! - `/kv`: `cas`, `acquire`, `release`, `flags`, `recurse`, `keys`, `separator`, `raw`.
//! - `/txn`: operations on keys. A transaction that only reads is served like any read, and stays out of the log.
//! - `/session`: `create`, `destroy`, `renew`, `info`, `node`, `list`; times to live, checks, lock delay.
//! - `/catalog`: `register`, `deregister`, `datacenters`, `nodes`, `node`, `services`, `service`, `connect`.
//! - `/health`: `service`, `connect`, `checks`, `node`, `state`.
//! - `/agent`: services, checks, maintenance, `members`, `self`.
//! - `/connect`, `/agent/connect`: certificates and intentions.
//! - `/status`: `leader`, `peers`.
//!
//! A blocking query for one service waits only for a change of that service or of its nodes. In a stale read,
//! `X-Consul-LastContact` is the time since the node last heard from a leader.
//!
//! A check by `HTTP` takes `Method`, `Header` and `Body`. `DeregisterCriticalServiceAfter` is at least one minute (less
//! is rounded up). Only a check with a `TTL` accepts status updates, whose output is cut at 4 KiB.
//!
//! Keys are listed, deleted and encoded in short steps. A list of more than 4,000 keys or 128 KiB delays only its
//! client and later long lists; requests for the same list share it. Nothing waits for the deletion of a tree, but with
//! more than 1,024 keys, all blocking queries return.

mod agent;
mod body;
mod catalog;
mod check;
mod connect;
mod filter;
mod intentions;
mod kv;
mod listing;
mod parameters;
mod query;
mod response;
mod session;
mod tree;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io};
use grudge_nodes_protocols::swim::Health;
use rand::seq::IndexedRandom;
use serde_json::Value;

use self::body::Fields;
pub(super) use self::check::probe;
pub(super) use self::query::SharedAnswer;
pub(super) use self::tree::LongLists;
use super::datacenters::Datacenter;
use super::state::ConsulCommand;
use super::{Consul, budget, node_name};
use crate::replicated::no_leader;

/// A value, or the response that refuses the request.
type Refusable<T> = Result<T, HttpResponse>;

/// Returns the response to a read.
fn respond(request: &HttpRequest, body: &Value) -> HttpResponse {
    respond_with(is_pretty(request), body, budget::weight(body))
}

fn is_pretty(request: &HttpRequest) -> bool {
    request.param("pretty").is_some()
}

/// Returns a response with a body of JSON that has about so many bytes.
fn respond_with(is_pretty: bool, body: &impl serde::Serialize, bytes: usize) -> HttpResponse {
    // A buffer that grows would copy a large response several times, while heartbeats wait.
    let mut text = Vec::with_capacity(bytes);
    let written = if is_pretty {
        serde_json::to_writer_pretty(&mut text, body).map(|()| text.push(b'\n'))
    } else {
        serde_json::to_writer(&mut text, body)
    };
    written.expect("a vector takes all bytes");

    HttpResponse::ok(text).with("content-type", "application/json")
}

/// Writes random bits in the form of a UUID.
fn uuid(bits: u128) -> String {
    let hex = format!("{bits:032x}");
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &hex[part]).join("-")
}

impl Consul {
    pub(super) fn route(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        let (method, path) = request.route();
        let path = match (method, &path[..]) {
            ("GET", [""]) => return Ok(Some(HttpResponse::ok("Consul Agent"))),
            ("PUT", ["grudge", "probes", result @ ("pass" | "fail"), check]) => {
                return self.propose(io, id, &check::probe_result(node_name(io.me), check, *result == "pass"));
            }
            (_, ["v1", path @ ..]) => path,
            _ => return Err(request.unknown()),
        };
        parameters::check(method, path, request)?;

        let datacenter = self.responsible(path, request)?;
        if !datacenter.nodes.contains(&io.me) {
            if request.param("index").is_some() {
                io.hold(id, query::wait(request)?);
            }
            return self.forward_to(io, datacenter, id, request);
        }

        let mut command = match (method, path) {
            ("GET", ["agent", "connect", ..]) => return self.query(io, id, request),
            ("GET", ["agent" | "status", ..] | ["catalog", "datacenters"]) => {
                return Ok(Some(respond(request, &self.agent_read(io, path, request)?)));
            }
            ("GET", ["kv" | "session" | "catalog" | "health" | "connect", ..]) => return self.query(io, id, request),
            ("POST", ["agent", "connect", "authorize"]) => return self.read(io, id, request),

            ("PUT" | "DELETE", ["kv", key @ ..]) => return self.write_key(io, id, request, key.join("/")),
            ("PUT", ["txn"]) => return self.transact(io, id, request),
            ("PUT", ["session", "renew", session]) => return self.renew(io, id, request, session),
            ("PUT", ["session", rest @ ..]) => session::write(io, id.node, rest, request)?,
            ("PUT", ["catalog", rest @ ..]) => catalog::write(&datacenter.name, rest, request)?,
            ("PUT", ["agent", rest @ ..]) => self.agent_write(io, rest, request)?,
            (_, ["connect", "intentions", rest @ ..]) => {
                ConsulCommand::Intention(intentions::write(io, rest, request)?)
            }
            _ => return Err(request.unknown()),
        };

        // An agent tells the spellings of its own ids apart.
        if path.first() != Some(&"agent") {
            self.raft.state.catalog.respell(&mut command);
        }
        self.propose(io, id, &command)
    }

    fn propose(&mut self, io: &Io<Self>, id: RequestId, command: &ConsulCommand) -> Handled {
        self.raft.expect(io, id);
        self.raft.propose(id, command).map(|()| None)
    }

    /// Returns the datacentre that has to handle a request for a path below `/v1`.
    fn responsible(&self, path: &[&str], request: &HttpRequest) -> Refusable<&Datacenter> {
        let in_body = match path {
            ["catalog", "register" | "deregister"] => Fields(&body::document(request)?).optional("Datacenter")?,
            _ => None,
        };

        let name: Option<String> = in_body.or(request.parsed("dc")?).filter(|name: &String| !name.is_empty());
        let named = name.map_or(Some(self.datacenters.own()), |name| self.datacenters.named(&name));
        let named = named.ok_or_else(|| HttpResponse::text(500, "No path to datacenter"))?;

        match path {
            ["connect", ..] | ["agent", "connect", ..] => Ok(self.datacenters.primary()),
            ["agent", ..] if named.name != self.datacenters.own().name => {
                Err(HttpResponse::bad_request("an agent answers only for itself, not for another datacenter"))
            }
            _ => Ok(named),
        }
    }

    /// Sends a request to the leader, unless it has come from another node of this datacentre, or this one leads.
    fn forward(&self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest) -> Handled {
        // Nodes that disagree about the leader cannot pass a request in a circle: one from here is forwarded once, and
        // one from another datacentre is dropped by a node that has seen it before.
        let may_forward = id.node == io.me || !self.datacenters.is_local(id.node);
        let leader = self.raft.log.leader().filter(|leader| *leader != io.me && may_forward);
        io.forward(leader.ok_or_else(no_leader)?, id, request);
        Ok(None)
    }

    /// Sends a request to any node of another datacentre that gossip finds alive.
    pub(super) fn forward_to(
        &self,
        io: &mut Io<Self>,
        other: &Datacenter,
        id: RequestId,
        request: &HttpRequest,
    ) -> Handled {
        let is_candidate = |(node, health): &(NodeId, Health)| *health == Health::Alive && other.nodes.contains(node);
        let alive: Vec<NodeId> = self.swim.view().filter(is_candidate).map(|(node, _)| node).collect();

        // A request that has to be passed on again was sent by a node with other settings.
        let server = alive.choose(&mut io.rng).filter(|_| id.node == io.me);
        io.forward(*server.ok_or_else(|| HttpResponse::unavailable("no-path-to-datacenter"))?, id, request);
        Ok(None)
    }
}
