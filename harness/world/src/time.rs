//! The clocks of a machine, and the queue of what is to happen later.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_linux::clock::{ClockSettings, OffsetFn};
use nix::errno::Errno;
use nix::libc;

use crate::abi::{Timespec, Timeval};

/// The monotonic time at which a world begins. Programs subtract from it, and take zero for "never".
const UPTIME: Duration = Duration::from_secs(1_000);

/// A longer wait counts as one of this length, so that no sum overflows.
const LONGEST_WAIT: Duration = Duration::from_secs(1 << 32);

/// One of the two clocks of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockKind {
    Wall,
    Monotonic,
}

impl ClockKind {
    /// Returns the clock with this id of clock_gettime(2); none for those of CPU time, and for unknown ones.
    pub(crate) fn of(id: i32) -> Option<ClockKind> {
        match id {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM | libc::CLOCK_TAI => {
                Some(ClockKind::Wall)
            }
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_BOOTTIME
            | libc::CLOCK_BOOTTIME_ALARM => Some(ClockKind::Monotonic),
            _ => None,
        }
    }
}

/// A reading of one of the clocks of a machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub clock: ClockKind,
    pub at: Duration,
}

/// The clocks of one machine. All methods take the time of the world.
#[derive(Clone, Copy)]
pub(crate) struct Clocks {
    wall: Clock,
    monotonic: Clock,
}

#[derive(Clone, Copy)]
struct Clock {
    /// Its reading minus the time of the world, in nanoseconds, apart from its present fault.
    ahead: i64,
    fault: OffsetFn,
    /// The beginning of that fault.
    since: Duration,
}

impl Clocks {
    pub(crate) fn new(epoch: Duration) -> Clocks {
        let clock = |start| Clock { ahead: nanoseconds(start), fault: OffsetFn::RIGHT, since: Duration::ZERO };
        Clocks { wall: clock(epoch), monotonic: clock(UPTIME) }
    }

    pub(crate) fn read(&self, clock: ClockKind, now: Duration) -> Duration {
        self.clock(clock).read(now)
    }

    /// Returns the end of a wait of this length that begins now.
    pub(crate) fn after(&self, length: Duration, now: Duration) -> Deadline {
        Deadline { clock: ClockKind::Monotonic, at: self.monotonic.read(now) + length }
    }

    pub(crate) fn left_until(&self, deadline: Deadline, now: Duration) -> Duration {
        deadline.at.saturating_sub(self.read(deadline.clock, now))
    }

    /// Returns the next time of the world at which a deadline may have passed, unless the clocks are set meanwhile.
    pub(crate) fn next_look(&self, deadline: Deadline, now: Duration) -> Duration {
        let Clock { fault, since, .. } = self.clock(deadline.clock);
        let left = self.left_until(deadline, now).min(LONGEST_WAIT);

        // The slope counts in units of 2⁻³². Rounding up keeps a fast clock from being looked at in vain for ever.
        let rate = ((1_i128 << 32) + i128::from(fault.slope)).unsigned_abs();
        let mut wait = (left.as_nanos() << 32).div_ceil(rate);
        if fault.span > 0 {
            let span = u128::from(fault.span);
            wait = wait.min(span - (now - *since).as_nanos() % span);
        }

        now + Duration::from_nanos(u64::try_from(wait).unwrap_or(u64::MAX))
    }

    /// Replaces the faults of both clocks. The monotonic one keeps what it has gained or lost, so it never goes back.
    pub(crate) fn set(&mut self, settings: ClockSettings, now: Duration) {
        let ahead = nanoseconds(self.monotonic.read(now)) - nanoseconds(now);
        self.monotonic = Clock { ahead, fault: settings.monotonic, since: now };
        self.wall = Clock { ahead: self.wall.ahead, fault: settings.wall, since: now };
    }

    fn clock(&self, kind: ClockKind) -> &Clock {
        match kind {
            ClockKind::Wall => &self.wall,
            ClockKind::Monotonic => &self.monotonic,
        }
    }
}

impl Clock {
    fn read(&self, now: Duration) -> Duration {
        let reading = nanoseconds(now) + self.ahead + self.fault.deviation(nanoseconds(now - self.since));
        Duration::from_nanos(reading.max(0).unsigned_abs())
    }
}

fn nanoseconds(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX / 2)
}

/// Converts a `struct timespec`.
pub(crate) fn of_timespec(Timespec { seconds, nanoseconds }: Timespec) -> Result<Duration, Errno> {
    match (u64::try_from(seconds), u32::try_from(nanoseconds)) {
        (Ok(seconds), Ok(nanoseconds @ ..1_000_000_000)) => Ok(Duration::new(seconds, nanoseconds).min(LONGEST_WAIT)),
        _ => Err(Errno::EINVAL),
    }
}

/// Converts a `struct timeval`.
pub(crate) fn of_timeval(Timeval { seconds, microseconds }: Timeval) -> Result<Duration, Errno> {
    let seconds = seconds.saturating_add(microseconds / 1_000_000);
    of_timespec(Timespec { seconds, nanoseconds: microseconds % 1_000_000 * 1_000 })
}

pub(crate) fn timespec(time: Duration) -> Timespec {
    Timespec { seconds: time.as_secs().cast_signed(), nanoseconds: time.subsec_nanos().into() }
}

pub(crate) fn timeval(time: Duration) -> Timeval {
    Timeval { seconds: time.as_secs().cast_signed(), microseconds: time.subsec_micros().into() }
}

/// Events by their time. Those of the same time keep the order in which they were added.
pub(crate) struct Agenda<E> {
    events: BTreeMap<Entry, E>,
    added: u64,
}

/// The place of an event in an [`Agenda`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    at: Duration,
    number: u64,
}

impl<E> Default for Agenda<E> {
    fn default() -> Agenda<E> {
        Agenda { events: BTreeMap::new(), added: 0 }
    }
}

impl<E> Agenda<E> {
    pub(crate) fn add(&mut self, at: Duration, event: E) -> Entry {
        self.added += 1;
        let entry = Entry { at, number: self.added };
        self.events.insert(entry, event);
        entry
    }

    /// Removes an event, unless there is none or it has happened.
    pub(crate) fn cancel(&mut self, entry: Option<Entry>) {
        if let Some(entry) = entry {
            self.events.remove(&entry);
        }
    }

    pub(crate) fn next_time(&self) -> Option<Duration> {
        self.events.first_key_value().map(|(entry, _)| entry.at)
    }

    /// Takes the first event, if its time has come.
    pub(crate) fn take_due(&mut self, now: Duration) -> Option<E> {
        let first = self.events.first_entry()?;
        if first.key().at <= now { Some(first.remove()) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn both(fault: OffsetFn) -> ClockSettings {
        ClockSettings { wall: fault, monotonic: fault }
    }

    #[test]
    fn only_the_wall_clock_goes_back_at_the_end_of_a_jump() {
        let mut clocks = Clocks::new(100 * SECOND);
        clocks.set(both(OffsetFn::ahead(5_000_000_000)), SECOND);
        clocks.set(ClockSettings::RIGHT, 2 * SECOND);

        assert_eq!(clocks.read(ClockKind::Wall, 2 * SECOND), 102 * SECOND);
        assert_eq!(clocks.read(ClockKind::Monotonic, 2 * SECOND), UPTIME + 7 * SECOND);
    }

    #[test]
    fn a_wait_is_longer_by_a_slow_clock() {
        let mut clocks = Clocks::new(SECOND);
        clocks.set(both(OffsetFn::drift(-500_000)), SECOND);

        let deadline = clocks.after(SECOND, SECOND);
        assert_eq!(clocks.next_look(deadline, SECOND), 3 * SECOND);
        assert_eq!(clocks.left_until(deadline, 3 * SECOND), Duration::ZERO);
    }
}
