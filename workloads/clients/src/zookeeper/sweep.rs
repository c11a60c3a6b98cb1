//! Containers and znodes with a time to live: one znode each, `/grudge/swept/<key>`, with persistent children.

use std::time::Duration;

use async_trait::async_trait;

use super::api::{CreateMode, Directories, ZooKeeperApi};
use super::outcome::ZooKeeperError;
use crate::operation::{Invocation, Outcome};
use crate::{Effect, Operations};

const ROOT: &str = "/grudge/swept";

#[derive(Default)]
pub(super) struct ZooKeeperSweptNodes {
    directories: Directories,
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperSweptNodes {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let path = format!("{ROOT}/{key}");
        let child = format!("{path}/{}", invocation.value);

        let done = match invocation.f {
            "create" => {
                self.directories.ensure(session, ROOT).await?;
                session.create_swept(&path, invocation.value.as_u64().map(Duration::from_millis)).await
            }
            "add-child" => session.create(Effect::Write, &child, b"", CreateMode::Persistent).await.map(drop),
            "remove-child" => session.delete(&child).await,
            "touch" => session.set_data(&path, b"", None).await.map(drop),

            "exists" => {
                session.sync_with_quorum(&path).await?;
                return match session.data(&path).await {
                    Err(error) if error.is_no_node() => Ok(Outcome::ok(false, None)),
                    found => found.map(|_| Outcome::ok(true, None)),
                };
            }
            _ => return Ok(Outcome::fail("unsupported")),
        };

        match done {
            Err(error) if error.is_no_node() => Ok(Outcome::fail("no-such-key")),
            done => done.map(|()| Outcome::ok(invocation.value.clone(), None)),
        }
    }
}
