//! The API of the built-in group membership.

use async_trait::async_trait;

use super::connect::clients;
use super::{RestApi, RestOperations, done};
use crate::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;

pub(crate) const PROTOCOL: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| matches!(workload, "members" | "churn").then(|| clients(&RestMembers)),
    command_line: |one, _| format!("curl http://{one}/members"),
    ..ProtocolInfo::named("members")
};

struct RestMembers;

#[async_trait]
impl RestOperations for RestMembers {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        match invocation.f {
            "members" => Ok(Outcome::ok(api.get_json("/members").await?, None)),
            "join" | "leave" => {
                api.update("POST", &format!("/{}", invocation.f), String::new()).await?;
                Ok(done(invocation))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
