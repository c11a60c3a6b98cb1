//! Registers in Consul's intentions: a key is the source of one, and its value is the description.

use async_trait::async_trait;
use serde_json::json;

use super::connect::clients;
use super::{RestApi, RestOperations, consul, done, found, key};
use crate::client::protocol_info::ProtocolInfo;
use crate::client::{RequestError, Role};
use crate::operation::{Invocation, Outcome};

pub(in crate::client) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| (workload == "register").then(|| clients(&IntentionRegister)),
    command_line: |one, _| format!("curl http://{one}/v1/connect/intentions"),
    ..ProtocolInfo::named("consul-intentions")
};

struct IntentionRegister;

#[async_trait]
impl RestOperations for IntentionRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let target = format!("/v1/connect/intentions/exact?source={}&destination=grudge", key(invocation));

        match invocation.f {
            "read" => Ok(found(api.get_json(&format!("{target}&consistent")).await?["Description"].as_str())),

            "write" => {
                let body = json!({ "Action": "allow", "Description": invocation.value.to_string() });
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
