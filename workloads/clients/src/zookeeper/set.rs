//! Sets: the children of one znode each, `/grudge/set/<key>`.
//!
//! `add` creates the persistent znode `/grudge/set/<key>/<element>`; the `version` of the history is its czxid. `read`
//! is `getChildren` after a round through a quorum; `read-local` is `getChildren` alone, as the server that is asked
//! has it.

use async_trait::async_trait;

use super::api::{CreateMode, Directories, ZooKeeperApi, children_if_any};
use super::outcome::ZooKeeperError;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{ClientOption, ClientOptions, Effect, numbers};

const ROOT: &str = "/grudge/set";

/// Operations on sets.
#[derive(Default)]
pub(super) struct ZooKeeperSet {
    directories: Directories,
    options: ClientOptions,
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperSet {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        option == ClientOption::ValueSize
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let directory = format!("{ROOT}/{key}");

        match invocation.f {
            "add" => {
                self.directories.ensure(session, &directory).await?;
                let path = format!("{directory}/{}", invocation.value);
                let (_, stat) =
                    session.create(Effect::Write, &path, &self.options.padding(), CreateMode::Persistent).await?;
                return Ok(Outcome::ok(invocation.value.clone(), Some(stat.czxid)));
            }
            "read" => session.sync_with_quorum(&directory).await?,
            "read-local" => {}
            _ => return Ok(Outcome::fail("unsupported")),
        }

        Ok(Outcome::ok(numbers(children_if_any(session, &directory).await?), None))
    }
}
