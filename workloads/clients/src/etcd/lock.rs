//! Locks: one key each, `/grudge/lock/<key>`, put with a lease.
//!
//! `acquire` is a transaction that puts the key if it does not exist. If it does, the operation fails: another attempt
//! is a new operation. The fencing token is the key's create revision, which grows from holder to holder. `prove` puts
//! the key again if its create revision is still the token; `release` deletes it under the same condition.

use std::collections::BTreeSet;

use async_trait::async_trait;

use super::api::{Change, Condition, EtcdApi, Put, Transaction};
use crate::error::RequestError;
use crate::operation::{Invocation, LEASE_NOT_FOUND, Outcome, TAKEN};
use crate::operations::{Operations, critical_section};

const ROOT: &str = "/grudge/lock";

/// Operations on locks.
#[derive(Default)]
pub(super) struct EtcdLock {
    /// The lease of this client, with which all of its locks live.
    lease: Option<i64>,
    /// The tokens that this client has acquired and not lost.
    held: BTreeSet<i64>,
}

impl EtcdLock {
    /// Returns this client's lease, which is granted at its first use and renewed in the background from then on.
    async fn lease<S: EtcdApi>(&mut self, session: &mut S) -> Result<i64, RequestError> {
        if let Some(lease) = self.lease {
            return Ok(lease);
        }

        let granted = session.begin_lease().await?;
        self.lease = Some(granted.id);
        Ok(granted.id)
    }

    async fn acquire<S: EtcdApi>(&mut self, session: &mut S, key: String) -> Result<Outcome, RequestError> {
        let lease = self.lease(session).await?;
        let absent = Condition::Created(key.clone(), 0);
        let put = Change::Put(Put { key, lease, ..Put::default() });

        let done = session.transact(Some(absent), vec![put]).await.inspect_err(|error| {
            // An expired lease took every lock with it; the next acquisition needs a new one.
            if matches!(error, RequestError::Rejected(token) if token == LEASE_NOT_FOUND) {
                self.lease = None;
                self.held.clear();
            }
        })?;

        Ok(match (done.succeeded, done.revision) {
            (false, _) => Outcome::fail(TAKEN),
            // The transaction has created the key, so its revision is the key's create revision.
            (true, Some(token)) => {
                self.held.insert(token);
                Outcome::ok(token, Some(token))
            }
            (true, None) => Outcome::info("reply-without-revision"),
        })
    }

    /// Returns the outcome of a holder's transaction, whose condition fails if the lock was lost.
    fn still_held(&mut self, token: i64, done: Transaction) -> Outcome {
        if done.succeeded {
            return Outcome::ok(token, Some(token));
        }
        self.held.remove(&token);
        Outcome::fail("lost")
    }
}

/// Changes a lock if this client still holds it. After an error the client assumes that it no longer holds the lock,
/// and does not return to it. So it must not go on renewing its lease: the session ends, and the lease expires.
async fn as_holder<S: EtcdApi>(
    session: &mut S,
    key: String,
    token: i64,
    change: Change,
) -> Result<Transaction, RequestError> {
    let done = session.transact(Some(Condition::Created(key, token)), vec![change]).await;
    if done.is_err() {
        session.abandon();
    }
    done
}

#[async_trait]
impl<S: EtcdApi> Operations<S> for EtcdLock {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        let key = format!("{ROOT}/{key}");

        match (invocation.f, invocation.value.as_i64()) {
            ("acquire", _) => self.acquire(session, key).await,

            ("prove", Some(token)) if self.held.contains(&token) => {
                // The put needs the same lease, since one without it would let the key outlive its holder.
                let Some(lease) = self.lease else { return Ok(Outcome::fail("not-held")) };
                let put = Change::Put(Put { key: key.clone(), lease, ..Put::default() });
                let done = as_holder(session, key, token, put).await?;
                Ok(self.still_held(token, done))
            }

            ("release", Some(token)) if self.held.contains(&token) => {
                self.held.remove(&token);
                let done = as_holder(session, key.clone(), token, Change::Delete(key)).await?;
                Ok(self.still_held(token, done))
            }

            ("work", Some(token)) if self.held.contains(&token) => Ok(critical_section(session, token).await),

            // The lock was acquired by an earlier client, with a lease that this one does not renew.
            ("prove" | "work" | "release", _) => Ok(Outcome::fail("not-held")),
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    async fn close(&mut self, session: &mut S) {
        if let Some(id) = self.lease.take() {
            // If it cannot be revoked now, it expires.
            let _ = session.revoke_lease(id).await;
        }
    }
}
