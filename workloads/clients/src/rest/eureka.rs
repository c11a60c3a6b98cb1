//! Registers in Eureka: a key is an instance of one application, and its value is in the instance's metadata.
//!
//! A read first renews the lease, as the instance itself would: renewals are how Eureka's peers repair each other.

use async_trait::async_trait;
use serde_json::json;

use super::connect::clients;
use super::{RestApi, RestOperations, done, found, key};
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;
use crate::{Effect, RequestError, Role};

pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| matches!(workload, "register" | "register-eventual").then(|| clients(&EurekaRegister)),
    command_line: |one, _| format!("curl http://{one}/eureka/apps"),
    is_ephemeral: true,
    ..ProtocolInfo::named("eureka")
};

const APP: &str = "/eureka/apps/GRUDGE";
/// The duration of a lease, long enough that no register is evicted during a run.
const LEASE_SECONDS: u32 = 1_000_000;

fn as_json(invocation: &Invocation) -> String {
    let instance = json!({
        "instanceId": invocation.key, "app": "GRUDGE", "hostName": "localhost", "ipAddr": "127.0.0.1",
        "dataCenterInfo": { "@class": "com.netflix.appinfo.MyDataCenterInfo", "name": "MyOwn" },
        "leaseInfo": { "durationInSecs": LEASE_SECONDS },
        "metadata": { "value": invocation.value.to_string() },
    });

    json!({ "instance": instance }).to_string()
}

fn as_xml(key: &str, value: u64) -> String {
    format!(
        "<?xml version='1.0'?><instance>\
         <instanceId>{key}</instanceId><app>GRUDGE</app><hostName>localhost</hostName><ipAddr>127.0.0.1</ipAddr>\
         <dataCenterInfo class='com.netflix.appinfo.MyDataCenterInfo'><name>MyOwn</name></dataCenterInfo>\
         <leaseInfo><durationInSecs>{LEASE_SECONDS}</durationInSecs></leaseInfo>\
         <metadata><value>{value}</value></metadata></instance>"
    )
}

struct EurekaRegister;

#[async_trait]
impl RestOperations for EurekaRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        match invocation.f {
            "read" => {
                let target = format!("{APP}/{}", key(invocation));
                api.call(Effect::None, "PUT", &target, String::new()).await?;

                let answer = api.get_json(&target).await?;
                Ok(found(answer["instance"]["metadata"]["value"].as_str()))
            }

            "write" => {
                // Both forms of a registration are used, so that each is replicated and replaces the other.
                let body = match invocation.value.as_u64() {
                    Some(value) if value % 2 == 1 => as_xml(&key(invocation), value),
                    _ => as_json(invocation),
                };

                // Registering an instance again replaces its metadata.
                api.update("POST", APP, body).await?;
                Ok(done(invocation))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    async fn role(&self, api: &mut dyn RestApi) -> Result<Role, RequestError> {
        api.get(APP).await.map(|_| Role::Equal)
    }
}
