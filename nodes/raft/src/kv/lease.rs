//! Leases. The leases and their keys are replicated; only the leader tracks their remaining time.
//!
//! The log contains no times. A leader counts down on its own monotonic clock, and a new leader gives every lease its
//! full time again: none expires early, but one may live longer across an election (compare etcd issues 12528 and
//! 15247). An expired lease is revoked through the log, in the term of the leader, so a deposed leader revokes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use grudge_nodes_core::replica::Time;
use serde::{Deserialize, Serialize};

/// The replicated data of a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct ReplicatedLease {
    /// Seconds to live.
    pub(crate) ttl: i64,
    pub(crate) keys: BTreeSet<Bytes>,
}

/// All leases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Leases {
    leases: BTreeMap<i64, ReplicatedLease>,
}

impl Leases {
    pub(crate) fn get(&self, id: i64) -> Option<&ReplicatedLease> {
        self.leases.get(&id)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = i64> {
        self.leases.keys().copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.leases.len()
    }

    /// Iterates over the leases from `start` on, each with its seconds to live.
    pub(crate) fn ttls_from(&self, start: Bound<i64>) -> impl Iterator<Item = (i64, i64)> {
        self.leases.range((start, Bound::Unbounded)).map(|(id, lease)| (*id, lease.ttl))
    }

    /// Adds a lease. Returns false if the number is taken.
    pub(crate) fn grant(&mut self, id: i64, ttl: i64) -> bool {
        let free = !self.leases.contains_key(&id);
        if free {
            self.leases.insert(id, ReplicatedLease { ttl, keys: BTreeSet::new() });
        }
        free
    }

    pub(crate) fn remove(&mut self, id: i64) -> Option<ReplicatedLease> {
        self.leases.remove(&id)
    }

    /// Moves a key from its former lease to another one; 0 means none.
    pub(crate) fn attach(&mut self, key: &Bytes, old_lease: i64, new_lease: i64) {
        if old_lease == new_lease {
            return;
        }

        self.detach(key, old_lease);
        if let Some(lease) = self.leases.get_mut(&new_lease) {
            lease.keys.insert(key.clone());
        }
    }

    pub(crate) fn detach(&mut self, key: &Bytes, lease: i64) {
        if let Some(lease) = self.leases.get_mut(&lease) {
            lease.keys.remove(key);
        }
    }
}

/// The end of each lease, tracked by the leader.
#[derive(Debug, Default)]
pub(crate) struct Countdown {
    ends: BTreeMap<i64, Time>,
    /// The same deadlines, the earliest first.
    order: BTreeSet<(Time, i64)>,
}

impl Countdown {
    /// Starts with the full time for every lease.
    pub(crate) fn start(now: Time, leases: &Leases) -> Self {
        let mut countdown = Countdown::default();
        for (&id, lease) in &leases.leases {
            countdown.set(now, id, lease.ttl);
        }
        countdown
    }

    /// Starts or renews a lease with its full time.
    pub(crate) fn set(&mut self, now: Time, id: i64, ttl: i64) {
        self.remove(id);
        let end = now.saturating_add(Duration::from_secs(u64::try_from(ttl).unwrap_or(0)));
        self.ends.insert(id, end);
        self.order.insert((end, id));
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = i64> {
        self.ends.keys().copied()
    }

    /// Removes a lease.
    pub(crate) fn remove(&mut self, id: i64) {
        if let Some(end) = self.ends.remove(&id) {
            self.order.remove(&(end, id));
        }
    }

    /// Returns the remaining time of a lease; none if it is unknown or was taken as expired.
    pub(crate) fn remaining(&self, now: Time, id: i64) -> Option<Duration> {
        self.ends.get(&id).map(|end| end.saturating_sub(now))
    }

    /// Removes and returns an expired lease. From then on no keep-alive renews it.
    pub(crate) fn take_expired(&mut self, now: Time) -> Option<i64> {
        assert!(self.order.len() == self.ends.len(), "each lease has exactly one deadline");

        let &(end, id) = self.order.first()?;
        if end > now {
            return None;
        }

        self.remove(id);
        Some(id)
    }

    /// Removes all leases that have not expired.
    pub(crate) fn retain_expired(&mut self, now: Time) {
        self.ends.retain(|_, end| *end <= now);
        self.order.retain(|(end, _)| *end <= now);
    }

    /// Returns the earliest time at which a lease expires.
    pub(crate) fn next(&self) -> Option<Time> {
        self.order.first().map(|(end, _)| *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(n: u64) -> Time {
        Duration::from_secs(n)
    }

    #[test]
    fn a_lease_ends_once_and_not_before_its_time() {
        let mut leases = Leases::default();
        assert!(leases.grant(7, 5) && leases.grant(8, 9) && !leases.grant(7, 1));
        let mut countdown = Countdown::start(seconds(100), &leases);
        assert_eq!(countdown.next(), Some(seconds(105)));
        assert_eq!(countdown.take_expired(seconds(104)), None);

        countdown.set(seconds(104), 7, 5);
        assert_eq!(countdown.remaining(seconds(106), 7), Some(seconds(3)));
        assert_eq!(countdown.take_expired(seconds(109)), Some(7));
        assert_eq!(countdown.take_expired(seconds(109)), Some(8));
        assert_eq!(countdown.take_expired(seconds(200)), None);
        assert_eq!(countdown.remaining(seconds(109), 7), None, "it has expired");
    }

    #[test]
    fn a_key_is_attached_to_its_last_lease_only() {
        let key = Bytes::from_static(b"k");
        let mut leases = Leases::default();
        assert!(leases.grant(1, 5) && leases.grant(2, 5));

        leases.attach(&key, 0, 1);
        leases.attach(&key, 1, 2);
        assert!(leases.get(1).expect("granted").keys.is_empty());
        assert!(leases.remove(2).expect("granted").keys.contains(&key));
    }
}
