//! Sessions as leases: each has a connection of its own and one ephemeral znode, `/grudge/lease/<key>`.
//!
//! `grant` opens a session, `renew` writes in it, and `revoke` closes it. Nothing else keeps it alive.
//!
//! The leader alone expires sessions, and a follower tells it of its clients only when it is pinged, twice a tick. So a
//! renewal counts once a later one has passed through the same connection to the leader, at least a tick afterwards. A
//! session lasts at least two ticks. The `ttl` in the result of a `renew` is the time that is certain in this way.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use async_trait::async_trait;
use serde_json::json;

use super::api::{CreateMode, Directories, RoamingApi};
use super::outcome::ZooKeeperError;
use super::transport::ConnectError;
use crate::operation::{Attempt, Invocation, LEASE_NOT_FOUND, Outcome};
use crate::{Effect, Operations};

const ROOT: &str = "/grudge/lease";

/// Operations on leases.
pub(super) struct SessionLeases<S> {
    directories: Directories,
    leases: BTreeMap<String, Lease<S>>,
    /// Set if the client's own session, in which it checks, has lost its connection.
    is_disconnected: bool,
}

impl<S> Default for SessionLeases<S> {
    fn default() -> Self {
        SessionLeases { directories: Directories::default(), leases: BTreeMap::new(), is_disconnected: false }
    }
}

struct Lease<S> {
    session: S,
    timeout: Duration,
    /// The time of the last request that the leader certainly knows of.
    known: Duration,
    /// The later renewals on the present connection, oldest first.
    renewals: VecDeque<Renewal>,
    last_used: Duration,
    is_disconnected: bool,
}

struct Renewal {
    sent: Duration,
    answered: Duration,
}

impl<S: RoamingApi> Lease<S> {
    /// Writes in the session, and returns the time for which it is certain to last.
    async fn renew(&mut self, path: &str) -> Attempt<Duration> {
        let sent = self.session.now();
        self.session.set_data(path, b"", None).await?;

        while let Some(renewal) = self.renewals.front().filter(|renewal| renewal.answered + self.timeout / 2 <= sent) {
            self.known = renewal.sent;
            self.renewals.pop_front();
        }

        let answered = self.session.now();
        self.renewals.push_back(Renewal { sent, answered });
        Ok((self.known + self.timeout).saturating_sub(answered))
    }
}

impl<S: RoamingApi> SessionLeases<S> {
    async fn grant(&mut self, own: &mut S, path: String, seconds: u64) -> Attempt<Outcome> {
        let now = own.now();
        self.leases.retain(|_, lease| now < lease.last_used + 2 * lease.timeout);

        let mut session = own.open_another(Duration::from_secs(seconds)).await.map_err(Outcome::fail)?;
        self.directories.ensure(&mut session, ROOT).await?;
        let (_, stat) = session.create(Effect::Write, &path, b"", CreateMode::Ephemeral).await?;

        let timeout = session.session_timeout();
        let lease =
            Lease { session, timeout, known: now, renewals: VecDeque::new(), last_used: now, is_disconnected: false };
        self.leases.insert(path, lease);
        Ok(Outcome::ok(json!({ "lease": stat.czxid, "ttl": timeout.as_secs_f64() }), Some(stat.czxid)))
    }

    /// Takes a lease for the time of an operation, and resumes its session if that has lost its connection.
    async fn take(&mut self, own: &S, path: &str) -> Attempt<Lease<S>> {
        let mut lease = self.leases.remove(path).ok_or_else(|| Outcome::fail(LEASE_NOT_FOUND))?;
        lease.session.share_deadline(own);
        lease.last_used = own.now();
        if !lease.is_disconnected {
            return Ok(lease);
        }

        lease.renewals.clear();
        match lease.session.reconnect(0).await {
            Ok(_) => Ok(Lease { is_disconnected: false, ..lease }),
            Err(token) if token == ConnectError::Expired.token() => Err(Outcome::fail(LEASE_NOT_FOUND)),
            Err(token) => {
                self.leases.insert(path.to_owned(), lease);
                Err(Outcome::fail(token))
            }
        }
    }

    async fn renew(&mut self, own: &S, path: String, call: &Invocation) -> Attempt<Outcome> {
        let mut lease = self.take(own, &path).await?;
        let certain = lease.renew(&path).await;

        lease.is_disconnected = certain.is_err();
        self.leases.insert(path, lease);
        Ok(Outcome::ok(json!({ "lease": call.value, "ttl": certain?.as_millis() as f64 / 1e3 }), None))
    }

    /// Reads linearizably whether the znode of a lease exists.
    async fn check(&mut self, own: &mut S, path: &str) -> Attempt<Outcome> {
        // An attempt that finds the session expired leaves the next one to open a new session.
        if self.is_disconnected && own.reconnect(0).await.is_err() {
            own.reconnect(0).await.map_err(Outcome::fail)?;
        }

        let read = async {
            // A server that has applied a later write has all that was committed before this call.
            self.directories.ensure(own, ROOT).await?;
            own.set_data(ROOT, b"", None).await?;
            match own.data(path).await {
                Err(error) if error.is_no_node() => Ok(false),
                found => found.map(|_| true),
            }
        };

        let exists = read.await;
        self.is_disconnected = exists.is_err();
        Ok(Outcome::ok(exists.map_err(|error| Outcome::from(error).without_effect())?, None))
    }

    async fn revoke(&mut self, own: &S, path: &str, call: &Invocation) -> Attempt<Outcome> {
        self.take(own, path).await?.session.close_session().await?;
        Ok(Outcome::ok(call.value.clone(), None))
    }
}

#[async_trait]
impl<S: RoamingApi> Operations<S> for SessionLeases<S> {
    async fn perform(&mut self, own: &mut S, call: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let Some(key) = &call.key else { return Ok(Outcome::fail("no-key")) };
        let path = format!("{ROOT}/{key}");

        let attempt = match (call.f, call.value.as_u64()) {
            ("grant", Some(seconds)) => self.grant(own, path, seconds).await,
            ("renew", _) => self.renew(own, path, call).await,
            ("check", _) => self.check(own, &path).await,
            ("revoke", _) => self.revoke(own, &path, call).await,
            _ => Err(Outcome::fail("unsupported")),
        };
        Ok(attempt.unwrap_or_else(|outcome| outcome))
    }
}
