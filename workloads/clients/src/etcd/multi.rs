//! Pairs of keys put by one transaction each, below `/grudge/multi/<key>/`.
//!
//! `write` of v is a transaction without conditions that puts `<v>-a` and `<v>-b`; the `version` of the history is its
//! revision. `read` lists the key's pairs at one moment, as the member that is asked has them. Its value is
//! `[[first halves], [second halves]]`, its `version` the store's revision.

use async_trait::async_trait;

use super::api::{Change, EtcdApi, Put};
use crate::error::RequestError;
use crate::operation::{Invocation, Outcome};
use crate::operations::Operations;
use crate::{Reads, halves};

const ROOT: &str = "/grudge/multi";

/// Operations on pairs.
pub(super) struct EtcdPairs;

#[async_trait]
impl<S: EtcdApi> Operations<S> for EtcdPairs {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let directory = format!("{ROOT}/{key}");

        match invocation.f {
            "write" => {
                let put = |half: &str| {
                    let key = format!("{directory}/{}-{half}", invocation.value);
                    Change::Put(Put { key, ..Put::default() })
                };
                let done = session.transact(None, vec![put("a"), put("b")]).await?;
                Ok(Outcome::ok(invocation.value.clone(), done.revision))
            }
            "read" => {
                let (names, revision) = session.list(&directory, Reads::Local).await?;
                Ok(Outcome::ok(halves(names), revision))
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
