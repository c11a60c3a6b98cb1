//! Locks: the recipe without herd effect, one directory each, `/grudge/lock/<key>`.
//!
//! To acquire, a client creates an ephemeral sequential znode. The lowest holds the lock; every other client waits for
//! exactly one deletion, that of the znode before its own, and looks again. The list of children may be old, which is
//! safe: numbers are given out in order, so a list with the own znode has all znodes before it, and at worst some that
//! are gone.
//!
//! The fencing token is the czxid of the own znode. It grows from holder to holder, since the order of the znodes is
//! the order of their creation. `prove` sets the own znode's data: the server refuses it once the session has expired,
//! and no other client can hold the lock before that. `release` deletes the znode.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use super::api::{CreateMode, ZooKeeperApi, create_directory, event_of, watch_if_any};
use super::outcome::{ZooKeeperError, half_done};
use crate::Effect;
use crate::coordinator::Watching;
use crate::operation::{Invocation, Outcome, TAKEN};
use crate::operations::{Operations, critical_section};

const ROOT: &str = "/grudge/lock";
const PREFIX: &str = "hold-";

/// Operations on locks.
#[derive(Default)]
pub(super) struct ZooKeeperLock {
    held: BTreeMap<String, OwnZnode>,
}

/// A znode of this client that holds a lock or waits for it.
#[derive(Clone)]
struct OwnZnode {
    path: String,
    token: i64,
}

/// The result of waiting for a lock.
enum Turn {
    /// The own znode is the lowest.
    Mine,
    /// The own znode does not exist any more.
    Gone,
    /// The time is up.
    TimedOut,
}

impl ZooKeeperLock {
    async fn acquire<S: ZooKeeperApi>(&mut self, session: &mut S, key: &str) -> Result<Outcome, ZooKeeperError> {
        if self.held.contains_key(key) {
            return Ok(Outcome::fail("already-held"));
        }

        let directory = format!("{ROOT}/{key}");
        create_directory(session, &directory).await?;

        let prefix = format!("{directory}/{PREFIX}");
        let (path, stat) = session.create(Effect::Write, &prefix, b"", CreateMode::EphemeralSequential).await?;
        let own = OwnZnode { path, token: stat.czxid };

        match wait_for_turn(session, &directory, &own.path).await {
            Ok(Turn::Mine) => {
                let outcome = Outcome::ok(own.token, Some(own.token));
                self.held.insert(key.to_owned(), own);
                Ok(outcome)
            }

            Ok(Turn::Gone) => Ok(Outcome::fail("session-expired")),

            // A client that gives up has to delete its znode, or it would get the lock later without knowing.
            Ok(Turn::TimedOut) => match session.delete(&own.path).await {
                Ok(()) => Ok(Outcome::fail(TAKEN)),
                Err(error) if error.is_no_node() => Ok(Outcome::fail(TAKEN)),
                Err(error) => Ok(half_done(error)),
            },

            // The znode may still exist and come to hold the lock, so the outcome is unknown.
            Err(error) => Ok(half_done(error)),
        }
    }
}

#[async_trait]
impl<S: ZooKeeperApi> Operations<S> for ZooKeeperLock {
    async fn perform(&mut self, session: &mut S, invocation: &Invocation) -> Result<Outcome, ZooKeeperError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        if invocation.f == "acquire" {
            return self.acquire(session, key).await;
        }

        let own = match self.held.get(key) {
            Some(own) if invocation.value.as_i64() == Some(own.token) => own.clone(),
            // The lock was acquired in an earlier session, whose znode this client does not own.
            _ => return Ok(Outcome::fail("not-held")),
        };

        let held = Outcome::ok(own.token, Some(own.token));
        match invocation.f {
            "work" => Ok(critical_section(session, own.token).await),
            "prove" => {
                let proven = session.set_data(&own.path, own.token.to_string().as_bytes(), None).await;

                // After any error the client has to assume that it has lost the lock.
                if proven.is_err() {
                    self.held.remove(key);
                }
                proven.map(|_| held)
            }
            "release" => {
                self.held.remove(key);
                session.delete(&own.path).await.map(|()| held)
            }
            _ => Ok(Outcome::fail("unsupported")),
        }
    }
}

/// Waits until the znode at `own` is the lowest. A `prove` of the client before wakes it as well; then it waits again.
async fn wait_for_turn<S: ZooKeeperApi>(session: &mut S, directory: &str, own: &str) -> Result<Turn, ZooKeeperError> {
    let own = own.rsplit('/').next().unwrap_or(own);
    loop {
        let mut names = session.children(directory, Watching::No).await?;
        names.retain(|name| name.starts_with(PREFIX));

        // Sequence numbers have ten digits with leading zeros, so the names sort as the numbers do.
        names.sort();
        let before = match names.iter().position(|name| name == own) {
            None => return Ok(Turn::Gone),
            Some(0) => return Ok(Turn::Mine),
            Some(position) => format!("{directory}/{}", names[position - 1]),
        };

        // A predecessor that went before the watch was set causes no event, so the client looks again at once.
        if watch_if_any(session, &before).await? && !event_of(session, &before, Duration::MAX).await? {
            return Ok(Turn::TimedOut);
        }
    }
}
