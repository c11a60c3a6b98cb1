//! The API of the built-in banks, whose bodies are the values of the history.

use async_trait::async_trait;

use super::connect::clients;
use super::{RestApi, RestOperations, done};
use crate::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;

pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| (workload == "bank").then(|| clients(&RestBank)),
    command_line: |one, _| format!("curl http://{one}/accounts"),
    ..ProtocolInfo::named("bank")
};

struct RestBank;

#[async_trait]
impl RestOperations for RestBank {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        match invocation.f {
            "transfer" => {
                api.update("POST", "/transfers", invocation.value.to_string()).await?;
                Ok(done(invocation))
            }
            "read" => Ok(Outcome::ok(api.get_json("/accounts").await?, None)),
            "audit" => {
                let target = format!("/audit?after={}", invocation.value);
                Ok(Outcome::ok(api.get_json(&target).await?, None))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
