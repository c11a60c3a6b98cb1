//! A client that moves from server to server, and its registers: one znode each, `/grudge/session/<key>`.
//!
//! # Operations
//!
//! - `read`: `getData`, as the server that the client is connected to has it. A missing or empty znode is `null`; the
//!   `version` is the mzxid, none if there is no znode.
//! - `write`: `setData` at any version; the `version` is the mzxid.
//! - `hop` of n: the client leaves its server without a word, connects to the n-th after it (in the order of
//!   [`Target::cluster`](crate::Target::cluster), in a circle), and presents its session and the last zxid that it has seen anywhere. The
//!   result is the node's name, the `version` the zxid that was presented. A server that lags behind, or does not
//!   serve, refuses; then the client is connected to none, and all but a `hop` fails as `disconnected`.
//!
//! # Guarantees
//!
//! A client has one view of the data, however many servers it visits: ZooKeeper guarantees that it never sees an older
//! state after a newer one. The view outlives its session. When the session has expired, the next `hop` opens another
//! and presents the same zxid; so the client stays alive until an outcome is unknown. It sends each request once: there
//! is one request at a time on a connection, and the connection is closed when its answer does not come.

use async_trait::async_trait;

use super::api::{Directories, RoamingApi};
use super::outcome::ZooKeeperError;
use super::register::read;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;

const ROOT: &str = "/grudge/session";

/// The operations `read`, `write` and `hop`.
#[derive(Default)]
pub(super) struct RoamingOperations {
    directories: Directories,
}

#[async_trait]
impl<S: RoamingApi> Operations<S> for RoamingOperations {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        match (invocation.f, &invocation.key) {
            ("read", Some(key)) => read(session, &format!("{ROOT}/{key}")).await,

            ("write", Some(key)) => {
                let path = format!("{ROOT}/{key}");
                self.directories.ensure(session, &path).await?;
                let stat = session.set_data(&path, invocation.value.to_string().as_bytes(), None).await?;
                Ok(Outcome::ok(invocation.value.clone(), Some(stat.mzxid)))
            }

            ("hop", _) => {
                let steps = invocation.value.as_u64().and_then(|steps| usize::try_from(steps).ok());
                let Some(steps) = steps else { return Ok(Outcome::fail("bad-arguments")) };

                let zxid = session.last_zxid_seen();
                Ok(match session.reconnect(steps).await {
                    Ok(node) => Outcome::ok(node, Some(zxid)),
                    Err(token) => Outcome::fail(token),
                })
            }

            ("read" | "write", None) => Ok(Outcome::fail("no-key")),
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
