//! The clocks of a machine. Both can run fast or slow, and the wall clock can jump.

use std::time::Duration;

use crate::replica::Time;

/// Clock rates are in parts per million.
const MILLION: i64 = 1_000_000;
/// The wall-clock time at virtual time 0: the beginning of 2026, as time since 1970.
pub(super) const BEGINNING: Time = Time::from_secs(1_767_225_600);

/// One of a machine's two clocks, as POSIX has them (`CLOCK_REALTIME` and `CLOCK_MONOTONIC`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockId {
    /// The time of day, which can be set. A replica reads it when a life begins.
    Wall,
    /// Time that never goes backwards, which drives all timers of a replica. It starts at a random value in each life.
    Monotonic,
}

/// A step of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Jump {
    /// The clock is set forward.
    Forward(Duration),
    /// The clock is set back.
    Backward(Duration),
}

/// The reading of a clock as a linear function of virtual time, from an anchor.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    anchor: Time,
    shows: Time,
    /// The difference of its rate from virtual time, in parts per million.
    ppm: i64,
}

impl Clock {
    /// Creates a clock that reads `shows` at virtual time `now`.
    pub(super) fn new(now: Time, shows: Time) -> Self {
        Clock { anchor: now, shows, ppm: 0 }
    }

    /// Sets the clock without changing its rate.
    pub(super) fn set(&mut self, now: Time, shows: Time) {
        self.anchor = now;
        self.shows = shows;
    }

    /// Returns the reading at virtual time `now`.
    #[inline]
    pub(super) fn read(&self, now: Time) -> Time {
        let passed = now.saturating_sub(self.anchor);
        if self.ppm == 0 {
            return self.shows + passed;
        }

        let passed = passed.as_nanos() * self.speed() / MILLION as u128;
        self.shows + Duration::from_nanos(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// Returns the earliest virtual time at which the clock reads at least `shows`; not before the anchor.
    #[inline]
    pub(super) fn when(&self, shows: Time) -> Time {
        let left = shows.saturating_sub(self.shows);
        if self.ppm == 0 {
            return self.anchor.saturating_add(left);
        }

        // Rounding up ensures that a timer never fires before the clock shows its time.
        let left = (left.as_nanos() * MILLION as u128).div_ceil(self.speed());
        u64::try_from(left).map_or(Time::MAX, |left| self.anchor.saturating_add(Duration::from_nanos(left)))
    }

    /// Changes the rate from `now` on.
    pub(super) fn set_rate(&mut self, now: Time, ppm: i64) {
        assert!(ppm > -MILLION, "a clock that runs at {ppm} ppm does not run");
        self.set(now, self.read(now));
        self.ppm = ppm;
    }

    pub(super) fn jump(&mut self, by: Jump) {
        self.shows = match by {
            Jump::Forward(by) => self.shows + by,
            Jump::Backward(by) => self.shows.saturating_sub(by),
        };
    }

    fn speed(&self) -> u128 {
        u128::try_from(MILLION + self.ppm).expect("a clock's rate is positive")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn s(seconds: u64) -> Time {
        Time::from_secs(seconds)
    }

    #[test]
    fn a_rate_counts_from_when_it_was_set() {
        let mut clock = Clock::new(s(10), s(100));
        clock.set_rate(s(20), 500_000);
        assert_eq!(clock.read(s(20)), s(110));
        assert_eq!(clock.read(s(40)), s(140));

        clock.set_rate(s(40), -500_000);
        assert_eq!(clock.read(s(60)), s(150));
        clock.set_rate(s(60), 0);
        assert_eq!(clock.read(s(61)), s(151));
    }

    #[test]
    fn a_jump_counts_from_then_on() {
        let mut clock = Clock::new(s(0), s(100));
        clock.jump(Jump::Backward(s(5)));
        assert_eq!([10, 11].map(|now| clock.read(s(now))), [s(105), s(106)]);
        clock.jump(Jump::Forward(s(50)));
        assert_eq!(clock.read(s(11)), s(156));
    }

    #[test]
    fn when_is_the_earliest_time_at_which_it_shows_that_much() {
        for ppm in [-900_000, -20_000, -1, 0, 1, 333, 50_000, 2_000_000] {
            let mut clock = Clock::new(s(3), s(7));
            clock.set_rate(s(3), ppm);

            for shows in [s(7), s(8), Duration::from_nanos(7_123_456_789), s(3_600)] {
                let at = clock.when(shows);
                assert!(clock.read(at) >= shows, "{ppm} ppm: {shows:?} is not shown at {at:?}");
                let before = at.saturating_sub(Duration::from_nanos(1));
                assert!(at == s(3) || clock.read(before) < shows, "{ppm} ppm: {shows:?} is shown before {at:?}");
            }

            assert!(clock.when(Time::MAX) >= s(1_000_000));
        }
    }
}
