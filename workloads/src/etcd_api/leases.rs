//! Draws the requests about leases, and knows when each lease is about to expire.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use grudge_checkers::etcd::model::MAX_TTL;
use grudge_checkers::etcd::{Grant, LeaseId, LeaseQuery, LeaseState, Request};

use super::dice::Dice;

/// The most leases that are used at a time.
const MAX_LEASES: usize = 4;
/// The most ended leases that are remembered, to be used once more.
const MAX_ENDED: usize = 3;
/// A lease of more seconds is revoked instead of being left to expire.
const SHORT_TTL: i64 = 5;
/// The time after its expiry at which a lease counts as ended, even if no answer has said so.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(1);
/// The microseconds by which a request at the last moment may miss the expiry. They range from the time of a message to
/// that which etcd takes to notice an expiry.
const SPREADS: [i64; 5] = [1_000, 4_000, 4_000, 20_000, 500_000];
/// The numbers that clients choose begin here, far from those of any server.
const FIRST_NUMBER: LeaseId = 1_000;

struct Lease {
    number: LeaseId,
    is_short: bool,
    expires: Duration,
}

/// A time at which a request shall meet the expiry of a lease.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LastMoment {
    pub at: Duration,
    pub lease: LeaseId,
}

#[derive(Default)]
pub(super) struct Leases {
    living: Vec<Lease>,
    ended: VecDeque<LeaseId>,
    chosen_numbers: LeaseId,
    pub last_moments: BTreeSet<LastMoment>,
}

impl Leases {
    /// Takes the answer to a grant or a renewal that was called at `called`.
    pub(super) fn note_granted(&mut self, state: &LeaseState, called: Duration, dice: &mut Dice) {
        let number = state.lease;
        let Ok(ttl @ 1..) = u64::try_from(state.ttl) else { return self.note_ended(number) };

        let is_short = state.ttl <= SHORT_TTL;
        let expires = called.saturating_add(Duration::from_secs(ttl));
        self.living.retain(|lease| lease.number != number);
        self.living.push(Lease { number, is_short, expires });

        self.last_moments.retain(|moment| moment.lease != number);
        if is_short && !dice.one_in(3) {
            let spread = dice.pick(&SPREADS);
            let earliest = expires - Duration::from_micros(spread.unsigned_abs() / 2);

            for _ in 0..dice.within(1..=3) {
                let at = earliest + Duration::from_micros(dice.within(0..=2 * spread).unsigned_abs());
                self.last_moments.insert(LastMoment { at, lease: number });
            }
        }
    }

    pub(super) fn note_ended(&mut self, number: LeaseId) {
        self.living.retain(|lease| lease.number != number);

        if !self.ended.contains(&number) {
            self.ended.push_front(number);
            self.ended.truncate(MAX_ENDED);
        }
    }

    pub(super) fn forget_expired(&mut self, now: Duration) {
        while let Some(lease) = self.living.iter().find(|lease| lease.expires.saturating_add(FORGOTTEN_AFTER) < now) {
            self.note_ended(lease.number);
        }
    }

    /// Draws the number of a lease. Most exist, and none does if it is 0.
    pub(super) fn draw_number(&self, dice: &mut Dice) -> LeaseId {
        match dice.one_in(8) {
            true => dice.position(self.ended.len()).map_or(FIRST_NUMBER, |index| self.ended[index]),
            false => dice.position(self.living.len()).map_or(0, |index| self.living[index].number),
        }
    }

    pub(super) fn draw(&mut self, dice: &mut Dice) -> Request {
        let lease = self.draw_number(dice);
        let has_room = self.living.len() < MAX_LEASES;
        if lease == 0 || (has_room && dice.one_in(2)) {
            return Request::LeaseGrant(self.draw_grant(lease, dice));
        }

        // Long leases would otherwise take the room of those that expire.
        let long = self.living.iter().find(|lease| !lease.is_short).filter(|_| !has_room);

        match dice.within(1..=10) {
            1 | 2 => Request::LeaseRevoke(long.map_or(lease, |long| long.number)),
            3 | 4 => Request::LeaseKeepAlive(lease),
            5 | 6 => Request::LeaseList,
            _ => Request::LeaseTimeToLive(LeaseQuery { lease, keys: !dice.one_in(5) }),
        }
    }

    fn draw_grant(&mut self, known: LeaseId, dice: &mut Dice) -> Grant {
        self.chosen_numbers += 1;
        let new = FIRST_NUMBER + self.chosen_numbers;

        let lease = dice.weighted(&[(0, 5), (new, 3), (-new, 1), (known, 1)]);
        let ttl = dice.weighted(&[(0, 1), (1, 6), (2, 6), (3, 3), (600, 4), (MAX_TTL, 1), (MAX_TTL + 1, 1)]);
        Grant { lease, ttl }
    }
}
