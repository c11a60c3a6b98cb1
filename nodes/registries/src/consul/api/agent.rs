//! `/v1/agent` and `/v1/status`: this node's own services and checks, and its view of the cluster.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::replicated_log::ReplicatedLog;
use grudge_nodes_core::service::{HttpRequest, HttpResponse, Io};
use grudge_nodes_protocols::swim::Health;
use serde_json::{Value, json};

use super::Refusable;
use super::body::{Fields, document};
use super::catalog::{SERVICE_FIELDS, bare_node, parse_service};
use super::check::agent_check;
use super::filter::Filter;
use super::listing::Listing;
use super::parameters::switch;
use crate::consul::catalog::{CatalogItem, CatalogNode, CheckStatus, HealthCheck, SERF_HEALTH};
use crate::consul::state::ConsulCommand;
use crate::consul::{Consul, node_name};

/// The service that stands for the servers themselves.
const OWN_SERVICE: &str = "consul";
/// Maximum number of checks that come with a service. Each repeats the service's name and id.
const MAX_CHECKS: usize = 64;
/// The output of a report is cut to this size, as in Consul.
const MAX_OUTPUT_BYTES: usize = 4096;

fn cut_output(mut output: String) -> String {
    let end = (0..=MAX_OUTPUT_BYTES.min(output.len())).rfind(|end| output.is_char_boundary(*end));
    output.truncate(end.unwrap_or_default());
    output
}

/// Returns the response to a client that would replace or remove the check on which all sessions of a node depend.
fn reserved_check() -> HttpResponse {
    HttpResponse::bad_request(format!("the check {SERF_HEALTH} belongs to the cluster"))
}

fn check_id(check: Fields<'_>) -> Refusable<Option<String>> {
    Ok(check.optional("ID")?.or(check.optional("CheckID")?))
}

/// Parses a service with its checks, and adds them to a node.
fn add_service(new: &mut CatalogNode, body: Fields<'_>) -> Refusable<()> {
    body.only(&[SERVICE_FIELDS, &["Name", "Check", "Checks"]])?;

    let name: String = body.required("Name")?;
    let (id, document) = parse_service(&name, body)?;

    let checks = body.checks()?;
    if checks.len() > MAX_CHECKS {
        return Err(HttpResponse::bad_request(format!("a service comes with at most {MAX_CHECKS} checks")));
    }

    for (number, check) in (1..).zip(&checks) {
        check.expect("ServiceID", &id)?;

        let numbered = if checks.len() == 1 { format!("service:{id}") } else { format!("service:{id}:{number}") };
        let name = check.optional("Name")?.unwrap_or_else(|| format!("Service '{name}' check"));
        let check_id = check_id(*check)?.unwrap_or(numbered);
        new.checks.insert(check_id, HealthCheck { name, service: id.clone(), ..agent_check(*check)? });
    }

    new.services.insert(id, document);
    Ok(())
}

/// Parses a check that is registered on its own, and adds it to a node.
fn add_check(new: &mut CatalogNode, body: Fields<'_>) -> Refusable<()> {
    let check = agent_check(body)?;
    if check.service.is_empty() && check.rules.deregister_after.is_some() {
        return Err(HttpResponse::bad_request("DeregisterCriticalServiceAfter needs a ServiceID"));
    }

    new.checks.insert(check_id(body)?.unwrap_or(body.required("Name")?), check);
    Ok(())
}

impl Consul {
    fn member_node(&self, io: &Io<Self>, member: NodeId) -> CatalogNode {
        bare_node(&self.datacenters.own().name, &node_name(member), &io.config.members[&member].ip().to_string())
    }

    /// Returns the command that enters a member into the catalogue, with the result of gossip.
    pub(in crate::consul) fn member_health(&self, io: &Io<Self>, member: NodeId, status: CheckStatus) -> ConsulCommand {
        let mut new = self.member_node(io, member);

        let service = json!({ "Port": io.config.members[&member].port() });
        new.services.extend(parse_service(OWN_SERVICE, Fields(&service)));

        let check = HealthCheck { name: "Serf Health Status".to_owned(), status, ..HealthCheck::default() };
        new.checks.insert(SERF_HEALTH.to_owned(), check);

        ConsulCommand::Register { node: node_name(member), new, keep_node: false }
    }

    /// Parses a write to this node's own services or checks.
    pub(super) fn agent_write(
        &mut self,
        io: &Io<Self>,
        path: &[&str],
        request: &HttpRequest,
    ) -> Refusable<ConsulCommand> {
        let node = node_name(io.me);
        let mut new = self.member_node(io, io.me);

        // An id may contain slashes.
        let id = path.get(2..).unwrap_or_default().join("/");
        match *path {
            ["service", "register"] => add_service(&mut new, Fields(&document(request)?))?,
            ["check", "register"] => add_check(&mut new, Fields(&document(request)?))?,

            ["check", "deregister", SERF_HEALTH] => return Err(reserved_check()),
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
                    "update" => {
                        let body = Fields(&request.json()?);
                        body.only(&[&["Status", "Output"]])?;
                        (body.required("Status")?, body.or_default("Output")?)
                    }
                    _ => return Err(request.unknown()),
                };

                self.reported.insert(id.clone(), io.now);
                return Ok(ConsulCommand::Report { node, check: id, status, output: cut_output(output) });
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

        if new.checks.contains_key(SERF_HEALTH) {
            return Err(reserved_check());
        }

        // The time to live of a new check begins with its registration.
        self.reported.extend(new.checks.keys().map(|check| (check.clone(), io.now)));
        self.critical_since.retain(|check, _| !new.checks.contains_key(check));

        Ok(ConsulCommand::RegisterAtAgent { node, new, replaces_checks: switch(request, "replace-existing-checks")? })
    }

    /// Answers from this node's own state and view, without asking the leader.
    pub(super) fn agent_read(&self, io: &Io<Self>, path: &[&str], request: &HttpRequest) -> Refusable<Value> {
        let name = node_name(io.me);
        let catalog = &self.raft.state.catalog;
        let unregistered = self.member_node(io, io.me);
        let node = catalog.nodes.get(&name).unwrap_or(&unregistered);

        let address = |member: &NodeId| io.config.members.get(member).map(ToString::to_string);
        let leader = self.raft.log.leader().as_ref().and_then(address).unwrap_or_default();

        Ok(match *path {
            ["catalog", "datacenters"] => self.datacenters.names().collect(),
            ["status", "leader"] => json!(leader),
            ["status", "peers"] => self.datacenters.own().nodes.iter().filter_map(address).collect(),
            ["agent", "members"] => self.members(io, request)?,
            ["agent", "self"] => json!({
                "Config": {
                    "Datacenter": self.datacenters.own().name, "PrimaryDatacenter": self.datacenters.primary().name,
                    "NodeName": name, "Server": true,
                },
                "Member": self.member(io, io.me, Health::Alive, name.clone()),
                "Meta": node.document.0["Meta"],
                "Stats": { "consul": { "leader": self.raft.log.is_leader().to_string(), "leader_addr": leader } },
            }),

            ["agent", "service", id] => node.services.get(id).ok_or_else(|| request.unknown())?.0.clone(),

            // The leader enters `consul` and `serfHealth` into the catalogue, so the agent does not list them as its
            // own.
            ["agent", "services"] => {
                let mut services = Listing::new(catalog, &name, request)?.services(node)?;
                services.remove(OWN_SERVICE);
                services.into()
            }

            ["agent", "checks"] => {
                let own = node.checks.iter().filter(|(id, _)| *id != SERF_HEALTH);
                let checks = Listing::new(catalog, &name, request)?.checks(node, own)?.into_iter();
                checks.map(|check| (check["CheckID"].as_str().unwrap_or_default().to_owned(), check)).collect()
            }

            _ => return Err(request.unknown()),
        })
    }

    /// Lists the members of this datacentre, or with `?wan` those of all.
    fn members(&self, io: &Io<Self>, request: &HttpRequest) -> Refusable<Value> {
        let filter = Filter::of(request)?;
        let wan = switch(request, "wan")?;

        let shown = self.swim.view().filter(|(member, _)| wan || self.datacenters.is_local(*member));
        let members = shown.map(|(member, health)| {
            let suffix = if wan { format!(".{}", self.datacenters.of_node(member).name) } else { String::new() };
            self.member(io, member, health, node_name(member) + &suffix)
        });
        Ok(members.filter(|member| filter.matches(member)).collect())
    }

    fn member(&self, io: &Io<Self>, member: NodeId, health: Health, name: String) -> Value {
        let address = io.config.members[&member];

        // Serf's numbers for alive and failed.
        let status = if health == Health::Dead { 4 } else { 1 };
        json!({
            "Name": name, "Addr": address.ip(), "Port": address.port(), "Status": status,
            "Tags": { "dc": self.datacenters.of_node(member).name, "role": "consul" },
        })
    }
}
