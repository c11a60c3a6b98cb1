//! `/v1/agent` and `/v1/status`: this node's own services and checks, and its view of the cluster.

use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::body::Fields;
use super::catalog::{bare_node, checks, parse_check, parse_service, services};
use super::filter::Filter;
use super::{DATACENTER, Refusable};
use crate::protocols::registry::consul::catalog::{
    CatalogItem, CatalogNode, CheckProbe, CheckStatus, HealthCheck, SERF_HEALTH,
};
use crate::protocols::registry::consul::state::ConsulCommand;
use crate::protocols::registry::consul::{Consul, node_name};
use crate::protocols::swim::Health;
use crate::replica::NodeId;
use crate::replica::replicated_log::ReplicatedLog;
use crate::service::{HttpCheck, HttpRequest, HttpResponse, Io, Probe};

/// The service that stands for the servers themselves.
const OWN_SERVICE: &str = "consul";
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

fn member_node(io: &Io<Consul>, member: NodeId) -> CatalogNode {
    bare_node(&node_name(member), &io.config.members[&member].ip().to_string())
}

/// Returns the command that enters a member into the catalogue, with the result of gossip.
pub(in crate::protocols::registry::consul) fn member_health(
    io: &Io<Consul>,
    member: NodeId,
    status: CheckStatus,
) -> ConsulCommand {
    let mut new = member_node(io, member);

    let service = json!({ "Port": io.config.members[&member].port() });
    new.services.extend(parse_service(OWN_SERVICE, Fields(&service)));

    let check = HealthCheck { name: "Serf Health Status".to_owned(), status, ..HealthCheck::default() };
    new.checks.insert(SERF_HEALTH.to_owned(), check);

    ConsulCommand::Register { node: node_name(member), new, keep_node: false }
}

/// Returns the probe of a check that has one.
pub(in crate::protocols::registry::consul) fn probe(id: &str, check: &HealthCheck) -> Option<Probe> {
    let CheckProbe { target, interval, timeout } = check.probe.clone()?;
    let report = |result| format!("/v1/agent/check/{result}/{}", utf8_percent_encode(id, NON_ALPHANUMERIC));
    let healthy = (check.status != CheckStatus::Warning).then_some(check.status == CheckStatus::Passing);
    let http = HttpCheck::default();
    Some(Probe { target, http, interval, timeout, healthy, on_success: report("pass"), on_failure: report("fail") })
}

/// Parses a check that this agent makes.
fn agent_check(body: Fields<'_>) -> Refusable<HealthCheck> {
    let url = body.optional::<String>("HTTP")?.filter(|url| url.starts_with("http://"));
    let timeout = body.duration("Timeout")?.unwrap_or(PROBE_TIMEOUT);
    let target = url.or(body.optional("TCP")?);
    let interval = body.duration("Interval")?;
    let probe = target.zip(interval).map(|(target, interval)| CheckProbe { target, interval, timeout });

    // Either the service reports or the agent probes, but not both.
    let ttl = body.duration("TTL")?;
    if ttl.is_some() == probe.is_some() {
        return Err(HttpResponse::bad_request(
            "a check needs TTL, or Interval with TCP or with an http:// URL in HTTP",
        ));
    }

    Ok(HealthCheck { ttl, probe, ..parse_check(body)? })
}

/// Parses a service with its checks, and adds them to a node.
fn add_service(new: &mut CatalogNode, body: Fields<'_>) -> Refusable<()> {
    if body.child("Kind").or(body.child("Connect")).is_some() {
        return Err(HttpResponse::bad_request("Kind and Connect are not supported: there is no service mesh"));
    }

    let name: String = body.required("Name")?;
    let (id, document) = parse_service(&name, body)?;

    let checks = body.checks();
    for (number, check) in (1..).zip(&checks) {
        let numbered = if checks.len() == 1 { format!("service:{id}") } else { format!("service:{id}:{number}") };
        let name = check.optional("Name")?.unwrap_or_else(|| format!("Service '{name}' check"));
        let check_id = check.optional("CheckID")?.unwrap_or(numbered);
        new.checks.insert(check_id, HealthCheck { name, service: id.clone(), ..agent_check(*check)? });
    }

    new.services.insert(id, document);
    Ok(())
}

impl Consul {
    /// Parses a write to this node's own services or checks.
    pub(super) fn agent_write(
        &mut self,
        io: &Io<Self>,
        path: &[&str],
        request: &HttpRequest,
    ) -> Refusable<ConsulCommand> {
        let node = node_name(io.me);
        let mut new = member_node(io, io.me);
        let body = Fields(&request.json()?);

        // An id may contain slashes.
        let id = path.get(2..).unwrap_or_default().join("/");
        match *path {
            ["service", "register"] => add_service(&mut new, body)?,

            ["check", "register"] => {
                let check_id = body.optional("ID")?.unwrap_or(body.required("Name")?);
                new.checks.insert(check_id, agent_check(body)?);
            }

            [kind @ ("service" | "check"), "deregister", _, ..] => {
                let item = if kind == "service" { CatalogItem::Service(id) } else { CatalogItem::Check(id) };
                return Ok(ConsulCommand::Deregister { node, item, must_exist: true });
            }

            ["check", result, _, ..] => {
                let note = request.param("note").unwrap_or_default().to_owned();
                let (status, output) = match result {
                    "pass" => (CheckStatus::Passing, note),
                    "warn" => (CheckStatus::Warning, note),
                    "fail" => (CheckStatus::Critical, note),
                    "update" => (body.required("Status")?, body.or_default("Output")?),
                    _ => return Err(request.unknown()),
                };

                self.reported.insert(id.clone(), io.now);
                return Ok(ConsulCommand::SetStatus { node, check: id, status, output });
            }

            // Maintenance is a check that fails.
            ["maintenance"] | ["service", "maintenance", _, ..] => {
                let check =
                    if id.is_empty() { "_node_maintenance".to_owned() } else { format!("_service_maintenance:{id}") };
                if !request.flag("enable")?.ok_or_else(|| HttpResponse::bad_request("`enable` is missing"))? {
                    return Ok(ConsulCommand::Deregister { node, item: CatalogItem::Check(check), must_exist: false });
                }

                let name = "Maintenance Mode".to_owned();
                let notes = request.param("reason").unwrap_or_default().to_owned();
                new.checks.insert(check, HealthCheck { name, notes, service: id, ..HealthCheck::default() });
            }

            _ => return Err(request.unknown()),
        }

        // The time to live of a new check begins with its registration.
        self.reported.extend(new.checks.keys().map(|check| (check.clone(), io.now)));
        Ok(ConsulCommand::Register { node, new, keep_node: true })
    }

    /// Answers from this node's own state and view, without asking the leader.
    pub(super) fn agent_read(&self, io: &Io<Self>, path: &[&str], request: &HttpRequest) -> Refusable<HttpResponse> {
        let filter = Filter::of(request)?;
        let unregistered = member_node(io, io.me);
        let node = self.raft.state.catalog.nodes.get(&node_name(io.me)).unwrap_or(&unregistered);

        let leader_address = self.raft.log.leader().and_then(|leader| io.config.members.get(&leader));
        let leader = leader_address.map(ToString::to_string).unwrap_or_default();

        let member = |(member, health): (NodeId, Health)| {
            let suffix = request.param("wan").map(|_| format!(".{DATACENTER}")).unwrap_or_default();
            let address = io.config.members[&member];

            // Serf's numbers for alive and failed.
            let status = if health == Health::Dead { 4 } else { 1 };
            json!({
                "Name": node_name(member) + &suffix, "Addr": address.ip(), "Port": address.port(), "Status": status,
                "Tags": { "dc": DATACENTER, "role": "consul" },
            })
        };

        Ok(HttpResponse::json(match *path {
            ["status", "leader"] => json!(leader),
            ["status", "peers"] => io.config.members.values().map(ToString::to_string).collect(),
            ["agent", "members"] => self.swim.view().map(member).collect(),
            ["agent", "self"] => json!({
                "Config": { "Datacenter": DATACENTER, "NodeName": node_name(io.me), "Server": true },
                "Member": member((io.me, Health::Alive)),
                "Meta": node.document.0["Meta"],
                "Stats": { "consul": { "leader": self.raft.log.is_leader().to_string(), "leader_addr": leader } },
            }),

            ["agent", "services"] => {
                // The leader enters this service and `serfHealth` into the catalogue, so the agent does not list them
                // as its own.
                let mut services = services(node, &filter);
                services.as_object_mut().and_then(|services| services.remove(OWN_SERVICE));
                services
            }

            ["agent", "service", id] => node.services.get(id).ok_or_else(|| request.unknown())?.0.clone(),

            ["agent", "checks"] => {
                let all = node.checks.keys().zip(checks(node));
                all.filter(|(id, check)| *id != SERF_HEALTH && filter.matches(check)).collect::<Value>()
            }

            _ => return Err(request.unknown()),
        }))
    }
}
