//! Registers, and changes of the voters. A `reconfig` reads the version of the members, and sets the voters on the
//! condition of that version. Both are extensions of the built-in `raft`.

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;

use super::api::EtcdApi;
use super::register::EtcdRegister;
use crate::error::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::{ClientOption, ClientOptions, Operations, Reads};

pub(super) struct EtcdReconfig(EtcdRegister);

impl Default for EtcdReconfig {
    fn default() -> Self {
        EtcdReconfig(EtcdRegister::new(Reads::Linearizable))
    }
}

#[async_trait]
impl<S: EtcdApi> Operations<S> for EtcdReconfig {
    fn configure(&mut self, options: ClientOptions) {
        Operations::<S>::configure(&mut self.0, options);
    }

    fn honours(&self, option: ClientOption) -> bool {
        Operations::<S>::honours(&self.0, option)
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        if invocation.f != crate::operation::RECONFIGURE {
            return self.0.perform(session, invocation).await;
        }
        let Ok(voters) = Vec::<u64>::deserialize(&invocation.value) else { return Ok(Outcome::fail("bad-arguments")) };

        let version = session.members_version().await?;
        session.set_voters(voters.clone(), version).await?;
        Ok(Outcome::ok(json!({ "voters": voters, "replaced": version }), None))
    }
}
