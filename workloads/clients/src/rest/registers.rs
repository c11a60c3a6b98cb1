//! The registers of the built-in replicas: `/registers/KEY` holds the value as JSON, and is empty at first.

use async_trait::async_trait;

use super::connect::clients;
use super::{RestApi, RestOperations, done, found, key};
use crate::operation::{Invocation, Outcome};
use crate::protocol_info::ProtocolInfo;
use crate::{RequestError, http};

pub(crate) const WITH_CAS: ProtocolInfo = ProtocolInfo {
    clients: |workload, _| {
        matches!(workload, "register" | "register-eventual").then(|| clients(&RestRegister { cas: true }))
    },
    command_line: |one, _| format!("curl http://{one}/registers/a -X PUT -d 1"),
    ..ProtocolInfo::named("registers")
};

pub(crate) const WITHOUT_CAS: ProtocolInfo = ProtocolInfo {
    name: "registers-rw",
    clients: |workload, _| {
        matches!(workload, "register" | "register-eventual").then(|| clients(&RestRegister { cas: false }))
    },
    ..WITH_CAS
};

struct RestRegister {
    cas: bool,
}

#[async_trait]
impl RestOperations for RestRegister {
    async fn perform(&self, api: &mut dyn RestApi, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let target = format!("/registers/{}", key(invocation));
        let value = &invocation.value;
        match invocation.f {
            "read" => api.get(&target).await.map(found),
            "write" => api.update("PUT", &target, value.to_string()).await.map(|_| done(invocation)),
            "cas" => {
                // A register that was never written is empty, not `null`.
                let old = if value[0].is_null() { String::new() } else { http::percent_encode(&value[0].to_string()) };
                api.update("PUT", &format!("{target}?expect={old}"), value[1].to_string()).await?;
                Ok(done(invocation))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    fn has_cas(&self) -> bool {
        self.cas
    }
}
