//! Instances of services, and the state that Raft replicates.

use std::collections::BTreeMap;
use std::ops::Bound;

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use grudge_nodes_core::replica::replicated_log::Index;
use grudge_nodes_core::service::HttpResponse;
use grudge_nodes_protocols::parts::keys_after;

use super::health::Cluster;
use crate::replicated::StateMachine;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ServiceName {
    pub namespace: String,
    /// The name with its group: `GROUP@@name`.
    pub grouped: String,
}

impl ServiceName {
    pub fn group_and_name(&self) -> (&str, &str) {
        self.grouped.split_once("@@").unwrap_or(("", &self.grouped))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InstanceAddress {
    pub ip: String,
    pub port: u16,
    pub cluster: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InstanceKey {
    pub service: ServiceName,
    pub address: InstanceAddress,
}

type Instances = BTreeMap<InstanceAddress, Instance>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ConfigKey {
    /// The namespace.
    pub tenant: String,
    pub group: String,
    pub data_id: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Instance {
    pub weight: f64,
    pub enabled: bool,
    pub healthy: bool,
    pub metadata: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum InstanceChange {
    Register(Instance),
    /// The same, only if an instance has this IP address and port, in any cluster.
    Update(Instance),
    SetHealthy(bool),
    Remove,
}

/// The services that have instances.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Services(pub BTreeMap<ServiceName, Instances>);

impl Services {
    pub fn instance(&self, service: &ServiceName, address: &InstanceAddress) -> Option<&Instance> {
        self.0.get(service)?.get(address)
    }

    /// Returns the instances after one, or all, in ascending order.
    pub fn after<'a>(&'a self, key: Option<&'a InstanceKey>) -> impl Iterator<Item = (InstanceKey, &'a Instance)> {
        let first = key.map_or(Bound::Unbounded, |key| Bound::Included(&key.service));
        self.0.range((first, Bound::Unbounded)).flat_map(move |(service, instances)| {
            let address = key.filter(|key| key.service == *service).map(|key| &key.address);
            let rest = instances.range(keys_after(address));
            rest.map(|(address, instance)| {
                (InstanceKey { service: service.clone(), address: address.clone() }, instance)
            })
        })
    }

    /// Stores an instance, or removes it.
    pub fn set(&mut self, service: &ServiceName, address: InstanceAddress, instance: Option<Instance>) {
        self.change(service, address, instance.map_or(InstanceChange::Remove, InstanceChange::Register));
    }

    /// Changes an instance. A service exists for as long as it has one.
    pub fn change(&mut self, service: &ServiceName, address: InstanceAddress, change: InstanceChange) -> HttpResponse {
        let instances = self.0.entry(service.clone()).or_default();

        // The empty name sorts before all clusters, so this finds the IP address and port in any of them.
        let first = InstanceAddress { ip: address.ip.clone(), port: address.port, cluster: String::new() };
        let next = instances.range(first..).next();
        let known = next.is_some_and(|(other, _)| other.ip == address.ip && other.port == address.port);

        let done = match change {
            InstanceChange::Update(_) if !known => false,

            InstanceChange::Register(instance) | InstanceChange::Update(instance) => {
                instances.insert(address, instance);
                true
            }

            InstanceChange::SetHealthy(healthy) => {
                instances.get_mut(&address).map(|instance| instance.healthy = healthy).is_some()
            }

            InstanceChange::Remove => {
                instances.remove(&address);
                true
            }
        };

        if instances.is_empty() {
            self.0.remove(service);
        }

        if done { HttpResponse::ok("ok") } else { HttpResponse::bad_request("there is no such instance") }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ConfigItem {
    pub content: String,
    pub md5: String,
}

impl ConfigItem {
    pub fn new(content: String) -> ConfigItem {
        let md5 = format!("{:032x}", u128::from_be_bytes(Md5::digest(&content).into()));
        ConfigItem { content, md5 }
    }
}

/// What a publisher says about a configuration.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ConfigLabels {
    /// Such as `yaml`.
    pub format: Option<String>,
    pub application: Option<String>,
    pub description: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum NacosCommand {
    /// Removes a configuration. In older logs it also publishes one.
    Config(ConfigKey, Option<String>),
    Instance(ServiceName, InstanceAddress, InstanceChange),
    Publish {
        key: ConfigKey,
        content: String,
        labels: ConfigLabels,
        /// The MD5 that the configuration must have if it exists.
        expected_md5: Option<String>,
    },
    /// Replaces the settings of the cluster with this name.
    Cluster(ServiceName, String, Cluster),
}

/// [`stored`](super::stored) has its encoding.
#[derive(Debug, Default)]
pub(super) struct NacosState {
    pub configs: BTreeMap<ConfigKey, ConfigItem>,
    pub persistent: Services,
    /// The labels of the configurations that have any.
    pub labels: BTreeMap<ConfigKey, ConfigLabels>,
    /// The clusters whose settings a client has given, by their names.
    pub clusters: BTreeMap<ServiceName, BTreeMap<String, Cluster>>,
}

impl NacosState {
    /// Publishes a configuration without labels, or removes it.
    fn set_config(&mut self, key: ConfigKey, content: Option<String>, changes: &mut Vec<ConfigKey>) {
        // Publishing the same content again wakes no listener.
        if self.configs.remove(&key).map(|old| old.content) != content {
            changes.push(key.clone());
        }

        self.labels.remove(&key);
        self.configs.extend(content.map(|content| (key, ConfigItem::new(content))));
    }
}

impl StateMachine for NacosState {
    type Command = NacosCommand;
    type Change = ConfigKey;
    type Outcome = HttpResponse;

    fn apply(&mut self, _: Index, command: NacosCommand, changes: &mut Vec<ConfigKey>) -> HttpResponse {
        match command {
            NacosCommand::Instance(service, address, change) => self.persistent.change(&service, address, change),

            NacosCommand::Cluster(service, name, cluster) => {
                self.clusters.entry(service).or_default().insert(name, cluster);
                HttpResponse::ok("ok")
            }

            NacosCommand::Config(key, content) => {
                self.set_config(key, content, changes);
                HttpResponse::ok("true")
            }

            NacosCommand::Publish { key, content, labels, expected_md5 } => {
                if self.configs.get(&key).zip(expected_md5).is_some_and(|(item, expected)| item.md5 != expected) {
                    return HttpResponse::text(409, "mismatch");
                }

                self.set_config(key.clone(), Some(content), changes);
                if labels != ConfigLabels::default() {
                    self.labels.insert(key, labels);
                }
                HttpResponse::ok("true")
            }
        }
    }
}
