//! Registers in Nacos. A key is a Data ID; or a service with one ephemeral instance whose metadata has the value; or a
//! service with one cluster whose health checker has it.

use async_trait::async_trait;
use serde_json::json;

use super::connect::clients;
use super::{RestApi, RestOperations, done, found, key, unreadable};
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;
use crate::{Effect, RequestError, Role, http};

pub(crate) const NAMING: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| {
        matches!(workload, "register" | "register-eventual").then(|| clients(&NacosRegister::Instance))
    },
    command_line: |one, _| format!("curl 'http://{one}/nacos/v1/ns/instance/list?serviceName=web'"),
    is_ephemeral: true,
    ..ProtocolInfo::named("nacos-naming")
};

pub(crate) const CONFIG: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| {
        matches!(workload, "register" | "register-eventual").then(|| clients(&NacosRegister::Config))
    },
    command_line: |one, _| format!("curl http://{one}/nacos/v1/cs/configs -d 'dataId=a&group=g&content=1'"),
    ..ProtocolInfo::named("nacos-config")
};

pub(crate) const CLUSTER: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| {
        matches!(workload, "register" | "register-eventual").then(|| clients(&NacosRegister::Cluster))
    },
    command_line: |one, _| format!("curl 'http://{one}/nacos/v1/ns/service?serviceName=web'"),
    ..ProtocolInfo::named("nacos-cluster")
};

pub(crate) const DNS: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| matches!(workload, "register" | "register-eventual").then(|| clients(&NacosRegister::Dns)),
    command_line: |one, _| format!("curl 'http://{one}/grudge/dns?name=web&type=SRV'"),
    is_ephemeral: true,
    ..ProtocolInfo::named("nacos-dns")
};

/// Milliseconds without a heartbeat that an instance survives: longer than a run.
const NO_TIMEOUT: &str = "2000000000";

enum NacosRegister {
    Instance,
    Config,
    Cluster,
    /// An instance that is read from the answer to a DNS query.
    Dns,
}

impl NacosRegister {
    async fn read(&self, api: &mut dyn RestApi, key: &str) -> Result<Outcome, RequestError> {
        match self {
            NacosRegister::Config => api.get(&config_target(key)).await.map(found),

            NacosRegister::Instance => {
                let list = api.get_json(&format!("/nacos/v1/ns/instance/list?serviceName=register-{key}")).await?;
                Ok(found(list["hosts"][0]["metadata"]["value"].as_str()))
            }

            NacosRegister::Cluster => {
                let service = api.get_json(&format!("/nacos/v1/ns/service?serviceName=register-{key}")).await?;
                let headers = service["clusters"][0]["healthChecker"]["headers"].as_str();
                Ok(found(headers.and_then(|headers| headers.strip_prefix("Value:"))))
            }

            NacosRegister::Dns => {
                let answer = api.get_json(&format!("/grudge/dns?name=register-{key}&type=TXT")).await?;
                let records = answer["answers"].as_array().ok_or_else(|| unreadable(Effect::None))?;
                Ok(found(records.iter().find_map(|record| record["data"]["txt"].as_str()?.strip_prefix("value="))))
            }
        }
    }

    async fn write(&self, api: &mut dyn RestApi, key: &str, value: &str) -> Result<Vec<u8>, RequestError> {
        match self {
            NacosRegister::Config => {
                let target = format!("{}&content={}", config_target(key), http::percent_encode(value));
                api.update("POST", &target, String::new()).await
            }

            NacosRegister::Instance | NacosRegister::Dns => {
                // Nobody sends heartbeats for the instance, so its timeouts must outlast the run.
                let metadata = json!({
                    "value": value,
                    "preserved.heart.beat.timeout": NO_TIMEOUT,
                    "preserved.ip.delete.timeout": NO_TIMEOUT,
                });
                let metadata = http::percent_encode(&metadata.to_string());
                let target =
                    format!("/nacos/v1/ns/instance?serviceName=register-{key}&ip=127.0.0.1&port=1&metadata={metadata}");
                api.update("POST", &target, String::new()).await
            }

            NacosRegister::Cluster => {
                // The leader checks this instance and finds it dead, so its reports race with the writes. The register
                // does not depend on the outcome of this request.
                let instance =
                    format!("/nacos/v1/ns/instance?serviceName=register-{key}&ip=127.0.0.1&port=1&ephemeral=false");
                api.call(Effect::None, "POST", &instance, String::new()).await?;

                let checker = json!({ "type": "HTTP", "headers": format!("Value:{value}") });
                let checker = http::percent_encode(&checker.to_string());
                let target = format!(
                    "/nacos/v1/ns/cluster?serviceName=register-{key}&clusterName=DEFAULT&checkPort=1\
                     &useInstancePort4Check=true&healthChecker={checker}"
                );
                api.update("PUT", &target, String::new()).await
            }
        }
    }
}

fn config_target(key: &str) -> String {
    format!("/nacos/v1/cs/configs?group=grudge&dataId=register-{key}")
}

#[async_trait]
impl RestOperations for NacosRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let key = key(invocation);
        match invocation.f {
            "read" => self.read(api, &key).await,
            "write" => match self.write(api, &key, &invocation.value.to_string()).await?.trim_ascii() {
                b"ok" | b"true" => Ok(done(invocation)),
                _ => Err(unreadable(Effect::Write)),
            },
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    /// Asks the endpoint that r-nacos has. A server without it does not tell its role.
    async fn role(&self, api: &mut dyn RestApi) -> Result<Role, RequestError> {
        Ok(match api.get_json("/nacos/v1/raft/metrics").await?["state"].as_str() {
            Some("Leader") => Role::Leader,
            Some("Follower") => Role::Follower,
            Some(_) => Role::Looking,
            None => Role::Equal,
        })
    }
}
