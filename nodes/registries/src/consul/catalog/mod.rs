//! The catalogue: nodes with their services and health checks.

mod names;
mod spelling;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_nodes_core::service::Json;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(super) use self::names::is_same;
use self::names::{Groups, Names};

/// The check that says whether gossip finds a node alive.
pub(super) const SERF_HEALTH: &str = "serfHealth";

/// The result of a check. The worse of two is the greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CheckStatus {
    Passing,
    Warning,
    #[default]
    Critical,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct HealthCheck {
    pub name: String,
    pub status: CheckStatus,
    pub notes: String,
    pub output: String,
    /// The id of its service; empty for a check of the whole node.
    pub service: String,
    /// The time without a report after which it fails.
    pub ttl: Option<Duration>,
    pub rules: CheckRules,
}

/// What an agent does for a check.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredRules", into = "StoredRules")]
pub(super) struct CheckRules {
    pub probe: Option<CheckProbe>,
    /// What is asked of the probe's URL, if not a plain `GET`.
    pub request: Option<CheckRequest>,
    /// The time in the critical state after which its service is removed.
    pub deregister_after: Option<Duration>,
}

/// Earlier releases have stored an `Option<CheckProbe>`, which is encoded like the first two variants.
#[derive(Serialize, Deserialize)]
enum StoredRules {
    None,
    Probe(CheckProbe),
    Whole { probe: Option<CheckProbe>, request: Option<CheckRequest>, deregister_after: Option<Duration> },
}

impl From<StoredRules> for CheckRules {
    fn from(stored: StoredRules) -> CheckRules {
        match stored {
            StoredRules::None => CheckRules::default(),
            StoredRules::Probe(probe) => CheckRules { probe: Some(probe), ..CheckRules::default() },
            StoredRules::Whole { probe, request, deregister_after } => CheckRules { probe, request, deregister_after },
        }
    }
}

impl From<CheckRules> for StoredRules {
    fn from(rules: CheckRules) -> StoredRules {
        match rules {
            CheckRules { probe, request: None, deregister_after: None } => {
                probe.map_or(StoredRules::None, StoredRules::Probe)
            }
            CheckRules { probe, request, deregister_after } => StoredRules::Whole { probe, request, deregister_after },
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct CheckRequest {
    pub method: String,
    pub headers: BTreeMap<String, Vec<String>>,
    pub body: String,
}

/// Where and how often the agent makes a check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct CheckProbe {
    /// A URL for HTTP, or an address for TCP.
    pub target: String,
    pub interval: Duration,
    pub timeout: Duration,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct CatalogNode {
    pub document: Json,
    pub services: BTreeMap<String, Json>,
    pub checks: BTreeMap<String, HealthCheck>,
    /// It is empty unless the node is in the catalogue.
    #[serde(skip)]
    index: NodeIndex,
}

#[derive(Debug, Default)]
struct NodeIndex {
    services: Names,
    checks: Names,
    /// The ids of the services, by the lower case of their names.
    instances: Groups,
    /// The ids of the checks, by the ids of their services.
    checks_of: Groups,
}

impl CatalogNode {
    /// Creates a node without services and checks.
    pub fn new(document: Json) -> CatalogNode {
        CatalogNode { document, services: BTreeMap::new(), checks: BTreeMap::new(), index: NodeIndex::default() }
    }

    /// Iterates over its instances of a service, each with its id.
    pub fn instances<'a>(&'a self, name: &str) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
        self.index.instances.get(&name.to_lowercase()).map(|id| (id, &self.services[id].0))
    }

    /// Iterates over the checks of the service with this id, or for the empty id over those of the whole node.
    pub fn checks_of<'a>(&'a self, service: &str) -> impl Iterator<Item = (&'a String, &'a HealthCheck)> + use<'a> {
        self.index.checks_of.get(service).map(|id| (id, &self.checks[id]))
    }

    /// Removes the checks of a service.
    pub fn remove_checks_of(&mut self, service: &str) {
        for id in Vec::from_iter(self.index.checks_of.get(service).cloned()) {
            self.remove_check(&id);
        }
    }

    fn add_check(&mut self, id: String, check: HealthCheck) {
        self.remove_check(&id);
        self.index.checks.insert(&id);
        self.index.checks_of.insert(&check.service, &id);
        self.checks.insert(id, check);
    }

    fn remove_check(&mut self, id: &str) -> bool {
        let Some(check) = self.checks.remove(id) else { return false };
        self.index.checks.remove(id);
        self.index.checks_of.remove(&check.service, id);
        true
    }
}

#[derive(Serialize, Deserialize)]
pub(super) enum CatalogItem {
    Node,
    Service(String),
    Check(String),
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(from = "BTreeMap<String, CatalogNode>")]
pub(super) struct Catalog {
    pub nodes: BTreeMap<String, CatalogNode>,
    #[serde(skip)]
    names: Names,
    /// The names of the nodes, by the lower case of the names of their services.
    #[serde(skip)]
    providers: Groups,
}

impl From<BTreeMap<String, CatalogNode>> for Catalog {
    fn from(nodes: BTreeMap<String, CatalogNode>) -> Catalog {
        let mut catalog = Catalog::default();
        nodes.into_iter().for_each(|(name, node)| catalog.add(&name, node, true));
        catalog
    }
}

/// Returns the lower case of a service's name.
fn folded_name(Json(service): &Json) -> String {
    service["Service"].as_str().unwrap_or_default().to_lowercase()
}

pub(super) fn tags(service: &Value) -> impl Iterator<Item = &str> {
    service["Tags"].as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Returns true if a service takes connections with the certificates of the authority.
pub(super) fn is_connect_native(service: &Value) -> bool {
    service["Connect"]["Native"] == true
}

impl Catalog {
    /// Finds a node by its name in any case.
    pub fn node(&self, name: &str) -> Option<&CatalogNode> {
        self.nodes.get(&self.names.stored(name))
    }

    /// Iterates over all nodes, or over those with an instance of a service.
    pub fn nodes_with<'a>(
        &'a self,
        service: Option<&str>,
    ) -> impl Iterator<Item = (&'a String, &'a CatalogNode)> + use<'a> {
        let all = service.is_none().then(|| self.names.iter());
        let providers = service.map(|service| self.providers.get(&service.to_lowercase()));
        all.into_iter().flatten().chain(providers.into_iter().flatten()).map(|name| (name, &self.nodes[name]))
    }

    pub fn check(&self, node: &str, check: &str) -> Option<&HealthCheck> {
        self.nodes.get(node)?.checks.get(check)
    }

    /// Returns the names of a node's services that have these ids, in lower case. The empty id stands for all.
    pub fn service_names(&self, node: &str, ids: &BTreeSet<String>) -> BTreeSet<String> {
        let Some(CatalogNode { services, .. }) = self.nodes.get(node) else { return BTreeSet::new() };

        if ids.contains("") {
            services.values().map(folded_name).collect()
        } else {
            ids.iter().filter_map(|id| services.get(id)).map(folded_name).collect()
        }
    }

    /// Returns the ids of the services that a registration concerns, with the empty one if it concerns the whole node.
    pub fn concerned_by(&self, name: &str, new: &CatalogNode, keep_node: bool) -> BTreeSet<String> {
        let replaced = new.checks.keys().filter_map(|id| self.check(name, id));
        let of_checks = new.checks.values().chain(replaced).map(|check| &check.service);
        let mut ids: BTreeSet<String> = new.services.keys().chain(of_checks).cloned().collect();

        if !keep_node && self.nodes.get(name).is_some_and(|node| node.document != new.document) {
            ids.insert(String::new());
        }
        ids
    }

    /// Adds services and checks to a node. With `keep_node`, one that exists keeps its document. Fails with the id of a
    /// service that a check names and that does not exist.
    pub fn register(&mut self, name: &str, new: CatalogNode, keep_node: bool) -> Result<(), String> {
        // A check may belong to a service that is registered already, or to one that comes with it.
        let exists =
            |id: &String| self.nodes.get(name).into_iter().chain([&new]).any(|node| node.services.contains_key(id));
        if let Some(check) = new.checks.values().find(|check| !check.service.is_empty() && !exists(&check.service)) {
            return Err(check.service.clone());
        }

        self.add(name, new, keep_node);
        Ok(())
    }

    fn add(&mut self, name: &str, new: CatalogNode, keep_node: bool) {
        for id in new.services.keys() {
            self.remove_service(name, id);
        }

        self.names.insert(name);
        let node = self.nodes.entry(name.to_owned()).or_insert_with(|| CatalogNode::new(new.document.clone()));
        if !keep_node {
            node.document = new.document;
        }

        for (id, service) in new.services {
            let folded = folded_name(&service);
            self.providers.insert(&folded, name);
            node.index.instances.insert(&folded, &id);
            node.index.services.insert(&id);
            node.services.insert(id, service);
        }
        new.checks.into_iter().for_each(|(id, check)| node.add_check(id, check));
    }

    /// Removes a service, but not its checks.
    fn remove_service(&mut self, name: &str, id: &str) -> Option<Json> {
        let node = self.nodes.get_mut(name)?;
        let service = node.services.remove(id)?;
        node.index.services.remove(id);

        let folded = folded_name(&service);
        if node.index.instances.remove(&folded, id) {
            self.providers.remove(&folded, name);
        }
        Some(service)
    }

    /// Removes an item with all that belongs to it. Returns false if it did not exist.
    pub fn deregister(&mut self, name: &str, item: &CatalogItem) -> bool {
        let Some(node) = self.nodes.get_mut(name) else { return false };
        match item {
            CatalogItem::Check(id) => node.remove_check(id),

            CatalogItem::Node => {
                for service in node.services.values() {
                    self.providers.remove(&folded_name(service), name);
                }
                self.names.remove(name);
                self.nodes.remove(name).is_some()
            }

            CatalogItem::Service(id) => {
                // The checks of a service go with it; those of the whole node stay.
                if !id.is_empty() {
                    node.remove_checks_of(id);
                }
                self.remove_service(name, id).is_some()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_nodes_core::replica::encoding::encode;

    use super::*;

    #[test]
    fn the_probe_of_an_earlier_release_is_decoded_as_rules() {
        let probe =
            CheckProbe { target: "db:1".into(), interval: Duration::from_secs(1), timeout: Duration::from_secs(2) };
        for probe in [None, Some(probe)] {
            assert_eq!(postcard::from_bytes(&encode(&probe)), Ok(CheckRules { probe, ..CheckRules::default() }));
        }
    }
}
