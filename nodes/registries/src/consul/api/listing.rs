//! Reads of `/v1/catalog` and `/v1/health`.

use std::collections::{BTreeMap, BTreeSet};

use grudge_nodes_core::service::{HttpRequest, HttpResponse, Json};
use serde_json::{Map, Value, json};

use super::Refusable;
use super::filter::Filter;
use super::parameters::switch;
use crate::consul::budget::Budget;
use crate::consul::catalog::{Catalog, CatalogNode, CheckStatus, HealthCheck, is_connect_native, is_same, tags};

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

    /// Returns the nodes that have the requested metadata, and the service if one is given. No distance is known
    /// but that of a node to itself.
    fn nodes(&self, service: Option<&str>) -> Vec<&'a CatalogNode> {
        let meta = || self.request.params("node-meta").map(|pair| pair.split_once(':').unwrap_or((pair, "")));
        let has_meta = |node: &&CatalogNode| meta().all(|(key, value)| node.document.0["Meta"][key] == value);

        let mut nodes: Vec<&CatalogNode> =
            self.catalog.nodes_with(service).map(|(_, node)| node).filter(has_meta).collect();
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

    /// Renders checks of a node, in the order of the lower case of their ids.
    pub fn checks<'c>(
        &mut self,
        node: &CatalogNode,
        checks: impl IntoIterator<Item = (&'c String, &'c HealthCheck)>,
    ) -> Refusable<Vec<Value>> {
        let mut checks = Vec::from_iter(checks);
        checks.sort_by_cached_key(|(id, _)| id.to_lowercase());
        checks.into_iter().filter_map(|(id, check)| self.select(render_check(node, id, check)).transpose()).collect()
    }

    /// Returns a node's instances of a service that have the requested tags. `kind` is the word before it in the path.
    fn instances(&self, node: &'a CatalogNode, kind: &str, name: &str) -> Vec<&'a Value> {
        // No cluster is peered with this one, and no service has a gateway.
        if self.request.param("peer").is_some_and(|peer| !peer.is_empty()) || kind == "ingress" {
            return Vec::new();
        }

        let is_wanted = |service: &&Value| {
            (kind != "connect" || is_connect_native(service))
                && self.request.params("tag").all(|wanted| tags(service).any(|tag| is_same(tag, wanted)))
        };
        node.instances(name).map(|(_, service)| service).filter(is_wanted).collect()
    }

    /// Returns instances at a node, each with its own checks and those of the node.
    fn health(&mut self, node: &CatalogNode, instances: &[&Value]) -> Refusable<Vec<Value>> {
        let only_passing = switch(self.request, "passing")?;

        let mut found = Vec::new();
        for service in instances {
            // The checks of the whole node have no service id. If one fails, so do all instances on the node.
            let ids = ["", service["ID"].as_str().unwrap_or_default()];
            let own = || ids.iter().flat_map(|id| node.checks_of(id));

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
        for node in self.nodes(None) {
            for Json(service) in node.services.values() {
                if !is_filtered || self.select(flat(node, service))?.is_some() {
                    self.budget.pay(json!([service["Service"], service["Tags"]]))?;
                    names.entry(service["Service"].as_str().unwrap_or_default()).or_default().extend(tags(service));
                }
            }
        }

        Ok(json!(names))
    }

    /// Lists items of every node, or of those with a service.
    fn of_nodes(
        &mut self,
        service: Option<&str>,
        items: impl Fn(&mut Self, &'a CatalogNode) -> Refusable<Vec<Value>>,
    ) -> Refusable<Value> {
        let mut found = Vec::new();
        for node in self.nodes(service) {
            found.extend(items(self, node)?);
        }
        Ok(found.into())
    }

    /// Answers a read of a path below `/v1`.
    pub fn read(mut self, path: &[&str]) -> Refusable<Value> {
        match *path {
            ["catalog", "services"] => self.service_names(),
            ["catalog", "nodes"] => {
                self.of_nodes(None, |listing, node| Ok(listing.select(node.document.0.clone())?.into_iter().collect()))
            }

            ["catalog", "node", name] => {
                let Some(node) = self.catalog.node(name) else { return Ok(Value::Null) };
                Ok(json!({ "Node": node.document.0, "Services": self.services(node)? }))
            }

            ["catalog", kind @ ("service" | "connect"), name] => self.of_nodes(Some(name), |listing, node| {
                let instances = listing.instances(node, kind, name).into_iter();
                instances.filter_map(|service| listing.select(flat(node, service)).transpose()).collect()
            }),

            ["health", kind @ ("service" | "connect" | "ingress"), name] => {
                self.of_nodes(Some(name), |listing, node| listing.health(node, &listing.instances(node, kind, name)))
            }

            ["health", "node", name] => {
                self.catalog.node(name).map_or(Ok(Vec::new()), |node| self.checks(node, &node.checks)).map(Value::from)
            }
            ["health", "checks", name] => self.of_nodes(Some(name), |listing, node| {
                listing.checks(node, node.instances(name).flat_map(|(id, _)| node.checks_of(id)))
            }),

            ["health", "state", state @ ("any" | "passing" | "warning" | "critical" | "unknown")] => {
                self.of_nodes(None, |listing, node| {
                    listing.checks(
                        node,
                        node.checks.iter().filter(|(_, check)| state == "any" || json!(check.status) == state),
                    )
                })
            }
            ["health", "state", _] => {
                Err(HttpResponse::bad_request("the state must be any, passing, warning, critical or unknown"))
            }

            _ => Err(self.request.unknown()),
        }
    }
}
