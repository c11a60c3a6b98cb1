//! Registers in Consul's intentions: a key is the source of one, and its value is in the description.
//!
//! Each operation also fetches a certificate, and a write stores its trust domain beside the value. If the authority is
//! ever lost or doubled, a read finds another domain there, and returns a value that nobody has written.

use async_trait::async_trait;
use serde_json::json;

use super::connect::clients;
use super::{RestApi, RestOperations, consul, done, found, key, unreadable};
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;
use crate::{Effect, RequestError, Role};

pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| (workload == "register").then(|| clients(&IntentionRegister)),
    command_line: |one, _| format!("curl http://{one}/v1/connect/intentions"),
    ..ProtocolInfo::named("consul-intentions")
};

struct IntentionRegister;

/// Fetches a certificate, and returns the domain of the authority that has signed it.
async fn trust_domain(api: &mut dyn RestApi) -> Result<String, RequestError> {
    let leaf = api.get_json("/v1/agent/connect/ca/leaf/grudge").await?;
    let domain = leaf["ServiceURI"].as_str().and_then(|uri| uri.strip_prefix("spiffe://")?.split('/').next());
    domain.map(str::to_owned).ok_or_else(|| unreadable(Effect::None))
}

#[async_trait]
impl RestOperations for IntentionRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let target = format!("/v1/connect/intentions/exact?source={}&destination=grudge", key(invocation));
        let domain = trust_domain(api).await?;

        match invocation.f {
            "read" => {
                let intention = api.get_json(&format!("{target}&consistent")).await?;
                let description = intention["Description"].as_str();
                Ok(found(description.map(|text| text.strip_prefix(&format!("{domain} ")).unwrap_or(text))))
            }

            "write" => {
                let body = json!({ "Action": "allow", "Description": format!("{domain} {}", invocation.value) });
                api.update("PUT", &target, body.to_string()).await?;
                Ok(done(invocation))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    async fn role(&self, api: &mut dyn RestApi) -> Result<Role, RequestError> {
        consul::role(api).await
    }
}
