//! Registers, and changes of the voters. A `reconfig` reads the members, and sends them back with their new roles on
//! the condition of the version that it has read.

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;

use super::api::ZooKeeperApi;
use super::configuration::{self, Configuration};
use super::outcome::ZooKeeperError;
use super::register::ZooKeeperRegister;
use crate::operation::{Invocation, Outcome};
use crate::{ClientOption, ClientOptions, Operations, Reads};

pub(super) struct ZooKeeperReconfig(ZooKeeperRegister);

impl Default for ZooKeeperReconfig {
    fn default() -> Self {
        ZooKeeperReconfig(ZooKeeperRegister::new(Reads::Linearizable))
    }
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperReconfig {
    fn configure(&mut self, options: ClientOptions) {
        Operations::<S>::configure(&mut self.0, options);
    }

    fn honours(&self, option: ClientOption) -> bool {
        Operations::<S>::honours(&self.0, option)
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        if invocation.f != crate::operation::RECONFIGURE {
            return self.0.perform(session, invocation).await;
        }
        let Ok(voters) = Vec::<u64>::deserialize(&invocation.value) else { return Ok(Outcome::fail("bad-arguments")) };

        let (data, _) = session.data(configuration::PATH).await?;
        let Some(mut configuration) = Configuration::parse(&data) else { return Ok(Outcome::fail("no-configuration")) };
        for (id, server) in &mut configuration.servers {
            server.is_voter = voters.contains(id);
        }

        session.reconfigure(&configuration.members(), configuration.version).await?;
        Ok(Outcome::ok(json!({ "voters": voters, "replaced": configuration.version }), None))
    }
}
