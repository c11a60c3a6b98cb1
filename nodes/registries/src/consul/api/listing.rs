//! Reads of `/v1/catalog` and `/v1/health`.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::service::{HttpRequest, HttpResponse, Json};
use serde_json::{Map, Value, json};

use super::Refusable;
use super::filter::Filter;
use super::parameters::switch;
use crate::consul::budget::Budget;
use crate::consul::catalog::{Catalog, CatalogNode, CheckStatus, HealthCheck, is_connect_native, tags};

/// One read of the catalogue. It pays for each document as soon as that is rendered, since documents repeat parts of
/// others, and a response can be much larger than the state.
pub(super) struct Listing<'a> {
    catalog: &'a Catalog,
    request: &'a HttpRequest,
    /// The name of the node whose items come first.
    near: Option<&'a str>,
    filter: Filter,
    budget: Budget,
}

fn render_check(node: &CatalogNode, id: &str, check: &HealthCheck) -> Value {
    let service = node.services.get(&check.service);
    let of_service = |field: &str, default| service.map_or(default, |service| service.0[field].clone());
    json!({
        "Node": node.document.0["Node"], "CheckID": id, "Name": check.name, "Status": check.status,
        "Notes": check.notes, "Output": check.output, "ServiceID": check.service,
        "ServiceName": of_service("Service", json!("")), "ServiceTags": of_service("Tags", json!([])),
    })
}

/// Renders a service with its node, in the flat form of the catalogue.
fn flat(node: &CatalogNode, service: &Value) -> Value {
    let fields = |document: &Value| document.as_object().cloned().unwrap_or_default().into_iter();
    let of_node = fields(&node.document.0).map(|(name, value)| (name.replace("Meta", "NodeMeta"), value));
    let of_service =
        fields(service).map(|(name, value)| (format!("Service{}", name.replace("Service", "Name")), value));

    of_node.chain(of_service).collect()
}

impl<'a> Listing<'a> {
    /// Begins a read at the node with the name `agent`.
    pub fn new(catalog: &'a Catalog, agent: &'a str, request: &'a HttpRequest) -> Refusable<Listing<'a>> {
        let near = request.param("near").map(|name| if name == "_agent" { agent } else { name });
        let filter = Filter::of(request)?;
        Ok(Listing { catalog, request, near, budget: Budget::with_tests(filter.tests()), filter })
    }

    /// Returns the nodes that have the requested metadata. No distance is known but that of a node to itself.
    fn nodes(&self) -> Vec<&'a CatalogNode> {
        let meta = || self.request.params("node-meta").map(|pair| pair.split_once(':').unwrap_or((pair, "")));
        let has_meta = |node: &&CatalogNode| meta().all(|(key, value)| node.document.0["Meta"][key] == value);

        let mut nodes: Vec<&CatalogNode> = self.catalog.nodes.values().filter(has_meta).collect();
        if let Some(near) = self.near {
            nodes.sort_by_key(|node| node.document.0["Node"] != near);
        }
        nodes
    }

    /// Pays for a document, and returns it if it passes the filter.
    fn select(&mut self, document: Value) -> Refusable<Option<Value>> {
        Ok(Some(self.budget.pay(document)?).filter(|document| self.filter.matches(document)))
    }

    /// Returns the services of a node by their ids.
    pub fn services(&mut self, node: &CatalogNode) -> Refusable<Map<String, Value>> {
        let mut found = Map::new();
        for (id, Json(service)) in &node.services {
            found.extend(self.select(service.clone())?.map(|service| (id.clone(), service)));
        }
        Ok(found)
    }

    /// Returns some checks of a node by their ids.
    pub fn checks(
        &mut self,
        node: &CatalogNode,
        wanted: impl Fn(&HealthCheck) -> bool,
    ) -> Refusable<Map<String, Value>> {
        let mut found = Map::new();
        for (id, check) in node.checks.iter().filter(|(_, check)| wanted(check)) {
            found.extend(self.select(render_check(node, id, check))?.map(|check| (id.clone(), check)));
        }
        Ok(found)
    }

    /// Returns a node's instances of a service that have the requested tags. `kind` is the word before it in the path.
    fn instances(&self, node: &'a CatalogNode, kind: &str, name: &str) -> Vec<&'a Value> {
        // No cluster is peered with this one, and no service has a gateway.
        if self.request.param("peer").is_some_and(|peer| !peer.is_empty()) || kind == "ingress" {
            return Vec::new();
        }

        let is_wanted = |service: &&Value| {
            service["Service"] == name
                && (kind != "connect" || is_connect_native(service))
                && self.request.params("tag").all(|wanted| tags(service).any(|tag| tag == wanted))
        };
        node.services.values().map(|service| &service.0).filter(is_wanted).collect()
    }

    /// Returns instances at a node, each with its own checks and those of the node.
    fn health(&mut self, node: &CatalogNode, instances: &[&Value]) -> Refusable<Vec<Value>> {
        let only_passing = switch(self.request, "passing")?;

        let mut by_service: BTreeMap<&str, Vec<(&String, &HealthCheck)>> = BTreeMap::new();
        for (id, check) in node.checks.iter().filter(|_| !instances.is_empty()) {
            by_service.entry(&check.service).or_default().push((id, check));
        }

        let mut found = Vec::new();
        for service in instances {
            // The checks of the whole node have no service id. If one fails, so do all instances on the node.
            let ids = ["", service["ID"].as_str().unwrap_or_default()];
            let own = || ids.iter().filter_map(|id| by_service.get(*id)).flatten();

            let checks = own().map(|(id, check)| self.budget.pay(render_check(node, id, check)));
            let checks = checks.collect::<Result<Vec<Value>, _>>()?;
            let mut entry = self.budget.pay(json!({ "Node": node.document.0, "Service": service }))?;
            entry["Checks"] = checks.into();

            let is_shown = !only_passing || own().all(|(_, check)| check.status == CheckStatus::Passing);
            found.extend(Some(entry).filter(|entry| is_shown && self.filter.matches(entry)));
        }

        Ok(found)
    }

    /// Returns the names of all services, each with the tags of its instances.
    fn service_names(&mut self) -> Refusable<Value> {
        let is_filtered = self.request.param("filter").is_some();

        let mut names: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for node in self.nodes() {
            for Json(service) in node.services.values() {
                if !is_filtered || self.select(flat(node, service))?.is_some() {
                    self.budget.pay(json!([service["Service"], service["Tags"]]))?;
                    names.entry(service["Service"].as_str().unwrap_or_default()).or_default().extend(tags(service));
                }
            }
        }

        Ok(json!(names))
    }

    /// Lists items of every node.
    fn of_nodes(&mut self, items: impl Fn(&mut Self, &'a CatalogNode) -> Refusable<Vec<Value>>) -> Refusable<Value> {
        let mut found = Vec::new();
        for node in self.nodes() {
            found.extend(items(self, node)?);
        }
        Ok(found.into())
    }

    /// Lists the checks of every node that have a property.
    fn checks_with(&mut self, property: impl Fn(&CatalogNode, &HealthCheck) -> bool) -> Refusable<Value> {
        self.of_nodes(|listing, node| Ok(listing.checks(node, |check| property(node, check))?.into_values().collect()))
    }

    /// Answers a read of a path below `/v1`.
    pub fn read(mut self, path: &[&str]) -> Refusable<Value> {
        match *path {
            ["catalog", "services"] => self.service_names(),
            ["catalog", "nodes"] => {
                self.of_nodes(|listing, node| Ok(listing.select(node.document.0.clone())?.into_iter().collect()))
            }

            ["catalog", "node", name] => {
                let Some(node) = self.catalog.nodes.get(name) else { return Ok(Value::Null) };
                Ok(json!({ "Node": node.document.0, "Services": self.services(node)? }))
            }

            ["catalog", kind @ ("service" | "connect"), name] => self.of_nodes(|listing, node| {
                let instances = listing.instances(node, kind, name).into_iter();
                instances.filter_map(|service| listing.select(flat(node, service)).transpose()).collect()
            }),

            ["health", kind @ ("service" | "connect" | "ingress"), name] => {
                self.of_nodes(|listing, node| listing.health(node, &listing.instances(node, kind, name)))
            }

            ["health", "node", name] => self.checks_with(|node, _| node.document.0["Node"] == name),
            ["health", "checks", name] => self.checks_with(|node, check| {
                node.services.get(&check.service).is_some_and(|service| service.0["Service"] == name)
            }),

            ["health", "state", "any"] => self.checks_with(|_, _| true),
            ["health", "state", state @ ("passing" | "warning" | "critical" | "unknown")] => {
                self.checks_with(|_, check| json!(check.status) == state)
            }
            ["health", "state", _] => {
                Err(HttpResponse::bad_request("the state must be any, passing, warning, critical or unknown"))
            }

            _ => Err(self.request.unknown()),
        }
    }
}
