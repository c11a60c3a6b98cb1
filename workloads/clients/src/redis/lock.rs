//! Locks: one key each, `grudge:lock:<key>`, set with a time to live if it does not exist.
//!
//! The fencing token comes from a counter of the lock's, `grudge:fence:<key>`, raised in the same script. It is also
//! what the fenced resource goes by, `grudge:resource:<key>`: to prove is to write there, which is done unless a higher
//! token was given out. To release is to delete the key if it still holds the token.
//!
//! A lock that is taken is not waited for: to try again is a new operation. A holder's lock is renewed in the
//! background three times in its life, as long as the client lives; a dead client's is left to expire.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use redis::{Cmd, RedisResult, cmd};
use tokio::time::{sleep, timeout};

use super::link::RedisConnection;
use super::outcome::RequestError;
use super::session::Session;
use crate::Effect;
use crate::operation::{Invocation, Outcome, TAKEN};
use crate::operations::{Operations, critical_section};

const LOCK: &str = "grudge:lock";
const FENCE: &str = "grudge:fence";
const RESOURCE: &str = "grudge:resource";

/// Takes the lock and returns the next token, or returns nothing if the lock is taken.
const ACQUIRE: &str = "
local token = (redis.call('GET', KEYS[2]) or 0) + 1
if not redis.call('SET', KEYS[1], token, 'NX', 'PX', ARGV[1]) then return false end
return redis.call('INCR', KEYS[2])";

/// Extends the lock's time to live if it still holds the token. Returns 0 if it does not.
const RENEW: &str = "
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('PEXPIRE', KEYS[1], ARGV[2])";

/// Writes to the resource unless a higher token was given out. Returns 0 if one was.
const PROVE: &str = "
if tonumber(redis.call('GET', KEYS[1]) or 0) > tonumber(ARGV[1]) then return 0 end
redis.call('SET', KEYS[2], ARGV[1])
return 1";

/// Deletes the lock if it still holds the token. Returns 0 if it does not.
const RELEASE: &str = "
if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
return redis.call('DEL', KEYS[1])";

/// Operations on locks.
#[derive(Default)]
pub(super) struct RedisLock {
    /// Locks and tokens that this client acquired and has not lost.
    held: BTreeSet<(String, i64)>,
}

impl RedisLock {
    async fn acquire(&mut self, session: &mut Session, key: &str) -> Result<Outcome, RequestError> {
        let ttl = session.target().ttl;
        let request = script(ACQUIRE, &[&full_key(LOCK, key), &full_key(FENCE, key)], &[milliseconds(ttl)]);
        let Some(token) = session.step::<Option<i64>>(Effect::Write, &request).await? else {
            return Ok(Outcome::fail(TAKEN));
        };

        // The renewals end with the connection, so the lock of a dead client expires.
        if let Ok((link, spawner)) = session.link() {
            let renewal = script(RENEW, &[&full_key(LOCK, key)], &[token, milliseconds(ttl)]);
            spawner.spawn(keep_alive(link, renewal, ttl / 3));
        }

        self.held.insert((key.to_owned(), token));
        Ok(Outcome::ok(token, Some(token)))
    }

    async fn prove(&mut self, session: &mut Session, key: &str, token: i64) -> Result<Outcome, RequestError> {
        let request = script(PROVE, &[&full_key(FENCE, key), &full_key(RESOURCE, key)], &[token]);
        let accepted = as_holder(session, &request).await?;
        if !accepted {
            self.held.remove(&(key.to_owned(), token));
        }
        Ok(holder_outcome(token, accepted))
    }

    async fn release(&mut self, session: &mut Session, key: &str, token: i64) -> Result<Outcome, RequestError> {
        self.held.remove(&(key.to_owned(), token));
        let request = script(RELEASE, &[&full_key(LOCK, key)], &[token]);
        let released = as_holder(session, &request).await?;
        Ok(holder_outcome(token, released))
    }
}

#[async_trait]
impl Operations<Session> for RedisLock {
    async fn perform(&mut self, session: &mut Session, invocation: &Invocation) -> Result<Outcome, RequestError> {
        let Some(key) = &invocation.key else { return Ok(Outcome::fail("no-key")) };
        if invocation.f == "acquire" {
            return self.acquire(session, key).await;
        }

        let token = match invocation.value.as_i64() {
            Some(token) if self.held.contains(&(key.clone(), token)) => token,
            // The lock was acquired by an earlier client, and is not renewed any more.
            _ => return Ok(Outcome::fail("not-held")),
        };

        match invocation.f {
            "prove" => self.prove(session, key, token).await,
            "release" => self.release(session, key, token).await,
            "work" => Ok(critical_section(session, token).await),
            _ => Ok(Outcome::fail("unsupported")),
        }
    }

    async fn close(&mut self, session: &mut Session) {
        for (key, token) in std::mem::take(&mut self.held) {
            // What cannot be released now expires by itself.
            let _ = self.release(session, &key, token).await;
        }
    }
}

/// Runs a script as the holder of a lock. After an error the client does not come back to the lock, so it must not go
/// on renewing it: the session ends, and the lock expires.
async fn as_holder(session: &mut Session, request: &Cmd) -> Result<bool, RequestError> {
    let answer = session.step(Effect::Write, request).await;
    if answer.is_err() {
        session.end();
    }
    answer
}

/// Renews a lock until it is free or another client's. A renewal that gets no answer is followed by the next one in
/// time; it is no operation of the history.
async fn keep_alive(link: RedisConnection, renewal: Cmd, interval: Duration) {
    loop {
        sleep(interval).await;
        let renewed: Result<RedisResult<bool>, _> = timeout(interval, link.ask(&renewal)).await;
        if matches!(renewed, Ok(Ok(false))) {
            return;
        }
    }
}

fn holder_outcome(token: i64, still_held: bool) -> Outcome {
    if still_held { Outcome::ok(token, Some(token)) } else { Outcome::fail("lost") }
}

fn full_key(root: &str, key: &str) -> String {
    format!("{root}:{key}")
}

/// Builds the `EVAL` of a script, which Redis runs atomically.
fn script(text: &str, keys: &[&str], arguments: &[i64]) -> Cmd {
    let mut request = cmd("EVAL");
    request.arg(text).arg(keys.len()).arg(keys).arg(arguments);
    request
}

/// Converts a time to live for `PX`, which rejects 0.
fn milliseconds(ttl: Duration) -> i64 {
    i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX).max(1)
}
