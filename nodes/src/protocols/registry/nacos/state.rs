//! Instances of services, and the state that Raft replicates.

use std::collections::BTreeMap;

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::protocols::registry::replicated::StateMachine;
use crate::replica::replicated_log::Index;
use crate::service::HttpResponse;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ServiceName {
    pub namespace: String,
    /// The name with its group: `GROUP@@name`.
    pub grouped: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InstanceAddress {
    pub ip: String,
    pub port: u16,
    pub cluster: String,
}

pub(super) type Instances = BTreeMap<InstanceAddress, Instance>;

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

#[derive(Serialize, Deserialize)]
pub(super) enum NacosCommand {
    /// Publishes a configuration, or removes it.
    Config(ConfigKey, Option<String>),
    Instance(ServiceName, InstanceAddress, InstanceChange),
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct NacosState {
    pub configs: BTreeMap<ConfigKey, ConfigItem>,
    pub persistent: Services,
}

impl StateMachine for NacosState {
    type Command = NacosCommand;
    type Change = ConfigKey;
    type Outcome = HttpResponse;

    fn apply(&mut self, _: Index, command: NacosCommand, changes: &mut Vec<ConfigKey>) -> HttpResponse {
        match command {
            NacosCommand::Instance(service, address, change) => self.persistent.change(&service, address, change),

            NacosCommand::Config(key, content) => {
                // Publishing the same content again wakes no listener.
                if self.configs.remove(&key).map(|old| old.content) != content {
                    changes.push(key.clone());
                }

                if let Some(content) = content {
                    let md5 = format!("{:032x}", u128::from_be_bytes(Md5::digest(&content).into()));
                    self.configs.insert(key, ConfigItem { content, md5 });
                }
                HttpResponse::ok("true")
            }
        }
    }
}
