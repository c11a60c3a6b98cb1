//! `/v1/session`.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::request_id::RequestId;
use grudge_nodes_core::service::{Handled, HttpRequest, HttpResponse, Io};
use serde_json::{Value, json};

use super::body::{Fields, document};
use super::{Refusable, uuid};
use crate::consul::budget::Budget;
use crate::consul::catalog::{SERF_HEALTH, is_same};
use crate::consul::state::{ConsulCommand, ConsulSession, ConsulState};
use crate::consul::{Consul, node_name};

const TTL: RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_secs(86_400);
const DEFAULT_LOCK_DELAY: Duration = Duration::from_secs(15);
const MAX_LOCK_DELAY: Duration = Duration::from_secs(60);
/// Maximum number of checks of a session, all of which are looked at after each change of the catalogue.
const MAX_CHECKS: usize = 64;

/// Parses a write that a client has sent to `agent`.
pub(super) fn write(
    io: &mut Io<Consul>,
    agent: NodeId,
    path: &[&str],
    request: &HttpRequest,
) -> Refusable<ConsulCommand> {
    match *path {
        ["create"] => create(io, agent, Fields(&document(request)?)),
        ["destroy", id] => Ok(ConsulCommand::EndSession(id.to_owned())),
        _ => Err(request.unknown()),
    }
}

/// Parses the checks whose failure ends a session. Without a list of the node's checks, gossip's counts.
fn checks(body: Fields<'_>) -> Refusable<Vec<String>> {
    let lists: [Option<Vec<String>>; 2] = [body.optional("Checks")?, body.optional("NodeChecks")?];
    let default = lists.iter().all(Option::is_none).then(|| SERF_HEALTH.to_owned());
    let mut checks: Vec<String> = lists.into_iter().flatten().flatten().chain(default).collect();

    for check in body.list("ServiceChecks")? {
        check.only(&[&["ID"]])?;
        checks.push(check.required("ID")?);
    }

    if checks.len() > MAX_CHECKS {
        return Err(HttpResponse::bad_request(format!("a session has at most {MAX_CHECKS} checks")));
    }
    Ok(checks)
}

/// As in Consul, a number below 1,000 means seconds, and a larger one nanoseconds.
fn lock_delay(body: Fields<'_>) -> Refusable<Duration> {
    match body.child("LockDelay").and_then(|field| field.0.as_u64()) {
        Some(seconds @ ..1000) => Ok(Duration::from_secs(seconds)),
        _ => Ok(body.duration("LockDelay")?.unwrap_or(DEFAULT_LOCK_DELAY)),
    }
}

fn create(io: &mut Io<Consul>, agent: NodeId, body: Fields<'_>) -> Refusable<ConsulCommand> {
    body.only(&[&["Name", "Node", "Checks", "NodeChecks", "ServiceChecks", "TTL", "LockDelay", "Behavior"]])?;

    let ttl = body.positive_duration("TTL")?;
    if ttl.is_some_and(|ttl| !TTL.contains(&ttl)) {
        return Err(HttpResponse::bad_request("TTL must be between 10s and 24h"));
    }

    let session = ConsulSession {
        name: body.or_default("Name")?,
        node: body.optional("Node")?.unwrap_or_else(|| node_name(agent)),
        checks: checks(body)?,
        ttl,
        lock_delay: lock_delay(body)?.min(MAX_LOCK_DELAY),
        deletes_keys: match body.optional::<String>("Behavior")?.as_deref() {
            None | Some("release") => false,
            Some("delete") => true,
            Some(_) => return Err(HttpResponse::bad_request("Behavior must be release or delete")),
        },
        created: 0,
        locks: BTreeSet::new(),
    };

    // The id is drawn before the proposal, so that all nodes apply the same one.
    Ok(ConsulCommand::CreateSession(uuid(io.random_id()), session))
}

fn render((id, session): (&String, &ConsulSession)) -> Value {
    json!({
        "ID": id, "Name": session.name, "Node": session.node, "NodeChecks": session.checks, "ServiceChecks": null,
        "LockDelay": u64::try_from(session.lock_delay.as_nanos()).ok(),
        "Behavior": if session.deletes_keys { "delete" } else { "release" },
        "TTL": session.ttl.map(|ttl| format!("{ttl:?}")).unwrap_or_default(),
        "CreateIndex": session.created, "ModifyIndex": session.created,
    })
}

pub(super) fn read(state: &ConsulState, request: &HttpRequest) -> Refusable<Value> {
    let found: Vec<_> = match request.route().1[2..] {
        ["list"] => state.sessions.iter().collect(),
        ["node", node] => state.sessions.iter().filter(|(_, session)| is_same(&session.node, node)).collect(),
        ["info", id] => state.sessions.get_key_value(id).into_iter().collect(),
        _ => return Err(request.unknown()),
    };

    let mut budget = Budget::FULL;
    found.into_iter().map(|session| Ok(budget.pay(render(session))?)).collect()
}

impl Consul {
    /// Renews a session. Only the leader measures its time to live, so a renewal needs no log entry.
    pub(super) fn renew(&mut self, io: &mut Io<Self>, id: RequestId, request: &HttpRequest, session: &str) -> Handled {
        if !self.raft.is_established() {
            return self.forward(io, id, request);
        }

        let found = self.raft.state.sessions.get_key_value(session);
        let found = found.ok_or_else(|| HttpResponse::text(404, format!("there is no session {session:?}")))?;

        self.renewed.insert(session.to_owned(), io.now);
        Ok(Some(HttpResponse::json([render(found)])))
    }
}
