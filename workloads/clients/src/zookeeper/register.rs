//! Registers: one znode each, `/grudge/register/<key>`.
//!
//! An empty znode is an empty register, and so is a missing one. `read` is `getData`, after a round through a quorum,
//! after `sync`, or alone. `write` is `setData` at any version. `cas` is `getData` and then `setData` at the version
//! that was read, so that the server itself compares. The `version` of the history is the mzxid.

use async_trait::async_trait;
use serde_json::Value;

use super::api::{Directories, ZooKeeperApi};
use super::outcome::ZooKeeperError;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{ClientOption, ClientOptions, Reads, decode};

const ROOT: &str = "/grudge/register";

/// Operations on registers.
pub(super) struct ZooKeeperRegister {
    reads: Reads,
    znodes: Directories,
    options: ClientOptions,
}

impl ZooKeeperRegister {
    /// Creates operations with reads of this kind.
    pub(super) fn new(reads: Reads) -> Self {
        ZooKeeperRegister { reads, znodes: Directories::default(), options: ClientOptions::default() }
    }
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperRegister {
    fn configure(&mut self, options: ClientOptions) {
        self.options = options;
    }

    fn honours(&self, option: ClientOption) -> bool {
        option == ClientOption::ValueSize
    }

    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let path = format!("{ROOT}/{key}");
        let value = &invocation.value;

        match invocation.f {
            "read" => {
                match self.reads {
                    Reads::Linearizable => session.sync_with_quorum(&path).await?,
                    Reads::Synced => session.sync(&path).await?,
                    Reads::Local => {}
                }
                read(session, &path).await
            }

            "write" => {
                self.znodes.ensure(session, &path).await?;
                let stat = session.set_data(&path, self.options.encode(value).as_bytes(), None).await?;
                Ok(Outcome::ok(value.clone(), Some(stat.mzxid)))
            }

            "cas" => {
                self.znodes.ensure(session, &path).await?;
                let Some([old, new]) = value.as_array().map(Vec::as_slice) else {
                    return Ok(Outcome::fail("bad-arguments"));
                };

                if self.reads != Reads::Local {
                    // A stale read would be safe, but would make the operation fail more often.
                    session.sync(&path).await?;
                }

                let (current, stat) = session.data(&path).await?;
                if decode(&current) != *old {
                    return Ok(Outcome::fail("mismatch"));
                }

                // The server refuses the write if the znode has changed since the read, which makes both one step.
                let stat = session.set_data(&path, self.options.encode(new).as_bytes(), Some(stat.version)).await?;
                Ok(Outcome::ok(value.clone(), Some(stat.mzxid)))
            }

            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}

/// Reads a register, as the server that is asked has it.
pub(super) async fn read<S: super::api::ZnodeApi>(session: &mut S, path: &str) -> Result<Outcome, ZooKeeperError> {
    match session.data(path).await {
        Ok((data, stat)) => Ok(Outcome::ok(decode(&data), Some(stat.mzxid))),
        Err(error) if error.is_no_node() => Ok(Outcome::ok(Value::Null, None)),
        Err(error) => Err(error),
    }
}
