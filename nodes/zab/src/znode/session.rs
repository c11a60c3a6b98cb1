//! Sessions, and their expiry by the leader.
//!
//! Transactions open and close sessions, so all servers have the same ones. The leader alone decides that a session has
//! *expired*: on each sign of life of the client, [`SessionTracker`] puts the session into the bucket
//! `((now + timeout) / tick + 1) · tick` of the monotonic clock. The sessions of a bucket expire together at its time:
//! never before their timeout has passed, and at most one tick after. A new leader gives every session its full timeout
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_nodes_core::replica::Time;
use serde::{Deserialize, Serialize};

/// A session's number. Its top byte is the number of the server that opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId(pub i64);

impl std::fmt::Display for SessionId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// The secret that a client needs to resume its session.
pub type Password = [u8; 16];

/// The replicated data of a session.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Session {
    /// Needed to resume it over another connection.
    pub password: Password,
    /// The negotiated timeout, milliseconds.
    pub timeout_ms: u32,
}

impl Session {
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(u64::from(self.timeout_ms))
    }
}

/// Returns the granted session timeout in milliseconds: the requested one, limited to 2 to 20 ticks.
#[must_use]
pub fn negotiate(requested_ms: i32, tick: Duration) -> u32 {
    let tick = u32::try_from(tick.as_millis()).unwrap_or(u32::MAX).max(1);
    let requested = u32::try_from(requested_ms).unwrap_or(0);
    requested.clamp(tick.saturating_mul(2), tick.saturating_mul(20))
}

#[derive(Clone, Copy, Debug)]
struct TrackedSession {
    deadline: Time,
    timeout: Duration,
}

/// The deadlines of all sessions, kept by the leader.
#[derive(Debug)]
pub struct SessionTracker {
    tick: Duration,
    sessions: BTreeMap<SessionId, TrackedSession>,
    /// The sessions by their deadline, which is a multiple of the tick.
    buckets: BTreeMap<Time, BTreeSet<SessionId>>,
}

impl SessionTracker {
    /// Creates a tracker without sessions.
    #[must_use]
    pub fn new(tick: Duration) -> SessionTracker {
        SessionTracker { tick: tick.max(Duration::from_millis(1)), sessions: BTreeMap::new(), buckets: BTreeMap::new() }
    }

    /// Adds a session, with its full timeout from now.
    pub fn track(&mut self, now: Time, session: SessionId, timeout: Duration) {
        self.remove(session);
        let deadline = self.bucket(now + timeout);
        self.sessions.insert(session, TrackedSession { deadline, timeout });
        self.buckets.entry(deadline).or_default().insert(session);
    }

    /// Renews the timeout of a session. Unknown sessions are ignored.
    pub fn touch(&mut self, now: Time, session: SessionId) {
        // Most touches fall into the bucket that the session is in already, and cost only this lookup.
        if let Some(&TrackedSession { deadline, timeout }) = self.sessions.get(&session)
            && deadline < self.bucket(now + timeout)
        {
            self.track(now, session, timeout);
        }
    }

    pub(super) fn has(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// Removes a session that has ended.
    pub fn remove(&mut self, session: SessionId) {
        let Some(TrackedSession { deadline, .. }) = self.sessions.remove(&session) else { return };
        if let Some(bucket) = self.buckets.get_mut(&deadline) {
            let was_there = bucket.remove(&session);
            assert!(was_there, "a session is in the bucket of its deadline");

            if bucket.is_empty() {
                self.buckets.remove(&deadline);
            }
        }
    }

    /// Removes and returns the sessions that have expired.
    pub fn expire(&mut self, now: Time) -> Vec<SessionId> {
        let mut expired = Vec::new();
        while let Some(bucket) = self.buckets.first_entry()
            && *bucket.key() <= now
        {
            expired.extend(bucket.remove());
        }

        for session in &expired {
            self.sessions.remove(session);
        }
        expired
    }

    /// Returns the time of the next bucket.
    #[must_use]
    pub fn next(&self) -> Option<Time> {
        self.buckets.keys().next().copied()
    }

    /// Returns the first tick after `due`.
    fn bucket(&self, due: Time) -> Time {
        let ticks = due.as_nanos() / self.tick.as_nanos() + 1;
        self.tick.saturating_mul(u32::try_from(ticks).unwrap_or(u32::MAX))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_timeout_is_negotiated_between_two_and_twenty_ticks() {
        let tick = Duration::from_millis(2000);
        for (requested, given) in [(1, 4000), (-5, 4000), (6000, 6000), (999_999, 40_000), (i32::MAX, 40_000)] {
            assert_eq!(negotiate(requested, tick), given, "requested {requested}");
        }
    }

    proptest! {
        #[test]
        fn a_session_expires_never_early_and_at_most_one_tick_late(
            tick_ms in 1u64..3000,
            timeout_ms in 1u64..40_000,
            gaps in prop::collection::vec(0u64..20_000, 1..20),
        ) {
            let tick = Duration::from_millis(tick_ms);
            let timeout = Duration::from_millis(timeout_ms);
            let session = SessionId(7);

            let mut tracker = SessionTracker::new(tick);
            let mut now = Duration::from_millis(gaps[0]);
            tracker.track(now, session, timeout);

            for gap in &gaps[1..] {
                let due = tracker.next().expect("one session is tracked");
                prop_assert!(due > now + timeout, "early: due {due:?}, touched {now:?}");
                prop_assert!(due <= now + timeout + tick, "late: due {due:?}, touched {now:?}");
                prop_assert_eq!(tracker.expire(due - Duration::from_nanos(1)), vec![]);

                let later = now + Duration::from_millis(*gap);
                if later >= due {
                    prop_assert_eq!(tracker.expire(later), vec![session]);
                    prop_assert_eq!(tracker.next(), None);
                    return Ok(());
                }

                now = later;
                tracker.touch(now, session);
            }
        }
    }
}
