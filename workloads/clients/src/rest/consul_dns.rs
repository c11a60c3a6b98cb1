//! Registers in Consul's catalogue, read through its DNS zone: a key is a node, and its value is in a TXT record.
//!
//! The question goes to `/grudge/dns`, to which a built-in replica also passes those that reach it as packets.

use async_trait::async_trait;
use serde_json::json;

use super::connect::clients;
use super::{RestApi, RestOperations, consul, done, found, key, unreadable};
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;
use crate::{Effect, RequestError, Role};

pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| matches!(workload, "register" | "register-eventual").then(|| clients(&DnsRegister)),
    command_line: |one, _| format!("dig @{} -p 8600 consul.service.consul SRV", one.split(':').next().unwrap_or(one)),
    ..ProtocolInfo::named("consul-dns")
};

struct DnsRegister;

#[async_trait]
impl RestOperations for DnsRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let node = format!("grudge-{}", key(invocation));

        match invocation.f {
            "read" => {
                let answer = api.get_json(&format!("/grudge/dns?name={node}.node.consul&type=TXT")).await?;
                let text = answer["answers"][0]["data"]["txt"].as_str().and_then(|text| text.strip_prefix("value="));
                if text.is_none() && answer["status"] != "no-such-name" {
                    return Err(unreadable(Effect::None));
                }
                Ok(found(text))
            }

            "write" => {
                let meta = json!({ "value": invocation.value.to_string() });
                let body = json!({ "Node": node, "Address": "127.0.0.1", "NodeMeta": meta });
                api.update("PUT", "/v1/catalog/register", body.to_string()).await?;
                Ok(done(invocation))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    async fn role(&self, api: &mut dyn RestApi) -> Result<Role, RequestError> {
        consul::role(api).await
    }
}
