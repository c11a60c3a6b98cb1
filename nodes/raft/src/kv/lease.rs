//! Leases. The leases and their keys are replicated; only the leader tracks their remaining time.
//!
//! The log contains no times. A leader counts down on its own monotonic clock, and a new leader gives every lease its
//! full time again: none expires early, but one may live longer across an election (compare etcd issues 12528 and
//! 15247). An expired lease is revoked through the log, in the term of the leader, so a deposed leader revokes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use grudge_nodes_core::replica::Time;
use grudge_nodes_core::storage::snapshot::SharedMap;

use super::work::walk;

/// The seconds to live of all leases. The store has the index of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Leases {
    ttls: SharedMap<i64, i64>,
}

impl Leases {
    pub(crate) fn ttl(&self, id: i64) -> Option<i64> {
        self.ttls.get(&id).copied()
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = i64> {
        self.ttls.into_iter().map(|(id, _)| *id)
    }

    pub(crate) fn len(&self) -> usize {
        self.ttls.len()
    }

    /// Iterates over the leases from `start` on, each with its seconds to live.
    pub(crate) fn ttls_from(&self, start: Bound<i64>) -> impl Iterator<Item = (i64, i64)> + Send {
        walk(&self.ttls, start.as_ref()).map(|(id, ttl)| (*id, *ttl))
    }

    /// Adds a lease. Returns false if the number is taken.
    pub(crate) fn grant(&mut self, id: i64, ttl: i64) -> bool {
        let free = self.ttl(id).is_none();
        if free {
            self.ttls.insert_cow(id, ttl);
        }
        free
    }

    /// Removes a lease. Returns false if it does not exist.
    pub(crate) fn remove(&mut self, id: i64) -> bool {
        self.ttls.remove_cow(&id).is_some()
    }
}

/// The end of each lease, tracked by the leader.
#[derive(Debug, Default)]
pub(crate) struct Countdown {
    ends: BTreeMap<i64, Time>,
    /// The same deadlines, the earliest first.
    order: BTreeSet<(Time, i64)>,
    /// The first of the leases that a new leader has yet to take over. None expires before it has them all.
    untaken: Option<i64>,
}

impl Countdown {
    /// Starts with the full time for a batch of leases. [`Countdown::take_over`] adds the rest.
    pub(crate) fn start(now: Time, leases: &Leases, batch: usize) -> Self {
        let mut countdown = Countdown { untaken: Some(i64::MIN), ..Countdown::default() };
        countdown.take_over(now, leases, batch);
        countdown
    }

    /// Gives the next batch of the leases of earlier terms their full time.
    pub(crate) fn take_over(&mut self, now: Time, leases: &Leases, batch: usize) {
        let Some(first) = self.untaken else { return };

        let mut rest = leases.ttls_from(Bound::Included(first));
        rest.by_ref().take(batch).for_each(|(id, ttl)| self.set(now, id, ttl));
        self.untaken = rest.next().map(|(id, _)| id);
    }

    /// Returns true until it has all leases of earlier terms.
    pub(crate) fn is_taking_over(&self) -> bool {
        self.untaken.is_some()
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
        if end > now || self.is_taking_over() {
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
        let mut countdown = Countdown::start(seconds(100), &leases, 2);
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
    fn no_lease_expires_before_all_are_taken_over() {
        let mut leases = Leases::default();
        assert!(leases.grant(1, 5) && leases.grant(2, 5));

        let mut countdown = Countdown::start(seconds(0), &leases, 1);
        assert_eq!(countdown.take_expired(seconds(9)), None);

        countdown.take_over(seconds(9), &leases, 1);
        assert_eq!([9, 9, 14].map(|now| countdown.take_expired(seconds(now))), [Some(1), None, Some(2)]);
    }
}
