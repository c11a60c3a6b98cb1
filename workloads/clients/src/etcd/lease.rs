//! Leases with a key each, `/grudge/lease/<key>`.
//!
//! `grant` of s grants a lease of s seconds and puts the key with it. Its result is `{"lease": number, "ttl":
//! seconds}`, and so is that of `renew`, one keep-alive of the lease that is its value. `check` is a linearizable read;
//! its result is whether the key exists. `revoke` revokes the lease that is its value. The `version` of the history is
//! the mod revision of a write.
//!
//! A lease belongs to no client: any that knows its number may renew it, and nothing else does.

use async_trait::async_trait;
use serde_json::json;

use super::api::{EtcdApi, Put};
use crate::Reads;
use crate::error::RequestError;
use crate::operation::{Invocation, LEASE_NOT_FOUND, Outcome};
use crate::operations::Operations;

const ROOT: &str = "/grudge/lease";

/// Operations on leases.
pub(super) struct LeaseOperations;

#[async_trait]
impl<S: EtcdApi> Operations<S> for LeaseOperations {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let key = format!("{ROOT}/{key}");

        match (invocation.f, invocation.value.as_i64()) {
            ("grant", Some(seconds)) => {
                let granted = session.grant_lease(seconds).await?;
                let revision = session.put(Put { key, lease: granted.id, ..Put::default() }).await?;
                Ok(Outcome::ok(json!({ "lease": granted.id, "ttl": granted.ttl }), revision))
            }

            // The server reports a missing lease by a time to live of 0, not by an error.
            ("renew", Some(id)) => match session.renew_lease(id).await.map_err(RequestError::forwarded)? {
                ..=0 => Ok(Outcome::fail(LEASE_NOT_FOUND)),
                ttl => Ok(Outcome::ok(json!({ "lease": id, "ttl": ttl }), None)),
            },

            ("check", _) => Ok(Outcome::ok(session.get(&key, Reads::Linearizable).await?.is_some(), None)),
            ("revoke", Some(id)) => Ok(Outcome::ok(id, session.revoke_lease(id).await?)),
            ("grant" | "renew" | "revoke", None) => Ok(Outcome::fail("bad-arguments")),
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}
