//! Registers in Consul's key-value store, below `grudge/`.
//!
//! Consul compares indexes, not values: a compare-and-set reads the key, and writes it if its index is still the same.

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};

use super::connect::clients;
use super::{RestApi, RestOperations, done, found, key, unreadable};
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;
use crate::{Effect, RequestError, Role, decode};

pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| match workload {
        "register" => Some(clients(&ConsulRegister { read_mode: "consistent", datacenters: &[] })),
        "register-synced" => Some(clients(&ConsulRegister { read_mode: "", datacenters: &[] })),
        "register-local" | "register-unsynced" | "register-eventual" => {
            Some(clients(&ConsulRegister { read_mode: "stale", datacenters: &[] }))
        }
        _ => None,
    },
    command_line: |one, _| format!("curl http://{one}/v1/catalog/nodes"),
    ..ProtocolInfo::named("consul")
};

pub(crate) const DATACENTERS: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| {
        (workload == "register")
            .then(|| clients(&ConsulRegister { read_mode: "consistent", datacenters: &["dc1", "dc2"] }))
    },
    command_line: |one, _| format!("curl 'http://{one}/v1/catalog/nodes?dc=dc2'"),
    ..ProtocolInfo::named("consul-datacenters")
};

/// Operations on registers.
struct ConsulRegister {
    /// The parameter that selects the consistency mode of reads, if any.
    read_mode: &'static str,
    /// The datacentres among which the keys are divided. Without any, a key is in that of the node that is asked.
    datacenters: &'static [&'static str],
}

/// The state of a key. One that does not exist has an empty value and the index 0.
struct Entry {
    value: Vec<u8>,
    /// The index of its last change.
    modify_index: u64,
}

impl ConsulRegister {
    /// Returns the path of a key, with its datacentre and a parameter that may be empty.
    fn target(&self, key: &str, parameter: &str) -> String {
        let sum: usize = key.bytes().map(usize::from).sum();
        let home = sum.checked_rem(self.datacenters.len()).map(|place| self.datacenters[place]);

        match (home, parameter) {
            (None, "") => format!("/v1/kv/grudge/{key}"),
            (None, _) => format!("/v1/kv/grudge/{key}?{parameter}"),
            (Some(home), _) => format!("/v1/kv/grudge/{key}?dc={home}&{parameter}"),
        }
    }

    async fn read(&self, api: &mut dyn RestApi, key: &str) -> Result<Entry, RequestError> {
        let entries = api.get_json(&self.target(key, self.read_mode)).await?;
        let entry = &entries[0];

        let base64 = entry["Value"].as_str().unwrap_or_default();
        let value = BASE64_STANDARD.decode(base64).map_err(|_| unreadable(Effect::None))?;
        Ok(Entry { value, modify_index: entry["ModifyIndex"].as_u64().unwrap_or(0) })
    }
}

#[async_trait]
impl RestOperations for ConsulRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let key = key(invocation);
        let value = &invocation.value;

        let answer = match invocation.f {
            "read" => return Ok(found(Some(self.read(api, &key).await?.value))),
            "write" => api.update("PUT", &self.target(&key, ""), value.to_string()).await?,
            "cas" => {
                let current = self.read(api, &key).await?;
                if decode(&current.value) != value[0] {
                    return Ok(Outcome::fail("mismatch"));
                }

                // The index 0 asks Consul to write only if the key does not exist.
                let target = self.target(&key, &format!("cas={}", current.modify_index));
                api.update("PUT", &target, value[1].to_string()).await?
            }
            _ => return Ok(Outcome::fail("unsupported")),
        };

        // A write whose index is out of date has the status 200 as well. Only the body tells the two apart.
        match answer.trim_ascii() {
            b"true" => Ok(done(invocation)),
            b"false" => Ok(Outcome::fail("mismatch")),
            _ => Err(unreadable(Effect::Write)),
        }
    }

    fn has_cas(&self) -> bool {
        true
    }

    async fn role(&self, api: &mut dyn RestApi) -> Result<Role, RequestError> {
        role(api).await
    }
}

/// Asks a server for its role. A cluster has one leader for the harness, which is that of the primary datacentre.
pub(super) async fn role(api: &mut dyn RestApi) -> Result<Role, RequestError> {
    let agent = api.get_json("/v1/agent/self").await?;
    let config = &agent["Config"];
    let is_primary =
        config["PrimaryDatacenter"].as_str().is_none_or(|name| name.is_empty() || config["Datacenter"] == name);

    let stats = &agent["Stats"]["consul"];
    Ok(match stats["leader_addr"].as_str() {
        _ if stats["leader"] == "true" && is_primary => Role::Leader,
        None | Some("") => Role::Looking,
        Some(_) => Role::Follower,
    })
}
