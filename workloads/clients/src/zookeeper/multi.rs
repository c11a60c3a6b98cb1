//! Pairs of znodes created by one multi each, below one znode for each key, `/grudge/multi/<key>`.
//!
//! `write` of v is a multi of two creates, `<v>-a` and `<v>-b`; the `version` of the history is their czxid, if the
//! server tells it. `read` is one `getChildren` of the key's znode, as the server that is asked has it: all pairs at
//! one moment. Its value is `[[first halves], [second halves]]`.

use async_trait::async_trait;

use super::api::{Directories, MultiPart, ZooKeeperApi, children_if_any};
use super::outcome::ZooKeeperError;
use crate::halves;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;

const ROOT: &str = "/grudge/multi";

/// Operations on pairs.
#[derive(Default)]
pub(super) struct ZooKeeperPairs {
    directories: Directories,
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperPairs {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let directory = format!("{ROOT}/{key}");

        match invocation.f {
            "write" => {
                self.directories.ensure(session, &directory).await?;
                let halves = ["a", "b"].map(|half| format!("{directory}/{}-{half}", invocation.value));
                let version = session.multi(&halves.map(MultiPart::Create)).await?;
                Ok(Outcome::ok(invocation.value.clone(), version))
            }
            "read" => Ok(Outcome::ok(halves(children_if_any(session, &directory).await?), None)),
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
